package inventory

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
	"github.com/mwqueue/mw/internal/zkretry"
)

// This file stores which Unix accounts run the commands of a cluster's owners.
//
//	/accounts         the [AccountSettings], which every worker that can switch users follows
//	/accounts/seed    a random text, which makes the Unix IDs differ from those of other clusters
//	/accounts/<uid>   the name of the owner that has this Unix ID
//
// bound_accounts.go has the other records. Package seal records removed owners in the same directory. A later owner with such a name is stored as NAME#2, and so on.

// AccountsPath is the znode that holds the settings.
const AccountsPath = "/accounts"

const seedPath = AccountsPath + "/seed"

// An AccountMode determines the Unix account of a command that has a verified owner.
type AccountMode string

// These are the modes. A cluster that has never chosen a mode has [AccountsUnset], which has the effect of [AccountsIsolated].
const (
	AccountsUnset    AccountMode = ""
	AccountsIsolated AccountMode = "isolated" // an account per owner, which the cluster allocates
	AccountsExisting AccountMode = "existing" // the host's account with the owner's name
	AccountsShared   AccountMode = "shared"   // the worker's own account, or its --run-as user
)

// Check returns an error unless the mode can be stored.
func (m AccountMode) Check() error {
	if m != AccountsShared && !m.SeparatesOwners() {
		return fmt.Errorf("%.40q is not one of the account modes isolated, existing and shared", string(m))
	}
	return nil
}

// SeparatesOwners reports whether each owner has an account of its own.
func (m AccountMode) SeparatesOwners() bool { return m == AccountsIsolated || m == AccountsExisting }

// AdminOwner is the owner of root's login on the host that has created the cluster.
const AdminOwner = "admin"

// AccountSettings holds a cluster's choice of accounts. It is zero if the cluster has never chosen.
//
//mw:record Account mode: The data of /accounts.
type AccountSettings struct {
	Mode AccountMode `json:"mode"` // "isolated", "existing" or "shared"; default: "isolated"

	// AdminAccount, if set, is the name under which workers look up the existing account of [AdminOwner].
	AdminAccount string `json:"admin_account,omitempty"`
}

// ReadAccounts returns the cluster's settings. Their mode may be one of a later version.
func ReadAccounts(ctx context.Context, s *coordinator.Session) (settings AccountSettings, err error) {
	data, _, err := s.Get(ctx, AccountsPath)
	if errors.Is(err, coordinator.ErrNoNode) {
		return AccountSettings{}, nil
	}
	if err != nil {
		return AccountSettings{}, fmt.Errorf("read %s: %w", AccountsPath, err)
	}
	if json.Unmarshal(data, &settings) != nil { // The znode belongs to another application.
		return AccountSettings{}, nil
	}
	return settings, nil
}

// ReadAccountMode returns the mode of the cluster's settings. An upgraded cluster without a mode has [AccountsShared]
// if it has inherited the sharing of accounts.
func ReadAccountMode(ctx context.Context, s *coordinator.Session) (AccountMode, error) {
	settings, err := ReadAccounts(ctx, s)
	if err != nil || settings.Mode != AccountsUnset {
		return settings.Mode, err
	}
	if _, isShared, err := ReadHeirs(ctx, s); err != nil || !isShared {
		return AccountsUnset, err
	}
	return AccountsShared, nil
}

// WriteAccounts replaces the cluster's settings. A mode ends any inherited sharing. It requires the server role.
func WriteAccounts(ctx context.Context, s *coordinator.Session, settings AccountSettings) error {
	if err := cmp.Or(settings.Mode, AccountsShared).Check(); err != nil {
		return err
	}
	data, _ := json.Marshal(settings) // Settings always encode.
	return zkretry.InSession(s, coordinator.ErrNodeExists).Do(ctx, func(s *coordinator.Session) error {
		_, err := s.Set(ctx, AccountsPath, data, coordinator.AnyVersion)
		if errors.Is(err, coordinator.ErrNoNode) {
			_, err = s.Create(ctx, AccountsPath, data, coordinator.Persistent)
		}
		if err != nil {
			return err
		}
		_, err = claim(ctx, s, seedPath, rand.Text()) // Every backup that has the settings must have the seed too.
		if err == nil && settings.Mode != AccountsUnset {
			if err = s.Delete(ctx, InheritedSharingPath, coordinator.AnyVersion); errors.Is(err, coordinator.ErrNoNode) {
				return nil
			}
		}
		return zkretry.Unfinished(err)
	})
}

// Allocated IDs lie above the default ranges of useradd, sssd and systemd's containers, and below 2³¹,
// which some programs cannot handle.
const (
	FirstAccountID = 2_100_000_000
	AccountIDs     = 40_000_000
)

// IsAllocatedID reports whether a Unix ID lies in the range that clusters allocate.
func IsAllocatedID(id uint32) bool { return FirstAccountID <= id && id < FirstAccountID+AccountIDs }

// AreIDsMapped reports whether a user namespace with the given uid_map has all IDs that clusters allocate.
func AreIDsMapped(idMap string) bool {
	for line := range strings.Lines(idMap) {
		var first, outside, count uint64
		_, err := fmt.Sscan(line, &first, &outside, &count)
		if err == nil && first <= FirstAccountID && first+count >= FirstAccountID+AccountIDs {
			return true
		}
	}
	return false
}

// AllocateAccountID returns the Unix user ID of an owner, and records it on first use. The search for a free ID starts at a
// hash of the cluster's seed and the name. A new owner therefore does not get the ID, and the files, of an owner that
// a restored cluster has forgotten, or of another cluster's owner on the same machine.
func AllocateAccountID(ctx context.Context, s *coordinator.Session, owner string) (uint32, error) {
	seed, err := claim(ctx, s, seedPath, rand.Text())
	if err != nil {
		return 0, fmt.Errorf("allocate a Unix ID for %s: %w", owner, err)
	}
	for id := firstChoice(seed, owner); ; id = FirstAccountID + (id-FirstAccountID+1)%AccountIDs {
		holder, err := claim(ctx, s, AccountsPath+"/"+strconv.FormatUint(uint64(id), 10), owner)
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
	return FirstAccountID + uint32(binary.BigEndian.Uint64(sum[:])%AccountIDs)
}

// EnsureAccounts creates the parent of all records, unless it exists. With access files, it requires the master role.
func EnsureAccounts(ctx context.Context, s *coordinator.Session) error {
	return zkretry.InSession(s, coordinator.ErrNodeExists).Do(ctx, func(s *coordinator.Session) error {
		_, exists, err := s.Exists(ctx, AccountsPath)
		if err == nil && !exists {
			_, err = s.Create(ctx, AccountsPath, nil, coordinator.Persistent)
		}
		return err
	})
}

// claim creates a znode with the given text unless it exists, and returns the znode's text.
func claim(ctx context.Context, s *coordinator.Session, path, text string) (stored string, err error) {
	data, _, err := s.Get(ctx, path)
	if !errors.Is(err, coordinator.ErrNoNode) {
		return string(data), err
	}
	_, err = s.Create(ctx, path, []byte(text), coordinator.Persistent)
	if errors.Is(err, coordinator.ErrNoNode) {
		if err = EnsureAccounts(ctx, s); err == nil {
			_, err = s.Create(ctx, path, []byte(text), coordinator.Persistent)
		}
	}
	if !errors.Is(err, coordinator.ErrNodeExists) {
		return text, err
	}
	data, _, err = s.Get(ctx, path)
	return string(data), err
}
