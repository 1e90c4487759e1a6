package history

import (
	"slices"
	"time"

	"github.com/mwqueue/mw/task"
)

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
