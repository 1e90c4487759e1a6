package board

import (
	"slices"

	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// An edit request is a [bulkRequest] that rewrites the specs of waiting tasks. A task is in the
// [moving] state while its spec is written, and is read again afterwards. It is therefore assigned
// either before the edit, which then fails, or with the new spec.

// isOrdered reports whether the bulk requests with this verb must run one at a time, oldest first.
func isOrdered(verb string) bool { return changesHold(verb) || verb == task.ControlEdit }

// parseEdit reads the new values of an edit request.
func (q *bulkRequest) parseEdit(a *Answer) {
	e, err := records.ParseBulkEdit[task.Edit](a.Spec.Payload)
	if err == nil {
		err = e.Validate()
	}
	if err != nil {
		q.invalid, q.targets, q.cursor = err.Error(), nil, records.TaskSet{}.Cursor()
	}
	e.Extended = e.Timeout != nil && slices.Contains(a.Spec.Requires, placement.ToleranceCapability)
	q.edit = new(e.Resolve(a.Submitted))
}

// visitEdit is like [planner.visit] for an unfinished target of an edit request.
func (p *planner) visitEdit(q *bulkRequest, u Unit, r *record) (closed bool) {
	b := p.b
	array, managed := b.arrays.byTask[u.Task], b.managed.byUnit[u]
	switch {
	case r.holders > 0 && !q.edit.Extended,
		array != nil && !q.edit.Extended && array.ranges > 0 && (q.edit.ChangesPlacement() || q.edit.ChangesStart()), // running elements are accounted with the old spec
		managed != nil && (managed.started || managed.stop != ""):
		q.report.Unchanged.Add(uint32(u.Task))
		q.report.Started.Add(uint32(u.Task))
		return true
	case r.readAt == 0:
		b.reads.refresh(u, r)
	case managed != nil && managed.isDue && r.state == awaitingDeps: // the job shows whether the workflow has started
	case p.budget > 0:
		b.units.index(u).current.Remove(u.Task)
		p.add(Move{Kind: Edit, Unit: u, Bulk: true, Directive: q.unit, Edit: q.edit, Attempt: int(r.attempts)})
	}
	return false
}

// editEnded handles the result of an Edit move. A failure concerns only the request, so the task is
// not parked.
func (b *Board) editEnded(m Move, r *record, result Result) {
	if at := slices.IndexFunc(b.bulk, func(q *bulkRequest) bool { return q.unit == m.Directive }); at >= 0 {
		q := b.bulk[at]
		if q.started[m.Unit] = true; result != Done {
			q.report.Unchanged.Add(uint32(m.Unit.Task))
			q.report.Denied = q.report.Denied || result == Denied
		}
	}
	b.specs.drop(m.Unit)
	if a := b.arrays.find(m.Unit); a != nil {
		a.isEdited, a.dirty = a.beingRead, true
	}
	if r != nil {
		b.reread(m.Unit, r, "")
		if w := b.workers.holderOf(m.Unit, r); w != nil && w.alive { // Reservations depend on the new time limit.
			b.reads.addUrgent(Question{Unit: m.Unit, Worker: w.name})
		}
	}
}

// rerouteEdited routes a delayed or blocked task again if its start time may have changed. The board may
// have read the task as a standby, before an edit, a message or an attempt.
func (b *Board) rerouteEdited(u Unit, r *record, a *Answer) {
	if a.Spec.Edited != nil || a.Attempts > 0 {
		b.units.setState(r, unresolved) // the task needs a new timer, even if it is delayed already
		b.route(u, r, a)
	}
}
