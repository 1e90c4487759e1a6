package dependency

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A FailedElement describes an unsuccessful element of an array.
type FailedElement struct {
	Number int
	Item   string       // the element's value, or else its number
	Last   task.Attempt // has only an outcome if the element's record is unavailable
}

// FailedElements returns up to limit failed elements of a finished array, counting its retries. After an
// error, the result is incomplete but valid.
func (d Reader) FailedElements(ctx context.Context, id task.ID, limit int) (failed []FailedElement, err error) {
	a, err := d.readFinishedArray(ctx, id)
	if err != nil {
		return nil, err
	}
	spans, err := d.readSpans(ctx, id, true)
	if err != nil {
		return nil, err
	}
	shape := *a.spec.Array
	states := slices.Repeat([]array.Letter{array.NotChosen}, shape.Count)
	index := make(map[int]int) // from a position to its entry in failed
	for _, s := range spans {
		if !s.Status.IsFailure() {
			continue
		}
		for position := s.First; position <= min(s.Last, shape.Count-1) && len(failed) < limit; position++ {
			item, err := d.readItem(ctx, a, position)
			if err != nil {
				return failed, err
			}
			states[position], _ = array.LetterOf(s.Status)
			index[position] = len(failed)
			failed = append(failed, FailedElement{shape.Number(position), item, task.Attempt{Outcome: task.Outcome(s.Status)}})
		}
	}
	err = d.readRecords(ctx, a, states, make([]bool, len(states)), func(position int, last task.Attempt) error {
		failed[index[position]].Last = last
		return nil
	})
	return failed, err
}

// readItem returns the fields of an element's value, separated by spaces.
func (d Reader) readItem(ctx context.Context, a finishedArray, position int) (string, error) {
	block, line, hasValue := array.ValuesOf(*a.spec.Array, position)
	if !hasValue {
		return strconv.Itoa(a.spec.Array.Number(position)), nil
	}
	data, _, err := d.get(ctx, array.ValuesPath(a.id, block))
	if err != nil {
		return "", err
	}
	values, err := array.ParseValues(data)
	if err != nil || line >= len(values) {
		return "", errElementsGone(a.id)
	}
	_, fields, err := array.Columns(values[line])
	return strings.Join(fields, " "), err
}
