package master

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/master/board"
	"github.com/rs/zerolog"
)

// batchCost is about how many operations go into one multi: enough that the cost of a
// multi does not count, few enough that a refusal, after which the multi is written
// again without the refused move, does not either.
const batchCost = 240

// writer carries moves out, as writes of one term.
type writer struct {
	term *coordinator.Term
	s    *coordinator.Session // of the term
	log  zerolog.Logger
}

// carryOut writes the moves as one multi. If the service refuses one, that one is taken
// out, together with those that would be refused for the same reason, and the rest is
// written again. While the service takes no writes, it waits. The outcomes are those of
// all moves, unless there is an error, which means that the term has ended or that an
// answer was lost: then only of those about which something is known.
func (w writer) carryOut(ctx context.Context, moves []board.Move) (out []board.Outcome, err error) {
	var pause coordinator.Backoff
	var emptied []string // assignments whose children were deleted
	hooks, err := w.hooksOf(ctx, moves)
	if err != nil {
		return nil, err
	}
	for len(moves) > 0 {
		b := w.batch(moves, hooks, time.Now().UTC())
		zxid, err := w.write(ctx, b.ops)
		refusal, refused := errors.AsType[*coordinator.MultiError](err)
		switch {
		case err == nil:
			done := board.Outcomes(moves, board.Done, nil)
			for i := range done {
				done[i].Move.Zxid = zxid
			}
			if len(out) == 0 { // nearly always
				return done, nil
			}
			return append(out, done...), nil
		case refused && refusal.Index < len(b.parts) && b.parts[refusal.Index].purpose == createHook:
			hooks.refused(moves[b.parts[refusal.Index].move].Unit, refusal.Err, w.log)
		case refused && refusal.Index < len(b.parts):
			i, result := b.blame(refusal)
			if path := refusal.Op.Path(); hasChildren(moves[i], refusal) && !slices.Contains(emptied, path) {
				emptied = append(emptied, path)
				if w.deleteChildren(ctx, path) {
					continue
				}
			}
			w.log.Debug().Stringer("op", refusal.Op).Err(refusal.Err).Msg("move refused")
			failed := moves[i : i+1]
			if result.BlamesWorker() {
				failed = movesTo(moves, moves[i].To)
			}
			out = append(out, board.Outcomes(failed, result, refusal)...)
			moves = slices.DeleteFunc(slices.Clone(moves), func(m board.Move) bool { return contains(failed, m) })
		case errors.Is(err, coordinator.ErrNoServer):
			if err := pause.Wait(ctx); err != nil {
				return out, err
			}
		case errors.Is(err, coordinator.ErrTooLarge) && len(moves) > 1:
			first, err := w.carryOut(ctx, moves[:len(moves)/2])
			out = append(out, first...)
			if err != nil {
				return out, err
			}
			moves = moves[len(moves)/2:]
		case errors.Is(err, coordinator.ErrTooLarge) && len(moves[0].To) > len(moves[0].From):
			return append(out, board.Outcomes(moves, board.WorkerUnfit, err)...), nil // nothing else in it is large
		case isDefinite(err):
			w.log.Warn().Err(err).Int("count", len(moves)).Msg("moves refused")
			return append(out, board.Outcomes(moves, board.Refused, err)...), nil
		default:
			return out, err
		}
	}
	return out, nil
}

// write writes as one multi, and returns its zxid or a later one.
func (w writer) write(ctx context.Context, ops []coordinator.Op) (zxid int64, err error) {
	err = w.s.Insist(ctx, func() (err error) {
		zxid, err = w.term.Commit(ctx, ops...)
		return err
	})
	return zxid, err
}

// movesTo returns the moves to that worker.
func movesTo(moves []board.Move, worker string) []board.Move {
	return slices.DeleteFunc(slices.Clone(moves), func(m board.Move) bool { return m.To != worker })
}

// contains reports whether m is one of the moves: no two of a batch are of the same kind
// and about the same unit and worker.
func contains(moves []board.Move, m board.Move) bool {
	return slices.ContainsFunc(moves, func(o board.Move) bool {
		return o.Kind == m.Kind && o.Unit == m.Unit && o.From == m.From
	})
}

// isDefinite reports that the service refused the multi as a whole: nothing was done,
// and doing it again would not help.
func isDefinite(err error) bool {
	return errors.Is(err, coordinator.ErrRefused) || errors.Is(err, coordinator.ErrNoAuth) ||
		errors.Is(err, coordinator.ErrTooLarge) || errors.Is(err, coordinator.ErrInvalidPath)
}

// hasChildren reports that a move was refused because an assignment has children. Only
// people make such. While they are there, the unit can neither be cancelled nor taken
// from a dead worker.
func hasChildren(m board.Move, refusal *coordinator.MultiError) bool {
	return errors.Is(refusal.Err, coordinator.ErrNotEmpty) && m.From != "" && m.Kind != board.RemoveList &&
		refusal.Op.Path() == fromPath(m)
}

// deleteChildren deletes the children of an assignment, as many as one multi does. It
// reports whether it did. If not, the log will say why with the task that has to wait.
func (w writer) deleteChildren(ctx context.Context, path string) bool {
	names, _, err := w.s.Children(ctx, path)
	if err != nil {
		return false
	}
	if len(names) == 0 {
		return true // somebody else did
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
