package client

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// ReadsInFlight is the number of concurrent reads per call. This many reads saturate the
// connection; more would only add latency.
const ReadsInFlight = 64

// maxScan is the maximum number of tasks that one query reads. Reading that many takes about a
// second.
const maxScan = 5000

// IDsFrom returns n consecutive task IDs, starting at the given sequence number.
func IDsFrom(from task.Seq, n int) []task.ID {
	ids := make([]task.ID, n)
	for i := range ids {
		ids[i] = (from + task.Seq(i)).TaskID()
	}
	return ids
}

// lastCreated returns the n task IDs that precede the given sequence number, newest first.
func lastCreated(next task.Seq, n int) []task.ID {
	ids := IDsFrom(next-task.Seq(n), n)
	slices.Reverse(ids)
	return ids
}

// newestFirst parses the task names and returns the IDs from the given number on, newest first. If
// from is 0, it returns all IDs.
func newestFirst(names []string, from task.Seq) []task.ID {
	type numbered struct {
		id task.ID
		n  task.Seq
	}
	var tasks []numbered // parse each number once instead of in every comparison
	for _, name := range names {
		id := task.ID(name)
		if n, ok := id.Seq(); ok && (from == 0 || n.Compare(from) >= 0) {
			tasks = append(tasks, numbered{id, n})
		}
	}
	slices.SortFunc(tasks, func(a, b numbered) int { return b.n.Compare(a.n) })
	ids := make([]task.ID, len(tasks))
	for i, t := range tasks {
		ids[i] = t.id
	}
	return ids
}

// isKnown reports whether the task with number n is in /tasks or in the history.
func isKnown(ctx context.Context, s *coordinator.Session, n task.Seq) (bool, error) {
	tasks, err := ReadSpecs(ctx, s, IDsFrom(n, 1), nil)
	return len(tasks) > 0, err
}

// A NumberScan finds tasks by their numbers, which are usually consecutive. It lists /tasks and
// /history only if it meets unused numbers, because a listing can take seconds. A restore leaves
// millions of numbers unused, and so does the deletion of old tasks.
type NumberScan struct {
	s    *coordinator.Session
	next task.Seq // the number of the next task; the scan covers only older numbers

	listed bool
	used   []task.Seq // the numbers that may belong to a task, oldest first; valid if listed is true
}

// NewNumberScan returns a scan of the numbers that are older than next.
func NewNumberScan(s *coordinator.Session, next task.Seq) *NumberScan {
	return &NumberScan{s: s, next: next}
}

// compare orders numbers by their distance from x.next, oldest first.
func (x *NumberScan) compare(a, b task.Seq) int {
	return cmp.Compare(a-x.next, b-x.next)
}

// list fills x.used, unless that has been done.
func (x *NumberScan) list(ctx context.Context) error {
	if x.listed {
		return nil
	}
	names, err := Children(ctx, x.s, task.TasksPath)
	if err != nil {
		return err
	}
	blocks, err := Children(ctx, x.s, task.HistoryPath) // listed second, so that a task that moves is not missed
	if IgnoreUnreadable(err) != nil {
		return err
	}
	for _, name := range names {
		if n, ok := task.ParseSeq(name); ok {
			x.used = append(x.used, n)
		}
	}
	for _, name := range blocks {
		if n, ok := task.ParseHistoryBlock(name); ok {
			for i := range task.Seq(task.HistoryBlock) {
				x.used = append(x.used, n*task.HistoryBlock+i)
			}
		}
	}
	x.used = slices.DeleteFunc(x.used, func(n task.Seq) bool { return n.Compare(x.next) >= 0 })
	slices.SortFunc(x.used, x.compare)
	x.used, x.listed = slices.Compact(x.used), true
	return nil
}

// SkipUnused returns the first number from the given number on that may belong to a task, or x.next
// if there is none. The given number must be older than x.next.
func (x *NumberScan) SkipUnused(ctx context.Context, from task.Seq) (task.Seq, error) {
	if err := x.list(ctx); err != nil {
		return 0, err
	}
	if i, _ := slices.BinarySearchFunc(x.used, from, x.compare); i < len(x.used) {
		return x.used[i], nil
	}
	return x.next, nil
}

// Read returns the tasks among the first n consecutive numbers in [from, to) that include a task.
// It also returns the number at which to continue. The result is empty only if the range has no task.
func (x *NumberScan) Read(ctx context.Context, from, to task.Seq, n int) ([]Task, task.Seq, error) {
	for from != to {
		some := min(task.Seq(n), to-from)
		tasks, err := ReadSpecs(ctx, x.s, IDsFrom(from, int(some)), nil)
		if from += some; err != nil || len(tasks) > 0 || from == to {
			return tasks, from, err
		}
		used, err := x.SkipUnused(ctx, from)
		if err != nil {
			return nil, from, err
		}
		from += min(used-from, to-from)
	}
	return nil, to, nil
}

// FirstSince returns the number of the first task that was submitted at or after the given time, and
// is not older than from. The result may be a few numbers too low. The search relies on submit times
// increasing with task numbers. It goes back from the newest task in growing steps and then bisects,
// so a recent time takes few reads.
func (x *NumberScan) FirstSince(ctx context.Context, from task.Seq, at time.Time) (task.Seq, error) {
	at = at.Truncate(time.Millisecond)
	for to, step := x.next, uint64(ReadsInFlight); to-from > ReadsInFlight; step = min(2*step, 1<<31) {
		if x.listed { // search only between the oldest and the newest task of the range
			i, _ := slices.BinarySearchFunc(x.used, from, x.compare)
			j, _ := slices.BinarySearchFunc(x.used, to-1, x.compare)
			if j < len(x.used) && x.used[j] == to-1 {
				j++
			}
			if i == j {
				return to, nil
			}
			if from, to = x.used[i], x.used[j-1]+1; to-from <= ReadsInFlight {
				break
			}
		}
		probe := to - min(task.Seq(step), (to-from)/2)
		tasks, _, err := x.Read(ctx, probe, to, ReadsInFlight)
		switch {
		case err != nil:
			return 0, err
		case len(tasks) > 0 && tasks[0].Submitted.Before(at):
			from, _ = tasks[0].ID.Seq()
		case len(tasks) == 0:
			if err := x.list(ctx); err != nil {
				return 0, err
			}
			fallthrough
		default:
			to = probe
		}
	}
	return from, nil
}

// A newestWindow tracks the most recently issued task IDs across polls.
type newestWindow struct {
	valid bool
	next  task.Seq
	IDs   []task.ID // newest first; some tasks may not exist
}

// Advance moves the window to the n IDs before next. It leaves out long runs of unused numbers.
func (w *newestWindow) Advance(ctx context.Context, s *coordinator.Session, next task.Seq, n int) error {
	if added := next - w.next; w.valid && added < task.Seq(n) {
		ids := append(lastCreated(next, int(added)), w.IDs...)
		w.next, w.IDs = next, ids[:min(n, len(ids))]
		return nil
	}
	dense, err := isKnown(ctx, s, next-task.Seq(n))
	if err != nil {
		return err
	}
	ids := lastCreated(next, n)
	if !dense {
		scan := &NumberScan{s: s, next: next}
		if err := scan.list(ctx); err != nil {
			return err
		}
		ids = nil
		for _, number := range slices.Backward(scan.used[max(0, len(scan.used)-n):]) {
			ids = append(ids, number.TaskID())
		}
	}
	*w = newestWindow{valid: true, next: next, IDs: ids}
	return nil
}
