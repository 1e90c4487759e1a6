package board

import (
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/records"
)

// nextRemoval returns the next batch of the oldest removal request that can proceed: a Retire move
// for each target in /tasks, and one Erase move for the whole batch.
func (b *Board) nextRemoval() []Move {
	for _, q := range b.bulk {
		if q.verb != records.BulkRemove || q.cursor.Done() && len(q.open) == 0 || b.retention.inFlight > 0 || b.mayHaveUnreadDependents(q.unit) {
			continue
		}
		if moves := b.removalBatch(q); len(moves) > 0 {
			b.retention.inFlight = len(moves)
			return moves
		}
		if len(q.open) == 0 || len(q.open) < retireBatch && !q.cursor.Done() {
			b.clock.wakeAt(b.clock.now) // the next round continues or completes the request
		}
	}
	return nil
}

// mayHaveUnreadDependents reports whether a task that is older than the request has not been read.
// That task may depend on a target.
func (b *Board) mayHaveUnreadDependents(request Unit) bool {
	b.ready.sort()
	q := b.ready.unread()
	return b.classes.hasUnreadAssigned() || b.ready.trim(q) && q.first().compare(request) < 0
}

func (b *Board) removalBatch(q *bulkRequest) (moves []Move) {
	for len(q.open) < retireBatch && !q.cursor.Done() {
		q.open = append(q.open, targetUnit(q.cursor.Next()))
	}
	recent := b.retention.recent()
	var batch records.TaskSet
	q.open = slices.DeleteFunc(q.open, func(u Unit) (closed bool) {
		n, r := uint32(u.Task), b.units.get(u)
		switch {
		case u.compare(q.unit) >= 0: // the task did not exist when the request was made
			q.report.Unchanged.Add(n)
		case r != nil && !r.isFinal():
			return b.removalOfUnfinished(q, u, r)
		case b.order.failures.unverified[u]:
			return false
		case b.deps.predecessors[u] != nil:
			q.report.Needed.Add(n)
			b.order.failures.release(u) // The dependent may itself be waiting for the task's order key.
		case r != nil && r.state == ended && !recent[u].IsZero():
			b.clock.wakeAt(recent[u])
			return false
		case r != nil && r.state == ended:
			b.units.setState(r, moving)
			moves = append(moves, Move{Kind: Retire, Unit: u, Status: statuses[r.status], Bulk: true, Directive: q.unit})
			fallthrough
		default:
			batch.Add(n)
		}
		return true
	})
	if len(batch) == 0 {
		return nil
	}
	q.erasing = true
	return append(moves, Move{Kind: Erase, Unit: q.unit, Tasks: batch})
}

// removalOfUnfinished handles a target that appears to be unfinished, and reports whether it leaves
// q.open. The target is read once more, because its client may have seen the status before the master.
func (b *Board) removalOfUnfinished(q *bulkRequest, u Unit, r *record) (closed bool) {
	switch {
	case r.state == moving || r.state == unresolved || r.beingRead():
		return false
	case q.started[u] || r.state == directive || r.state == parked:
		delete(q.started, u)
		q.report.Unchanged.Add(uint32(u.Task))
		return true
	}
	q.started[u] = true
	b.reads.addUrgent(Question{Unit: u, Read: StatusOnly})
	return false
}

// removalEnded records the result of a Retire or Erase move that the given request caused.
func (b *Board) removalEnded(request Unit, m Move, result Result) {
	i := slices.IndexFunc(b.bulk, func(q *bulkRequest) bool { return q.unit == request })
	if i < 0 {
		return
	}
	q, failed := b.bulk[i], records.TaskSet{{First: uint32(m.Unit.Task), Last: uint32(m.Unit.Task)}}
	if m.Kind == Erase {
		q.erasing, failed = false, m.Tasks
	}
	if result != Done {
		for n := range failed.All() {
			q.report.Unchanged.Add(n)
		}
	} else if m.Kind == Erase {
		b.hooksRemoved(m.Tasks)
	}
}

// recent returns the tasks that finished less than minRetention ago, each with the time at which it
// may be deleted.
func (rt *retention) recent() map[Unit]time.Time {
	until := make(map[Unit]time.Time)
	for _, e := range slices.Backward(rt.order) {
		rest := minRetention - rt.clock.serviceNow().Sub(time.UnixMilli(e.since))
		if rest <= 0 {
			break
		}
		until[e.unit] = rt.clock.now.Add(rest)
	}
	return until
}
