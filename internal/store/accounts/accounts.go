// Package accounts stores which Unix accounts run the commands of a cluster's owners.
//
//	/accounts         the [Settings], which every worker that can switch users follows
//	/accounts/seed    a random text, which makes the Unix IDs differ from those of other clusters
//	/accounts/<uid>   the name of the owner that has this Unix ID
//
// Package formerowner records removed owners in the same directory. A later owner with such a name is stored as NAME#2, and so on.
package accounts

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/coordinator"
)

// Path is the znode that holds the settings.
const Path = "/accounts"

const seedPath = Path + "/seed"

// A Mode determines the Unix account of a command that has a verified owner.
type Mode string

// These are the modes. A cluster that has never chosen a mode has [Unset], which workers treat as [Shared].
const (
	Unset    Mode = ""
	Isolated Mode = "isolated" // an account per owner, which the cluster allocates
	Existing Mode = "existing" // the host's account with the owner's name
	Shared   Mode = "shared"   // the worker's --run-as user
)

// Check returns an error unless the mode can be stored.
func (m Mode) Check() error {
	if m != Shared && !m.SeparatesOwners() {
		return fmt.Errorf("%.40q is not one of the account modes isolated, existing and shared", string(m))
	}
	return nil
}

// SeparatesOwners reports whether each owner has an account of its own.
func (m Mode) SeparatesOwners() bool { return m == Isolated || m == Existing }

// Admin is the owner of root's login on the host that has created the cluster.
const Admin = "admin"

// Settings holds a cluster's choice of accounts. It is zero if the cluster has never chosen.
type Settings struct {
	Mode Mode `json:"mode"`

	// AdminAccount, if set, is the name under which workers look up the existing account of [Admin].
	AdminAccount string `json:"admin_account,omitempty"`
}

// Read returns the cluster's settings. Their mode may be one of a later version.
func Read(ctx context.Context, s *coordinator.Session) (settings Settings, err error) {
	data, _, err := s.Get(ctx, Path)
	if errors.Is(err, coordinator.ErrNoNode) {
		return Settings{}, nil
	}
	if err != nil {
		return Settings{}, fmt.Errorf("read %s: %w", Path, err)
	}
	if json.Unmarshal(data, &settings) != nil { // The znode belongs to another application.
		return Settings{}, nil
	}
	return settings, nil
}

// ReadMode returns the mode of the cluster's settings.
func ReadMode(ctx context.Context, s *coordinator.Session) (Mode, error) {
	settings, err := Read(ctx, s)
	return settings.Mode, err
}

// Write replaces the cluster's settings. It requires the server role.
func Write(ctx context.Context, s *coordinator.Session, settings Settings) error {
	if err := cmp.Or(settings.Mode, Shared).Check(); err != nil {
		return err
	}
	data, _ := json.Marshal(settings) // Settings always encode.
	for {
		_, err := s.Set(ctx, Path, data, coordinator.AnyVersion)
		if errors.Is(err, coordinator.ErrNoNode) {
			_, err = s.Create(ctx, Path, data, coordinator.Persistent)
		}
		if err == nil { // Every backup that has the settings must have the seed too.
			_, err = claim(ctx, s, seedPath, rand.Text())
		}
		if !errors.Is(err, coordinator.ErrNodeExists) {
			return err
		}
	}
}

// Allocated IDs lie above the default ranges of useradd, sssd and systemd's containers, and below 2³¹,
// which some programs cannot handle.
const (
	FirstID = 2_100_000_000
	IDs     = 40_000_000
)

// IsAllocated reports whether a Unix ID lies in the range that clusters allocate.
func IsAllocated(id uint32) bool { return FirstID <= id && id < FirstID+IDs }

// AreMapped reports whether a user namespace with the given uid_map has all IDs that clusters allocate.
func AreMapped(idMap string) bool {
	for line := range strings.Lines(idMap) {
		var first, outside, count uint64
		_, err := fmt.Sscan(line, &first, &outside, &count)
		if err == nil && first <= FirstID && first+count >= FirstID+IDs {
			return true
		}
	}
	return false
}

// Allocate returns the Unix user ID of an owner, and records it on first use. The search for a free ID starts at a
// hash of the cluster's seed and the name. A new owner therefore does not get the ID, and the files, of an owner that
// a restored cluster has forgotten, or of another cluster's owner on the same machine.
func Allocate(ctx context.Context, s *coordinator.Session, owner string) (uint32, error) {
	seed, err := claim(ctx, s, seedPath, rand.Text())
	if err != nil {
		return 0, fmt.Errorf("allocate a Unix ID for %s: %w", owner, err)
	}
	for id := firstChoice(seed, owner); ; id = FirstID + (id-FirstID+1)%IDs {
		holder, err := claim(ctx, s, Path+"/"+strconv.FormatUint(uint64(id), 10), owner)
		if err != nil {
			return 0, fmt.Errorf("allocate a Unix ID for %s: %w", owner, err)
		}
		if holder == owner {
			return id, nil
		}
	}
}

func firstChoice(seed, owner string) uint32 {
	sum := sha256.Sum256([]byte(seed + "/" + owner))
	return FirstID + uint32(binary.BigEndian.Uint64(sum[:])%IDs)
}

// claim creates a znode with the given text unless it exists, and returns the znode's text.
func claim(ctx context.Context, s *coordinator.Session, path, text string) (stored string, err error) {
	data, _, err := s.Get(ctx, path)
	if !errors.Is(err, coordinator.ErrNoNode) {
		return string(data), err
	}
	_, err = s.Create(ctx, path, []byte(text), coordinator.Persistent)
	if !errors.Is(err, coordinator.ErrNodeExists) {
		return text, err
	}
	data, _, err = s.Get(ctx, path)
	return string(data), err
}
