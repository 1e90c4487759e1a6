package history

import (
	"context"
	"errors"
	"path"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
)

// remove executes one batch of a removal request. It first creates the record that makes workers delete
// the output, so that no failure leaves output without a task. It then deletes the tasks from /tasks and
// from the history, and frees their idempotency keys. Every step can be repeated, because the next master
// restarts an unfinished request.
func (h *History) remove(ctx context.Context, live []board.Move, erase board.Move) (out []board.Outcome, err error) {
	if err := h.recordRemoval(ctx, erase.Tasks); err != nil {
		return h.removalFailed(ctx, append(slices.Clip(live), erase), err)
	}
	tasks, out := h.readFinished(ctx, live)
	more, err := h.retireAll(ctx, tasks, nil)
	if out = append(out, more...); err != nil {
		return out, err
	}
	var remaining records.TaskSet
	for _, o := range out {
		if o.Result != board.Done {
			remaining.Add(uint32(o.Move.Unit.Task))
		}
	}
	var gone records.TaskSet
	var blocks []task.Seq
	for n := range erase.Tasks.All() {
		if !remaining.Has(n) {
			gone.Add(n)
			blocks = append(blocks, task.HistoryOf(task.Seq(n)))
		}
	}
	h.arrays = slices.DeleteFunc(h.arrays, func(a keptArray) bool { return gone.Has(uint32(a.move.Unit.Task)) })
	for _, n := range slices.Compact(blocks) {
		if err == nil && slices.Contains(h.blocks, n) {
			err = h.eraseFromBlock(ctx, n, gone)
		}
	}
	if err == nil {
		err = h.keyRecords.Remove(ctx, gone)
	}
	if err != nil {
		more, err = h.removalFailed(ctx, []board.Move{erase}, err)
		return append(out, more...), err
	}
	h.failures.remove(gone)
	return append(out, board.Outcome{Move: erase, Result: board.Done}), nil
}

// removalFailed returns the outcomes of moves that failed with err, or err if it ends the term. The last
// move must be the Erase move.
func (h *History) removalFailed(ctx context.Context, moves []board.Move, err error) ([]board.Outcome, error) {
	if endsTerm(err) || ctx.Err() != nil {
		return nil, err
	}
	h.log.Warn().Err(err).Str("request", string(moves[len(moves)-1].Unit.ID())).Msg("cannot remove tasks")
	return board.Outcomes(moves, board.Refused, err), nil
}

// eraseFromBlock deletes the given tasks from block n.
func (h *History) eraseFromBlock(ctx context.Context, n task.Seq, targets records.TaskSet) error {
	data, stat, err := h.s.Get(ctx, task.HistoryBlockPath(n))
	if err != nil {
		return lookup.UnlessMissing(err)
	}
	b, _ := parseBlock(n, coordinator.Got{Bytes: data, Stat: stat}) // only a failed read is an error
	return h.shrinkBlock(ctx, b, targets, nil)
}

// recordRemoval creates a removal record, and deletes the oldest records in excess of
// [records.KeepRemovals].
func (h *History) recordRemoval(ctx context.Context, gone records.TaskSet) error {
	var ops []coordinator.Op
	names, _, err := h.s.Children(ctx, records.RemovalsPath)
	if errors.Is(err, coordinator.ErrNoNode) {
		ops = append(ops, coordinator.CreateOp(records.RemovalsPath, nil, coordinator.Persistent))
	} else if err != nil {
		return err
	}
	names = slices.DeleteFunc(names, func(name string) bool {
		_, ok := task.ParseSequential(path.Base(records.RemovalPrefix), name)
		return !ok
	})
	slices.Sort(names)
	for _, name := range names[:min(max(0, len(names)+1-records.KeepRemovals), retireOps)] {
		ops = append(ops, deleteOp(records.RemovalsPath+"/"+name))
	}
	return h.term.Write(ctx, append(ops, coordinator.CreateOp(records.RemovalPrefix, records.BulkPayload(gone), coordinator.Sequential))...)
}
