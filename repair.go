package mw

import (
	"context"
	"errors"
	"fmt"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/submit"
)

// These errors refuse a retry or a resume. Test for them with [errors.Is].
var (
	// ErrSucceeded means that nothing is left to run. [FromStart] runs the work again.
	ErrSucceeded = submit.ErrSucceeded

	// ErrDefinitionChanged means that the run's schedule has changed. Pass [Current] or [Original].
	ErrDefinitionChanged = submit.ErrDefinitionChanged

	// ErrCleanedWork means that a cleanup, such as a [Finally] step, may have removed work that the new run would reuse.
	// Pass [FromSteps], [FromStart] or [Reuse].
	ErrCleanedWork = submit.ErrCleanedWork
)

// A RepairOption changes what a retry or a resume runs.
type RepairOption struct{ apply func(*retries.PlanRequest) }

// FromStart reuses nothing: all steps and elements run again, and a durable function starts with an empty journal.
func FromStart() RepairOption {
	return RepairOption{func(r *retries.PlanRequest) { r.FromStart = true }}
}

// FromSteps also runs the named steps of a workflow again, and everything that depends on them. For a durable function,
// it names failed steps whose errors the function has handled.
func FromSteps(names ...string) RepairOption {
	return RepairOption{func(r *retries.PlanRequest) { r.From = append(r.From, names...) }}
}

// Current uses the present definition of the run's schedule, and also runs its changed steps again.
func Current() RepairOption { return RepairOption{func(r *retries.PlanRequest) { r.Current = true }} }

// Original uses the run's own definition, although its schedule has changed.
func Original() RepairOption { return RepairOption{func(r *retries.PlanRequest) { r.Original = true }} }

// Reuse keeps the successful steps, although a cleanup may have removed their work.
func Reuse() RepairOption { return RepairOption{func(r *retries.PlanRequest) { r.Reuse = true }} }

// Retry continues a finished task that did not succeed, and returns the new task. The completed steps of a durable
// function do not run again. Skipped dependents run too, and a step continues its workflow. If the task has succeeded,
// all of it runs again, without its dependents.
//
// The new task has the same arguments and options, but no [Key]. It keeps a [Unique] key. The retry of a skipped task
// keeps its hold and its start time.
//
// The error wraps [ErrNotEnded] if the task or its retry has not finished, or if a unique key or a schedule's overlap
// policy excludes another run. It wraps [ErrSucceeded] if an earlier retry has succeeded.
func (t *Task[A, R]) Retry(ctx context.Context, options ...RepairOption) (*Task[A, R], error) {
	return t.repair(ctx, retries.PlanRequest{Retry: true}, options)
}

// Resume is like [Task.Retry], but never repeats a successful task: the error then wraps [ErrSucceeded].
func (t *Task[A, R]) Resume(ctx context.Context, options ...RepairOption) (*Task[A, R], error) {
	return t.repair(ctx, retries.PlanRequest{}, options)
}

func (t *Task[A, R]) repair(ctx context.Context, how retries.PlanRequest, options []RepairOption) (*Task[A, R], error) {
	t, err := t.checked(ctx)
	if err != nil {
		return nil, err
	}
	ref, err := t.c.repair(ctx, t.kind.name, t.ref, how, options)
	if err != nil {
		return nil, err
	}
	return &Task[A, R]{kind: t.kind, c: t.c, ref: ref}, nil
}

// Retry is like [Task.Retry]. It runs the elements that did not succeed, or all elements of a successful array. The new
// array's results include the elements that it reuses.
func (a *Array[A, R]) Retry(ctx context.Context, options ...RepairOption) (*Array[A, R], error) {
	return a.repair(ctx, retries.PlanRequest{Retry: true}, options)
}

// Resume is like [Array.Retry], but never repeats a successful array: the error then wraps [ErrSucceeded].
func (a *Array[A, R]) Resume(ctx context.Context, options ...RepairOption) (*Array[A, R], error) {
	return a.repair(ctx, retries.PlanRequest{}, options)
}

func (a *Array[A, R]) repair(ctx context.Context, how retries.PlanRequest, options []RepairOption) (*Array[A, R], error) {
	ref, err := a.c.repair(ctx, a.kind.name, a.ref.Ref, how, options)
	if err != nil {
		return nil, err
	}
	run := ops.Selection{Ref: ref}
	run.Shape.First = a.ref.Shape.First // [Array.withShape] reads the rest, because a fan-out may get other items.
	return &Array[A, R]{a.kind, a.c, &run}, nil
}

// Retry is like [Task.Retry]. It returns a new run, which repeats the steps and elements that did not succeed, and reuses
// the results of the others. If the workflow has succeeded, all steps run again.
func (r *WorkflowRun) Retry(ctx context.Context, options ...RepairOption) (*WorkflowRun, error) {
	return r.repair(ctx, retries.PlanRequest{Retry: true}, options)
}

// Resume is like [WorkflowRun.Retry], but never repeats a successful workflow: the error then wraps [ErrSucceeded].
func (r *WorkflowRun) Resume(ctx context.Context, options ...RepairOption) (*WorkflowRun, error) {
	return r.repair(ctx, retries.PlanRequest{}, options)
}

func (r *WorkflowRun) repair(ctx context.Context, how retries.PlanRequest, options []RepairOption) (*WorkflowRun, error) {
	ref, err := r.c.repair(ctx, "workflow", r.ref, how, options)
	if err != nil {
		return nil, err
	}
	return &WorkflowRun{r.c, ref}, nil
}

// repair retries or resumes a task of the named kind, and returns the run that continues it.
func (c *Client) repair(ctx context.Context, kind string, of ops.Ref, how retries.PlanRequest, options []RepairOption) (ops.Ref, error) {
	for _, o := range options {
		if o.apply != nil {
			o.apply(&how)
		}
	}
	ref, err := ops.RepairOne(ctx, c.conn.QueueOf(ctx, of), of.ID, how)
	if err == nil {
		return ref, nil
	}
	verb := "resume"
	if how.Retry {
		verb = "retry"
	}
	return ops.Ref{}, fmt.Errorf("mw: %s %s %s: %w%s", verb, kind, of.ID, err, optionsFor(err))
}

// optionsFor names the options that answer a refusal, whose own text names the flags of the mw command.
func optionsFor(refusal error) string {
	switch {
	case errors.Is(refusal, ErrDefinitionChanged):
		return " (in Go, pass mw.Current() or mw.Original())"
	case errors.Is(refusal, ErrCleanedWork):
		return " (in Go, pass mw.FromSteps(name), mw.FromStart() or mw.Reuse())"
	}
	return ""
}
