package board

import (
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// earlyArchival holds the tasks of large cancellations that move to the history without waiting for
// minRetention. A status znode needs more server memory than its task, and a master can write
// several hundred thousand of them within minRetention. The history keeps these tasks readable instead.
type earlyArchival struct {
	due   []endedUnit  // cancelled tasks that have not moved yet; entries may be stale
	moved []earlyBatch // the batches of the last minRetention, oldest first

	buffer []Move // holds the batch in flight, and is reused for the next batch
}

type earlyBatch struct {
	at    time.Time
	tasks records.TaskSet
}

const (
	// earlyBatchSize is the maximum number of tasks that move early together.
	earlyBatchSize = 8 * task.HistoryBlock

	// A large cancellation pauses while earlyWindow tasks are due to move early, or while the count
	// limit is exceeded by maxSurplus tasks.
	earlyWindow = 2 * earlyBatchSize
	maxSurplus  = 50_000
)

// earlyShare returns how many of a cancellation's n unfinished targets exceed the count limit. It
// returns 0 for a cancellation that is small enough for ordinary retention.
func (rt *retention) earlyShare(n int) int {
	if n <= rt.maxCount+busyExtra {
		return 0
	}
	return n - rt.maxCount
}

// isBehind reports whether a large cancellation must pause until more tasks have moved to the
// history. It never has to wait for moves that ZooKeeper rejects.
func (rt *retention) isBehind() bool {
	hasTooMany := len(rt.early.due) >= earlyWindow || rt.surplus() > maxSurplus && len(rt.order) > 0
	return hasTooMany && !rt.clock.now.Before(rt.pausedUntil)
}

// earlyMoves returns the Retire moves for the next batch of tasks that move early. A task with
// unfinished dependents is left to ordinary retention.
func (rt *retention) earlyMoves() (out []Move) {
	e := &rt.early
	for len(e.moved) > 0 && rt.clock.now.Sub(e.moved[0].at) > minRetention {
		shift(&e.moved)
	}
	if len(e.moved) == 0 {
		e.buffer = nil
	}
	if len(e.due) == 0 || rt.deps.isIncomplete() {
		return nil
	}
	// End the batch at a block boundary, so that the next batch need not rewrite the same block.
	slices.SortFunc(e.due, func(x, y endedUnit) int { return x.unit.compare(y.unit) })
	n := min(len(e.due), earlyBatchSize)
	for n < len(e.due) && task.HistoryOf(e.due[n].unit.Task) == task.HistoryOf(e.due[n-1].unit.Task) {
		n--
	}
	e.buffer = slices.Grow(e.buffer[:0], n)
	out = e.buffer
	numbers := make([]uint32, 0, n)
	for _, x := range e.due[:n] {
		if r := rt.units.get(x.unit); r != nil && r.state == ended && rt.deps.predecessors[x.unit] == nil {
			rt.units.setState(r, moving)
			out = append(out, Move{Kind: Retire, Unit: x.unit, Early: true, Status: statuses[r.status], Ended: time.UnixMilli(x.since)})
			numbers = append(numbers, uint32(x.unit.Task))
		}
	}
	e.due = slices.Delete(e.due, 0, n)
	e.moved = append(e.moved, earlyBatch{rt.clock.now, records.TaskSetOf(numbers)})
	rt.nextTrim = rt.clock.now.Add(trimAfter) // the history exceeds its size limits until then
	if len(out) == 0 {
		rt.clock.wakeAt(rt.clock.now)
	}
	return out
}

// recent returns the tasks that moved early within the last minRetention.
func (e *earlyArchival) recent(now time.Time) (tasks []task.Seq) {
	for _, batch := range e.moved {
		if now.Sub(batch.at) <= minRetention {
			for n := range batch.tasks.All() {
				tasks = append(tasks, task.Seq(n))
			}
		}
	}
	return tasks
}
