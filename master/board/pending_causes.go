package board

import "github.com/mwqueue/mw/internal/policy/placement"

// A rejection records why a placement stage skipped a class.
type rejection struct {
	cause placement.Cause
	round uint32 // the rejection is valid while this equals queueTable.round
}

// Causes returns the scheduler's reasons for not assigning a unit. It searches no workers, and does not affect
// later decisions. The result is empty for a unit that is unread, is about to be assigned, or does not compete
// for a worker, such as a held unit.
func (b *Board) Causes(u Unit) (causes []placement.Cause) {
	r := b.units.get(u)
	switch {
	case r == nil || !b.leading:
		return nil
	case r.state == parked:
		return []placement.Cause{placement.Parked}
	case r.state != waiting || r.class == unread:
		return nil
	}
	add := func(applies bool, cause placement.Cause) {
		if applies {
			causes = append(causes, cause)
		}
	}
	c := b.classes.of(r)
	add(len(c.unsupported) > 0, placement.Unsupported)
	add(c.queue.Paused, placement.QueuePaused)
	add(c.queue.isFull() || c.yieldsQueue(), placement.QueueLimit)
	add(!c.usage.isOpen() || c.yieldsOwner(), placement.OwnerLimit)
	add(!c.fitsQuota(), placement.OwnerQuota)
	add(c.exceedsMaxTimeout(), placement.QueueTimeout)
	add(!c.fitsLimits() || c.keyed.isUnknown() || b.units.key(u) != nil && !b.ready.keyAdmits(u, c), placement.ClusterLimit)
	cause := b.workerCause(r, c)
	add(cause != "", cause)
	return causes
}

// workerCause returns why the last round found no worker for a waiting unit, or "".
func (b *Board) workerCause(r *record, c *class) placement.Cause {
	switch {
	case b.workers.totals.open == 0:
		return placement.NoWorker
	case b.ready.queueOf(r) == &c.suspects:
		return placement.Isolation
	case c.infeasible:
		return placement.NoWorker
	case c.blocked || b.workers.totals.available == 0: // rounds do not visit the class
		return placement.NoCapacity
	case c.rejection.round == b.queues.round:
		return c.rejection.cause
	}
	return ""
}
