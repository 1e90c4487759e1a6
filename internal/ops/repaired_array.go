package ops

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A RepairedArray is an array together with the runs that have resumed or retried its elements.
type RepairedArray struct {
	Array   task.ID        `json:"array"`           // The run that has all elements.
	Runs    []task.ID      `json:"runs"`            // The run in Array and the retries that determine its outcome, oldest first.
	Status  task.Status    `json:"state,omitempty"` // Absent while the deciding run is unfinished.
	Decider task.ID        `json:"decider"`         // The run that explains the state.
	Counts  array.Counts   `json:"counts"`          // The number of elements in each state.
	Spans   []retries.Span `json:"spans,omitempty"` // The state and the run of each range of positions.
	Gone    task.ID        `json:"gone,omitempty"`  // An earlier run whose elements are not stored, and may be missing here.

	shape task.Array
}

// ReadRepairedArray merges the runs of an array. The ID can name the first run or a retry. If a later run has
// new items, the result describes that run.
func ReadRepairedArray(ctx context.Context, q Queue, id task.ID) (r RepairedArray, err error) {
	s, err := q.Select(ctx, id)
	if err != nil {
		return r, err
	}
	whole, gone, err := WholeArray(ctx, q, s)
	if err != nil {
		return r, err
	}
	o, err := q.Outcome(ctx, whole.ID)
	isNotOlder := func(run task.ID) bool { return task.CompareIDs(run, id) >= 0 }
	if err == nil && whole.ID != id && !slices.ContainsFunc(o.Retries(), isNotOlder) {
		o, err = q.Outcome(ctx, id) // The run repeats only successful elements, so it repairs nothing.
	}
	if err != nil {
		return r, err
	}
	if o.Current != "" {
		if current, err := ReadRepairedArray(ctx, q, o.Current); !errors.Is(err, submit.ErrNoArray) {
			return current, err
		}
		o.Status = o.Counts().Status() // The new run has no items, or none yet.
	}
	if len(o.Elements) == 0 { // The array's client is still storing it.
		o.Elements = retries.Spans(o.Task, o.Status, array.NewProgress(s.Shape.Count), s.Shape.Count)
	}
	return RepairedArray{
		Array: o.Task, Runs: append([]task.ID{o.Task}, o.Retries()...), Status: o.Status, Decider: o.Decider,
		Counts: o.Counts(), Spans: o.Elements, Gone: gone, shape: s.Shape,
	}, nil
}

// Progress returns the merged states of the elements.
func (r RepairedArray) Progress() *array.Progress {
	return retries.Progress(r.Spans, r.shape.Count)
}

// Select is like [Direct.Select], but matches the merged states.
func (r RepairedArray) Select(which ...array.Selection) (Selection, error) {
	s, err := Selection{Ref: Ref{ID: r.Array}, Shape: r.shape}.matching(r.Progress(), which)
	s.Ranges = retries.Intersect(s.Ranges, retries.Ranges(r.Spans, func(retries.Span) bool { return true }))
	return s, err
}

// Part returns the elements of a selection whose states the given run determines.
func (r RepairedArray) Part(s Selection, run task.ID) Selection {
	own := retries.Ranges(r.Spans, func(span retries.Span) bool { return span.Run == run })
	return Selection{Ref: Ref{ID: run}, Shape: r.shape, Ranges: retries.Intersect(s.Ranges, own)}
}

// Elements is like [Direct.Elements], but takes each element from the run that determines its state.
func (r RepairedArray) Elements(ctx context.Context, q Arrays, s Selection) (merged ElementList, err error) {
	byRun := make(map[task.ID][]Element)
	for _, run := range r.Runs {
		if part := r.Part(s, run); len(part.Ranges) > 0 {
			list, err := q.Elements(ctx, part)
			if err != nil {
				return merged, err
			}
			byRun[run], merged.Warning = list.Elements, cmp.Or(merged.Warning, list.Warning)
		}
	}
	for _, span := range r.Spans {
		if left := byRun[span.Run]; len(left) > 0 {
			n := min(len(left), Count(retries.Intersect(s.Ranges, []array.Range{span.Range})))
			merged.Elements, byRun[span.Run] = append(merged.Elements, left[:n]...), left[n:]
		}
	}
	return merged, nil
}

// SelectsReused reports whether a selection of a resumed array has elements that only earlier runs include.
func SelectsReused(ctx context.Context, q Queue, s Selection) (bool, error) {
	if !s.Shape.Chosen || s.ByState {
		return false, nil
	}
	own, err := q.Select(ctx, s.ID)
	included := Count(retries.Intersect(s.Ranges, own.Ranges))
	if err != nil || included == Count(s.Ranges) {
		return false, err
	}
	whole, _, err := WholeArray(ctx, q, own)
	return Count(retries.Intersect(s.Ranges, whole.Ranges)) > included, err
}
