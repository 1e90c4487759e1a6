package library

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task/array"
	"github.com/mwqueue/mw/worker"
)

// ReadRows reads all elements of an array. If the array completes an earlier run, the other elements come from there.
func ReadRows(ctx context.Context, via ops.Queue, ref ops.Selection, read func(submit.Row) error) error {
	parts, err := earlierParts(ctx, via, ref)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(parts, func(s ops.Selection) bool { return s.ID != parts[0].ID }) {
		ref.Ranges = []array.Range{{Last: ref.Shape.Count - 1}}
		return via.ElementRows(ctx, ref, read)
	}
	for _, part := range parts {
		if err := via.ElementRows(ctx, part, read); err != nil && !errors.Is(err, submit.ErrNoRecords) {
			return err
		}
	}
	return nil
}

// earlierParts returns the runs that hold the elements of a resumed array. It returns nil for any other array.
func earlierParts(ctx context.Context, q ops.Queue, ref ops.Selection) ([]ops.Selection, error) {
	if !ref.Shape.Chosen {
		return nil, nil
	}
	s, err := q.Select(ctx, ref.ID)
	if err == nil {
		s, _, err = ops.WholeArray(ctx, q, s)
	}
	if err != nil || s.ID == ref.ID {
		return nil, err
	}
	return ops.SplitByRun(ctx, q, s)
}

var errNoDependency = worker.Permanent(errors.New(
	"the running task does not depend on it: use the After option; in a Finally step, the result may be lost"))

// ReadStep returns the encoded results of one of the running step's dependencies.
func ReadStep(ctx context.Context, step string) (results [][]byte, isArray bool, err error) {
	a := AttemptFrom(ctx)
	if a != nil && a.job != nil {
		return remoteStep(a.job, step)
	}
	if a == nil || a.stepsDir == "" || workflow.FileName(step) == "" {
		return nil, false, errNoDependency
	}
	path := filepath.Join(a.stepsDir, workflow.FileName(step))
	switch info, err := os.Stat(path); {
	case errors.Is(err, fs.ErrNotExist):
		return nil, false, errNoDependency
	case err != nil || !info.IsDir():
		data, err := os.ReadFile(path)
		return [][]byte{data}, false, err
	}
	files, err := os.ReadDir(path)
	for _, f := range files {
		if f.Name() == workflow.NoResultsFile {
			continue
		}
		data, err := os.ReadFile(filepath.Join(path, f.Name()))
		if err != nil {
			return nil, true, err
		}
		results = append(results, data)
	}
	return results, true, err
}

// remoteStep is like ReadStep, for a remote worker.
func remoteStep(j *remoteJob, step string) (results [][]byte, isArray bool, err error) {
	for _, d := range slices.Backward(j.After) { // The steps of the same workflow come last.
		if d.Name != step {
			continue
		}
		if !d.Array {
			return [][]byte{d.Result}, false, nil
		}
		gaps := d.WithoutResult
		for _, e := range d.Elements {
			for ; gaps > 0 && workflow.FirstElement+len(results) < e.Index; gaps-- {
				results = append(results, nil)
			}
			results = append(results, e.Result)
		}
		return append(results, make([][]byte, max(gaps, 0))...), true, nil
	}
	return nil, false, errNoDependency
}
