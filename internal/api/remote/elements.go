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
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/attempts"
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
	e.uncharged = records.UnchargedAttempts(j.elements.owed.Uncharged).At(position)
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
		groups := nextGroups(todo)
		ranges := make([]*attempts.Range, len(groups))
		for i, group := range groups {
			ranges[i] = w.rangeReport(group)
		}
		results, err := attempts.CommitRanges(ctx, w.s, ranges)
		if err != nil {
			return stale, err
		}
		for _, result := range results {
			group := groups[result.Index]
			owed := array.ParseAssignment(result.Data).Owed
			if isDeleted := result.Committed && result.Data == nil; isDeleted || result.Stale {
				owed = array.Owed{Next: group[0].elements.Last + 1}
			}
			group[0].elements.update(owed, result.Version)
			for _, r := range group {
				r.replyLost = r.replyLost || result.ReplyLost
			}
			if result.Committed {
				w.countElements(group...)
				todo = todo[len(group):]
			}
		}
		todo = slices.DeleteFunc(todo, func(r *report) bool {
			isStale := !r.elements.isOpen(r.position)
			if isStale {
				stale = append(stale, r.String())
			}
			if isStale && r.replyLost { // The write was committed, unless the lease has expired at the same time.
				w.countElements(r)
			}
			return isStale
		})
	}
	return stale, nil
}

// nextGroups returns the first reports that fit in one transaction, grouped by range.
func nextGroups(todo []*report) (groups [][]*report) {
	for n, size, ops := 0, 0, 0; n < len(todo) && size < maxElementBytes && ops < coordinator.MaxMultiOps-3; n++ {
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
	return groups
}

// rangeReport converts the reports of elements of one range.
func (w *Worker) rangeReport(group []*report) *attempts.Range {
	first, positions := group[0], make([]int, len(group))
	f := &attempts.Range{
		Instance: w.instance, Unit: first.elements.Unit, Path: w.path(first.job), Fence: first.fence,
		Version: first.elements.version, Uncharged: first.elements.owed.Uncharged, Records: make(map[string][]byte),
	}
	if first.spec.Exclusive {
		f.CPUs = w.registration.Slots
	}
	for i, r := range group {
		letter, again := array.Waiting, task.Duration(0)
		if e := r.elements.at(r.position); e.cancelled && !e.letter.Ended() {
			letter = array.Cancelled
		}
		if a := r.record; a != nil {
			letter, again = array.After(*a, r.status), a.Again
			f.Attempts = append(f.Attempts, attempts.ElementAttempt{
				Position: r.position, Number: r.attempt, Letter: letter, Took: a.Ended.Sub(a.Started) + minElementTime, Record: a,
			})
		}
		if r.storeFailure {
			f.Records[failurePath(r.job)] = r.failureRecord()
		}
		f.Spans, positions[i] = addToSpans(f.Spans, r.position, letter, again, positions[max(i-1, 0)]), r.position
	}
	if owed, remains := first.elements.without(positions); remains {
		data := array.Assignment{Assignment: first.assigned, Owed: owed}.Encode()
		f.Data = jsonfields.KeepUnknown[array.Assignment](first.data, data)
	}
	return f
}

// planFailureRecords selects the failed elements whose records get znodes, because no blob store has them.
func (w *Worker) planFailureRecords(ctx context.Context, reports []*report) error {
	children := make(map[task.ID]int)
	for _, r := range reports {
		if r.elements == nil || !r.status.IsFailure() || r.uploaded {
			continue
		}
		if _, known := children[r.id()]; !known {
			stat, _, err := w.s.Exists(ctx, task.Path(r.id()))
			if children[r.id()] = stat.NumChildren; err != nil {
				return err
			}
		}
		if r.storeFailure = children[r.id()] < maxArrayChildren; r.storeFailure {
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
	return fmt.Sprintf("%s/%s%d", task.Path(j.id()), records.LeaseFailurePrefix, j.position)
}
