package web

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/ops"
)

const (
	// maxListable limits the znodes whose children the UI lists. A znode with more children is not
	// listed, because ZooKeeper cannot paginate them.
	maxListable = 20_000

	// maxChildNames and maxDataBytes limit how much of a znode is shown.
	maxChildNames = 500
	maxDataBytes  = 64 << 10

	// treeTimeout limits how long a request waits for ZooKeeper.
	treeTimeout = 8 * time.Second
)

// A znode is the response of /page/tree.
type znode struct {
	Path      string    `json:"path"`
	Text      string    `json:"text"`
	Bytes     int       `json:"bytes"`
	Created   time.Time `json:"created"`
	Changed   time.Time `json:"changed"`
	Version   int32     `json:"version"`
	Ephemeral string    `json:"ephemeral,omitempty"` // The ID of the owning session.
	Children  []string  `json:"children"`            // Up to maxChildNames names, in descending order.
	Total     int       `json:"total"`
}

// serveTree responds with one znode, or with {"error": message}. The requested path is relative to the chroot.
func (p *Page) serveTree(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeoutCause(r.Context(), treeTimeout, errors.New("the coordination service is not responding"))
	defer cancel()
	z, err := p.readZnode(ctx, "/"+strings.Trim(r.URL.Query().Get("path"), "/"))
	var body any = z
	w.Header().Set("Content-Type", "application/json")
	if err != nil {
		w.WriteHeader(statusOf(err))
		body = map[string]string{"error": err.Error()}
	}
	_ = json.NewEncoder(w).Encode(body) // An error means that the client has disconnected.
}

func statusOf(err error) int {
	_, isInvalid := errors.AsType[ops.InvalidError](err)
	switch {
	case isInvalid:
		return http.StatusBadRequest
	case errors.Is(err, coordinator.ErrNoAuth):
		return http.StatusForbidden
	}
	return http.StatusServiceUnavailable
}

func (p *Page) readZnode(ctx context.Context, path string) (*znode, error) {
	s, err := p.sessions.Session(ctx)
	if err != nil {
		return nil, err
	}
	data, stat, err := s.Get(ctx, path)
	if errors.Is(err, coordinator.ErrNoNode) {
		return nil, ops.InvalidError(fmt.Sprintf("znode %.200s does not exist", path))
	}
	if err != nil {
		return nil, err
	}
	z := &znode{Path: path, Bytes: len(data), Created: stat.Ctime, Changed: stat.Mtime, Version: stat.Version, Children: []string{}, Total: stat.NumChildren}
	if stat.EphemeralOwner != 0 {
		z.Ephemeral = fmt.Sprintf("0x%x", uint64(stat.EphemeralOwner))
	}
	if z.Text = string(data[:min(len(data), maxDataBytes)]); !utf8.Valid(data) {
		z.Text = fmt.Sprintf("% x", data[:min(len(data), 512)])
	}
	if stat.NumChildren == 0 || stat.NumChildren > maxListable {
		return z, nil
	}
	names, _, err := s.Children(ctx, path)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(names, func(a, b string) int { return cmp.Compare(b, a) })
	z.Children = names[:min(len(names), maxChildNames)]
	return z, nil
}
