package master

import (
	"context"
	"slices"

	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
)

// deferShares reads the shares of multi-node tasks that are about to be taken from disconnected workers. A share
// with a tolerance is deleted only at the version for which the scheduler has waited. Otherwise its move ends with
// the result Kept, and reports the tolerance and the version.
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
		if m.LostAfter = task.ParseAssignment(data).LostAfter; m.LostAfter <= 0 || m.Version == stat.Version {
			rest = append(rest, m)
			continue
		}
		m.Version = stat.Version
		out = append(out, board.Outcome{Move: m, Result: board.Kept})
	}
	return rest, out, nil
}
