package history

import (
	"context"
	"slices"
	"time"

	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
	"golang.org/x/sync/errgroup"
)

// maxArrayBytes limits the total size of the finished arrays that keep their znodes; the newest
// array is always kept. Each znode counts as its data plus znodeBytes of server overhead, because
// there may be very many small arrays.
const (
	maxArrayBytes = 64 << 20
	znodeBytes    = 512
)

// A keptArray is a finished array that keeps its znodes for the history's lifetime, so that users
// can inspect and retry its elements.
type keptArray struct {
	move  board.Move
	ended time.Time
	bytes int
}

// keepArrays filters out the arrays that keep their znodes, and returns a Kept outcome for each.
func (h *History) keepArrays(ctx context.Context, tasks []finished) (others []finished, out []board.Outcome) {
	for _, t := range tasks {
		if !t.isArray || h.limits.Age == 0 || t.record.Ended.Before(h.oldest()) {
			others = append(others, t)
			continue
		}
		t.move.Ended = t.record.Ended
		a := keptArray{t.move, t.record.Ended, h.sizeOf(ctx, t)}
		i, _ := slices.BinarySearchFunc(h.arrays, a, func(a, b keptArray) int { return a.ended.Compare(b.ended) })
		h.arrays = slices.Insert(h.arrays, i, a)
		out = append(out, board.Outcome{Move: t.move, Result: board.Kept})
	}
	return others, out
}

// sizeOf estimates the size of a task's children. The data of unreadable children is not counted.
func (h *History) sizeOf(ctx context.Context, t finished) (bytes int) {
	sizes := make([]int, len(t.children))
	var g errgroup.Group
	g.SetLimit(concurrentReads)
	for i, name := range t.children {
		g.Go(func() error {
			stat, _, err := h.s.Exists(ctx, task.Path(t.record.ID)+"/"+name)
			sizes[i] = stat.DataLength
			return err
		})
	}
	_ = g.Wait()
	for _, n := range sizes {
		bytes += znodeBytes + n
	}
	return bytes
}

// trimArrays moves the oldest kept arrays to the history, while they exceed the age or size limit.
func (h *History) trimArrays(ctx context.Context) error {
	for range surplus(h.arrays, h.oldest()) {
		oldest := h.arrays[0]
		h.arrays = h.arrays[1:]
		tasks, _ := h.readFinished(ctx, []board.Move{oldest.move}) // the board sees the deletion in the next listing of /tasks
		if len(tasks) == 0 {
			continue
		}
		if _, err := h.retire(ctx, blockOf(tasks[0]), tasks); err != nil {
			return err
		}
	}
	return nil
}

// surplus returns how many of the first arrays must go: those that ended before oldest, and those
// that exceed maxArrayBytes together with the newer arrays.
func surplus(arrays []keptArray, oldest time.Time) int {
	bytes := 0
	for i, a := range slices.Backward(arrays) {
		if bytes += a.bytes; a.ended.Before(oldest) || bytes > maxArrayBytes && i < len(arrays)-1 {
			return i + 1
		}
	}
	return 0
}
