package master

import (
	"context"
	"slices"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
)

// deferShares reads the shares of multi-node tasks that are about to be taken from disconnected workers. A share
// that has started with a tolerance is deleted only at the version for which the scheduler has waited. Otherwise its
// move ends with the result Kept, and reports the tolerance and the version.
func (w writer) deferShares(ctx context.Context, moves []board.Move) (rest []board.Move, out []board.Outcome, err error) {
	if !slices.ContainsFunc(moves, func(m board.Move) bool { return m.Disconnected }) {
		return moves, nil, nil
	}
	for _, m := range moves {
		if !m.Disconnected {
			rest = append(rest, m)
			continue
		}
		data, stat, err := w.s.Get(ctx, fromPath(m))
		if unlessGone(err) != nil {
			return nil, out, err
		}
		m.LostAfter = task.ParseAssignment(data).LostAfter
		share, ownVersion := records.ParseGangShare(data), stat.Version
		if share.Stop { // The first worker's write must not restart the wait.
			ownVersion--
		}
		if m.LostAfter <= 0 || !share.HasStarted() || m.Version == ownVersion {
			m.Version = stat.Version
			rest = append(rest, m)
			continue
		}
		m.Version = ownVersion
		out = append(out, board.Outcome{Move: m, Result: board.Kept})
	}
	return rest, out, nil
}

// findUnstarted reads the assignments with a tolerance that are about to be cancelled. If a command has not started,
// its cancellation gets no tolerance, and so does not wait for a worker that has fallen silent. MarkStart and Version
// then make the move fail if the command starts after all.
func (w writer) findUnstarted(ctx context.Context, moves []board.Move) {
	var cancels []*board.Move
	var paths []string
	for i := range moves {
		if m := &moves[i]; m.Kind == board.CancelRunning && m.LostAfter > 0 {
			cancels, paths = append(cancels, m), append(paths, fromPath(*m))
		}
	}
	if len(paths) == 0 {
		return
	}
	for i, got := range w.s.GetEach(ctx, paths) { // After an error, the tolerance stays.
		if a := task.ParseAssignment(got.Bytes); got.Err == nil && a.MarkStart && a.Tolerance() == 0 {
			cancels[i].LostAfter, cancels[i].MarkStart, cancels[i].Version = 0, true, got.Stat.Version
		}
	}
}

// checkReinstatements fails the moves that would replace the record of an attempt that was not lost. A worker that
// returns in time reports its result as usual, and withdraws its claim only afterwards. If the task then waits for a
// retry, the claim still names its last attempt.
func (w writer) checkReinstatements(ctx context.Context, moves []board.Move) (rest []board.Move, out []board.Outcome, err error) {
	if !slices.ContainsFunc(moves, func(m board.Move) bool { return m.Reinstates }) {
		return moves, nil, nil
	}
	for _, m := range moves {
		if !m.Reinstates {
			rest = append(rest, m)
			continue
		}
		data, _, err := w.s.Get(ctx, task.AttemptPath(m.Unit.ID(), m.Attempt))
		if unlessGone(err) != nil {
			return nil, out, err
		}
		switch task.ParseAttempt(data).Outcome {
		case task.OutcomeLost, task.OutcomeInterrupted:
			rest = append(rest, m)
		default:
			out = append(out, board.Outcome{Move: m, Result: board.Outdated})
		}
	}
	return rest, out, nil
}
