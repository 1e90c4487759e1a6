package history

import (
	"context"
	"errors"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A charge is the usage that one child of a task's znode records. It is added to the daily totals when the child
// is deleted.
type charge struct {
	child string
	rows  []records.UsageRow
}

func (f *finished) addCharge(child string, rows []records.UsageRow) {
	if len(rows) > 0 {
		f.charges = append(f.charges, charge{child, rows})
	}
}

// readCharges sets the task's charges and earlier attempts. A task with one attempt needs no request.
func (h *History) readCharges(ctx context.Context, f *finished, spec *task.Spec) error {
	if f.record.Attempts > 0 {
		f.addCharge(task.AttemptName(f.record.Attempts), taskstore.UsageOfAttempt(spec, f.record.Attempts, &f.record.Last))
	}
	if f.isArray && slices.Contains(f.children, array.CountsName) {
		data, _, err := h.get(ctx, array.CountsPath(f.record.ID))
		f.addCharge(array.CountsName, taskstore.UsageOfArray(spec, data))
		f.interruptions = records.ParseInterruptions(data)
		return err
	}
	var earlier []int
	for _, name := range f.children {
		if n, ok := task.AttemptNumber(name); ok && n < f.record.Attempts {
			earlier = append(earlier, n)
		}
	}
	slices.Sort(earlier)
	for batch := range slices.Chunk(earlier, readBatch) {
		for i, got := range lookup.GetEach(ctx, h.s, batch, func(n int) string { return task.AttemptPath(f.record.ID, n) }) {
			if got.Err != nil && !errors.Is(got.Err, coordinator.ErrNoAuth) {
				return got.Err
			}
			a := task.ParseAttempt(got.Bytes)
			a.Stdout, a.Stderr, a.Result = nil, nil, nil
			f.addCharge(task.AttemptName(batch[i]), taskstore.UsageOfAttempt(spec, batch[i], &a))
			f.record.Earlier = append(f.record.Earlier, a)
		}
	}
	return nil
}

// writeCharged commits ops, and adds the charges to the daily totals in the same transaction. If an ACL denies
// access to the totals, the tasks are still deleted.
func (h *History) writeCharged(ctx context.Context, charges []charge, ops []coordinator.Op) error {
	rows := make([]records.UsageRow, 0, len(charges))
	for _, c := range charges {
		rows = append(rows, c.rows...)
	}
	err := h.ledger.Write(ctx, h.now(), rows, ops...)
	refusal, refused := errors.AsType[*coordinator.MultiError](err)
	if len(rows) > 0 && errors.Is(err, coordinator.ErrNoAuth) && (!refused || refusal.Index == len(ops)) {
		h.log.Warn().Str("path", records.UsagePath).Err(err).Msg("cannot record the usage of finished tasks")
		return h.term.Write(ctx, ops...)
	}
	return err
}

func chargesOf(tasks []*finished) (all []charge) {
	for _, t := range tasks {
		all = append(all, t.charges...)
	}
	return all
}
