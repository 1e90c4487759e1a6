package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/worker/account"
)

// These directories have one subdirectory per allocated account, which is named after the account's ID.
const (
	homesDir = "home"   // in the worker's directory
	tempsDir = "mw-tmp" // in the worker's TMPDIR, or else in its directory
)

// accountMode returns the mode that selects the account of the attempt's command. It reads the cluster's mode for
// each attempt, so that a change needs no restart. The result is [inventory.AccountsUnset] if the worker cannot
// isolate owners.
func (w *Worker) accountMode(ctx context.Context, a *attempt) (inventory.AccountMode, error) {
	switch {
	case w.cfg.RunAsOwner:
		return inventory.AccountsExisting, nil
	case a.spec.Seal == "":
		return inventory.AccountsShared, nil
	case w.cfg.RunAs == "":
		return inventory.AccountsUnset, nil
	}
	mode, err := inventory.ReadAccountMode(ctx, a.session)
	if mode = cmp.Or(mode, inventory.AccountsIsolated); err != nil {
		return mode, err
	}
	if mode.Check() != nil {
		err := fmt.Errorf("worker %s does not support the cluster's account mode %.40q; upgrade it", w.cfg.Name, mode)
		return mode, refusal{Err: localError{err}}
	}
	if mode.SeparatesOwners() {
		w.dir.outputs.MakePrivate()
	}
	if mode == inventory.AccountsIsolated && w.sole.name != "" {
		return inventory.AccountsUnset, nil
	}
	return mode, nil
}

// holderOf distinguishes the attempt's owner from the other owners who have had that name; see [seal.OwnerHistory.Holder].
func (t *userTable) holderOf(ctx context.Context, a *attempt) (string, error) {
	stored, _ := t.removals.Load(a.owner)
	known, _ := stored.(seal.OwnerHistory)
	removals, err := seal.ReadOwnerHistory(ctx, a.session, a.owner, known)
	if err != nil {
		return "", err
	}
	t.removals.Store(a.owner, removals)
	origin := seal.OriginOf(a.task, &a.spec)
	if len(removals) == 0 || origin.Token != (seal.TokenID{}) {
		return removals.Holder(a.owner, origin.Token), nil
	}
	got := taskstore.Stats(ctx, a.session, a.task)[0]
	return removals.HolderOfTask(a.owner, got.Stat.Ctime, origin), got.Err
}

// allocatedID returns the Unix ID that the cluster has allocated to a holder of an owner's name.
func (t *userTable) allocatedID(ctx context.Context, s *coordinator.Session, holder string) (uint32, error) {
	if id, ok := t.ids.Load(holder); ok {
		return id.(uint32), nil
	}
	id, err := inventory.AllocateAccountID(ctx, s, holder)
	if err == nil {
		t.ids.Store(holder, id)
	}
	return id, err
}

// prepareAllocated sets up an allocated account, except for its directories.
func (t *userTable) prepareAllocated(owner string, id uint32) (*commandUser, error) {
	a, err := t.fixed.account.Derive(owner, id, filepath.Join(t.dir.path, homesDir, strconv.Itoa(int(id))))
	if err != nil {
		return nil, err
	}
	user, err := t.prepareAccount(a)
	if err != nil {
		return nil, err
	}
	user.isAllocated = true
	if err := a.Register(); err != nil {
		if _, isLogged := t.unregistered.LoadOrStore(id, true); !isLogged {
			t.cfg.Log.Warn().Str("user", a.Name).Uint32("uid", id).Err(err).
				Msg("cannot add an owner's account to /etc/passwd; its commands run, but whoami and ssh fail")
		}
	}
	return user, nil
}

// withPrivateDirs returns a copy of an allocated user whose home and temporary directory exist. Every attempt needs
// this call, because a cleaner such as systemd-tmpfiles deletes idle directories.
func (t *userTable) withPrivateDirs(user commandUser) (*commandUser, error) {
	if _, err := makePrivateDir(user.account, filepath.Join(t.dir.path, homesDir)); err != nil {
		return nil, err
	}
	tmp, err := makePrivateDir(user.account, filepath.Join(cmp.Or(lookupEnv(user.env, "TMPDIR"), "/tmp"), tempsDir))
	if err != nil { // Anyone can take a name in /tmp.
		tmp, err = makePrivateDir(user.account, filepath.Join(t.dir.path, tempsDir))
	}
	if err != nil {
		return nil, err
	}
	user.env = append(slices.Clip(user.env), "TMPDIR="+tmp)
	// A cleaner must not treat the directory as idle while the attempt runs.
	now := time.Now()
	return &user, os.Chtimes(tmp, now, now)
}

// makePrivateDir returns a directory below parent that only the account can enter. The parent belongs to root, so
// that no command can delete or replace the directory.
func makePrivateDir(a *account.Account, parent string) (string, error) {
	err := os.Mkdir(parent, 0o711)
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return "", err
	}
	info, err := os.Lstat(parent)
	if err != nil {
		return "", err
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok || !info.IsDir() || stat.Uid != 0 || info.Mode()&0o022 != 0 {
		return "", fmt.Errorf("%s must be a directory that only root can modify", parent)
	}
	if err := a.MakeWay(parent); err != nil {
		return "", err
	}
	dir := filepath.Join(parent, strconv.Itoa(int(a.UID)))
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return "", err
	}
	return dir, a.Own(dir)
}

// hidesFiles reports whether the command's new files are closed to other users. The files in a directory that the
// task names are meant for its submitter, whose account is another one.
func (a *attempt) hidesFiles() bool { return a.user.isAllocated && a.spec.Dir == "" }
