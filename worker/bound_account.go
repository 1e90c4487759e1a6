package worker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/user"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/account"
)

// A worker that cannot isolate owners runs all commands in one account. Unless the cluster permits sharing, the first
// verified owner binds that account. The worker publishes the owner in its registration, so that the master assigns it no
// other owner's commands, and it hands back those that were assigned before.

// A soleAccount is the account of a worker that cannot isolate owners. It is safe for concurrent use.
type soleAccount struct {
	name    string                  // identifies the account in its binding; empty if the worker can isolate owners, or runs no commands
	binding atomic.Pointer[binding] // written only by followBinding; nil before its first read
	stale   chan struct{}           // wakes followBinding; capacity 1
	changed chan struct{}           // wakes the event loop; capacity 1
}

// A binding states whose commands may run in a [soleAccount].
type binding struct {
	isExempt bool   // see Worker.isExempt
	holder   string // see [seal.OwnerHistory.Holder]; empty if the account is not bound
	owner    string // see [task.Registration].BoundOwner
}

func newSoleAccount(cfg *Config, runAs *account.Account) *soleAccount {
	s := &soleAccount{stale: make(chan struct{}, 1), changed: make(chan struct{}, 1)}
	switch {
	case len(cfg.Guard) == 0 || cfg.RunAsOwner:
	case runAs == nil:
		s.name = accountName(os.Geteuid())
	case !canUseAllocatedIDs():
		s.name = accountName(int(runAs.UID))
	}
	return s
}

// accountName returns NAME-UID, or only the ID if it has no name. Different people have the same ID on their own machines.
func accountName(uid int) string {
	id := strconv.Itoa(uid)
	if u, err := user.LookupId(id); err == nil && u.Uid == id {
		return u.Username + "-" + id
	}
	return id
}

// canUseAllocatedIDs reports whether this process's user namespace maps the IDs that the cluster allocates.
func canUseAllocatedIDs() bool {
	idMap, err := os.ReadFile("/proc/self/uid_map")
	return err != nil || inventory.AreIDsMapped(string(idMap))
}

func (s *soleAccount) current() binding {
	if b := s.binding.Load(); b != nil {
		return *b
	}
	return binding{}
}

// addBinding describes the bound account in a registration.
func (w *Worker) addBinding(r *task.Registration, owner string) {
	if owner != "" {
		r.BoundAccount, r.BoundOwner, r.Programs = w.sole.name, owner, slices.Sorted(maps.Keys(w.cfg.Programs))
	}
}

// followBinding keeps the binding of the worker's account current, until ctx is done.
func (i *instance) followBinding(ctx context.Context) {
	sole := i.w.sole
	if sole.name == "" {
		return
	}
	settings := i.s.FollowData(ctx, inventory.AccountsPath)
	inherited := i.s.FollowData(ctx, inventory.InheritedSharingPath)
	bound := i.s.FollowData(ctx, inventory.BindingPath(sole.name))
	for {
		isOpen := true
		select {
		case _, isOpen = <-settings:
		case _, isOpen = <-inherited:
		case _, isOpen = <-bound:
		case <-sole.stale:
		}
		if !isOpen {
			return
		}
		var b binding
		err := attempts.RetryTemporary(ctx, func() (err error) {
			b, err = i.w.readBinding(ctx, i.s)
			return err
		})
		if err != nil { // An attempt that depends on the binding reports the error.
			i.log.Debug().Err(err).Msg("cannot read the binding of the worker's account")
			continue
		}
		if b.owner != "" && b.owner != sole.current().owner {
			i.log.Info().Str("user", sole.name).Str("owner", b.owner).Msg("the worker cannot isolate owners, so it runs the commands of only one verified owner")
		}
		sole.binding.Store(&b)
		async.Wake(sole.changed)
	}
}

func (w *Worker) readBinding(ctx context.Context, s *coordinator.Session) (b binding, err error) {
	if b.isExempt, err = w.isExempt(ctx, s); err != nil || b.isExempt {
		return b, err
	}
	if b.holder, err = inventory.ReadBinding(ctx, s, w.sole.name); err != nil || b.holder == "" {
		return b, err
	}
	b.owner = seal.NameOfHolder(b.holder)
	removals, err := seal.ReadOwnerHistory(ctx, s, b.owner, nil)
	if removals.Holder(b.owner, seal.TokenID{}) != b.holder {
		b.owner += removedSuffix
	}
	return b, err
}

// isExempt reports whether the cluster's settings let the worker run the commands of all owners.
func (w *Worker) isExempt(ctx context.Context, s *coordinator.Session) (bool, error) {
	if w.cfg.RunAs == "" {
		return inventory.PermitsSharing(ctx, s, w.cfg.Name, w.cfg.Ticket)
	}
	mode, err := inventory.ReadAccountMode(ctx, s)
	return mode == inventory.AccountsShared || mode == inventory.AccountsExisting, err // These modes need no allocated IDs.
}

// removedSuffix keeps a later owner with the same name from matching the name of a removed owner.
const removedSuffix = " (removed)"

// enterSoleAccount lets a command of a worker that cannot isolate owners run, and binds the account on first use. It
// returns errNeverRan if the account belongs to another owner.
func (w *Worker) enterSoleAccount(ctx context.Context, a *attempt) error {
	known := w.sole.current()
	if known.isExempt || w.sole.name == "" {
		return nil
	}
	err := w.verifyOwner(ctx, a)
	if _, refused := errors.AsType[refusal](err); refused { // The task gets no credential, like any other unverified task.
		return nil
	}
	if err != nil {
		return err
	}
	holder, err := w.users.holderOf(ctx, a)
	if err != nil || holder == known.holder {
		return err
	}
	if isExempt, err := w.isExempt(ctx, a.session); err != nil || isExempt {
		return err
	}
	bound, err := inventory.BindAccount(ctx, a.session, w.sole.name, holder)
	if err != nil || bound == holder {
		return err
	}
	removals, err := seal.ReadOwnerHistory(ctx, a.session, a.owner, nil)
	if err != nil {
		return err
	}
	if removals.Holder(a.owner, seal.TokenID{}) == bound { // The master compares only the names, and would assign the task again.
		return refusal{Err: localError{fmt.Errorf("the task's owner was removed, and the account of worker %s belongs to a later owner with that name", w.cfg.Name)}}
	}
	async.Wake(w.sole.stale) // The account's owner may have been removed.
	return errNeverRan
}
