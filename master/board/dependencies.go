package board

import (
	"cmp"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// dependencies is the graph of dependencies between tasks (see task.Spec.After). A task that has
// dependencies is a successor, and the tasks that it depends on are its predecessors.
//
// A successor stays out of the ready queues until its predecessors have finished. The predecessors'
// final statuses are stored in their znodes or in the history, so every master reaches the same
// decision. While a successor is unfinished, its predecessors are pinned: they do not move to the
// history, because the successor may need their results.
//
// A task can only depend on older tasks, so the graph has no cycles. An edge costs a few dozen
// bytes.
type dependencies struct {
	clock *clock
	units *unitTable

	successors   map[Unit]*successor   // unfinished tasks that have dependencies
	predecessors map[Unit]*predecessor // the tasks that they depend on

	skips       []Unit    // successors that can never run; entries may be stale
	unread      []Unit    // predecessors that are not listed in /tasks and must be looked up
	unchecked   []Unit    // predecessors whose outcomes must be read; entries may be stale
	pausedUntil time.Time // no lookup starts before this time
	termStart   time.Time
	leading     bool
	isLoaded    bool // see [Board.checkGraphLoaded]
	pinned      int  // number of predecessors with isPinned set
}

// A successor is a task that has dependencies.
type successor struct {
	after       []Unit
	remaining   int  // number of dependencies that have not finished
	usesRetries bool // a retry has met one of the dependencies

	// These fields are set if the task can never run. They hold the dependency that is responsible,
	// and the message for users.
	because Unit
	why     string
}

// A predecessor is a task that other tasks depend on.
type predecessor struct {
	refs    int         // number of successors
	waiters []condition // successors that are waiting for it to finish

	check    *outcomeCheck // set while successors wait for the task's outcome, counting retries
	wasStale bool          // the last read of that outcome had to be repeated

	// The isGone field is true if the task has no znodes. The status field then holds the task's
	// status from the history, or "" if the history does not have the task.
	isGone bool
	status task.Status

	// The isPinned field is true if the task is due to move to the history, but must stay because
	// it has successors. The since field holds its end time, as in [endedUnit].
	isPinned bool
	since    int64
}

// A condition pairs a successor with the way in which its predecessor must finish for the successor
// to run.
type condition struct {
	unit Unit
	ends task.Ending
	of   task.Seq // the predecessor; the successor may be waiting for a retry of it
}

// reset rebuilds the lists of pending lookups at the start or end of a term, and passes
// all pinned tasks to the unpin function. Known final statuses stay valid, but reads of outcomes start again.
func (d *dependencies) reset(leading bool, unpin func(endedUnit)) {
	d.leading, d.isLoaded = leading, false
	d.skips, d.unread, d.unchecked, d.pausedUntil, d.pinned, d.termStart = nil, nil, nil, time.Time{}, 0, d.clock.now
	isObsolete := func(c condition) bool { return d.successors[c.unit] == nil }
	for u, p := range d.predecessors {
		if p.isPinned {
			unpin(endedUnit{p.since, u})
		}
		p.isPinned, p.waiters = false, slices.DeleteFunc(p.waiters, isObsolete)
		if r := d.units.get(u); len(p.waiters) > 0 && (r == nil || r.state == deleted) {
			d.unread = append(d.unread, u)
		}
		if old := p.check; old != nil {
			p.check = nil
			for _, c := range slices.DeleteFunc(slices.Concat(old.reading, old.queued), isObsolete) {
				d.checkOutcome(c)
			}
		}
	}
	slices.SortFunc(d.unchecked, Unit.compare)
	slices.SortFunc(d.unread, Unit.compare)
}

// forgetSkip removes the dependencies of a task that was going to be skipped, and reports whether it did so.
// A retry may have met them under another master. Call it before [dependencies.reset], and read the task again.
func (d *dependencies) forgetSkip(u Unit, unpin func(endedUnit)) bool {
	if s := d.successors[u]; s == nil || s.why == "" {
		return false
	}
	d.remove(u, unpin)
	return true
}

// forwardWindow is how many numbers from a task's own number on count as later tasks, on which the
// task cannot depend. The window is much smaller than half of all numbers, because a dependency may
// have been held while the counter advanced by more than 2³¹.
const forwardWindow = 1 << 28

// add records a task's dependencies. It is idempotent.
func (d *dependencies) add(u Unit, after []task.After) {
	if len(after) == 0 || d.successors[u] != nil {
		return
	}
	s := &successor{after: make([]Unit, 0, len(after))}
	d.successors[u] = s
	for _, a := range after {
		seq, _ := task.ParseSeq(string(a.Task)) // the spec has been validated
		before, c := Unit{Task: seq}, condition{u, cmp.Or(a.If, task.IfDone), seq}
		if before.Task-u.Task < forwardWindow {
			d.evaluate(c, before, "")
			continue
		}
		p := d.link(s, before)
		status := p.status
		if r := d.units.get(before); r != nil && r.state == ended {
			status = task.Status(r.status.String())
		}
		switch {
		case !d.hasEnded(before):
			d.await(p, before, c)
			s.remaining++
		case c.countsRetries(before, status):
			d.checkOutcome(c)
			s.remaining++
		default:
			d.evaluate(c, before, status)
		}
	}
}

// link adds an edge from a successor to a predecessor, and returns the predecessor.
func (d *dependencies) link(s *successor, before Unit) *predecessor {
	s.after = append(s.after, before)
	p := d.predecessors[before]
	if p == nil {
		p = &predecessor{}
		d.predecessors[before] = p
	}
	p.refs++
	return p
}

// await defers a condition until the predecessor p has finished.
func (d *dependencies) await(p *predecessor, before Unit, c condition) {
	if r := d.units.get(before); len(p.waiters) == 0 && (r == nil || r.state == deleted) {
		d.unread = append(d.unread, before)
	}
	p.waiters = append(p.waiters, c)
}

// isLastObstacle reports whether a successor waits only for the predecessor p. It examines only the first few
// successors, because it is called in every round.
func (d *dependencies) isLastObstacle(p *predecessor) bool {
	const examined = 16
	return slices.ContainsFunc(p.waiters[:min(len(p.waiters), examined)], func(c condition) bool {
		s := d.successors[c.unit]
		return s != nil && s.remaining == 1
	})
}

// evaluate checks a condition against the predecessor's final status. It reports whether this is the
// successor's first unmet condition, in which case the successor is queued to be skipped.
func (d *dependencies) evaluate(c condition, before Unit, status task.Status) (newlyUnmet bool) {
	s := d.successors[c.unit]
	if s == nil || s.why != "" || c.ends.MetBy(status) {
		return false
	}
	s.because, s.why = before, task.After{Task: before.ID(), If: c.ends}.Unmet(status)
	d.skips = append(d.skips, c.unit)
	return true
}

// resolve propagates a task's final status to its successors, and calls the unblock function for
// each successor that has no dependencies left. If a successor will be skipped, the successors that
// need it to succeed (task.IfDone) are marked immediately, before the first skip is written. A long
// chain is therefore skipped in one step.
func (d *dependencies) resolve(u Unit, status task.Status, unblock func(Unit, *record)) {
	d.propagate(finish{unit: u, status: status}, unblock)
}

// A finish is the end of a task.
type finish struct {
	unit      Unit
	status    task.Status
	predicted bool // the task will be skipped, unless it is cancelled or expires first
}

// propagate implements [dependencies.resolve].
func (d *dependencies) propagate(first finish, unblock func(Unit, *record)) {
	for todo := []finish{first}; len(todo) > 0; todo = todo[1:] {
		e := todo[0]
		p := d.predecessors[e.unit]
		if p == nil || e.predicted && !d.hasNeverRun(e.unit) {
			continue
		}
		waiters := p.waiters
		p.waiters = nil
		for _, c := range waiters {
			switch s := d.successors[c.unit]; {
			case s == nil: // the successor has finished
			case e.predicted && (c.ends != task.IfDone || c.of != e.unit.Task):
				p.waiters = append(p.waiters, c)
			case s.why != "":
			case !e.predicted && c.countsRetries(e.unit, e.status):
				d.checkOutcome(c)
			case d.evaluate(c, e.unit, e.status):
				todo = append(todo, finish{c.unit, task.StatusSkipped, true})
			default:
				d.conditionMet(c, unblock)
			}
		}
	}
}

// hasNeverRun reports whether a task has certainly had no attempt. Only the active master's own reads can show
// that: an older record may belong to a task that another master has run.
func (d *dependencies) hasNeverRun(u Unit) bool {
	r := d.units.get(u)
	return d.leading && r != nil && r.readAt != 0 && r.isPending() && r.attempts == 0
}

// conditionMet calls the unblock function if c was the last condition of its successor.
func (d *dependencies) conditionMet(c condition, unblock func(Unit, *record)) {
	s := d.successors[c.unit]
	s.remaining--
	if r := d.units.get(c.unit); s.remaining == 0 && r.state == awaitingDeps {
		unblock(c.unit, r)
	}
}

// blocks reports whether a task has unfinished dependencies or can never run. In the second case it also
// queues the task to be skipped. A task that has had an attempt is never blocked.
func (d *dependencies) blocks(u Unit, r *record) bool {
	s := d.successors[u]
	if s == nil || r.attempts > 0 || s.remaining == 0 && s.why == "" {
		return false
	}
	if s.why != "" {
		d.skips = append(d.skips, u)
	}
	return true
}

// remove deletes the dependencies of a finished or removed task. It calls the unpin function for
// each pinned predecessor that has no successors left.
func (d *dependencies) remove(u Unit, unpin func(endedUnit)) {
	s := d.successors[u]
	if s == nil {
		return
	}
	delete(d.successors, u)
	for _, before := range s.after {
		p := d.predecessors[before]
		if p.refs--; p.refs > 0 {
			continue
		}
		delete(d.predecessors, before)
		if p.isPinned {
			d.pinned--
			unpin(endedUnit{p.since, before})
		}
	}
}

// pin reports whether a finished task has successors. If so, it keeps the task from moving to the
// history until the successors have finished.
func (d *dependencies) pin(e endedUnit) bool {
	p := d.predecessors[e.unit]
	if p == nil {
		return false
	}
	if !p.isPinned {
		d.pinned++
	}
	p.isPinned, p.since = true, e.since
	return true
}

// graphLoadTime limits how long a new term keeps finished tasks out of the history while other
// tasks are unread. An unread task may turn out to depend on a finished task.
const graphLoadTime = time.Minute

// isIncomplete reports whether unread tasks may still turn out to depend on finished tasks.
func (d *dependencies) isIncomplete() bool {
	return (!d.isLoaded || d.units.classes.all[unread].pending != 0) && d.clock.waitUntil(d.termStart.Add(graphLoadTime))
}

// checkGraphLoaded records when a term has found the pins that a standby lacks: the dependencies of assigned tasks,
// and the steps of workflows.
func (b *Board) checkGraphLoaded() {
	hasUnread := b.units.listing == 0 || b.classes.all[unread].pending != 0 || b.classes.hasUnreadAssigned()
	if !hasUnread && len(b.managed.due)+len(b.runs.waiting)+b.managed.inFlight == 0 {
		b.deps.isLoaded = true
	}
}

// searchHistory queues a lookup of a task that has disappeared from /tasks, if successors are waiting for it.
func (d *dependencies) searchHistory(u Unit) {
	if p := d.predecessors[u]; p != nil && len(p.waiters) > 0 {
		d.unread = append(d.unread, u)
	}
}

// nextRead returns the next read of an outcome, or lookup of a predecessor that is not listed in /tasks.
func (d *dependencies) nextRead() (Question, bool) {
	if len(d.unread)+len(d.unchecked) > 0 && d.clock.waitUntil(d.pausedUntil) {
		return Question{}, false
	}
	if q, ok := d.nextOutcomeRead(); ok {
		return q, true
	}
	for len(d.unread) > 0 {
		u := shift(&d.unread)
		if p := d.predecessors[u]; p != nil && len(p.waiters) > 0 {
			return Question{Unit: u, Read: EndOnly}, true
		}
	}
	return Question{}, false
}

// dependencyRead handles the result of looking up a predecessor that is not listed in /tasks.
func (b *Board) dependencyRead(u Unit, a Answer) {
	d := &b.deps
	switch p, r := d.predecessors[u], b.units.get(u); {
	case p == nil:
	// Retry later if the read failed, or if the task was deleted and then recreated by hand.
	case a.Err != nil, !a.Ended && !a.Deleted && r != nil && r.state == deleted:
		d.unread, d.pausedUntil = append(d.unread, u), b.clock.now.Add(parkTime)
	case a.Ended || a.Deleted:
		p.isGone, p.status = true, ""
		if a.Ended {
			p.status = cmp.Or(a.Status, task.Status(status(0).String()))
		}
		d.resolve(u, p.status, b.enqueue)
	case r == nil: // the task exists, but has not been listed yet
		b.reads.resolve(Question{Unit: u}, b.add(u))
	}
}

// skipDependents skips the tasks that have an unmet dependency.
func (p *planner) skipDependents() {
	d := &p.b.deps
	for p.budget > 0 && len(d.skips) > 0 {
		u := shift(&d.skips)
		if r, s := p.b.units.get(u), d.successors[u]; r != nil && s != nil && r.isPending() && r.state != waiting && r.attempts == 0 && !p.b.bulk.cancels(u) {
			p.add(Move{Kind: Skip, Unit: u, Attempt: 1, Because: s.because, Why: s.why})
		}
	}
}

// wholeDependencies returns the dependencies that block a task as a whole. A [task.EachElement]
// dependency blocks single elements instead, so it is only kept out of the history.
func (b *Board) wholeDependencies(u Unit, s *task.Spec) []task.After {
	source := s.Source(task.EachElement)
	if source == "" {
		return s.Before()
	}
	if n, _ := source.Seq(); n-u.Task >= forwardWindow {
		b.deps.pinSteps(u, records.TaskSetOf([]uint32{uint32(n)}))
	}
	return slices.DeleteFunc(slices.Clone(s.Before()), func(a task.After) bool { return a.Each == task.EachElement })
}

// HasBlockedElements reports whether elements of an array are waiting for their counterparts in another
// array. The caller must then follow that array and call [Board.UnblockElements].
func (b *Board) HasBlockedElements(u Unit) bool {
	a := b.arrays.byTask[u.Task]
	return a != nil && a.Array != nil && a.IsBlocked()
}

// UnblockElements queues or skips the blocked elements in a range. The reading parameter is the
// generation number from [Board.Arrays].
func (b *Board) UnblockElements(u Unit, reading uint32, r array.Range, isMet bool) {
	if a := b.arrays.find(u); a != nil && a.generation == reading && a.Array != nil {
		a.Unblock(r, isMet)
		a.dirty = true
	}
}

// elementSource returns the array on whose elements an unfinished array depends.
func (d *dependencies) elementSource(u Unit) (source Unit, ok bool) {
	if s := d.successors[pinsOf(u)]; s != nil {
		return s.after[0], true
	}
	return Unit{}, false
}
