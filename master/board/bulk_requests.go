package board

import (
	"fmt"
	"slices"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// bulkRequests holds the bulk requests in progress, oldest first. Their progress is not stored: a
// new master executes a request from the start, and passes over the targets that need no write.
type bulkRequests []*bulkRequest

// A bulkRequest is a control request that cancels, holds, releases, edits or removes a set of tasks.
type bulkRequest struct {
	unit    Unit
	verb    string
	isPause bool // the hold or release begins or ends the pause of a workflow
	targets records.TaskSet
	edit    *task.Edit        // the new values, if the verb is [task.ControlEdit]
	tree    *treeCancellation // set if the cancellation includes descendants
	invalid string            // why the request must be refused; empty if it is valid

	cursor   records.TaskCursor // the targets that have not been visited
	open     []Unit             // visited targets for which a read or a move is outstanding
	stopping []Unit             // cancelled targets that workers are stopping
	erasing  bool               // an Erase move is in flight
	report   records.BulkReport

	isLarge bool // the request is a cancellation that is paced by the history
	early   int  // the number of further targets that move to the history early; see earlyArchival

	// started holds the open targets whose one-time step has begun: the cancellation of an array's
	// elements, or the second read of a task that is to be removed. For an edit, it holds the targets whose
	// move has ended.
	started map[Unit]bool
}

const (
	// bulkWindow is the maximum number of open targets per request.
	bulkWindow = 2048

	// bulkVisits is the maximum number of new targets per request and scheduling round.
	bulkVisits = 50_000
)

func isBulk(s *task.Spec) bool {
	return s.Control != "" && slices.Contains(s.Requires, records.BulkCapability)
}

func targetUnit(n uint32) Unit { return Unit{Task: task.Seq(n)} }

// addBulk starts a bulk request. The waiting targets of a cancellation or hold leave the ready
// queues immediately, so that none of them starts while the request is in progress.
func (b *Board) addBulk(u Unit, r *record, a *Answer) {
	s := &a.Spec
	b.units.setState(r, directive)
	at, found := slices.BinarySearchFunc(b.bulk, u, func(q *bulkRequest, u Unit) int { return q.unit.compare(u) })
	if found {
		return
	}
	q := &bulkRequest{unit: u, verb: s.Control, started: make(map[Unit]bool)}
	isTree := q.verb == records.CancelTree
	if isTree {
		q.verb = task.ControlCancel
	}
	q.isPause = changesHold(q.verb) && slices.Contains(s.Requires, records.PauseCapability)
	b.bulk = slices.Insert(b.bulk, at, q)
	targets, err := records.ParseBulkPayload(s.Payload)
	switch {
	case !slices.Contains([]string{task.ControlCancel, task.ControlHold, task.ControlRelease, task.ControlEdit, records.BulkRemove}, q.verb):
		q.invalid = fmt.Sprintf("the master does not support the control request %.40q", q.verb)
		return
	case err != nil:
		q.invalid = err.Error()
		return
	}
	q.targets, q.cursor = targets, targets.Cursor()
	if isTree {
		q.tree, q.targets = newTreeCancellation(s.Payload, targets), slices.Clone(targets) // The targets grow.
	}
	if q.verb == task.ControlEdit {
		q.parseEdit(a)
	}
	if !q.blocksStarts() {
		return
	}
	unfinished := 0
	for n := range targets.All() {
		t := b.units.get(targetUnit(n))
		if t == nil || t.isFinal() {
			continue
		}
		unfinished++
		switch {
		case b.isReadyToStart(targetUnit(n), t):
			b.units.setState(t, held)
		case q.verb == task.ControlCancel && (t.holders > 0 || t.state == moving || b.classes.of(t).isArray):
			q.open = append(q.open, targetUnit(n)) // running tasks are stopped first
		}
	}
	if n := b.retention.earlyShare(unfinished); n > 0 && q.verb == task.ControlCancel {
		if q.isLarge = true; b.retention.hasHistory {
			q.early = n
		}
	}
}

// isReadyToStart reports whether a cancellation or hold must take its target out of the ready queues.
func (b *Board) isReadyToStart(u Unit, r *record) bool {
	return r.state == waiting && r.class != unread && !b.classes.of(r).isArray && !b.isCompensating(u)
}

// releaseBulk makes a standby forget a request that the active master has completed.
func (b *Board) releaseBulk(u Unit) {
	if !b.leading {
		b.bulk = slices.DeleteFunc(b.bulk, func(q *bulkRequest) bool { return q.unit == u })
	}
}

// isIdle reports whether all targets have been handled.
func (q *bulkRequest) isIdle() bool {
	return q.cursor.Done() && len(q.open)+len(q.stopping) == 0 && !q.erasing
}

func (q *bulkRequest) blocksStarts() bool {
	return q.verb == task.ControlCancel || q.verb == task.ControlHold
}

// changes reports whether a hold or release request must rewrite a task's hold. A pause neither replaces nor ends
// another hold, and an ordinary hold replaces a pause.
func (q *bulkRequest) changes(h hold) bool {
	switch {
	case q.verb == task.ControlHold:
		return !h.held || h.paused && !q.isPause
	case q.isPause:
		return h.paused
	}
	return h.held
}

// blocks reports whether a request in progress will cancel or hold the task.
func (qs bulkRequests) blocks(u Unit) bool {
	return !u.IsRange() && slices.ContainsFunc(qs, func(q *bulkRequest) bool {
		return q.blocksStarts() && q.targets.Has(uint32(u.Task)) || q.tree != nil && q.tree.suspects[u]
	})
}

// cancels reports whether a request in progress will cancel the task.
func (qs bulkRequests) cancels(u Unit) bool {
	return slices.ContainsFunc(qs, func(q *bulkRequest) bool { return q.verb == task.ControlCancel && q.targets.Has(uint32(u.Task)) })
}

// executeBulk advances the bulk requests. Holds, releases and edits run one request at a time, because
// their order matters. They also wait while a new master loads its tasks, which may include an
// older request. Removals advance in [Board.Outgoing].
func (p *planner) executeBulk() {
	b, orderedInProgress := p.b, false
	// Leave part of the budget to the rest of the round, so that other tasks keep starting.
	spare := p.budget / 4
	p.budget -= spare
	defer func() { p.budget += spare }()
	for _, q := range slices.Clone(b.bulk) {
		if q.verb != records.BulkRemove && !(isOrdered(q.verb) && (orderedInProgress || b.anyUnread(b.unreadBefore(q.unit)))) {
			p.advanceBulk(q)
		}
		if q.isIdle() && (q.tree == nil || q.tree.isComplete) {
			p.completeBulk(q)
			continue
		}
		orderedInProgress = orderedInProgress || isOrdered(q.verb)
	}
}

func (p *planner) advanceBulk(q *bulkRequest) {
	b := p.b
	for len(q.stopping) > 0 && !b.isStopping(q.stopping[0]) {
		q.open = append(q.open, shift(&q.stopping))
	}
	q.open = slices.DeleteFunc(q.open, func(u Unit) bool { return p.visit(q, u) })
	for visits := 0; p.budget > 0 && len(q.open) < bulkWindow && !q.cursor.Done() && !(q.isLarge && b.retention.isBehind()); visits++ {
		if visits == bulkVisits {
			b.clock.wakeAt(b.clock.now)
			return
		}
		if u := targetUnit(q.cursor.Next()); !p.visit(q, u) {
			q.open = append(q.open, u)
		}
	}
	if q.tree != nil {
		p.openDescendants(q)
	}
}

// isStopping reports whether a cancelled unit is compensating, or its worker has not reported its end yet.
func (b *Board) isStopping(u Unit) bool {
	if b.isCompensating(u) {
		return true
	}
	r := b.units.get(u)
	if r == nil || r.state != assigned {
		return false
	}
	w := b.workers.holderOf(u, r)
	return w != nil && w.assigned[u].cancelled
}

// visit plans the next read or move for one target. It reports whether the target leaves q.open.
func (p *planner) visit(q *bulkRequest, u Unit) (closed bool) {
	b, r, isCancel := p.b, p.b.units.get(u), q.verb == task.ControlCancel
	switch {
	case q.edit != nil && q.started[u]:
		delete(q.started, u)
		return true
	case r != nil && (r.state == moving || r.state == parked && q.tree != nil): // No client repeats the request for a descendant.
		return false
	case r != nil && isCancel && r.status == statusOf(task.StatusCancelled) && r.isFinal():
		return true
	case r == nil || r.isFinal() || r.state == directive || r.state == parked:
		q.report.Unchanged.Add(uint32(u.Task))
		return true
	case r.state == unresolved, b.directives.precede(q, u):
		return false
	case q.edit != nil:
		return p.visitEdit(q, u, r)
	case isCancel && b.classes.of(r).isWorkflow:
		b.stopWorkflow(u, r, task.StatusCancelled)
		return false
	case isCancel && b.classes.of(r).isArray && b.arrays.byTask[u.Task] != nil:
		if !q.started[u] {
			q.started[u] = true
			b.arrays.cancelElements(endRequest{unit: allElements(u)})
		}
		return false
	case isCancel && b.isStopping(u):
		q.stopping = append(q.stopping, u)
		return true
	}
	w := b.workers.holderOf(u, r)
	// Unlike a single request, a bulk request does not refresh an old read of a waiting task. If
	// the task has a status by now, the write fails and the task is read then.
	if r.readAt == 0 || isCancel && w != nil && !b.units.isFresh(r) {
		b.reads.refresh(u, r)
		return false
	}
	if !isCancel && !q.changes(b.directives.holds[u]) {
		return true
	}
	if q.verb == task.ControlRelease && b.directives.holds[u].needsApproval() {
		q.report.Needed.Add(uint32(u.Task)) // For a target in Unchanged, the client would send a request of its own.
		return true
	}
	if p.budget <= 0 {
		return false
	}
	if m, ready := b.controlMove(q.verb, u, r, w); ready {
		m.Bulk, m.Paused = true, q.isPause && m.Kind == Hold
		if m.Early = q.early > 0 && w == nil && m.Kind != Compensate && !b.classes.of(r).isArray; m.Early {
			q.early--
		}
		p.add(m)
	}
	return false
}

// completeBulk records the result of a request whose targets have all been handled.
func (p *planner) completeBulk(q *bulkRequest) {
	b := p.b
	b.bulk = slices.DeleteFunc(b.bulk, func(other *bulkRequest) bool { return other == q })
	if q.blocksStarts() {
		// Requeue the targets that only this request kept out of the ready queues.
		for n := range q.targets.All() {
			if r := b.units.get(targetUnit(n)); r != nil && r.state == held && !b.directives.holds[targetUnit(n)].held {
				b.enqueue(targetUnit(n), r)
			}
		}
	}
	switch r := b.units.get(q.unit); {
	case r == nil || r.state != directive: // the request was deleted or ended by hand
	case q.invalid != "":
		p.add(Move{Kind: Refuse, Unit: q.unit, Attempt: 1, Why: q.invalid})
	default:
		p.add(Move{Kind: Confirm, Unit: q.unit, Attempt: 1, Report: q.report.Encode()})
	}
}

// Match returns the unfinished tasks that are in the given queue, or in any queue if its name is
// empty. The last two parameters select the tasks that are waiting, and those that are held. It
// scans all tasks. The below parameter has the same meaning as in [Board.Named].
func (b *Board) Match(below task.Seq, queue, owner string, ifWaiting, ifHeld bool) records.BulkMatch {
	last, ok := b.units.lastBelow(below)
	if !b.leading || !ok {
		return records.BulkMatch{}
	}
	m := records.BulkMatch{Tree: b.roots[task.TasksPath], Owner: owner, Next: uint32(last + 1)}
	for u, r := range b.units.all() {
		c, isHeld := b.classes.of(r), b.directives.holds[u].held
		switch {
		case r.isFinal() || r.state == directive || c.isWorkflow:
		case r.class != unread && (queue != "" && c.queueName != queue || owner != "" && c.ownerName != owner):
		// A held record with this capability may be the start request of an atomic group, which is not a task.
		case !r.isPending() || r.readAt == 0 || c.isArray || isHeld && slices.Contains(c.requires, "held_with"):
			m.Unsure.Add(uint32(u.Task))
		case isHeld && ifHeld || !isHeld && ifWaiting:
			m.Tasks.Add(uint32(u.Task))
		}
	}
	return m
}
