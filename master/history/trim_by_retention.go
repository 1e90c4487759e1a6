package history

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/master/keys"
	"github.com/mwqueue/mw/task"
)

// load reads the state of the history, unless it is already loaded.
func (h *History) load(ctx context.Context) error {
	if h.loaded {
		return nil
	}
	clear(h.plain)
	err := h.loadBlocks(ctx)
	if err == nil {
		err = h.loadDefinitions(ctx)
	}
	h.loaded = err == nil
	return err
}

// loadBlocks reads the history's task and byte counts and its block numbers.
func (h *History) loadBlocks(ctx context.Context) error {
	tasks, _, err := h.s.Exists(ctx, task.TasksPath)
	if err != nil {
		return err
	}
	data, stat, err := h.s.Get(ctx, task.HistoryPath)
	if errors.Is(err, coordinator.ErrNoNode) {
		h.exists, h.total, h.blocks = false, task.HistoryTotal{}, nil
		return nil
	}
	if err != nil {
		return err
	}
	names, _, err := h.s.Children(ctx, task.HistoryPath)
	if err != nil {
		return err
	}
	h.exists, h.total, h.blocks = true, task.ParseHistoryTotal(data), nil
	h.earlyKey = records.ParseEarlyKey(data)
	for _, name := range names {
		if n, ok := task.ParseHistoryBlock(name); ok {
			h.blocks = append(h.blocks, n)
		}
	}
	slices.Sort(h.blocks)
	// Blocks may have been deleted by hand, so clamp the task count to what the existing blocks can
	// hold.
	h.total.Tasks = min(max(h.total.Tasks, len(h.blocks)), len(h.blocks)*task.HistoryBlock)

	// Discard a history that is older than /tasks, because a recreated /tasks reuses task numbers.
	if stat.Czxid < tasks.Czxid {
		return h.discard(ctx)
	}
	return nil
}

// discard deletes the whole history.
func (h *History) discard(ctx context.Context) error {
	for len(h.blocks) > 0 {
		if err := h.deleteBlock(ctx, 0); err != nil {
			return err
		}
	}
	err := h.term.Write(ctx, deleteOp(task.HistoryPath))
	if err == nil || errors.Is(err, coordinator.ErrNoNode) {
		h.exists, h.total, err = false, task.HistoryTotal{}, nil
	}
	return err
}

// trimBySize deletes the oldest blocks while the history exceeds a size limit. Blocks are deleted
// whole, so up to 255 extra tasks remain. Protected blocks do not count.
func (h *History) trimBySize(ctx context.Context) error {
	exempt := h.protected.expire(h.now())
	isTooLarge := func() bool {
		return h.total.Tasks-exempt.Tasks >= h.limits.Tasks+task.HistoryBlock || h.total.Bytes-exempt.Bytes+h.definitions.bytes > h.limits.Bytes
	}
	if len(h.blocks) == 0 || !isTooLarge() {
		return nil
	}
	data, stat, err := h.s.Get(ctx, task.TasksPath)
	if err != nil {
		return err
	}
	oldest := oldestBlock(h.blocks, task.NextTaskSeq(data, stat.Cversion, stat.NumChildren))
	for _, n := range slices.Concat(h.blocks[oldest:], h.blocks[:oldest]) {
		if !isTooLarge() {
			break
		}
		if _, isProtected := h.protected[n]; isProtected {
			continue
		}
		deleted, err := h.deletePlain(ctx, n)
		if err != nil {
			return err
		}
		if deleted {
			continue
		}
		b, err := h.readBlock(ctx, n)
		if err != nil {
			return err
		}
		if h.protectedByEarlierTerm(b.tasks, b.stat.Mtime) {
			h.protected[n] = protectedBlock{b.stat.Mtime, task.HistoryTotal{Tasks: b.tasks.Len(), Bytes: b.stat.DataLength}}
			exempt = h.protected.expire(h.now())
		} else if err := h.trimBlock(ctx, b, isTooLarge); err != nil {
			return err
		}
	}
	return nil
}

// maxBlockShare is the inverse of the fraction of Limits.Bytes up to which the definitions of a block are deleted together.
const maxBlockShare = 8

// trimBlock deletes a block. If the block has large definitions, trimBlock deletes its older half at a time, and stops
// when the history is within its limits. One block could otherwise take the whole history with it.
func (h *History) trimBlock(ctx context.Context, b storedBlock, isTooLarge func() bool) (err error) {
	for b.tasks.Len() > 1 && h.definitions.blockBytes(b.n) > h.limits.Bytes/maxBlockShare {
		var older records.TaskSet
		records := b.tasks.Tasks()
		for _, f := range records[:len(records)/2] {
			seq, _ := f.ID.Seq()
			older.Add(uint32(seq))
		}
		if err := h.recordRuns(ctx, b.tasks); err != nil {
			return err
		}
		h.noteEarlyKeys(records[:len(records)/2])
		before := b.tasks.Len()
		if err := h.eraseFromBlock(ctx, b.n, older); err != nil || !isTooLarge() {
			return err
		}
		if b, err = h.readBlock(ctx, b.n); err != nil {
			return err
		}
		if b.tasks.Len() == before { // the remaining records are damaged
			break
		}
	}
	h.noteEarlyKeys(b.tasks.Keyed())
	return h.deleteStored(ctx, b)
}

// oldestBlock returns the index of the block with the oldest tasks, given the next task number.
// Blocks far above that number were written before the counter returned to 0. Blocks slightly above
// it hold hand-made tasks, and count as the newest.
func oldestBlock(ascending []task.Seq, next task.Seq) int {
	const handMade = 1 << 28
	i, _ := slices.BinarySearch(ascending, task.HistoryOf(next+handMade))
	return i % len(ascending)
}

// oldest returns the cutoff time of the age limit: the current time on ZooKeeper's clock minus
// Limits.Age.
func (h *History) oldest() time.Time { return h.now().Add(-h.limits.Age) }

// now returns the current time on ZooKeeper's clock.
func (h *History) now() time.Time { return h.service.Add(time.Since(h.began)) }

// trimByAge deletes the blocks that have not been modified within Limits.Age.
func (h *History) trimByAge(ctx context.Context) error {
	before := h.oldest()
	bytes := 0 // total size of the remaining blocks
	for i := 0; i < len(h.blocks); {
		stat, exists, err := h.s.Exists(ctx, task.HistoryBlockPath(h.blocks[i]))
		if err != nil {
			return err
		}
		if exists && stat.Mtime.After(before) {
			bytes += stat.DataLength
			i++
			continue
		}
		if err := h.deleteBlock(ctx, i); err != nil {
			return err
		}
	}
	h.total.Bytes = bytes
	return nil
}

// A storedBlock is a block as it was read. A missing or unreadable block is empty and has a zero stat.
type storedBlock struct {
	n     task.Seq
	tasks *task.History
	stat  coordinator.Stat
}

func (h *History) readBlock(ctx context.Context, n task.Seq) (storedBlock, error) {
	data, stat, err := h.s.Get(ctx, task.HistoryBlockPath(n))
	if errors.Is(err, coordinator.ErrNoNode) || errors.Is(err, coordinator.ErrNoAuth) {
		data, stat, err = nil, coordinator.Stat{}, nil
	}
	return storedBlock{n, task.ParseHistory(n, data), stat}, err
}

// deleteBlock deletes h.blocks[i].
func (h *History) deleteBlock(ctx context.Context, i int) error {
	b, err := h.readBlock(ctx, h.blocks[i])
	if err != nil {
		return err
	}
	return h.deleteStored(ctx, b)
}

// deleteStored deletes a block. If ZooKeeper denies that, the block is ignored for the rest of the term.
func (h *History) deleteStored(ctx context.Context, b storedBlock) error {
	n := b.n
	h.forgetBlock(n)
	if b.stat.Czxid == 0 {
		h.definitions.setBlock(n, nil)
		return nil
	}
	if err := h.recordRuns(ctx, b.tasks); err != nil {
		return err
	}
	if err := h.freeKeys(ctx, b.tasks.Keyed()); err != nil {
		return err
	}
	total := h.total
	total.Tasks -= b.tasks.Len()
	total.Bytes -= b.stat.DataLength
	err := h.term.Write(ctx, h.totalOp(total), coordinator.DeleteOp(task.HistoryBlockPath(n), b.stat.Version))
	if _, refused := errors.AsType[*coordinator.MultiError](err); refused {
		h.log.Warn().Str("path", task.HistoryBlockPath(n)).Err(err).Msg("cannot delete an old history block")
		return nil
	}
	if err == nil {
		h.total = total
		h.definitions.setBlock(n, nil)
	}
	return err
}

// forgetBlock removes block n from the list of blocks.
func (h *History) forgetBlock(n task.Seq) {
	h.blocks = slices.DeleteFunc(h.blocks, func(other task.Seq) bool { return other == n })
	delete(h.protected, n)
	delete(h.plain, n)
}

// recordRuns saves the outcomes of a block's scheduled runs in their schedules, so that a backfill does not repeat them.
func (h *History) recordRuns(ctx context.Context, block *task.History) error {
	return lookup.RecordPastRuns(ctx, h.s, h.term, block.Having("scheduled_at"))
}

// freeKeys deletes the idempotency keys of tasks that are leaving the history. If ZooKeeper rejects
// the deletion, the [keys.Keeper] removes the keys later.
func (h *History) freeKeys(ctx context.Context, tasks []task.Finished) error {
	ops, err := async.Map(ctx, concurrentReads, tasks, func(ctx context.Context, t task.Finished) ([]coordinator.Op, error) {
		spec, _ := t.Known()
		return keys.Free(ctx, h.s, t.ID, spec.Key, 0)
	})
	free := slices.Concat(ops...)
	if err != nil || len(free) == 0 {
		return err
	}
	err = h.term.Write(ctx, free...)
	if _, refused := errors.AsType[*coordinator.MultiError](err); refused {
		return nil
	}
	return err
}

// A plainBlock describes a block that this term has written, and whose deletion affects no other znode: its tasks have
// no idempotency keys, schedules or stored definitions. Such a block is deleted without being read and decompressed.
type plainBlock struct {
	size    task.HistoryTotal
	version int32
}

// noteWrite records that a batch has added tasks to block n.
func (h *History) noteWrite(n task.Seq, b *batch, tasks []*finished) {
	old, wasPlain := h.plain[n]
	delete(h.plain, n)
	knowsOthers := b.version == 0 || wasPlain && old.version+1 == b.version
	needsCleanUp := func(t *finished) bool { return t.hasKeyNode || t.isScheduled }
	if knowsOthers && len(b.parts) == 0 && !slices.ContainsFunc(tasks, needsCleanUp) {
		h.plain[n] = plainBlock{b.block, b.version}
	}
}

// deletePlain deletes block n if it is a [plainBlock] and has not changed since. Otherwise it returns false, and the
// caller must read the block.
func (h *History) deletePlain(ctx context.Context, n task.Seq) (deleted bool, err error) {
	b, isPlain := h.plain[n]
	if !isPlain {
		return false, nil
	}
	delete(h.plain, n)
	total := task.HistoryTotal{Tasks: h.total.Tasks - b.size.Tasks, Bytes: h.total.Bytes - b.size.Bytes}
	err = h.term.Write(ctx, h.totalOp(total), coordinator.DeleteOp(task.HistoryBlockPath(n), b.version))
	if _, refused := errors.AsType[*coordinator.MultiError](err); refused {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	h.total = total
	h.forgetBlock(n)
	return true, nil
}

// protection is how long a block is exempt from the size limits after it has received tasks from a
// large cancellation. These tasks leave /tasks immediately, and could otherwise be trimmed before
// their waiting clients have read them. It is shorter than the scheduler's delay until the next trim.
const protection = 30 * time.Second

// protectedBlocks holds the blocks that trimming by size neither deletes nor counts.
type protectedBlocks map[task.Seq]protectedBlock

type protectedBlock struct {
	written time.Time // on ZooKeeper's clock
	size    task.HistoryTotal
}

// expire ends the protection of old blocks, and returns the total size of the others.
func (p protectedBlocks) expire(now time.Time) (total task.HistoryTotal) {
	for n, b := range p {
		if now.Sub(b.written) >= protection {
			delete(p, n)
			continue
		}
		total.Tasks += b.size.Tasks
		total.Bytes += b.size.Bytes
	}
	return total
}

// protectedByEarlierTerm reports whether a block that was last written at the given time may have
// been protected by an earlier master, and still is.
func (h *History) protectedByEarlierTerm(block *task.History, written time.Time) bool {
	return !written.After(h.service) && h.now().Sub(written) < protection &&
		slices.ContainsFunc(block.Tasks(), func(f task.Finished) bool { return f.Status == task.StatusCancelled })
}
