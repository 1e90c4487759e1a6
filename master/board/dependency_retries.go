package board

import (
	"slices"

	"github.com/mwqueue/mw/task"
)

// A dependency on success (task.IfDone) counts retries. If such a predecessor is unsuccessful, the
// board reads its outcome before it decides:
//
//	the retries have succeeded    the condition is met
//	a retry is unfinished         the successor waits for that retry, and the outcome is read again
//	otherwise                     the successor is skipped
//
// A read decides only the conditions that were queued before it started, because it may miss a retry
// that was submitted afterwards.

// An outcomeCheck holds the conditions that need the outcome of one predecessor.
type outcomeCheck struct {
	queued  []condition
	reading []condition // the conditions that the read in flight decides
}

// countsRetries reports whether the predecessor's outcome must be read after the given task has
// finished. That task is the predecessor or one of its retries.
func (c condition) countsRetries(finished Unit, status task.Status) bool {
	return c.ends == task.IfDone && (finished.Task != c.of || status != task.StatusDone && status != "")
}

// checkOutcome queues a read of the outcome that decides c.
func (d *dependencies) checkOutcome(c condition) {
	p := d.predecessors[Unit{Task: c.of}]
	if p.check == nil {
		p.check = new(outcomeCheck)
		d.unchecked = append(d.unchecked, Unit{Task: c.of})
	}
	p.check.queued = append(p.check.queued, c)
}

// nextOutcomeRead returns the next read of an outcome.
func (d *dependencies) nextOutcomeRead() (Question, bool) {
	for len(d.unchecked) > 0 {
		u := shift(&d.unchecked)
		if p := d.predecessors[u]; p != nil && p.check != nil && p.check.reading == nil {
			p.check.queued, p.check.reading = nil, p.check.queued
			return Question{Unit: u, Read: EndOnly, CountRetries: true, check: p.check}, true
		}
	}
	return Question{}, false
}

// outcomeRead handles the result of reading a predecessor's outcome.
func (b *Board) outcomeRead(q Question, a Answer) {
	d := &b.deps
	p := d.predecessors[q.Unit]
	if p == nil || p.check != q.check {
		return
	}
	p.check = nil
	runs := unitsOf(a.Runs)
	// The read may have missed the end of a retry, or the retry's status may have been deleted by hand.
	again := a.Err != nil || !a.Ended && !a.Deleted && (len(runs) == 0 || d.hasEnded(runs[0]))
	if again && (a.Err != nil || p.wasStale) {
		d.pausedUntil = b.clock.now.Add(parkTime)
	}
	p.wasStale = again
	for _, c := range q.check.reading {
		switch s := d.successors[c.unit]; {
		case s == nil || s.why != "":
		case again:
			d.checkOutcome(c)
		case !a.Ended && !a.Deleted:
			d.await(d.require(s, runs[0]), runs[0], c)
		case d.evaluate(c, q.Unit, a.Status):
			d.propagate(finish{c.unit, task.StatusSkipped, true}, b.enqueue)
		default:
			for _, run := range runs { // keep their results available
				d.require(s, run)
			}
			if len(runs) > 0 { // force a new read, which changes the class; see specFor
				s.usesRetries, b.units.get(c.unit).readAt = true, 0
			}
			d.conditionMet(c, b.enqueue)
		}
	}
	for _, c := range q.check.queued {
		d.checkOutcome(c)
	}
}

func unitsOf(ids []task.ID) (units []Unit) {
	for _, id := range ids {
		if seq, ok := id.Seq(); ok {
			units = append(units, Unit{Task: seq})
		}
	}
	return units
}

// hasEnded reports whether the board has already propagated the end of a task.
func (d *dependencies) hasEnded(u Unit) bool {
	r, p := d.units.get(u), d.predecessors[u]
	return r != nil && r.state == ended || p != nil && p.isGone
}

// require makes a retry a predecessor of s, unless it is one already.
func (d *dependencies) require(s *successor, retry Unit) *predecessor {
	if slices.Contains(s.after, retry) {
		return d.predecessors[retry]
	}
	return d.link(s, retry)
}

// specFor returns the spec that determines a task's class. A worker without [task.WordAfterRetries]
// would pass the result of a failed run to the task.
func (d *dependencies) specFor(u Unit, spec task.Spec) task.Spec {
	if s := d.successors[u]; s != nil && s.usesRetries {
		spec.Requires = append(slices.Clip(spec.Requires), task.WordAfterRetries)
	}
	return spec
}
