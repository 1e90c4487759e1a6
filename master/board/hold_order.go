package board

import (
	"slices"

	"github.com/mwqueue/mw/task"
)

// Holds and releases of one task take effect in the order of their requests. A new master reads its
// tasks in any order, so a request also waits for older tasks that may turn out to be requests.

func changesHold(verb string) bool { return verb == task.ControlHold || verb == task.ControlRelease }

// mustWaitForOlder reports whether a single hold or release must wait for an older bulk request for
// the same target, or for an unread task that may be such a request.
func (b *Board) mustWaitForOlder(d *controlRequest, target Unit) bool {
	if !changesHold(d.verb) {
		return false
	}
	isOlder := func(q *bulkRequest) bool {
		return changesHold(q.verb) && q.unit.compare(d.unit) < 0 && q.targets.Has(uint32(target.Task))
	}
	unread := b.unreadBefore(d.unit)
	// A request is newer than its target, so older tasks need not be read.
	after, _ := slices.BinarySearchFunc(unread, target.Task, task.Seq.Compare)
	return slices.ContainsFunc(b.bulk, isOlder) || b.anyUnread(unread[after:])
}

// precede reports whether a pending single hold or release of the target is older than the bulk request.
func (ds *directives) precede(q *bulkRequest, target Unit) bool {
	return changesHold(q.verb) && slices.ContainsFunc(ds.pending, func(d controlRequest) bool {
		return changesHold(d.verb) && d.unit.compare(q.unit) < 0 && d.target == target.ID()
	})
}

// unreadBefore returns the entries of the unread queue that are older than u. Entries may be stale.
func (b *Board) unreadBefore(u Unit) []task.Seq {
	b.ready.sort()
	q := b.ready.unread()
	b.ready.trim(q)
	return q.units[:q.olderThan(u)]
}

// anyUnread reports whether any of the given entries of the unread queue is current.
func (b *Board) anyUnread(entries []task.Seq) bool {
	return slices.ContainsFunc(entries, func(n task.Seq) bool { return !b.ready.isStale(Unit{Task: n}, b.ready.unread()) })
}
