package master

import (
	"errors"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// batch is the operations of some moves, and for each operation whose it is.
type batch struct {
	ops   []coordinator.Op
	parts []part
}

// part is what an operation is for.
type part struct {
	move    int
	purpose purpose
}

type purpose uint8

const (
	checkWorker purpose = iota
	createAssignment
	createHook
	other
)

// blame tells which move an operation's refusal is about, and what the refusal means for
// that move.
func (b *batch) blame(refusal *coordinator.MultiError) (move int, r board.Result) {
	p := b.parts[refusal.Index]
	isMissing := errors.Is(refusal.Err, coordinator.ErrNoNode)
	exists := errors.Is(refusal.Err, coordinator.ErrNodeExists)
	switch {
	case isMissing && p.purpose != other:
		return p.move, board.WorkerMissing // it is not registered, or has no list under /assign
	case p.purpose != other && !exists:
		return p.move, board.WorkerUnfit // its list is not ours to write, is ephemeral, …
	case coordinator.IsOutdated(refusal.Err):
		return p.move, board.Outdated
	}
	return p.move, board.Refused
}

// batch writes the moves as operations.
func (w writer) batch(moves []board.Move, hooks *hooks, now time.Time) *batch {
	n := cost(moves) + 1 // with the check of one worker
	b := &batch{ops: make([]coordinator.Op, 0, n), parts: make([]part, 0, n)}
	checked := make(map[string]bool)
	for i, m := range moves {
		if m.To != "" && !checked[m.To] {
			checked[m.To] = true
			b.add(i, checkWorker, coordinator.CheckOp(task.WorkerPath(m.To), coordinator.AnyVersion))
		}
		w.add(b, i, m, now)
		b.add(i, createHook, hooks.ops(m.Unit)...)
	}
	b.addStarts(moves)
	return b
}

func (b *batch) add(move int, p purpose, ops ...coordinator.Op) {
	for _, op := range ops {
		b.ops = append(b.ops, op)
		b.parts = append(b.parts, part{move, p})
	}
}

// add adds the operations of one move. The package's doc has them in a table.
func (w writer) add(b *batch, i int, m board.Move, now time.Time) {
	id := m.Unit.ID()
	switch m.Kind {
	case board.Assign:
		b.add(i, other, coordinator.CheckOp(task.Path(id), coordinator.AnyVersion))
		b.add(i, createAssignment, w.assignOp(m))
	case board.Reassign:
		b.add(i, other, takeOps(m, now)...)
		b.add(i, createAssignment, w.assignOp(m))
	case board.Requeue:
		b.add(i, other, takeOps(m, now)...)
	case board.EndDead, board.EndLost, board.EndExpired:
		if m.From != "" {
			b.add(i, other, takeOps(m, now)...)
		}
		b.add(i, other, statusOp(id, m.Kind.Ending()))
	case board.Unassign:
		b.add(i, other, unassignOp(m))
	case board.RemoveList:
		b.add(i, other, deleteOp(task.AssignmentsPath(m.From)))
	case board.Deregister:
		b.add(i, other, deleteOp(task.WorkerPath(m.From)))
	case board.Cancel:
		if m.From != "" {
			b.add(i, other, unassignOp(m), attemptOp(m, task.OutcomeCancelled, now))
		}
		b.add(i, other, statusOp(id, task.StatusCancelled), statusOp(m.Directive.ID(), task.StatusDone))
	case board.CancelRunning:
		renamed := task.Assignment{Attempt: m.Attempt, Term: w.term.Number()}
		b.add(i, other, unassignOp(m), createOp(task.CancelPath(m.From, id), renamed.Encode()))
	case board.CancelLost:
		m.Outcome = task.OutcomeCancelled
		b.add(i, other, takeOps(m, now)...)
		b.add(i, other, statusOp(id, task.StatusCancelled))
	case board.Confirm:
		b.add(i, other, statusOp(id, task.StatusDone))
	case board.Hold, board.Release:
		if m.HoldSaid {
			b.add(i, other, deleteOp(task.HeldPath(id)))
		}
		b.add(i, other, createOp(task.HeldPath(id), task.HeldData(m.Kind == board.Hold)), statusOp(m.Directive.ID(), task.StatusDone))
	case board.SaveElements:
		b.add(i, other, saveOps(id, m.Saving)...)
	case board.EndElements:
		b.add(i, other, w.orderOps(m)...)
	case board.EndArray:
		b.add(i, other, attemptOp(m, m.Outcome, now), statusOp(id, m.Status))
	case board.Skip:
		b.add(i, other, attemptOp(m, task.OutcomeSkipped, now), statusOp(id, task.StatusSkipped))
	case board.Refuse:
		b.add(i, other, attemptOp(m, task.OutcomeFailed, now), statusOp(id, task.StatusFailed))
	}
}

func (w writer) assignOp(m board.Move) coordinator.Op {
	a := task.Assignment{Attempt: m.Attempt, Term: w.term.Number(), Lost: m.Lost, Waited: m.Waited, Spec: m.Spec}
	if m.Outcome != "" { // Attempt is the one that has ended
		a.Attempt++
	}
	if m.Unit.IsRange() {
		return createOp(unitPath(m.To, m.Unit), array.Assignment{Assignment: a, Owed: array.Owed{Letters: m.Letters}}.Encode())
	}
	return createOp(unitPath(m.To, m.Unit), a.Encode())
}

// takeOps takes a unit from a worker that died.
func takeOps(m board.Move, now time.Time) []coordinator.Op {
	ops := []coordinator.Op{coordinator.DeleteOp(fromPath(m), m.Version)}
	if m.Outcome == "" {
		return ops
	}
	return append(ops, attemptOp(m, m.Outcome, now))
}

func unassignOp(m board.Move) coordinator.Op {
	return deleteOp(fromPath(m))
}

// fromPath is the path of the assignment that the move deletes.
func fromPath(m board.Move) string {
	if m.Renamed {
		return unitPath(m.From, m.Unit) + task.CancelSuffix
	}
	return unitPath(m.From, m.Unit)
}

// attemptOp records an attempt that its worker did not report.
func attemptOp(m board.Move, o task.Outcome, now time.Time) coordinator.Op {
	a := task.Attempt{Worker: m.From, Ended: now, Outcome: o, Error: m.Why, Charged: m.Charged, Deaths: m.Deaths, Elements: m.Counts}
	if o == task.OutcomeSkipped {
		a.SkippedFor = m.Because.ID()
	}
	return createOp(task.AttemptPath(m.Unit.ID(), m.Attempt), a.Encode())
}

func statusOp(id task.ID, s task.Status) coordinator.Op {
	return createOp(task.StatusPath(id), []byte(s))
}

func createOp(path string, data []byte) coordinator.Op {
	return coordinator.CreateOp(path, data, coordinator.Persistent)
}

func deleteOp(path string) coordinator.Op { return coordinator.DeleteOp(path, coordinator.AnyVersion) }
