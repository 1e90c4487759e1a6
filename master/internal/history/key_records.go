package history

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/master/internal/keys"
	"github.com/mwqueue/mw/task"
)

// keptKeys holds the tasks whose idempotency keys outlast them, with the operations that shrink the keys' znodes.
type keptKeys map[task.ID][]coordinator.Op

// DueKeyRecordUsage returns the usage of the key records, if it has changed since the last call.
func (h *History) DueKeyRecordUsage() (_ limits.KeyRecordUsage, ok bool) {
	return h.keyRecords.DueUsage()
}

// expel deletes tasks of a block because of a limit. It first stores the key records that they need.
func (h *History) expel(ctx context.Context, b storedBlock, tasks records.TaskSet) error {
	candidates := make(map[task.ID]task.Finished)
	for _, f := range recordsIn(tasks, slices.Concat(b.tasks.Keyed(), b.tasks.Having("retry_"))) {
		if spec, _ := f.Known(); keys.MayNeedRecord(&spec) {
			candidates[f.ID] = f
		}
	}
	snapshots, err := taskstore.Restore(ctx, h.s, slices.Collect(maps.Values(candidates)), taskstore.Parts{Attempts: 1})
	if err != nil {
		return err
	}
	leaving := make([]keys.Leaving, len(snapshots))
	for i := range snapshots {
		leaving[i].Snapshot = snapshots[i]
	}
	kept, err := h.keyRecords.Add(ctx, leaving, h.now())
	if err != nil {
		return err
	}
	if b.tasksIn(tasks).Len() == int64(b.tasks.Len()) {
		return h.deleteStored(ctx, b, kept)
	}
	// The remaining runs are recorded too, because a kept failure can overrule the success of an earlier run.
	if err := h.recordRuns(ctx, b.tasks); err != nil {
		return err
	}
	return h.shrinkBlock(ctx, b, tasks, kept)
}

// shrinkKeys reduces the znodes of kept keys to their tasks' IDs. A conflict only leaves them larger.
func (h *History) shrinkKeys(ctx context.Context, kept keptKeys) error {
	if len(kept) == 0 {
		return nil
	}
	err := h.term.Write(ctx, slices.Concat(slices.Collect(maps.Values(kept))...)...)
	if _, refused := errors.AsType[*coordinator.MultiError](err); refused {
		return nil
	}
	return err
}

// recordUnarchivedKeys stores the key records of tasks that expire while the history is disabled.
func (h *History) recordUnarchivedKeys(ctx context.Context, tasks []*finished) (keptKeys, error) {
	var leaving []keys.Leaving
	for _, t := range tasks {
		if h.archives(t) || t.move.Bulk || !t.hasKeyNode && !t.isRetry {
			continue
		}
		whole := t.record
		whole.Spec, whole.SpecBytes, whole.Last = task.Inline(t.key.Data), 0, task.ParseAttempt(t.attempt)
		if snapshot := taskstore.FromHistory(whole); keys.MayNeedRecord(&snapshot.Spec) {
			leaving = append(leaving, keys.Leaving{Snapshot: snapshot, Czxid: t.key.Stat.Czxid})
		}
	}
	return h.keyRecords.Add(ctx, leaving, h.now())
}
