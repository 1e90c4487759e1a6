package remote

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/lease"
	"github.com/mwqueue/mw/internal/seal"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// maxFailureTail is the number of bytes of each output stream in an element's failure record.
const maxFailureTail = 1 << 10

// An element is the array element that a unit's job runs. The master normally gives a remote worker
// units of one element. The other elements of a larger unit are returned with the job's report.
type element struct {
	unit     array.Unit
	owed     array.Owed
	position int
	letter   array.Letter // the state at the time of assignment
	stopped  bool         // the element was cancelled, or had finished before it was assigned
}

// newElement returns the first unfinished element of a unit.
func newElement(u array.Unit, owed array.Owed) *element {
	position, charged, ok := array.NewTurn(u, owed, false).Begin()
	return &element{unit: u, owed: owed, position: max(position, u.First), letter: array.Again(charged), stopped: !ok}
}

// id returns the ID of the job's task. For an element, that is the array.
func (j *job) id() task.ID {
	if j.element != nil {
		return j.element.unit.Task.TaskID()
	}
	return j.task
}

// runID returns the job's name in progress reports and idempotency keys.
func (j *job) runID() task.ID {
	if j.element != nil {
		return task.ID(fmt.Sprintf("%s.%d", j.id(), j.element.position))
	}
	return j.task
}

func (j *job) mustStop() bool { return j.cancelled || j.element != nil && j.element.stopped }

// applyCancellations marks the elements that the master has cancelled, and removes the cancel markers
// from the list. It acknowledges each marker that covers none of the worker's units.
func (w *Worker) applyCancellations(ctx context.Context, all []*job) ([]*job, error) {
	isMarker := func(j *job) bool { return j.element != nil && j.cancelled }
	jobs := slices.DeleteFunc(slices.Clone(all), isMarker)
	for _, marker := range all {
		if !isMarker(marker) {
			continue
		}
		r, pending := marker.element.unit, false
		for _, j := range jobs {
			if e := j.element; e != nil && e.unit.Task == r.Task && e.unit.First <= r.Last && r.First <= e.unit.Last {
				pending, e.stopped = true, e.stopped || r.First <= e.position && e.position <= r.Last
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

// loadValue sets an element's payload, or its fault.
func (w *Worker) loadValue(ctx context.Context, j *job) error {
	var value []byte
	if k, line, ok := array.ValuesOf(*j.spec.Array, j.element.position); ok {
		path := array.ValuesPath(j.id(), k)
		data, _, err := w.s.Get(ctx, path)
		if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
			return err
		}
		values, err := array.ParseValues(data)
		if err != nil || line >= len(values) || j.owner != "" && !seal.CoversValues(j.spec.Seal, k, sha256.Sum256(data)) {
			j.fault = fmt.Errorf("the element's value in %s is missing, or differs from the submitted value", path)
			return nil
		}
		value = slices.Clone(values[line])
	}
	j.spec, j.fault = array.Fill(j.spec, j.element.position, value)
	return nil
}

// elementOps returns the operations that report a unit, except for the deletion of its assignment.
func (w *Worker) elementOps(r *report) (ops []coordinator.Op) {
	if r.hasStatus { // The array was deleted.
		return nil
	}
	e, part := r.element, array.Part{Worker: w.instance}
	own := array.Span{First: e.position, Letters: array.Letters{byte(array.Waiting)}}
	if e.stopped {
		own.Letters[0] = byte(array.Cancelled)
	}
	if a := r.record; a != nil {
		letter := array.After(*a, r.status)
		own.Letters[0], own.Again, part.Took = byte(letter), a.Again, task.Duration(a.Ended.Sub(a.Started).Round(time.Millisecond))
		if letter.Ran() {
			part.ResultsStored = 1
		}
		if letter.Ended() && len(a.Result) > 0 {
			part.Results = map[int]task.Tail{e.position: a.Result}
		}
		if r.storeFailure {
			failure := *a
			failure.Stdout, failure.Stderr = a.Stdout[max(0, len(a.Stdout)-maxFailureTail):], a.Stderr[max(0, len(a.Stderr)-maxFailureTail):]
			ops = append(ops, coordinator.CreateOp(failurePath(r.job), failure.Encode(), coordinator.Persistent))
		}
	}
	giveBack := func(first, n int) {
		if n > 0 {
			part.Spans = append(part.Spans, array.Span{First: first, Letters: array.Letters(nil).Add(array.Waiting, n)})
		}
	}
	giveBack(e.unit.First, e.position-e.unit.First)
	part.Spans = append(part.Spans, own)
	giveBack(e.position+1, e.unit.Last-e.position)
	return append(ops, coordinator.CreateOp(array.PartPrefix(r.id()), part.Encode(), coordinator.Sequential))
}

func failurePath(j *job) string {
	return fmt.Sprintf("%s/%s%d", task.Path(j.id()), lease.FailurePrefix, j.element.position)
}
