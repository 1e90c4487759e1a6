package dependency

import (
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A FailedElement describes an unsuccessful element of an array.
type FailedElement struct {
	Position int
	Number   int
	Value    json.RawMessage // nil if the array has only numbers
	Item     string          // the element's value, or else its number
	Last     task.Attempt    // has only an outcome if the element's record is unavailable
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
			e, err := d.readElement(ctx, a, position)
			if err != nil {
				return failed, err
			}
			states[position], _ = array.LetterOf(s.Status)
			index[position] = len(failed)
			e.Last.Outcome = task.Outcome(s.Status)
			failed = append(failed, e)
		}
	}
	known := make([]bool, len(states))
	for i, e := range failed { // Without a blob store, the records of remote workers are in znodes.
		data, found, err := d.get(ctx, task.Path(id)+"/"+records.LeaseFailurePrefix+strconv.Itoa(e.Position))
		if err != nil {
			return failed, err
		}
		if found {
			failed[i].Last, known[e.Position] = task.ParseAttempt(data), true
		}
	}
	err = d.readRecords(ctx, a, states, known, func(position int, last task.Attempt) error {
		failed[index[position]].Last = last
		return nil
	})
	return failed, err
}

// readElement returns an element without its record.
func (d Reader) readElement(ctx context.Context, a finishedArray, position int) (FailedElement, error) {
	e := FailedElement{Position: position, Number: a.spec.Array.Number(position)}
	block, line, hasValue := array.ValuesOf(*a.spec.Array, position)
	if !hasValue {
		e.Item = strconv.Itoa(e.Number)
		return e, nil
	}
	data, _, err := d.get(ctx, array.ValuesPath(a.id, block))
	if err != nil {
		return e, err
	}
	values, err := array.ParseValues(data)
	if err != nil || line >= len(values) {
		return e, errElementsGone(a.id)
	}
	names, fields, err := array.Columns(values[line])
	for i, name := range slices.Backward(names) {
		if strings.HasPrefix(name, "$") && a.spec.Handler != "" { // The Python package adds such fields to a payload.
			fields = slices.Delete(fields, i, i+1)
		}
	}
	e.Value, e.Item = values[line], strings.Join(fields, " ")
	return e, err
}
