package master

import (
	"context"
	"slices"

	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
)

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
