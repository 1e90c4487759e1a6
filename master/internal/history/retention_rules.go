package history

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
)

// maxArrayBytes limits the total size of the finished job arrays that stay in /tasks. The newest
// array stays even if it exceeds the limit. Each znode's size is counted as its data plus
// znodeBytes of server overhead, because there may be very many small arrays.
const (
	maxArrayBytes = 64 << 20
	znodeBytes    = 512
)

// A keptArray is a finished job array that stays in /tasks instead of moving to the history, so
// that users can inspect and retry its elements. It stays at most until the history's age limit.
// An unsuccessful workflow and its steps are kept in the same way; see [History.canResume].
type keptArray struct {
	move  board.Move
	ended time.Time
	bytes int
}

// keepArrays selects the job arrays that stay in /tasks, and adds them to h.arrays. It returns the
// remaining tasks, and a [board.Kept] outcome for each selected array.
func (h *History) keepArrays(ctx context.Context, tasks []*finished) (others []*finished, out []board.Outcome) {
	resumable := make(map[task.ID]bool)
	oldest := h.oldest()
	others = slices.DeleteFunc(tasks, func(t *finished) bool {
		if h.limits.Age == 0 || t.record.Ended.Before(oldest) || !t.isArray && !h.canResume(ctx, t.workflow, resumable) {
			return false
		}
		move := *t.move
		move.Ended = t.record.Ended
		a := keptArray{move, t.record.Ended, len(t.key.Data) + h.sizeOf(ctx, t)}
		i, _ := slices.BinarySearchFunc(h.arrays, a, func(a, b keptArray) int { return a.ended.Compare(b.ended) })
		h.arrays = slices.Insert(h.arrays, i, a)
		out = append(out, board.Outcome{Move: move, Result: board.Kept})
		return true
	})
	return others, out
}

// sizeOf estimates the size of a task's children. The data of unreadable children is not counted.
func (h *History) sizeOf(ctx context.Context, t *finished) (bytes int) {
	reads := make([]coordinator.Read, len(t.children))
	for i, name := range t.children {
		reads[i] = coordinator.ReadExists(t.path + "/" + name)
	}
	for _, got := range h.s.ReadEach(ctx, reads) {
		bytes += znodeBytes + got.Stat.DataLength
	}
	return bytes
}

// trimArrays moves kept arrays from /tasks to the history, oldest first, until the remaining arrays
// are within the age and size limits. It skips the arrays that dependents still need.
func (h *History) trimArrays(ctx context.Context, needed map[board.Unit]bool) error {
	var skipped []keptArray
	defer func() { h.arrays = slices.Insert(h.arrays, 0, skipped...) }()
	for range surplus(h.arrays, h.oldest(), h.arrayBytes) {
		oldest := h.arrays[0]
		h.arrays = h.arrays[1:]
		if needed[oldest.move.Unit] {
			skipped = append(skipped, oldest)
			continue
		}
		// The outcomes are not needed: the scheduler detects the deletion in its next listing of
		// /tasks.
		tasks, _ := h.readFinished(ctx, []board.Move{oldest.move})
		if len(tasks) == 0 {
			continue
		}
		if _, err := h.retire(ctx, blockOf(tasks[0]), tasks, nil); err != nil {
			return err
		}
	}
	return nil
}

// surplus returns how many arrays must be removed from the front of the list. An array is removed
// if it ended before the cutoff time (oldest), or if it and all newer arrays together exceed
// maxBytes.
func surplus(arrays []keptArray, oldest time.Time, maxBytes int) int {
	bytes := 0
	for i, a := range slices.Backward(arrays) {
		if bytes += a.bytes; a.ended.Before(oldest) || bytes > maxBytes && i < len(arrays)-1 {
			return i + 1
		}
	}
	return 0
}

// canResume reports whether a workflow is in /tasks and has not succeeded. Such a workflow and its
// steps are kept like arrays, so that all their attempts and output can be inspected before a resume. The known
// map caches the answers.
func (h *History) canResume(ctx context.Context, id task.ID, known map[task.ID]bool) bool {
	if _, ok := known[id]; !ok && id != "" {
		got := h.s.GetEach(ctx, []string{task.StatusPath(id), task.Path(id)})
		known[id] = task.ParseStatus(got[0].Bytes) != task.StatusDone && !errors.Is(got[1].Err, coordinator.ErrNoNode)
	}
	return known[id]
}

// losesResult reports whether the shortened form of a task's last attempt lacks the result. A
// handler that sets no result may return its value on stdout.
func losesResult(last, short task.Attempt, isHandler bool) bool {
	onStdout := isHandler && len(last.Result) == 0 && last.StdoutBytes == int64(len(last.Stdout))
	return len(short.Result) < len(last.Result) || onStdout && len(short.Stdout) < len(last.Stdout)
}

// keepResults selects the tasks that stay in /tasks for the sake of their results. It returns the
// remaining tasks, and a [board.Kept] outcome for each selected task. The scheduler enforces the
// byte budget.
func keepResults(tasks []*finished) (others []*finished, out []board.Outcome) {
	others = slices.DeleteFunc(tasks, func(t *finished) bool {
		if since := t.move.KeepResultsSince; since == 0 || !t.losesResult || t.record.Ended.UnixMilli() <= since {
			return false
		}
		move := *t.move
		move.Ended, move.KeptBytes = t.record.Ended, t.bytes
		out = append(out, board.Outcome{Move: move, Result: board.Kept})
		return true
	})
	return others, out
}
