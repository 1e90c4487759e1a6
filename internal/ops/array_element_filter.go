package ops

import (
	"context"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// filterBatch is the number of elements whose states [FilterElements] reads together.
const filterBatch = 10_000

// FilterElements returns the selected elements that match a query. The query's states apply to each element, and its
// other filters apply to the array. If no element matches, the error wraps [ErrNoElements].
func FilterElements(ctx context.Context, q Queue, s Selection, query submit.Query) (Selection, error) {
	states := query.States
	query.States = nil
	isMatch, err := matchesTask(ctx, q, s.ID, query)
	if isMatch && len(states) > 0 {
		s.Ranges, err = elementsInStates(ctx, q, s, states)
	}
	if err == nil && (!isMatch || len(s.Ranges) == 0) {
		err = fmt.Errorf("%w of %s that match both the selection and the filters", ErrNoElements, s.ID.Short())
	}
	return s, err
}

// matchesTask reports whether a query without states matches a task.
func matchesTask(ctx context.Context, q Queue, id task.ID, query submit.Query) (bool, error) {
	if query.Name+query.Handler+query.Queue+query.Owner == "" && len(query.Labels) == 0 && !query.HasPeriod() {
		return true, nil
	}
	query.NoControl, query.Brief = true, true
	for t, err := range q.All(ctx, query) {
		if err != nil || t.ID == id {
			return err == nil, err
		}
	}
	return false, nil
}

// elementsInStates returns the positions of the selected elements that have one of the states.
func elementsInStates(ctx context.Context, q Queue, s Selection, states []string) (found []array.Range, _ error) {
	t, err := q.Describe(ctx, s.ID, Lookups{Retry: true})
	if err != nil {
		return nil, err
	}
	isHeld := t.State == submit.StateHeld && slices.Contains(states, submit.StateHeld)
	if isHeld || t.RetriedAs != "" && slices.Contains(states, submit.StateRetried) { // Only the array has these states.
		return s.Ranges, nil
	}
	if slices.Contains(states, submit.StateAssigned) {
		states = append(slices.Clip(states), submit.StateRunning)
	}
	for len(s.Ranges) > 0 {
		batch := s.Head(filterBatch)
		list, err := q.Elements(ctx, batch)
		if err != nil {
			return nil, err
		}
		for _, e := range list.Elements {
			if named, err := array.ParseSelection(e.ID); err == nil && slices.Contains(states, e.State) {
				found = append(found, named.Of(s.Shape, nil)...)
			}
		}
		found, s.Ranges = MergeRanges(found), retries.Subtract(s.Ranges, batch.Ranges)
	}
	return found, nil
}
