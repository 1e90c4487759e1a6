package worker

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/mwqueue/mw/task"
)

// counterparts holds the input of the elements in one unit of an array that has a [task.EachElement]
// dependency. The results are read once per unit.
type counterparts struct {
	first, last int // the element numbers of the unit
	current     int // the number of the element that is about to run

	results map[int][]byte // by element number; nil until they are read
	isWhole bool           // the dependency is not an array in /tasks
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
		if err := d.readCounterparts(ctx, a); err != nil {
			return "", err
		}
	}
	if c.isWhole {
		return d.writeTask(ctx, a)
	}
	name := filepath.Join(d.dir, string(a.Task))
	result, exists := c.results[c.current]
	if exists {
		name = fmt.Sprintf("%s.%010d", name, c.current)
	}
	return "", os.WriteFile(name, result, 0o600)
}

func (d dependencyReader) readCounterparts(ctx context.Context, dependency task.After) error {
	c := d.counterparts
	data, _, err := d.get(ctx, task.Path(dependency.Task))
	if spec, _ := task.ParseSpec(data); err != nil || spec.Array == nil {
		c.isWhole = err == nil
		return err
	}
	shape, sources, err := d.findSources(ctx, dependency, dependency.Task)
	if err != nil {
		return err
	}
	results := make(map[int][]byte)
	for run, states := range sources {
		for position, l := range states {
			if l.Ran() {
				results[shape.Number(position)] = nil
			}
		}
		a, err := d.readFinishedArray(ctx, run)
		if err == nil {
			err = d.readElementResults(ctx, a, states, func(position int, result []byte) error {
				results[shape.Number(position)] = result
				return nil
			})
		}
		if err != nil {
			return err
		}
	}
	c.results = results
	return nil
}

// ignores reports whether an element of a dependency is not needed as input.
func (d dependencyReader) ignores(dependency task.After, number int, status task.Status) bool {
	c := d.counterparts
	return dependency.Each == task.EachElement && (status != task.StatusDone || number < c.first || number > c.last)
}
