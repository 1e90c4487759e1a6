// Package znodes reads single znodes for the web UI's znode browser, and masks their secrets.
package znodes

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

const (
	// maxListable limits the znodes whose children are listed, because ZooKeeper cannot paginate them.
	maxListable = 20_000

	// These limit how much of a znode is returned.
	maxChildNames = 500
	maxTextBytes  = 64 << 10
)

// shownTrees lists the znodes whose data is shown, including their descendants. The data of all other znodes is masked,
// so a new kind of znode, or a znode of another application, reveals nothing.
var shownTrees = []string{
	"/accounts", "/assign", "/backlog", "/clock-step", "/deaths", "/endpoints", "/failed-hooks", "/fair-share",
	"/groups/.audit", "/groups/.durable", "/groups/.nodes", "/health", "/history", "/history-definitions", "/hosts",
	"/key-records", "/key-starts", "/keys", "/leases", "/limits", "/master", "/owners", "/queues", "/removals", "/retries",
	"/schedules", "/tasks", "/usage", "/workers",
}

// unlistedTree has znodes that are named after the hashes of secrets.
const unlistedTree = "/mw-cluster"

const jsonString = `"(?:[^"\\]|\\.)*"`

// These match the credentials within the records of shownTrees, such as the secret of a worker's direct endpoint. The URL
// of a webhook and the values of environment variables often contain credentials too.
var (
	secretField = lazyregexp.New(`("(?:secret|proof|seal|webhook|encrypted_env)"\s*:\s*)` + jsonString)
	envField    = lazyregexp.New(`"env"\s*:\s*\{(?:[^"}]|` + jsonString + `)*\}`)
	envVariable = lazyregexp.New(`([{,]\s*` + jsonString + `\s*:\s*)` + jsonString)
)

// A Znode is one znode, without its secrets.
type Znode struct {
	Path      string    `json:"path"`                // The path, relative to the chroot.
	Text      string    `json:"text"`                // The first 64 KiB of the data. Binary data is masked.
	Bytes     int       `json:"bytes"`               // The size of the data, or 0 if it is masked.
	Masked    bool      `json:"masked,omitempty"`    // The data or the children's names are omitted, because they can contain secrets.
	Created   time.Time `json:"created"`             // When the znode was created.
	Changed   time.Time `json:"changed"`             // When the data last changed.
	Version   int32     `json:"version"`             // The version of the data.
	Ephemeral string    `json:"ephemeral,omitempty"` // The ID of the session that owns the znode.
	Children  []string  `json:"children"`            // Up to 500 names, in descending order. Empty if there are over 20,000 children.
	Total     int       `json:"total"`               // The number of children.
}

// Read returns the znode at a path.
func Read(ctx context.Context, s *coordinator.Session, name string) (Znode, error) {
	z := Znode{Path: path.Clean("/" + name), Children: []string{}}
	data, stat, err := s.Get(ctx, z.Path)
	switch {
	case errors.Is(err, coordinator.ErrNoNode):
		return z, ops.InvalidError(fmt.Sprintf("znode %.200s does not exist", z.Path))
	case errors.Is(err, coordinator.ErrNoAuth):
		return z, ops.InvalidError(fmt.Sprintf("the ACL of znode %.200s does not let masters read it", z.Path))
	case err != nil:
		return z, err
	}
	z.Created, z.Changed, z.Version, z.Total = stat.Ctime, stat.Mtime, stat.Version, stat.NumChildren
	if stat.EphemeralOwner != 0 {
		z.Ephemeral = fmt.Sprintf("0x%x", uint64(stat.EphemeralOwner))
	}
	if slices.ContainsFunc(shownTrees, z.isIn) && utf8.Valid(data) { // Binary data can be a compressed spec.
		z.Text, z.Bytes = textOf(data), len(data)
	} else {
		z.Masked = len(data) > 0
	}
	if z.isIn(unlistedTree) {
		z.Masked = true
		return z, nil
	}
	if z.Total == 0 || z.Total > maxListable {
		return z, nil
	}
	names, _, err := s.Children(ctx, z.Path)
	slices.Sort(names)
	slices.Reverse(names)
	z.Children = append(z.Children, names[:min(len(names), maxChildNames)]...)
	return z, err
}

func (z Znode) isIn(tree string) bool { return strings.HasPrefix(z.Path+"/", tree+"/") }

func textOf(data []byte) string {
	masked := []byte(`$1"***"`)
	data = secretField().ReplaceAll(data, masked)
	data = envField().ReplaceAllFunc(data, func(env []byte) []byte { return envVariable().ReplaceAll(env, masked) })
	return string(data[:min(len(data), maxTextBytes)])
}
