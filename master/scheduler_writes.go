package master

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// batchCost is the approximate number of operations per multi. It is large enough to amortize the
// cost of a multi. It is small enough that a multi is cheap to resend after one of its moves was
// rejected.
const batchCost = 240

// A writer executes the scheduler's moves as writes to ZooKeeper. Each write is fenced: it fails
// once the writer's term has ended.
type writer struct {
	term *coordinator.Term
	s    *coordinator.Session // the term's session
	log  zerolog.Logger

	retries *retryState
	deaths  map[string]records.Death // the records to create along with RemoveList moves, by worker

	webhooks map[board.Unit]bool // see webhookCandidates
	ended    endedTasks          // filled by hooksOf, for the metrics
}

// execute writes the moves as one multi. If ZooKeeper rejects a move, execute removes it and all
// moves that would fail for the same reason, and resends the rest. It waits while ZooKeeper accepts
// no writes.
//
// It returns an outcome for every move, unless it returns an error. An error means that the term
// has ended or that the outcome of a write is unknown; the result then has only the known outcomes.
func (w writer) execute(ctx context.Context, moves []board.Move) (out []board.Outcome, err error) {
	var pause coordinator.Backoff
	var emptied []string // assignments whose children were deleted
	if moves, out, err = w.prepareEdits(ctx, moves); err != nil {
		return out, err
	}
	moves, deferred, err := w.deferShares(ctx, moves)
	if out = append(out, deferred...); err != nil {
		return out, err
	}
	moves, outdated, err := w.checkReinstatements(ctx, moves)
	if out = append(out, outdated...); err != nil {
		return out, err
	}
	w.findUnstarted(ctx, moves)
	hooks, err := w.hooksOf(ctx, moves)
	if err != nil {
		return out, err
	}
	if hooks.deliveries, err = w.deliveriesOf(ctx, moves); err != nil {
		return nil, err
	}
	for len(moves) > 0 {
		b := w.batch(moves, hooks, time.Now().UTC())
		zxid, err := w.write(ctx, b.ops)
		refusal, refused := errors.AsType[*coordinator.MultiError](err)
		refused = refused && refusal.Index < len(b.origins)
		switch {
		case err == nil:
			if len(w.deaths) > 0 {
				w.trimDeaths(ctx)
			}
			done := board.Outcomes(moves, board.Done, nil)
			for i := range done {
				done[i].Move.Zxid = zxid
			}
			if len(out) == 0 { // the common case
				return done, nil
			}
			return append(out, done...), nil
		case refused && b.origins[refusal.Index].purpose == createHook:
			hooks.refused(moves[b.origins[refusal.Index].move].Unit, refusal.Err, w.log)
		case refused && b.origins[refusal.Index].purpose == createDelivery:
			u := moves[b.origins[refusal.Index].move].Unit
			w.log.Error().Str("task", string(u.ID())).Err(refusal.Err).Msg("cannot create the webhook delivery; the task ends without it")
			delete(hooks.deliveries, u)
		case refused && b.origins[refusal.Index].purpose == recordDeath:
			if err := w.createRoot(ctx, records.DeathsPath, refusal.Err); err != nil {
				w.log.Warn().Str("path", records.DeathsPath).Err(err).Msg("cannot record a worker's death in the events")
				w.deaths = nil // recovery must not depend on the records
			}
		case refused && b.origins[refusal.Index].purpose == recordKeyStarts &&
			w.createRoot(ctx, limits.StartsPath, refusal.Err) == nil:
		case refused:
			i, result := b.blame(refusal)
			if path := refusal.Op.Path(); hasChildren(moves[i], refusal) && !slices.Contains(emptied, path) {
				emptied = append(emptied, path)
				if w.deleteChildren(ctx, path) {
					continue
				}
			}
			w.log.Debug().Stringer("op", refusal.Op).Err(refusal.Err).Msg("move refused")
			var failed []board.Move
			failed, moves = splitFailed(moves, i, result)
			out = append(out, board.Outcomes(failed, result, refusal)...)
		case errors.Is(err, coordinator.ErrNoServer):
			if err := pause.Wait(ctx); err != nil {
				return out, err
			}
		case errors.Is(err, coordinator.ErrTooLarge) && len(moves) > 1:
			first, err := w.execute(ctx, moves[:len(moves)/2])
			out = append(out, first...)
			if err != nil {
				return out, err
			}
			moves = moves[len(moves)/2:]
		case errors.Is(err, coordinator.ErrTooLarge) && len(moves[0].To) > len(moves[0].From):
			// A single move can only be too large if the target worker's name is too long.
			return append(out, board.Outcomes(moves, board.WorkerUnfit, err)...), nil
		case isDefinite(err):
			w.log.Warn().Err(err).Int("count", len(moves)).Msg("moves refused")
			return append(out, board.Outcomes(moves, board.Refused, err)...), nil
		default:
			return out, err
		}
	}
	return out, nil
}

// write commits ops as one multi, and returns its zxid or a later zxid.
func (w writer) write(ctx context.Context, ops []coordinator.Op) (zxid int64, err error) {
	err = w.s.Insist(ctx, func() (err error) {
		zxid, err = w.term.Commit(ctx, ops...)
		return err
	})
	return zxid, err
}

// createRoot creates a top-level znode if a write was refused for lack of it. It returns nil if the write can be repeated.
func (w writer) createRoot(ctx context.Context, path string, refusal error) error {
	if !errors.Is(refusal, coordinator.ErrNoNode) {
		return refusal
	}
	if err := w.term.Write(ctx, createOp(path, nil)); !errors.Is(err, coordinator.ErrNodeExists) {
		return err
	}
	return nil
}

// splitFailed separates the rejected move at index i from the other moves. If the result blames its
// target worker, all moves to that worker count as failed. A duplicate of the rejected move is kept,
// because the two may only have conflicted with each other.
func splitFailed(moves []board.Move, i int, result board.Result) (failed, rest []board.Move) {
	for j, m := range moves {
		if j == i || result.BlamesWorker() && m.To == moves[i].To {
			failed = append(failed, m)
		} else {
			rest = append(rest, m)
		}
	}
	return failed, rest
}

// isDefinite reports whether ZooKeeper rejected a request permanently: nothing was written, and a
// retry would fail too.
func isDefinite(err error) bool {
	return errors.Is(err, coordinator.ErrRefused) || errors.Is(err, coordinator.ErrNoAuth) ||
		errors.Is(err, coordinator.ErrTooLarge) || errors.Is(err, coordinator.ErrInvalidPath)
}

// hasChildren reports whether a move failed because the assignment znode has children. Such
// children are only ever created by hand. They prevent the master from deleting the assignment,
// which it must do to cancel the task or to recover it from a dead worker.
func hasChildren(m board.Move, refusal *coordinator.MultiError) bool {
	return errors.Is(refusal.Err, coordinator.ErrNotEmpty) && m.From != "" && m.Kind != board.RemoveList &&
		refusal.Op.Path() == fromPath(m)
}

// deleteChildren deletes up to batchCost children of an assignment znode, and reports whether it
// succeeded. It does not log a failure: the scheduler eventually parks the task for a later retry,
// and the cause is logged then.
func (w writer) deleteChildren(ctx context.Context, path string) bool {
	names, _, err := w.s.Children(ctx, path)
	if err != nil {
		return false
	}
	if len(names) == 0 {
		return true // another client has deleted them
	}
	var ops []coordinator.Op
	for _, name := range names[:min(len(names), batchCost)] {
		ops = append(ops, deleteOp(path+"/"+name))
	}
	if err := w.term.Write(ctx, ops...); err != nil {
		return false
	}
	w.log.Warn().Str("path", path).Int("count", len(ops)).Msg("children of an assignment deleted")
	return true
}

// A batch holds the operations of one multi, and the origin of each operation.
type batch struct {
	ops     []coordinator.Op
	origins []origin
}

// An origin identifies the move that an operation belongs to, and the operation's purpose.
type origin struct {
	move    int
	purpose purpose
}

// A purpose is the reason why an operation is in a batch. The constants that precede "other" concern a
// worker, a hook or a death record.
type purpose uint8

const (
	checkWorker purpose = iota
	createAssignment
	createHook
	createDelivery
	recordDeath
	other
	writeSpec
	recordKeyStarts
)

// blame maps a rejected operation to its move and to the result of that move.
func (b *batch) blame(refusal *coordinator.MultiError) (move int, r board.Result) {
	p := b.origins[refusal.Index]
	isMissing := errors.Is(refusal.Err, coordinator.ErrNoNode)
	exists := errors.Is(refusal.Err, coordinator.ErrNodeExists)
	switch {
	case isMissing && p.purpose < other:
		return p.move, board.WorkerMissing // the worker is not registered, or has no list under /assign
	case p.purpose < other && !exists:
		return p.move, board.WorkerUnfit // for example, the worker's list is ephemeral or has a restrictive ACL
	case errors.Is(refusal.Err, coordinator.ErrNoAuth) && p.purpose == writeSpec:
		return p.move, board.Denied
	case coordinator.IsOutdated(refusal.Err):
		return p.move, board.Outdated
	}
	return p.move, board.Refused
}

// batch translates moves into ZooKeeper operations.
func (w writer) batch(moves []board.Move, hooks *hooks, now time.Time) *batch {
	n := cost(moves) + 1 // one extra operation checks that the worker is registered
	b := &batch{ops: make([]coordinator.Op, 0, n), origins: make([]origin, 0, n)}
	checked := make(map[string]bool)
	for i, m := range moves {
		if m.To != "" && !checked[m.To] {
			checked[m.To] = true
			b.add(i, checkWorker, coordinator.CheckOp(task.WorkerPath(m.To), coordinator.AnyVersion))
		}
		w.add(b, i, m, now)
		if op, ok := hooks.deliveries[m.Unit]; ok && finalStatus(&m) != "" {
			b.add(i, createDelivery, op)
		}
		b.add(i, createHook, hooks.ops(m.Unit)...)
	}
	b.addStarts(moves)
	b.addKeyStarts(moves)
	return b
}

func (b *batch) add(move int, p purpose, ops ...coordinator.Op) {
	for _, op := range ops {
		b.ops = append(b.ops, op)
		b.origins = append(b.origins, origin{move, p})
	}
}

// add adds the operations of one move. The package documentation lists them.
func (w writer) add(b *batch, i int, m board.Move, now time.Time) {
	id := m.Unit.ID()
	switch m.Kind {
	case board.Assign:
		b.add(i, other, coordinator.CheckOp(task.Path(id), coordinator.AnyVersion))
		if m.Reinstates {
			b.add(i, other, deleteOp(task.AttemptPath(id, m.Attempt)))
		}
		b.add(i, createAssignment, w.assignOp(m))
		for _, worker := range m.Workers {
			share := records.GangShare{Attempt: m.Attempt, First: m.To}
			if m.LostAfter > 0 {
				share.LostAfter = time.Duration(m.LostAfter).String()
			}
			b.add(i, other, createOp(unitPath(worker, m.Unit)+records.GangSuffix, share.Encode()))
		}
	case board.Reassign:
		b.add(i, other, takeOps(m, now)...)
		b.add(i, createAssignment, w.assignOp(m))
	case board.Requeue:
		b.add(i, other, takeOps(m, now)...)
		if m.Renamed { // The worker has died while it stopped a cancelled function.
			b.add(i, other, createOp(journal.CancellingPath(id), nil))
		}
	case board.EndDead, board.EndLost, board.EndExpired:
		if m.From != "" {
			b.add(i, other, takeOps(m, now)...)
		}
		b.add(i, other, statusOp(id, m.Kind.Ending()))
	case board.Unassign:
		b.add(i, other, unassignOp(m))
	case board.RemoveList:
		b.add(i, other, deleteOp(task.AssignmentsPath(m.From)))
		if r, ok := w.deaths[m.From]; ok {
			b.add(i, recordDeath, coordinator.CreateOp(records.DeathPathPrefix, r.Encode(), coordinator.Sequential))
		}
	case board.Deregister:
		b.add(i, other, deleteOp(task.WorkerPath(m.From)))
	case board.Cancel:
		if m.From != "" {
			b.add(i, other, unassignOp(m), attemptOp(m, task.OutcomeCancelled, now))
		}
		b.add(i, other, statusOp(id, task.StatusCancelled))
		b.completeRequest(i, m)
	case board.CancelRunning:
		renamed := task.Assignment{Attempt: m.Attempt, Term: w.term.Number(), Waited: m.Waited, LostAfter: m.LostAfter, Since: m.Started}
		b.add(i, other, unassignOp(m), createOp(task.CancelPath(m.From, id), renamed.Encode()))
	case board.Compensate:
		b.add(i, other, createOp(journal.CancellingPath(id), nil))
	case board.CancelLost:
		m.Outcome = task.OutcomeCancelled
		b.add(i, other, takeOps(m, now)...)
		b.add(i, other, statusOp(id, task.StatusCancelled))
	case board.Confirm:
		if m.Report != nil {
			b.add(i, other, attemptOp(m, task.OutcomeDone, now))
		}
		b.add(i, other, statusOp(id, task.StatusDone))
	case board.Hold, board.Release:
		if m.HoldSaid {
			b.add(i, other, deleteOp(task.HeldPath(id)))
		}
		data := task.HeldData(m.Kind == board.Hold)
		if m.Paused {
			data = []byte(records.BulkPaused)
		}
		b.add(i, other, createOp(task.HeldPath(id), data))
		b.completeRequest(i, m)
	case board.Edit:
		b.add(i, writeSpec, coordinator.SetOp(task.Path(id), []byte(m.Spec), m.Version))
	case board.SaveElements:
		b.add(i, other, saveOps(id, m.Saving)...)
	case board.EndElements:
		b.add(i, other, w.orderOps(m)...)
	case board.EndArray:
		b.add(i, other, attemptOp(m, m.Outcome, now), statusOp(id, m.Status))
	case board.EndManaged:
		record := *m.Record
		record.Ended = now
		b.add(i, other, createOp(task.AttemptPath(id, m.Attempt), record.Encode()), statusOp(id, m.Status))
	case board.Replace:
		b.add(i, other, attemptOp(m, task.OutcomeCancelled, now), statusOp(id, task.StatusCancelled))
	case board.ReleaseOrder:
		b.add(i, other, createOp(orderReleasedPath(id), nil))
	case board.Skip:
		b.add(i, other, attemptOp(m, task.OutcomeSkipped, now), statusOp(id, task.StatusSkipped))
	case board.Refuse:
		b.add(i, other, attemptOp(m, task.OutcomeFailed, now), statusOp(id, task.StatusFailed))
	}
}

// completeRequest adds the status of the single control request that caused move m.
func (b *batch) completeRequest(i int, m board.Move) {
	if !m.Bulk {
		b.add(i, other, statusOp(m.Directive.ID(), task.StatusDone))
	}
}

func (w writer) assignOp(m board.Move) coordinator.Op {
	a := task.Assignment{Attempt: m.Attempt, Term: w.term.Number(), Lost: m.Lost, Waited: m.Waited, Safeguards: m.Safeguards, Nodes: strings.Join(m.Workers, " "), Spec: m.Spec}
	a.Timeout, a.LostAfter, a.MarkStart = m.Timeout, m.LostAfter, m.MarkStart
	if m.Outcome != "" { // m.Attempt is the attempt that has ended, so assign the next attempt
		a.Attempt++
	}
	if m.Unit.IsRange() {
		owed := array.Owed{Letters: m.Letters, Failed: m.Failed, Uncharged: m.Uncharged}
		return createOp(unitPath(m.To, m.Unit), array.Assignment{Assignment: a, Owed: owed}.Encode())
	}
	return createOp(unitPath(m.To, m.Unit), a.Encode())
}

// takeOps returns the operations that take a task, or a range of array elements, away from a dead
// worker.
func takeOps(m board.Move, now time.Time) []coordinator.Op {
	ops := []coordinator.Op{coordinator.DeleteOp(fromPath(m), m.Version)}
	if m.Outcome == "" {
		return ops
	}
	if m.Outcome == task.OutcomeInterrupted {
		m.Why = records.WorkerDied
	}
	return append(ops, attemptOp(m, m.Outcome, now))
}

func unassignOp(m board.Move) coordinator.Op {
	if m.Disconnected && m.LostAfter > 0 || m.Kind == board.CancelRunning && m.MarkStart { // fails if the worker has written since
		return coordinator.DeleteOp(fromPath(m), m.Version)
	}
	return deleteOp(fromPath(m))
}

// fromPath returns the path of the assignment that the move deletes.
func fromPath(m board.Move) string {
	if m.IsShare {
		return unitPath(m.From, m.Unit) + records.GangSuffix
	}
	if m.Renamed {
		return unitPath(m.From, m.Unit) + task.CancelSuffix
	}
	return unitPath(m.From, m.Unit)
}

// attemptOp returns the operation that records an attempt on behalf of its worker.
func attemptOp(m board.Move, o task.Outcome, now time.Time) coordinator.Op {
	a := task.Attempt{Worker: m.From, Ended: now, Outcome: o, Error: m.Why, Charged: m.Charged, Deaths: m.Deaths, Elements: m.Counts, Result: m.Report}
	a.Generation = m.Generation
	warning.Add(&a, m.Warnings...)
	if a.Allocation = m.Allocation; m.Started > 0 && (m.Outcome != "" || m.Kind == board.Cancel) {
		a.Started = time.UnixMilli(min(m.Started, now.UnixMilli())).In(now.Location())
	}
	if o == task.OutcomeSkipped && m.Why != "" { // without a reason, m.Because is not set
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

// addStarts adds the operation that persists the rate-limit state. It uses the state from the last
// rate-limited move, which includes the starts of all earlier moves.
func (b *batch) addStarts(moves []board.Move) {
	for i := len(moves) - 1; i >= 0; i-- {
		if moves[i].Starts != nil {
			b.add(i, other, coordinator.SetOp(task.LimitsPath, moves[i].Starts, coordinator.AnyVersion))
			return
		}
	}
}

// editsPerRead limits the specs that one round trip reads.
const editsPerRead = 32

// prepareEdits reads the spec of each task that an Edit move changes, and stores the new spec and the
// znode's version in the move. It returns the moves that remain to be written, and the outcomes of the
// edits that do not fit their tasks. It retries until ctx is done or the session ends.
func (w writer) prepareEdits(ctx context.Context, moves []board.Move) (rest []board.Move, out []board.Outcome, err error) {
	var edits []board.Move
	isEdit := func(m board.Move) bool { return m.Kind == board.Edit && m.Spec == "" }
	if !slices.ContainsFunc(moves, isEdit) {
		return moves, nil, nil
	}
	for _, m := range moves {
		if isEdit(m) {
			edits = append(edits, m)
		} else {
			rest = append(rest, m)
		}
	}
	for some := range slices.Chunk(edits, editsPerRead) {
		specs := lookup.GetEach(ctx, w.s, some, func(m board.Move) string { return task.Path(m.Unit.ID()) })
		for i, m := range some {
			data, err := specs[i].Bytes, specs[i].Err
			if unlessGone(err) != nil {
				return nil, out, err
			}
			if err == nil {
				data, err = m.Edit.Apply(data, specs[i].Stat.Ctime, m.Attempt, m.Directive.ID())
			}
			if err != nil {
				out = append(out, board.Outcomes([]board.Move{m}, board.Refused, err)...)
				continue
			}
			m.Spec, m.Version = task.Inline(data), specs[i].Stat.Version
			rest = append(rest, m)
		}
	}
	return rest, out, nil
}
