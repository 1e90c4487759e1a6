package library

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/mwqueue/mw/internal/api"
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

var errNoPositions = errors.New("a master of mw 1.6.0 has not reported which elements lack a result: upgrade the masters")

// StepOutput holds the encoded results of one of the running step's dependencies.
type StepOutput struct {
	IsArray bool
	Results [][]byte // one per element, or the result of a single task; a missing result has no bytes
	Indexes []int    // the number of each element that has a result, in parallel with Results
}

// ReadStep returns the results of one of the running step's dependencies.
func ReadStep(ctx context.Context, step string) (StepOutput, error) {
	a := AttemptFrom(ctx)
	if a != nil && a.job != nil {
		return remoteStep(a.job, step)
	}
	if a == nil || a.stepsDir == "" || workflow.FileName(step) == "" {
		return StepOutput{}, errNoDependency
	}
	path := filepath.Join(a.stepsDir, workflow.FileName(step))
	switch info, err := os.Stat(path); {
	case errors.Is(err, fs.ErrNotExist):
		return StepOutput{}, errNoDependency
	case err != nil || !info.IsDir():
		data, err := os.ReadFile(path)
		return StepOutput{Results: [][]byte{data}}, err
	}
	return readElementFiles(path)
}

// readElementFiles reads the directory of an array in $MW_STEPS, whose files are named after the elements' numbers.
func readElementFiles(dir string) (StepOutput, error) {
	out := StepOutput{IsArray: true}
	files, err := os.ReadDir(dir)
	for _, f := range files {
		if f.Name() == workflow.NoResultsFile {
			continue
		}
		index, err := strconv.Atoi(f.Name())
		if err != nil {
			return out, err
		}
		data, err := os.ReadFile(filepath.Join(dir, f.Name()))
		if err != nil {
			return out, err
		}
		out.Results, out.Indexes = append(out.Results, data), append(out.Indexes, index)
	}
	return out, err
}

// remoteStep is like ReadStep, for a remote worker.
func remoteStep(j *remoteJob, step string) (StepOutput, error) {
	for _, d := range slices.Backward(j.After) { // The steps of the same workflow come last.
		switch {
		case d.Name != step:
		case d.Array:
			return placeElements(d)
		default:
			return StepOutput{Results: [][]byte{d.Result}}, nil
		}
	}
	return StepOutput{}, errNoDependency
}

// placeElements puts the results of an array between its gaps.
func placeElements(d api.DependencyResult) (StepOutput, error) {
	count := len(d.Elements) + d.WithoutResult
	out := StepOutput{IsArray: true, Results: make([][]byte, count), Indexes: make([]int, count)}
	for position, e := range d.Elements {
		if e.Position != nil {
			position = *e.Position
		} else if d.WithoutResult > 0 {
			return out, errNoPositions
		}
		out.Results[position], out.Indexes[position] = e.Result, e.Index
	}
	return out, nil
}
