package autoscale

import (
	"context"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/task"
)

// bindingMemory is how long an empty pool keeps its binding. The provider may start later workers in another account.
const bindingMemory = time.Hour

// A binding describes the Unix account of a pool whose workers cannot isolate owners. The zero value means that the
// workers run the commands of all owners.
type binding struct {
	account, owner string // see [task.Registration].BoundOwner
	programs       []string
}

func bindingOf(w *task.Registration) *binding {
	return &binding{w.BoundAccount, w.BoundOwner, w.Programs}
}

// A bindingBasis holds the records from which a worker derives its binding.
type bindingBasis struct {
	mode   inventory.AccountMode
	holder string
}

// followBinding copies the binding of the pool's workers to the template, so that the commands of other owners start
// no further workers. The template keeps the binding after the last worker has left, until its basis changes.
func (a *Autoscaler) followBinding(ctx context.Context, s *coordinator.Session, members []member, now time.Time) (err error) {
	w := &a.cfg.Worker
	b, isLive := commonBinding(members)
	if !isLive {
		b = *bindingOf(w)
	}
	var basis bindingBasis
	if b.account != "" {
		if basis.mode, err = inventory.ReadAccountMode(ctx, s); err != nil {
			return err
		}
		if basis.holder, err = inventory.ReadBinding(ctx, s, b.account); err != nil {
			return err
		}
	}
	if isLive {
		a.basis, a.boundAt = basis, now
	} else if basis != a.basis || now.Sub(a.boundAt) >= bindingMemory {
		b = binding{}
	}
	if b.owner != "" && b.owner != w.BoundOwner {
		a.cfg.Log.Info().Str("owner", b.owner).Msg("the pool's workers cannot isolate owners, so the commands of other verified owners start no workers")
	}
	w.BoundAccount, w.BoundOwner, w.Programs = b.account, b.owner, b.programs
	return nil
}

// commonBinding returns the binding that all registered workers have, or the zero value if their accounts differ.
func commonBinding(members []member) (b binding, hasWorkers bool) {
	workers := slices.DeleteFunc(slices.Clone(members), func(m member) bool { return m.binding == nil })
	if len(workers) == 0 {
		return b, false
	}
	if !slices.ContainsFunc(workers, func(m member) bool { return m.binding.account != workers[0].binding.account }) {
		b = *workers[0].binding
	}
	return b, true
}
