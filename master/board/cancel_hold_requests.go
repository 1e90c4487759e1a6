package board

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/task"
)

// directives holds the control requests that the master has yet to complete, and the hold state of units.
type directives struct {
	units *unitTable

	pending  []controlRequest          // entries may be stale
	awaiting map[Unit][]controlRequest // cancellations that wait for a worker to stop their target
	holds    map[Unit]hold             // units that are held or have a hold znode
}

// A controlRequest is a directive: a task that asks the master to cancel, hold or release another task.
type controlRequest struct {
	unit     Unit
	verb     string
	target   task.ID
	lookedUp bool // the target was in no listing, so a read of it has been queued
	awaiting bool // the request is waiting for its target to stop; it is not in directives.pending meanwhile

	unlessRunning bool // the cancellation is refused if a worker has the target
	isVerified    bool // a read of the target's assignment has been queued
}

func newControlRequest(u Unit, s *task.Spec) controlRequest {
	if s.Control == task.ControlCancelUnlessRunning {
		return controlRequest{unit: u, verb: task.ControlCancel, target: s.Task, unlessRunning: true}
	}
	return controlRequest{unit: u, verb: s.Control, target: s.Task}
}

// A hold keeps a unit out of the ready queues until the unit is released. A running attempt
// continues, and the hold takes effect if the unit has to run again. Holds are stored in ZooKeeper
// (see [task.HeldPath]), and a new master reads them along with the units.
type hold struct {
	held     bool
	hasZnode bool // the state comes from a hold znode, not only from the spec
	paused   bool // the hold belongs to the pause of a workflow
	gate     bool // the task is a step that was submitted with a hold
}

// needsApproval reports whether only a request that names the task alone can end the hold. A pause never replaces
// the hold of a gate, so a paused gate has been opened.
func (h hold) needsApproval() bool { return h.gate && h.held && !h.paused }

func (ds *directives) reset() {
	ds.pending = nil
	clear(ds.awaiting)
	clear(ds.holds)
}

func (ds *directives) setHold(u Unit, h hold) {
	if h == (hold{}) {
		delete(ds.holds, u)
		return
	}
	ds.holds[u] = h
}

// add queues a request. r is the record of the request's own task.
func (ds *directives) add(d controlRequest, r *record) {
	ds.units.setState(r, directive)
	ds.pending = append(ds.pending, d)
}

// retry requeues the control request that caused move m. It is called if the move did not complete
// the request.
func (ds *directives) retry(m Move) {
	if r := ds.units.get(m.Directive); r != nil && !m.Bulk {
		ds.add(controlRequest{unit: m.Directive, verb: m.Kind.verb(), target: m.Unit.ID(), unlessRunning: m.UnlessRunning}, r)
	}
}

// retryEndRequest requeues the request to cancel elements of an array that has ended in the meantime.
func (ds *directives) retryEndRequest(e endRequest) {
	if r := ds.units.get(e.directive); e.directed && r != nil && r.state == directive {
		ds.pending = append(ds.pending, controlRequest{unit: e.directive, verb: task.ControlCancel, target: task.ID(e.unit.Name())})
	}
}

// targetStopped requeues the requests that were waiting for a cancelled unit to leave its worker.
func (ds *directives) targetStopped(u Unit) {
	ds.pending = append(ds.pending, ds.awaiting[u]...)
	delete(ds.awaiting, u)
}

// verb returns the control request verb, such as task.ControlCancel, that moves of this kind apply
// to a target task. It returns "" for other kinds.
func (k Kind) verb() string {
	switch k {
	case Cancel, CancelRunning, Compensate:
		return task.ControlCancel
	case Hold:
		return task.ControlHold
	case Release:
		return task.ControlRelease
	}
	return ""
}

// executeDirectives plans moves for the pending requests, in submission order. A request whose target
// must be read first stays pending.
func (p *planner) executeDirectives() {
	b, ds := p.b, &p.b.directives
	slices.SortFunc(ds.pending, func(x, y controlRequest) int { return x.unit.compare(y.unit) })
	todo := ds.pending
	ds.pending = nil
	for _, d := range todo {
		r := b.units.get(d.unit)
		if r == nil || r.state != directive {
			continue
		}
		m, ready := Move{}, false
		if p.budget > 0 {
			m, ready = b.directiveMove(&d)
		}
		if ready {
			p.add(m)
			b.units.setState(r, moving)
		} else if !d.awaiting {
			ds.pending = append(ds.pending, d)
		}
	}
}

// directiveMove returns the move that executes or rejects a control request. The second result is
// false if it is too early to decide.
func (b *Board) directiveMove(d *controlRequest) (m Move, ready bool) {
	refuse := func(format string, args ...any) (Move, bool) {
		return Move{Kind: Refuse, Unit: d.unit, Attempt: 1, Why: fmt.Sprintf(format, args...)}, true
	}
	if d.verb == task.ControlStart { // a start request has nothing to execute; it completes once its hold is released
		return Move{Kind: Confirm, Unit: d.unit}, true
	}
	if !slices.Contains([]string{task.ControlCancel, task.ControlHold, task.ControlRelease}, d.verb) {
		return refuse("the master does not support the control request %.40q", d.verb)
	}
	elements, ok := ParseUnit(string(d.target))
	u := elements.whole()
	r := b.units.get(u)
	isCancel, name := d.verb == task.ControlCancel, placement.DisplayID(d.target, nil)
	switch {
	// Read an unlisted target before rejecting the request. A task created by hand may be
	// discovered later than younger tasks.
	case ok && r == nil && !d.lookedUp:
		d.lookedUp = true
		b.reads.resolve(Question{Unit: u}, b.add(u))
		return Move{}, false
	case !ok || r == nil || r.state == deleted:
		return refuse("there is no task %.40q", string(name))
	case r.state == ended && r.status == statusOf(task.StatusCancelled) && isCancel:
		return Move{Kind: Confirm, Unit: d.unit}, true
	case r.state == ended:
		return refuse("%s is %s already", name, r.status)
	case r.state == directive || u == d.unit:
		return refuse("%s is itself a control request", name)
	case d.unlessRunning && b.classes.of(r).isWorkflow:
		return refuse(task.RefusalWorkflow)
	case d.unlessRunning && b.arrays.isRunning(u):
		return refuse(task.RefusalRunning)
	case isCancel && b.classes.of(r).isWorkflow && !elements.IsRange():
		b.directives.awaiting[u] = append(b.directives.awaiting[u], *d)
		d.awaiting = true
		b.stopWorkflow(u, r, task.StatusCancelled)
		return Move{}, false
	case isCancel && b.classes.of(r).isArray && (elements.IsRange() || b.arrays.byTask[u.Task] != nil):
		if !elements.IsRange() {
			elements = allElements(u)
		}
		d.awaiting = true
		b.arrays.cancelElements(endRequest{unit: elements, directive: d.unit, directed: true})
		return Move{}, false
	case elements.IsRange() && r.class != unread:
		return refuse("%s has no elements to %s", u.ID(), d.verb)
	case b.mustWaitForOlder(d, u), isCancel && b.isCompensating(u):
		return Move{}, false
	case r.state == dispatched: // the target is an array that is being held or released; its running elements continue
	case !r.isPending() && r.state != assigned:
		return Move{}, false // a read or move of the target is outstanding
	}
	w := b.workers.holderOf(u, r)
	if isCancel && w != nil && w.assigned[u].cancelled {
		b.directives.awaiting[u] = append(b.directives.awaiting[u], *d)
		d.awaiting = true
		return Move{}, false
	}
	// A unit that was assigned in an earlier term may not have been read yet.
	if r.readAt == 0 || isCancel && !b.units.isFresh(r) {
		if !r.beingRead() {
			q := Question{Unit: u}
			if w != nil {
				q.Worker = w.name
			}
			b.reads.addUrgent(q)
		}
		return Move{}, false
	}
	// A function that compensates has been cancelled already.
	if d.unlessRunning && w != nil && b.waits.byTask[u].cancelAt.IsZero() {
		if !b.verifyRunning(d, u, r, w) {
			return Move{}, false
		}
		return refuse(task.RefusalRunning)
	}
	m, ready = b.controlMove(d.verb, u, r, w)
	m.Directive, m.UnlessRunning = d.unit, d.unlessRunning
	return m, ready
}

// verifyRunning reports whether a read after the request has found the target's assignment. A listing is not enough,
// because the request's sender may have seen the end of the attempt before the board has.
func (b *Board) verifyRunning(d *controlRequest, u Unit, r *record, w *worker) bool {
	if !d.isVerified && !r.beingRead() {
		d.isVerified = true
		b.reads.refresh(u, r)
	}
	return d.isVerified && !r.beingRead() && !w.assigned[u].isGone
}

// controlMove returns the move that cancels, holds or releases an unfinished task. w is the task's
// worker, or nil. The second result is false if the worker's registration has not been read yet, or if
// a part of the task's last attempt may still run.
func (b *Board) controlMove(verb string, u Unit, r *record, w *worker) (m Move, ready bool) {
	switch verb {
	case task.ControlHold:
		return Move{Kind: Hold, Unit: u, HoldSaid: b.directives.holds[u].hasZnode}, true
	case task.ControlRelease:
		return Move{Kind: Release, Unit: u, HoldSaid: b.directives.holds[u].hasZnode}, true
	}
	m = Move{Kind: Cancel, Unit: u, Attempt: int(r.attempts) + 1}
	if w == nil {
		if b.mayCompensate(u) {
			m.Kind = Compensate
		}
		return m, len(b.workers.sharers[u]) == 0
	}
	m.From, m.LostAfter = w.name, cmp.Or(w.assigned[u].lostAfter, b.classes.of(r).toleranceOn(w))
	if m.LostAfter > 0 || len(b.classes.of(r).footprint.others) > 0 {
		m.Started = b.workers.assignedSince(w.name, u)
	}
	if (w.alive || b.workers.mustAwaitSession(w, u)) && w.reg.Cancels || m.LostAfter > 0 && (!w.died || len(b.workers.sharers[u]) > 0) {
		m.Kind = CancelRunning
		if m.Attempt == 1 { // The metrics derive a remote worker's waiting time from the renamed assignment.
			m.Waited = int64(b.units.waited(u) / time.Second)
		}
	} else if !w.alive && b.mayCompensate(u) { // The recovery of the worker's tasks restarts the function.
		m = Move{Kind: Compensate, Unit: u}
	}
	return m, w.registered || !w.alive
}

// cancelSent handles a successful CancelRunning move. The request completes once the unit has stopped.
func (b *Board) cancelSent(m Move, r *record) {
	w := b.workers.get(m.From)
	if a, ok := w.assigned[m.Unit]; ok {
		a.cancelled = true
		w.assigned[m.Unit] = a
		b.units.setState(r, assigned)
		b.reads.addIfOrphaned(m.Unit, r)
	} else { // the worker has already stopped the unit
		b.reread(m.Unit, r, "")
	}
	b.directives.retry(m)
}

// directiveDone records that a move has completed its control request.
func (b *Board) directiveDone(m Move) {
	if r := b.units.get(m.Directive); r != nil && !m.Bulk {
		b.end(m.Directive, r, task.StatusDone, b.clock.serviceNow())
	}
}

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
