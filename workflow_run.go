package mw

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// A WorkflowRun is a handle for a submitted [Workflow]. It is safe for concurrent use.
type WorkflowRun struct {
	c      *Client
	handle *submit.Handle
}

// WorkflowRun looks up a previously submitted workflow by its ID. The error wraps [ErrNoTask] if no
// workflow has that ID.
func (c *Client) WorkflowRun(ctx context.Context, id string) (*WorkflowRun, error) {
	parsed, err := task.ParseID(id)
	if err != nil {
		return nil, fmt.Errorf("mw: %w", err)
	}
	t, _, err := c.tasks.Task(ctx, parsed)
	if err == nil && t.Spec.Workflow == nil {
		err = fmt.Errorf("%s is not a workflow: %w", parsed, ErrNoTask)
	}
	if err != nil {
		return nil, fmt.Errorf("mw: %w", err)
	}
	return &WorkflowRun{c, c.tasks.Handle(parsed)}, nil
}

// ID returns the workflow's task ID. [Client.WorkflowRun] and the mw command accept it.
func (r *WorkflowRun) ID() string { return string(r.handle.ID()) }

// Wait blocks until all steps have finished. If the workflow did not succeed, the error is a
// [*TaskError] whose message names the step that is responsible.
func (r *WorkflowRun) Wait(ctx context.Context) error {
	result, err := r.handle.Wait(ctx)
	if err != nil {
		return fmt.Errorf("mw: %w", err)
	}
	if result.Status != task.StatusDone {
		return &TaskError{Kind: "workflow", ID: r.ID(), Status: State(result.Status), Message: result.Last.Error, Stack: string(result.Last.Stderr)}
	}
	return nil
}

// Cancel cancels all unfinished steps and waits until the cancellation is recorded. The error wraps
// [ErrEnded] if the workflow had already finished.
func (r *WorkflowRun) Cancel(ctx context.Context) error {
	if err := r.handle.Cancel(ctx); err != nil {
		return fmt.Errorf("mw: %w", err)
	}
	return nil
}

// Resume submits a new run that repeats the steps and array elements that did not succeed, and reuses
// the results of the others. The error wraps [ErrNotEnded] if the workflow has not finished. Resuming a
// workflow that has succeeded is an error.
func (r *WorkflowRun) Resume(ctx context.Context) (*WorkflowRun, error) {
	h, err := r.c.tasks.ResumeWorkflow(ctx, r.handle.ID(), retries.Changes{})
	if err != nil {
		return nil, fmt.Errorf("mw: resume %s: %w", r.ID(), err)
	}
	return &WorkflowRun{r.c, h}, nil
}

// StepID returns the task ID of the named step, for use with [Kind.Task] or [Kind.Array]. The error
// wraps [ErrNoTask] if the workflow has no such step.
func (r *WorkflowRun) StepID(ctx context.Context, name string) (string, error) {
	steps, err := r.c.tasks.Steps(ctx, r.handle.ID())
	if err != nil {
		return "", fmt.Errorf("mw: %w", err)
	}
	for _, s := range steps {
		if s.Spec.Step == name && name != "" {
			return string(s.ID), nil
		}
	}
	return "", fmt.Errorf("mw: %s has no step %q: %w", r.ID(), name, ErrNoTask)
}

// StepResult returns the result of a step of this kind. Call it with the context of a handler whose own
// step depends on that step.
func (k *Kind[A, R]) StepResult(ctx context.Context, step string) (result R, err error) {
	path, isArray, err := findStep(ctx, step)
	if err == nil && isArray {
		err = errors.New("the step is an array: use StepResults")
	}
	if err == nil {
		err = k.readResult(path, &result)
	}
	if err != nil {
		return result, fmt.Errorf("mw: step %s: %w", step, err)
	}
	return result, nil
}

// StepResults is like [Kind.StepResult], for a step that is an array. It returns the results in the
// order of the elements.
func (k *Kind[A, R]) StepResults(ctx context.Context, step string) (results []R, err error) {
	path, isArray, err := findStep(ctx, step)
	if err == nil && !isArray {
		err = errors.New("the step is not an array: use StepResult")
	}
	var files []os.DirEntry
	if err == nil {
		files, err = os.ReadDir(path)
	}
	for i := 0; i < len(files) && err == nil; i++ {
		if name := files[i].Name(); name != workflow.NoResultsFile {
			results = append(results, *new(R))
			err = k.readResult(filepath.Join(path, name), &results[len(results)-1])
		}
	}
	if err != nil {
		return nil, fmt.Errorf("mw: step %s: %w", step, err)
	}
	return results, nil
}

// findStep returns the file or directory that holds the result of one of the running step's dependencies.
func findStep(ctx context.Context, step string) (path string, isArray bool, err error) {
	errNoDependency := errors.New("the running task does not depend on it: use the After option")
	a, _ := ctx.Value(attemptKey{}).(*attempt)
	if a == nil || a.stepsDir == "" || workflow.FileName(step) == "" {
		return "", false, Permanent(errNoDependency)
	}
	path = filepath.Join(a.stepsDir, workflow.FileName(step))
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		err = Permanent(errNoDependency)
	}
	return path, err == nil && info.IsDir(), err
}

func (k *Kind[A, R]) readResult(path string, result *R) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return decodeResult(k.codec, task.Attempt{Result: data}, result)
}
