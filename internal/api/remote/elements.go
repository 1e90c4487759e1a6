package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/record/lease"
	"github.com/mwqueue/mw/internal/record/uncharged"
	"github.com/mwqueue/mw/internal/syntax/jsonfields"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

const (
	// maxFailureTail is the number of bytes of each output stream in an element's failure record.
	maxFailureTail = 1 << 10

	// maxArrayChildren is the number of children at which an array gets no more failure records.
	maxArrayChildren = 1000

	// minElementTime is added to each element's run time, for its transfer. The master sizes ranges by run time.
	minElementTime = 100 * time.Microsecond

	// maxElementBytes limits the results and failure records in one transaction, so that they fit in [array.MaxPart].
	maxElementBytes = 128 << 10
)

// element returns the job for one element of a range. The range must be loaded if the job needs its spec.
func (j *job) element(position int) *job {
	e := *j
	e.position, e.attempt = position, j.elements.at(position).letter.Charged()+1
	e.uncharged = uncharged.Counts(j.elements.owed.Uncharged).At(position)
	return &e
}

// ordinal returns the attempt number that the handler receives. For an element, job.attempt omits the
// uncharged attempts.
func (j *job) ordinal() int {
	return j.attempt + j.uncharged
}

// id returns the ID of the job's task. For an element, that is the array.
func (j *job) id() task.ID {
	if j.elements != nil {
		return j.elements.Task.TaskID()
	}
	return j.task
}

// runID returns the job's name in progress reports and idempotency keys.
func (j *job) runID() task.ID {
	if j.elements != nil {
		return j.id() + "." + task.ID(strconv.Itoa(j.position))
	}
	return j.task
}

// started returns the job of the assignment that is marked as started, or nil.
func (j *job) started() *job {
	switch {
	case j.elements != nil && j.elements.isOpen(j.elements.owed.Begun-1):
		return j.element(j.elements.owed.Begun - 1)
	case j.elements == nil && j.assigned.Started != 0:
		return j
	}
	return nil
}

// undelivered returns the jobs of an assignment that the worker has not received.
func (j *job) undelivered() (jobs []*job) {
	if j.elements == nil {
		return []*job{j}
	}
	for position := range j.elements.openPositions {
		if !j.elements.at(position).held {
			jobs = append(jobs, j.element(position))
		}
	}
	return jobs
}

// applyCancellations marks the elements that the master has cancelled, and removes the cancel markers
// from the list. It acknowledges each marker that covers no unreported element.
func (w *Worker) applyCancellations(ctx context.Context, all []*job) ([]*job, error) {
	jobs := slices.DeleteFunc(slices.Clone(all), func(j *job) bool { return j.cancels != nil })
	for _, marker := range all {
		c, pending := marker.cancels, false
		if c == nil {
			continue
		}
		for _, j := range jobs {
			if r := j.elements; r != nil && r.Task == c.Task {
				for position := max(r.First, c.First); position <= min(r.Last, c.Last); position++ {
					r.at(position).cancelled, pending = true, pending || r.isOpen(position)
				}
			}
		}
		if pending {
			continue
		}
		if _, err := w.s.Commit(ctx, coordinator.DeleteOp(w.path(marker), coordinator.AnyVersion)); err != nil && !errors.Is(err, coordinator.ErrNoNode) {
			return nil, err
		}
	}
	return jobs, nil
}

// commitElements is like [Worker.commit], for reports of array elements.
func (w *Worker) commitElements(ctx context.Context, todo []*report) (stale []string, err error) {
	slices.SortFunc(todo, func(a, b *report) int {
		return cmp.Or(cmp.Compare(a.task, b.task), cmp.Compare(a.position, b.position))
	})
	for len(todo) > 0 {
		var ops []coordinator.Op
		var owners []int // the index of each operation's group
		groups, n := nextGroups(todo)
		records := make([]array.Owed, len(groups))
		for i, group := range groups {
			var more []coordinator.Op
			more, records[i] = w.rangeOps(group)
			ops, owners = append(ops, more...), append(owners, slices.Repeat([]int{i}, len(more))...)
		}
		_, err := w.s.Commit(ctx, ops...)
		if err == nil {
			for i, group := range groups {
				group[0].elements.update(records[i], group[0].elements.version+1)
			}
			todo = todo[n:]
			continue
		}
		refusal, refused := errors.AsType[*coordinator.MultiError](err)
		if !refused {
			return stale, err
		}
		if err := w.amendRange(ctx, groups[owners[refusal.Index]], ops[refusal.Index].Path(), refusal); err != nil {
			return stale, err
		}
		todo = slices.DeleteFunc(todo, func(r *report) bool {
			isStale := !r.elements.isOpen(r.position)
			if isStale {
				stale = append(stale, r.String())
			}
			return isStale
		})
	}
	return stale, nil
}

// nextGroups returns the first n reports that fit in one transaction, grouped by range.
func nextGroups(todo []*report) (groups [][]*report, n int) {
	for size, ops := 0, 0; n < len(todo) && size < maxElementBytes && ops < coordinator.MaxMultiOps-3; n++ {
		r := todo[n]
		if n == 0 || r.elements != todo[n-1].elements {
			groups, ops, size = append(groups, nil), ops+2, size+len(r.assigned.Spec)+len(r.elements.elements)*8
		}
		groups[len(groups)-1], size = append(groups[len(groups)-1], r), size+16
		if r.record != nil {
			size += min(len(r.record.Result), array.MaxResult)
		}
		if r.storeFailure {
			size, ops = size+len(r.failureRecord()), ops+1
		}
	}
	return groups, n
}

// rangeOps returns the operations that report elements of one range, and the assignment's new record.
// The first operation changes the assignment, which fences the others.
func (w *Worker) rangeOps(group []*report) (ops []coordinator.Op, _ array.Owed) {
	first, positions := group[0], make([]int, len(group))
	part := array.Part{Worker: w.instance, Results: make(map[int]task.Tail)}
	if first.spec.Exclusive {
		part.CPUs = w.registration.Slots
	}
	ops = make([]coordinator.Op, 1)
	for i, r := range group {
		letter, again := array.Waiting, task.Duration(0)
		if e := r.elements.at(r.position); e.cancelled && !e.letter.Ended() {
			letter = array.Cancelled
		}
		if a := r.record; a != nil {
			letter, again = array.After(*a, r.status), a.Again
			part.Took += task.Duration(a.Ended.Sub(a.Started) + minElementTime)
			if !letter.Ended() && letter.Charged() < r.attempt {
				part.Uncharged = uncharged.Counts(r.elements.owed.Uncharged).Report(part.Uncharged, r.position)
			}
			isShort := len(a.Result) <= array.MaxResult && a.ResultBytes == 0
			if isShort && letter.Ran() {
				part.ResultsStored++
			}
			if isShort && letter.Ended() && len(a.Result) > 0 {
				part.Results[r.position] = a.Result
			}
		}
		if r.storeFailure && !first.arrayGone {
			ops = append(ops, coordinator.CreateOp(failurePath(r.job), r.failureRecord(), coordinator.Persistent))
		}
		part.Spans, positions[i] = addToSpans(part.Spans, r.position, letter, again, positions[max(i-1, 0)]), r.position
	}
	owed, remains := first.elements.without(positions)
	if ops[0] = coordinator.DeleteOp(w.path(first.job), first.elements.version); remains {
		data := array.Assignment{Assignment: first.assigned, Owed: owed}.Encode()
		ops[0] = coordinator.SetOp(w.path(first.job), jsonfields.KeepUnknown[array.Assignment](first.data, data), first.elements.version)
	}
	if !first.arrayGone {
		ops = append(ops, coordinator.CreateOp(array.PartPrefix(first.id()), part.Encode(), coordinator.Sequential))
	}
	return ops, owed
}

// amendRange adjusts the reports of a range after an operation on a path was rejected.
func (w *Worker) amendRange(ctx context.Context, group []*report, path string, cause error) error {
	first := group[0]
	switch {
	case path == w.path(first.job) && coordinator.IsOutdated(cause):
		data, stat, err := w.s.Get(ctx, path)
		if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
			return err
		}
		owed := array.ParseAssignment(data).Owed
		if err != nil || stat.Czxid != first.fence {
			owed = array.Owed{Next: first.elements.Last + 1}
		}
		first.elements.update(owed, stat.Version)
	case errors.Is(cause, coordinator.ErrNoNode):
		first.arrayGone = true
	case errors.Is(cause, coordinator.ErrNodeExists) && path != array.PartPrefix(first.id()):
		for _, r := range group {
			r.storeFailure = r.storeFailure && failurePath(r.job) != path
		}
	default:
		return cause
	}
	return nil
}

// planFailureRecords selects the elements whose records get znodes, because no blob store has them: failed
// elements, and elements whose result was masked.
func (w *Worker) planFailureRecords(ctx context.Context, reports []*report) error {
	children := make(map[task.ID]int)
	for _, r := range reports {
		isMasked := r.status == task.StatusDone && r.record.ResultMasked
		if r.elements == nil || !r.status.IsFailure() && !isMasked || r.uploaded {
			continue
		}
		if _, known := children[r.id()]; !known {
			stat, _, err := w.s.Exists(ctx, task.Path(r.id()))
			if children[r.id()] = stat.NumChildren; err != nil {
				return err
			}
		}
		limit := maxArrayChildren
		if isMasked {
			limit /= 2 // leaves room for failures
		}
		if r.storeFailure = children[r.id()] < limit; r.storeFailure {
			children[r.id()]++
		}
	}
	return nil
}

func (r *report) failureRecord() []byte {
	a := *r.record
	a.Stdout, a.Stderr = a.Stdout[max(0, len(a.Stdout)-maxFailureTail):], a.Stderr[max(0, len(a.Stderr)-maxFailureTail):]
	return a.Encode()
}

func failurePath(j *job) string {
	return fmt.Sprintf("%s/%s%d", task.Path(j.id()), lease.FailurePrefix, j.position)
}
