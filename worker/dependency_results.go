package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/mwqueue/mw/internal/data/dependency"
	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// missingResult returns the reason for a failed start if err is a [dependency.MissingError], and nil
// otherwise.
func missingResult(err error) error {
	if e, ok := errors.AsType[dependency.MissingError](err); ok {
		return e
	}
	return nil
}

// A dependencyReader writes the results of a task's dependencies to the directory $MW_AFTER.
type dependencyReader struct {
	dependency.Reader
	dir  string
	spec *task.Spec // the dependent

	onOmitted func(warning string) // see unlessOptional; may be nil, and is called concurrently

	counterparts *counterparts // set while an element with a task.EachElement dependency is prepared
}

func (w *Worker) dependencyReader(a *attempt) dependencyReader {
	return dependencyReader{counterparts: a.counterparts, dir: a.afterDir, spec: &a.spec, Reader: dependency.Reader{
		Session: a.session, Retries: &w.retries, Servers: w.cfg.Coordinator.Servers, Blobs: w.blobs, Patience: downloadPatience, Tree: a.tree,
	}}
}

// maxResultReads limits how many dependency results are read concurrently.
const maxResultReads = 16

// write fills the empty directory with one file per dependency, or per element of an array. A file is
// named after the task ID and holds the result of the last attempt. Temporary errors are retried
// until ctx is done or the session is lost.
func (d dependencyReader) write(ctx context.Context, after []task.After) error {
	arrays, err := async.Map(ctx, maxResultReads, after, func(ctx context.Context, a task.After) (id task.ID, err error) {
		if a.Each == task.EachElement {
			id, err = d.writeCounterpart(ctx, a)
		} else {
			id, err = d.writeTask(ctx, a)
		}
		return id, d.unlessOptional(ctx, a, err)
	})
	if err != nil {
		return err
	}
	for i, id := range arrays { // one at a time, because an array can have millions of elements
		if id != "" {
			if err := d.unlessOptional(ctx, after[i], d.writeArray(ctx, after[i], id)); err != nil {
				return err
			}
		}
	}
	return nil
}

// unlessOptional lets a finally step clean up although the result of another step is unavailable. It deletes the
// files of that result, because they may be incomplete.
func (d dependencyReader) unlessOptional(ctx context.Context, a task.After, err error) error {
	if err == nil || !d.CanOmit(ctx, d.spec, a, err) {
		return err
	}
	if d.onOmitted != nil {
		d.onOmitted(dependency.OmissionWarning(a.Task, err))
	}
	entries, err := os.ReadDir(d.dir)
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), string(a.Task)) {
			err = cmp.Or(err, os.Remove(filepath.Join(d.dir, entry.Name())))
		}
	}
	return err
}

// writeTask writes the result of one dependency, or of the retry that succeeded in its place. For an
// array, it writes nothing and returns the array to read.
func (d dependencyReader) writeTask(ctx context.Context, a task.After) (arrayID task.ID, err error) {
	id, last, err := d.Resolve(ctx, a)
	if last == nil {
		return id, err
	}
	result, err := d.LoadResult(ctx, id, *last)
	if err != nil {
		return "", err
	}
	return "", os.WriteFile(filepath.Join(d.dir, string(a.Task)), result, 0o600)
}

// writeArray writes one file per element of an array, under the name of the dependency. If no
// element has a result, it writes one empty file.
func (d dependencyReader) writeArray(ctx context.Context, a task.After, id task.ID) error {
	name, written := filepath.Join(d.dir, string(a.Task)), false
	err := d.Elements(ctx, a, id, func(number int, result []byte) error {
		written = true
		// The padding makes shells list the files in element order.
		return cmp.Or(ctx.Err(), os.WriteFile(fmt.Sprintf("%s.%010d", name, number), result, 0o600))
	})
	if err != nil || written {
		return err
	}
	return os.WriteFile(name, nil, 0o600)
}

// readEarlyWarnings sets a.early. A failed read does not prevent the start.
func (a *attempt) readEarlyWarnings(ctx context.Context) {
	if a.spec.IfMet && a.unit == nil {
		stored, _ := taskstore.ReadEarlyWarnings(ctx, a.tasks, a.task)
		a.early = stored.List
	}
}

// warnAboutInputs adds a warning to the record if a result in $MW_AFTER is missing or may be incomplete.
// It also adds the master's warnings.
func (a *attempt) warnAboutInputs(r *task.Attempt) {
	if a.partialInput != "" {
		const format = "received the result of %s, which did not succeed, so that result may be incomplete"
		warning.Add(r, warning.New(warning.PartialInput, format, a.partialInput))
	}
	warning.Add(r, a.early...)
	warning.Add(r, task.Warning{Code: warning.OmittedInput, Message: a.omission})
}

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
		if c.results, err = d.Counterparts(ctx, a, array.Range{First: c.first, Last: c.last}); err != nil {
			return "", err
		}
		c.isWhole = c.results == nil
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
