package submit

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// readsInFlight is the number of concurrent reads per call. This many reads saturate the
// connection; more would only add latency.
const readsInFlight = 64

// maxScan is the maximum number of tasks that one step of a scan reads. Reading that many takes about a
// second.
const maxScan = 5000

// idsFrom returns n consecutive task IDs, starting at the given sequence number.
func idsFrom(from task.Seq, n int) []task.ID {
	ids := make([]task.ID, n)
	for i := range ids {
		ids[i] = (from + task.Seq(i)).TaskID()
	}
	return ids
}

// lastCreated returns the n task IDs that precede the given sequence number, newest first.
func lastCreated(next task.Seq, n int) []task.ID {
	ids := idsFrom(next-task.Seq(n), n)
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
	tasks, err := readSpecs(ctx, s, idsFrom(n, 1), nil)
	return len(tasks) > 0, err
}

// A numberScan finds tasks by their numbers, which are usually consecutive. It lists /tasks and
// /history only if it meets unused numbers, because a listing can take seconds. A restore leaves
// millions of numbers unused, and so does the deletion of old tasks.
type numberScan struct {
	s    *coordinator.Session
	next task.Seq // the number of the next task; the scan covers only older numbers

	listed bool
	used   []numberRange // the numbers that may belong to a task, oldest first; valid if listed is true
}

// A numberRange holds consecutive task numbers, including both ends.
type numberRange struct{ first, last task.Seq }

// newNumberScan returns a scan of the numbers that are older than next.
func newNumberScan(s *coordinator.Session, next task.Seq) *numberScan {
	return &numberScan{s: s, next: next}
}

// compare orders numbers by their distance from x.next, oldest first.
func (x *numberScan) compare(a, b task.Seq) int {
	return cmp.Compare(a-x.next, b-x.next)
}

// list fills x.used, unless that has been done.
func (x *numberScan) list(ctx context.Context) error {
	if x.listed {
		return nil
	}
	names, err := listChildren(ctx, x.s, task.TasksPath)
	if err != nil {
		return err
	}
	blocks, err := listChildren(ctx, x.s, task.HistoryPath) // listed second, so that a task that moves is not missed
	if ignoreUnreadable(err) != nil {
		return err
	}
	var ranges []numberRange
	for _, name := range names {
		if n, ok := task.ParseSeq(name); ok {
			ranges = append(ranges, numberRange{n, n})
		}
	}
	for _, name := range blocks {
		if n, ok := task.ParseHistoryBlock(name); ok {
			ranges = append(ranges, numberRange{n * task.HistoryBlock, (n+1)*task.HistoryBlock - 1})
		}
	}
	x.setUsed(ranges)
	return nil
}

// setUsed stores the union of the ranges, without the numbers from x.next on.
func (x *numberScan) setUsed(ranges []numberRange) {
	ranges = slices.DeleteFunc(ranges, func(r numberRange) bool { return r.first.Compare(x.next) >= 0 })
	slices.SortFunc(ranges, func(a, b numberRange) int { return x.compare(a.first, b.first) })
	for _, r := range ranges {
		if r.last.Compare(x.next) >= 0 {
			r.last = x.next - 1
		}
		previous := len(x.used) - 1
		if previous < 0 || x.compare(x.used[previous].last, r.first) < 0 {
			x.used = append(x.used, r)
		} else if x.compare(x.used[previous].last, r.last) < 0 {
			x.used[previous].last = r.last
		}
	}
	x.listed = true
}

// usedIn returns the oldest and the newest number in [from, to) that may belong to a task. The range must not be empty.
func (x *numberScan) usedIn(from, to task.Seq) (_ numberRange, found bool) {
	i, _ := slices.BinarySearchFunc(x.used, from, func(r numberRange, n task.Seq) int { return x.compare(r.last, n) })
	j, isFirst := slices.BinarySearchFunc(x.used, to-1, func(r numberRange, n task.Seq) int { return x.compare(r.first, n) })
	if !isFirst {
		j--
	}
	if j < i {
		return numberRange{}, false
	}
	first := slices.MaxFunc([]task.Seq{from, x.used[i].first}, x.compare)
	last := slices.MinFunc([]task.Seq{to - 1, x.used[j].last}, x.compare)
	return numberRange{first, last}, true
}

// skipUnused returns the first number from the given number on that may belong to a task, or x.next
// if there is none. The given number must be older than x.next.
func (x *numberScan) skipUnused(ctx context.Context, from task.Seq) (task.Seq, error) {
	if err := x.list(ctx); err != nil {
		return 0, err
	}
	if used, found := x.usedIn(from, x.next); found {
		return used.first, nil
	}
	return x.next, nil
}

// firstLive returns the number of the first task in /tasks from the given number on, or x.next if there is none.
func (x *numberScan) firstLive(ctx context.Context, from task.Seq) (task.Seq, error) {
	names, err := listChildren(ctx, x.s, task.TasksPath)
	first := x.next
	for _, name := range names {
		if n, ok := task.ParseSeq(name); ok && n-from < first-from {
			first = n
		}
	}
	return first, err
}

// read returns the tasks among the first n consecutive numbers in [from, to) that include a task.
// It also returns the number at which to continue. The result is empty only if the range has no task.
func (x *numberScan) read(ctx context.Context, from, to task.Seq, n int) ([]Task, task.Seq, error) {
	for from != to {
		some := min(task.Seq(n), to-from)
		tasks, err := readSpecs(ctx, x.s, idsFrom(from, int(some)), nil)
		if from += some; err != nil || len(tasks) > 0 || from == to {
			return tasks, from, err
		}
		used, err := x.skipUnused(ctx, from)
		if err != nil {
			return nil, from, err
		}
		from += min(used-from, to-from)
	}
	return nil, to, nil
}

// firstSince returns the number of the first task that was submitted at or after the given time, and
// is not older than from. The result may be a few numbers too low. The search relies on submit times
// increasing with task numbers. It goes back from the newest task in growing steps and then bisects,
// so a recent time takes few reads.
func (x *numberScan) firstSince(ctx context.Context, from task.Seq, at time.Time) (task.Seq, error) {
	at = at.Truncate(time.Millisecond)
	for to, step := x.next, uint64(readsInFlight); to-from > readsInFlight; step = min(2*step, 1<<31) {
		if x.listed { // search only between the oldest and the newest task of the range
			used, found := x.usedIn(from, to)
			if !found {
				return to, nil
			}
			from, to = used.first, used.last+1
			if to-from <= readsInFlight {
				break
			}
		}
		probe := to - min(task.Seq(step), (to-from)/2)
		tasks, _, err := x.read(ctx, probe, to, readsInFlight)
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
		scan := &numberScan{s: s, next: next}
		if err := scan.list(ctx); err != nil {
			return err
		}
		ids = nil
		for _, r := range slices.Backward(scan.used) {
			ids = append(ids, lastCreated(r.last+1, min(n-len(ids), int(r.last-r.first)+1))...)
		}
	}
	*w = newestWindow{valid: true, next: next, IDs: ids}
	return nil
}
