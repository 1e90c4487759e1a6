package history

import (
	"context"
	"errors"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// A blockSummary describes a block, so that trimming need not read it. A block has a summary only if all of its
// tasks have been added to the [failureIndex].
type blockSummary struct {
	tasks   records.TaskSet
	bytes   int
	version int32

	// isPlain is set if this term has written the block, and its deletion affects no other znodes than callKeys: its
	// tasks have no other idempotency keys, and no schedules, originals or stored definitions.
	isPlain  bool
	callKeys []string // the paths of their znodes; empty unless isPlain is set
}

func (b blockSummary) size() task.HistoryTotal {
	return task.HistoryTotal{Tasks: int(b.tasks.Len()), Bytes: b.bytes}
}

// noteWrite records that a transaction has added tasks to block n.
func (h *History) noteWrite(n task.Seq, written blockSummary, parts []records.DefinitionDigest, added []*finished) {
	h.definitions.setBlock(n, parts)
	for _, t := range added {
		h.failures.addArchived(t.move.Unit.Task, t.indexEntry)
	}
	if at, found := slices.BinarySearch(h.blocks, n); !found {
		h.exists, h.blocks = true, slices.Insert(h.blocks, at, n)
	}
	old, isNew := h.summaries[n], written.version == 0
	if !isNew && (old == nil || old.version+1 != written.version) {
		delete(h.summaries, n)
		return
	}
	needsCleanUp := func(t *finished) bool { return h.writesKey(t) || t.isScheduled || t.isRetry }
	written.isPlain = (isNew || old.isPlain) && len(parts) == 0 && !slices.ContainsFunc(added, needsCleanUp)
	if written.isPlain {
		if !isNew {
			written.callKeys = old.callKeys
		}
		for _, t := range added {
			if t.keepsKey {
				written.callKeys = append(written.callKeys, task.KeyPath(t.key.Key))
			}
		}
	}
	h.summaries[n] = &written
}

// summarizeBlocks reads the blocks that have no summary, which are usually those of earlier terms.
func (h *History) summarizeBlocks(ctx context.Context) error {
	if len(h.summaries) == len(h.blocks) {
		return nil
	}
	unknown := slices.DeleteFunc(slices.Clone(h.blocks), func(n task.Seq) bool { return h.summaries[n] != nil })
	return h.eachBlock(ctx, unknown, func(b storedBlock) error { return h.summarize(ctx, b) })
}

// summarize adds the tasks of a block to the failure index, and stores the block's summary.
func (h *History) summarize(ctx context.Context, b storedBlock) error {
	var tasks []taskstore.Snapshot
	var shortened []task.ID
	for _, f := range b.tasks.FailuresAndRetries() {
		if f.Definition == nil {
			tasks = append(tasks, taskstore.FromHistory(f))
		} else {
			shortened = append(shortened, f.ID)
		}
	}
	whole, err := taskstore.LoadEach(ctx, h.s, shortened, taskstore.Parts{})
	if err != nil {
		return err
	}
	for _, t := range append(tasks, whole...) {
		n, _ := t.ID.Seq()
		h.failures.addArchived(n, newIndexEntry(t.ID, t.Status, &t.Spec, new(t.Last().Attempt)))
	}
	h.summaries[b.n] = &blockSummary{tasks: b.tasks.Numbers(), bytes: b.stat.DataLength, version: b.stat.Version}
	if h.protectedByEarlierTerm(b.tasks, b.stat.Mtime) {
		h.protected[b.n] = protectedBlock{b.stat.Mtime, h.summaries[b.n].size()}
	}
	return nil
}

// deletePlain deletes block n without reading it, if it is plain and nothing has changed. Otherwise it returns false, and the
// caller must read the block.
func (h *History) deletePlain(ctx context.Context, n task.Seq) (deleted bool, err error) {
	b := h.summaries[n]
	if !b.isPlain {
		return false, nil
	}
	total := task.HistoryTotal{Tasks: h.total.Tasks - int(b.tasks.Len()), Bytes: h.total.Bytes - b.bytes}
	ops := []coordinator.Op{h.totalOp(total), coordinator.DeleteOp(task.HistoryBlockPath(n), b.version)}
	for _, path := range b.callKeys {
		ops = append(ops, coordinator.DeleteOp(path, 0))
	}
	b.isPlain, b.callKeys = false, nil
	err = h.term.Write(ctx, ops...)
	if _, refused := errors.AsType[*coordinator.MultiError](err); refused {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	h.total = total
	h.forgetBlock(n)
	h.failures.remove(b.tasks)
	h.search.removeBlock(n)
	return true, nil
}
