package master

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/coordinator"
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
		specs, err := w.readSpecs(ctx, some)
		if err != nil {
			return nil, out, err
		}
		for i, m := range some {
			data, err := specs[i].Bytes, specs[i].Err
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

// readSpecs reads the specs of the moves' tasks. The error in a result concerns only that task.
func (w writer) readSpecs(ctx context.Context, moves []board.Move) ([]coordinator.Got, error) {
	paths := make([]string, len(moves))
	for i, m := range moves {
		paths[i] = task.Path(m.Unit.ID())
	}
	return w.readAll(ctx, paths)
}

// readAll reads znodes, and retries temporary errors.
func (w writer) readAll(ctx context.Context, paths []string) ([]coordinator.Got, error) {
	var pause coordinator.Backoff
	for {
		specs := w.s.GetEach(ctx, paths)
		at := slices.IndexFunc(specs, func(got coordinator.Got) bool { return got.Err != nil && unlessGone(got.Err) != nil })
		if at < 0 {
			return specs, nil
		}
		if err := specs[at].Err; !errors.Is(err, coordinator.ErrNoServer) && !errors.Is(err, coordinator.ErrTryLater) {
			return nil, fmt.Errorf("read %s: %w", paths[at], err)
		}
		if err := pause.Wait(ctx); err != nil {
			return nil, err
		}
	}
}
