package worker

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// counterparts holds the input of the elements in one unit of an array that has a [task.EachElement]
// dependency. The results are read once per unit.
type counterparts struct {
	first, last int // the element numbers of the unit
	current     int // the number of the element that is about to run

	results map[int][]byte // by element number; nil until they are read
	isWhole bool           // the dependency is not an array in /tasks
	masked  bool           // masking has changed one of the results
}

// prepareCounterpart rewrites $MW_AFTER for the element that is about to run. The unit parameter is
// the attempt from which a was copied.
func (w *Worker) prepareCounterpart(ctx context.Context, unit, a *attempt) error {
	shape, r := a.spec.Array, a.unit.assigned.Unit
	if unit.counterparts == nil {
		unit.counterparts = &counterparts{first: shape.Number(r.First), last: shape.Number(r.Last)}
	}
	a.counterparts, unit.counterparts.current = unit.counterparts, shape.Number(a.element)
	return w.writeAfterDir(ctx, a)
}

// writeCounterpart is like [dependencyReader.writeTask], for a [task.EachElement] dependency. It writes
// the result of only the current element's counterpart, or an empty file if there is no counterpart.
func (d dependencyReader) writeCounterpart(ctx context.Context, a task.After) (arrayID task.ID, err error) {
	c := d.counterparts
	if c == nil { // no element has started yet
		return "", nil
	}
	if c.results == nil && !c.isWhole {
		unit := d.Reader
		unit.OnMasked = func(task.ID) { c.masked = true }
		if c.results, err = unit.Counterparts(ctx, a, array.Range{First: c.first, Last: c.last}); err != nil {
			return "", err
		}
		c.isWhole = c.results == nil
	}
	if c.isWhole {
		return d.writeTask(ctx, a)
	}
	name := filepath.Join(d.dir, string(a.Task))
	result, exists := c.results[c.current]
	if c.masked && attempts.LooksMasked(result) {
		d.OnMasked(a.Task)
	}
	if exists {
		name = fmt.Sprintf("%s.%010d", name, c.current)
	}
	return "", os.WriteFile(name, result, 0o600)
}
