package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/attempts"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// entryBytes is the approximate size of a result's other fields in a response.
const entryBytes = 32

// loadResults reads the results of a job's dependencies, and returns their size. If a result is
// missing, it sets the job's fault. Remote workers lack the capability [task.WordAfterRetries], so
// the results never come from a dependency's retry.
func (w *Worker) loadResults(ctx context.Context, j *job) (size int, err error) {
	for _, a := range j.spec.After {
		r, err := w.readResult(ctx, a)
		if _, refused := errors.AsType[attempts.Refusal](err); refused {
			j.fault = err
			return 0, nil
		}
		if err != nil {
			return 0, err
		}
		if r == nil {
			continue
		}
		size += entryBytes + len(r.Name) + len(r.Result)
		for _, e := range r.Elements {
			size += entryBytes + len(e.Result)
		}
		if j.after = append(j.after, *r); size > maxFetchBytes {
			j.fault = fmt.Errorf("the results of the dependencies exceed a remote worker's limit of %d MiB; store the data elsewhere and return its location", maxFetchBytes>>20)
			return 0, nil
		}
	}
	return size, nil
}

func missingResult(id task.ID, why string) error {
	return attempts.Refusal{Err: fmt.Errorf("the result of %s is missing: %s; run the dependency again, and submit this task after it", id, why)}
}

// readResult returns nil for a dependency that does not exist and need not exist.
func (w *Worker) readResult(ctx context.Context, a task.After) (*api.DependencyResult, error) {
	spec, last, err := w.readFinished(ctx, a.Task)
	if errors.Is(err, coordinator.ErrNoNode) {
		seq, _ := a.Task.Seq()
		data, _, err := w.s.Get(ctx, task.HistoryBlockPath(task.HistoryOf(seq)))
		if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
			return nil, err
		}
		f, found := task.ParseHistory(task.HistoryOf(seq), data).Find(seq)
		if !found && a.If == task.IfAny {
			return nil, nil
		}
		if !found {
			return nil, missingResult(a.Task, "the task was deleted or has left the history")
		}
		spec, _ = f.Known()
		last = f.Last
	} else if err != nil {
		return nil, err
	}
	r := &api.DependencyResult{Task: a.Task, Name: cmp.Or(spec.Step, spec.Name), Result: last.Result}
	switch c := array.ParseCounts(last.Elements); {
	case last.ResultBytes > 0:
		return nil, missingResult(a.Task, fmt.Sprintf("it had %d bytes, and the server does not store it", last.ResultBytes))
	case cmp.Or(a.If, task.IfDone) == task.IfDone && last.Outcome != "" && last.Outcome != task.OutcomeDone:
		return nil, missingResult(a.Task, "the task did not succeed")
	case c.Done+c.Failed+c.TimedOut > 0:
		r.Elements, err = w.readElements(ctx, a.Task, spec)
		return r, err
	}
	return r, nil
}

// readFinished reads the spec and the last attempt of a task in /tasks.
func (w *Worker) readFinished(ctx context.Context, id task.ID) (spec task.Spec, last task.Attempt, err error) {
	got := w.s.ReadEach(ctx, []coordinator.Read{coordinator.ReadData(task.Path(id)), coordinator.ReadChildren(task.Path(id))})
	if err := cmp.Or(got[0].Err, got[1].Err); err != nil {
		return spec, last, err
	}
	spec, _ = task.ParseSpec(got[0].Bytes) // An invalid spec has no name.
	if n := task.LastAttempt(got[1].Names); n > 0 {
		var data []byte
		data, _, err = w.s.Get(ctx, task.AttemptPath(id, n))
		last = task.ParseAttempt(data)
	}
	return spec, last, err
}

// readElements returns the results of an array's elements, provided that the server has all of them.
func (w *Worker) readElements(ctx context.Context, id task.ID, spec task.Spec) (all []api.JobElementResult, err error) {
	results := make(map[int]task.Tail)
	for k, size := 0, 0; size <= maxFetchBytes; k++ {
		data, _, err := w.s.Get(ctx, array.ResultsPath(id, k))
		if errors.Is(err, coordinator.ErrNoNode) {
			break
		}
		if err != nil {
			return nil, err
		}
		for position, result := range array.Results(data) {
			if _, seen := results[position]; !seen {
				results[position], size = result, size+entryBytes+len(result)
			}
		}
	}
	// This read comes last, so that it fails if the array has moved to the history in the meantime.
	counts, _, err := w.s.Get(ctx, array.CountsPath(id))
	switch {
	case errors.Is(err, coordinator.ErrNoNode) || spec.Array == nil:
		return nil, missingResult(id, "the history does not keep the elements of an array")
	case err != nil:
		return nil, err
	case spec.Array.Chosen && spec.RetryOf != "":
		return nil, missingResult(id, "a remote worker cannot combine the results of an array and its retry")
	case !array.ParseCounts(counts).HasAllResults():
		return nil, missingResult(id, "a remote worker receives only results of up to 1 KiB per element and 16 MiB per array")
	}
	for _, position := range slices.Sorted(maps.Keys(results)) {
		all = append(all, api.JobElementResult{Index: spec.Array.Number(position), Result: results[position]})
	}
	return all, nil
}
