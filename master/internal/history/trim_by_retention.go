package history

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// load reads the state of the history, unless it is already loaded.
func (h *History) load(ctx context.Context) error {
	if h.loaded {
		return nil
	}
	clear(h.summaries)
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
	h.dropped.Store(new(records.ParseDroppedFailures(data)))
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
		b, err := h.readBlock(ctx, h.blocks[0])
		if err == nil {
			err = h.deleteStored(ctx, b, nil)
		}
		if err != nil {
			return err
		}
	}
	err := h.term.Write(ctx, deleteOp(task.HistoryPath))
	if err == nil || errors.Is(err, coordinator.ErrNoNode) {
		h.exists, h.total, err = false, task.HistoryTotal{}, nil
	}
	return err
}

// oldest returns the cutoff time of the age limit: the current time on ZooKeeper's clock minus
// Limits.Age.
func (h *History) oldest() time.Time { return h.now().Add(-h.limits.Age) }

// now returns the current time on ZooKeeper's clock.
func (h *History) now() time.Time { return h.service.Add(time.Since(h.began)) }

// trimByAge deletes the blocks that have received no task within Limits.Age.
func (h *History) trimByAge(ctx context.Context) error {
	before := h.oldest()
	blocks := slices.Clone(h.blocks)
	reads := make([]coordinator.Read, len(blocks))
	for i, path := range taskstore.BlockPaths(blocks) {
		reads[i] = coordinator.ReadExists(path)
	}
	bytes := 0 // total size of the remaining blocks
	for i, got := range h.s.ReadEach(ctx, reads) {
		if err := lookup.UnlessMissing(got.Err); err != nil {
			return err
		}
		if got.Err == nil && got.Stat.Ctime.After(before) {
			bytes += got.Stat.DataLength
			continue
		}
		b, err := h.readBlock(ctx, blocks[i])
		if err != nil {
			return err
		}
		if b.filled.After(before) {
			bytes += b.stat.DataLength
		} else if err := h.expel(ctx, b, b.tasks.Numbers()); err != nil {
			return err
		}
	}
	h.total.Bytes = bytes
	return nil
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
