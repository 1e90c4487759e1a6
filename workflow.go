package mw

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/mwqueue/mw/internal/launch/parent"
	"github.com/mwqueue/mw/internal/library"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/condition"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// A Workflow describes a set of named steps and their dependencies. Add steps with [Kind.Step],
// [Kind.StepEach] and [Kind.StepEachFrom], in any order. If a step is invalid, the error is returned
// when the workflow is submitted or scheduled.
//
// Adding steps is not safe for concurrent use. A complete Workflow can be submitted many times.
type Workflow struct {
	name  string
	steps []workflowStep
	types library.ArgumentTypes
	err   error // the first error from adding a step
}

type workflowStep struct {
	task.Step
	after  []stepDependency
	isJSON bool // the step's kind uses the default codec

	// checkPlan is set by [If], so that the linker can drop the expression compiler from other programs.
	checkPlan func(*task.Workflow) error
}

// A stepDependency refers to another step by name.
type stepDependency struct {
	name string
	ends task.Ending
	each task.Each
}

// NewWorkflow returns a workflow without steps. The mw command displays the name.
func NewWorkflow(name string) *Workflow { return &Workflow{name: name} }

// After makes a step wait until the named steps have succeeded. If one of them does not succeed, the
// step is skipped. After is valid only for a step of a [Workflow].
func After(steps ...string) Option { return dependOn("After", task.IfDone, "", steps) }

// AfterFailed makes a step run only if the named steps have failed. It is valid only for a step of a
// [Workflow].
func AfterFailed(steps ...string) Option { return dependOn("AfterFailed", task.IfFailed, "", steps) }

// AfterEach makes each element of an array step wait only for the element with the same number in another
// array step. If that element does not succeed, only its counterpart is skipped. [Kind.StepResults] then
// returns only the counterpart's result.
func AfterEach(step string) Option {
	return dependOn("AfterEach", task.IfDone, task.EachElement, []string{step})
}

// AfterAny makes a step wait until the named steps have finished, in any state. It is valid only for a step of a
// [Workflow].
func AfterAny(steps ...string) Option { return dependOn("AfterAny", task.IfAny, "", steps) }

// If makes a step run only if a condition is true, such as `int(steps.count.result) > 1000`. Otherwise the step
// is skipped, and the workflow can still succeed. The condition can use the states and the encoded results of the
// step's direct dependencies; see docs/guides/workflows.md. If is valid only for a step of a [Workflow].
func If(expression string) Option {
	return stepOption("If", func(s *settings) { s.spec.If, s.step.checkPlan = expression, condition.CheckPlan })
}

// AllowFailure lets a step fail without skipping its dependents or failing the workflow. It is valid only for a
// step of a [Workflow].
func AllowFailure() Option {
	return stepOption("AllowFailure", func(s *settings) { s.spec.AllowFailure = true })
}

// Finally makes a step run after all other steps, even if the workflow fails, is cancelled or times out. It is
// valid only for a step of a [Workflow].
//
// With [After], the step is the teardown of the named steps. It runs only if they have succeeded, and
// [WorkflowRun.Resume] then repeats them. A step that only reads their results needs [AfterAny].
func Finally() Option {
	return stepOption("Finally", func(s *settings) { s.spec.Finally = true })
}

// Undoes lists the steps whose work a [Finally] step removes, instead of the steps under [After]. The step runs only if
// one of them has succeeded, for at least one element. Undoes without arguments marks a step that removes nothing, such as
// a notification. Without such a list, a repair that would reuse a step fails with [ErrCleanedWork].
func Undoes(steps ...string) Option {
	return stepOption("Undoes", func(s *settings) {
		s.spec.Undoes = slices.Clone(steps)
		s.spec.Teardown = nil
		if len(steps) == 0 {
			s.spec.Teardown = &task.Teardown{UndoesNothing: true}
		}
	})
}

func dependOn(option string, ends task.Ending, each task.Each, steps []string) Option {
	return stepOption(option, func(s *settings) {
		for _, name := range steps {
			s.step.after = append(s.step.after, stepDependency{name, ends, each})
		}
	})
}

func stepOption(name string, set func(*settings)) Option {
	return Option{func(s *settings) error {
		if s.step == nil {
			return fmt.Errorf("%s is valid only for a step of a workflow", name)
		}
		set(s)
		return nil
	}}
}

// Step adds a step that runs one task of this kind. Later steps read its result with
// [Kind.StepResult].
func (k *Kind[A, R]) Step(w *Workflow, name string, args A, options ...Option) {
	var step workflowStep
	spec, err := k.specOf(args, options, settings{step: &step})
	k.addStep(w, name, step, spec, err)
}

// StepEach adds a step that runs as an [Array], with one element for each entry of args, numbered
// from 1. Later steps read its results with [Kind.StepResults].
func (k *Kind[A, R]) StepEach(w *Workflow, name string, args []A, options ...Option) {
	var step workflowStep
	spec, blocks, err := k.arraySpec(args, options, settings{step: &step})
	if step.Values = blocks; err == nil {
		spec.Array.First = workflow.FirstElement
	}
	k.addStep(w, name, step, spec, err)
}

// StepEachFrom is like [Kind.StepEach], but takes the arguments from the result of the source step,
// which must be a slice. If the slice is empty, the step succeeds without running. Both kinds must use
// the default encoding.
func (k *Kind[A, R]) StepEachFrom(w *Workflow, name, source string, options ...Option) {
	step := workflowStep{after: []stepDependency{{source, task.IfDone, task.EachItem}}}
	spec, err := k.buildSpec(settings{step: &step}, options)
	k.addStep(w, name, step, spec, err)
}

func (k *Kind[A, R]) addStep(w *Workflow, name string, step workflowStep, spec task.Spec, err error) {
	if err != nil {
		w.err = cmp.Or(w.err, fmt.Errorf("step %s: %w", name, err))
	}
	_, step.isJSON = k.codec.(library.JSONCodec)
	step.Name, step.Spec = name, spec
	w.steps = append(w.steps, step)
	if w.types == nil {
		w.types = make(library.ArgumentTypes)
	}
	maps.Copy(w.types, k.types)
}

// build returns the workflow as it was written. The caller sets base.schedule if the workflow recurs.
func (w *Workflow) build(base settings, options []Option) (task.Spec, error) {
	if err := cmp.Or(w.err, base.apply(options)); err != nil {
		return task.Spec{}, err
	}
	if len(w.steps) == 0 {
		return task.Spec{}, errors.New("the workflow has no steps")
	}
	index := make(map[string]int, len(w.steps))
	for i, step := range slices.Backward(w.steps) {
		index[step.Name] = i
	}
	plan := make([]task.Step, len(w.steps))
	for i, step := range w.steps {
		plan[i] = step.Step
		for _, d := range step.after {
			source, ok := index[d.name]
			switch {
			case !ok:
				return task.Spec{}, fmt.Errorf("step %s: there is no step %q", step.Name, d.name)
			case d.each == task.EachItem && !(step.isJSON && w.steps[source].isJSON):
				return task.Spec{}, fmt.Errorf("step %s: StepEachFrom does not support the Encoding option", step.Name)
			}
			plan[i].After = append(plan[i].After, task.StepAfter{Step: source, If: d.ends, Each: d.each})
		}
	}
	base.spec.Name, base.spec.Workflow = w.name, &task.Workflow{Plan: plan}
	return base.spec, base.reportJoin()
}

// prepare returns the spec that runs a result of build.
func (w *Workflow) prepare(built task.Spec) (task.Spec, error) {
	spec, err := workflow.PrepareBuilt(built)
	if i := slices.IndexFunc(w.steps, func(s workflowStep) bool { return s.checkPlan != nil }); i >= 0 && err == nil {
		err = w.steps[i].checkPlan(spec.Workflow)
	}
	return spec, cmp.Or(err, spec.Validate())
}

// Submit creates the workflow and all its steps atomically. The options apply to the workflow as a
// whole. [Key], [Unique], [Join], [CallName], [At], [In], [Timeout] and [Expire] are useful here; set the other options on the
// steps.
func (w *Workflow) Submit(ctx context.Context, c *Client, options ...Option) (*WorkflowRun, error) {
	var joins bool
	var name string
	built, err := w.build(settings{joins: &joins, callName: &name}, options)
	if err != nil {
		return nil, fmt.Errorf("mw: submit %s: %w", w.name, err)
	}
	if joins {
		ctx = submit.WithJoin(ctx)
	}
	ref, err := c.conn.SubmitWorkflow(library.WithCallName(ctx, name), built, w.types, w.prepare)
	if err != nil {
		return nil, fmt.Errorf("mw: submit %s: %w", w.name, err)
	}
	return &WorkflowRun{c, ref}, nil
}

// Schedule is like [Kind.Schedule], but the master submits the whole workflow at each time. With
// [NoOverlap], it skips a run while any step of the previous run is unfinished.
func (w *Workflow) Schedule(ctx context.Context, c *Client, name string, times Times, options ...Option) error {
	var schedule scheduleSettings
	spec, err := w.build(settings{schedule: &schedule}, options)
	if err == nil {
		spec, err = w.prepare(spec)
	}
	if err != nil {
		return fmt.Errorf("mw: schedule %s: %w", name, err)
	}
	return c.setSchedule(ctx, name, times, schedule, spec)
}

// A WorkflowRun is a handle for a submitted [Workflow]. It is safe for concurrent use.
type WorkflowRun struct {
	c   *Client
	ref ops.Ref
}

// WorkflowRun looks up a previously submitted workflow by its ID, or by "key=K". The error wraps [ErrNoTask] if no
// workflow has that ID.
func (c *Client) WorkflowRun(ctx context.Context, id string) (*WorkflowRun, error) {
	parsed, err := c.conn.Resolve(ctx, id)
	if err != nil {
		return nil, fmt.Errorf("mw: %w", err)
	}
	t, err := c.conn.Lookups(ctx).Describe(ctx, parsed, ops.Lookups{})
	if err == nil && t.Spec.Workflow == nil {
		err = fmt.Errorf("%s is not a workflow: %w", parsed, ErrNoTask)
	}
	if err != nil {
		return nil, fmt.Errorf("mw: %w", err)
	}
	return &WorkflowRun{c, c.conn.RefOf(parsed)}, nil
}

// ID returns the workflow's task ID. [Client.WorkflowRun] and the mw command accept it.
func (r *WorkflowRun) ID() string { return string(r.ref.ID) }

// Wait blocks until all steps have finished. If the workflow did not succeed, the error is a
// [*TaskError] whose message names the step that is responsible.
func (r *WorkflowRun) Wait(ctx context.Context) error {
	if f := library.FunctionOf(ctx); f != nil {
		_, err := awaitResult(ctx, f, r.c, r.ref, func(ctx context.Context, ref ops.Ref) ([]byte, error) {
			return nil, (&WorkflowRun{r.c, ref}).Wait(ctx)
		})
		return err
	}
	result, err := r.c.conn.Wait(ctx, r.ref)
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
	defer parent.Lend(ctx)() // A durable function needs a slot for its compensation.
	if err := ops.CancelOne(ctx, r.c.conn.QueueOf(ctx, r.ref), r.ref); err != nil {
		return fmt.Errorf("mw: %w", err)
	}
	return nil
}

// CancelTree cancels the workflow and the descendants of its steps; see [Task.CancelTree].
func (r *WorkflowRun) CancelTree(ctx context.Context) error { return r.c.cancelTree(ctx, r.ref) }

// StepID returns the task ID of the named step, for use with [Kind.Task] or [Kind.Array]. The error
// wraps [ErrNoTask] if the workflow has no such step.
func (r *WorkflowRun) StepID(ctx context.Context, name string) (string, error) {
	named, err := r.c.conn.QueueOf(ctx, r.ref).FindSteps(ctx, r.ref.ID, ops.StepQuery{Name: name})
	if err != nil {
		return "", fmt.Errorf("mw: %w", err)
	}
	for _, s := range named.Steps {
		if s.Task.Spec.Step == name && name != "" {
			return string(s.Task.ID), nil
		}
	}
	return "", fmt.Errorf("mw: %s has no step %q: %w", r.ID(), name, ErrNoTask)
}

// ErrNoResult reports that a step or an element has no result, usually because it has failed or was skipped.
// If a [Codec] encodes the zero value as no bytes, a missing result is that zero value.
// If the result type is a pointer or an interface, a missing result is nil instead of an error.
var ErrNoResult = errors.New("no result: it has failed, was skipped or returned nothing")

// StepResult returns the result of a step of this kind. Call it with the context of a handler whose own
// step depends on that step. If the step has failed or was skipped, the error wraps [ErrNoResult].
func (k *Kind[A, R]) StepResult(ctx context.Context, step string) (result R, err error) {
	out, err := library.ReadStep(ctx, step)
	if err == nil && out.IsArray {
		err = errors.New("the step is an array: use StepResults")
	}
	if err == nil && k.lacksResult(out.Results[0]) {
		err = Permanent(ErrNoResult)
	}
	if err == nil {
		err = library.DecodeResult(k.codec, task.Attempt{Result: out.Results[0]}, &result)
	}
	if err != nil {
		return result, fmt.Errorf("mw: step %s: %w", step, err)
	}
	return result, nil
}

// StepResults is like [Kind.StepResult], for a step that is an array. It returns the results in the
// order of the elements. With [ErrNoResult], it still returns the results, with zero values in the gaps.
func (k *Kind[A, R]) StepResults(ctx context.Context, step string) (results []R, err error) {
	results, out, err := k.readArray(ctx, step)
	if i := slices.IndexFunc(out.Results, k.lacksResult); i >= 0 && err == nil {
		err = fmt.Errorf("mw: step %s: element %d of %d: %w", step, i+1, len(results), Permanent(ErrNoResult))
	}
	return results, err
}

// StepResultsByIndex is like [Kind.StepResults], but returns the results by element number. It omits the elements that
// have failed, were skipped or have returned nothing.
func (k *Kind[A, R]) StepResultsByIndex(ctx context.Context, step string) (map[int]R, error) {
	results, out, err := k.readArray(ctx, step)
	if err != nil {
		return nil, err
	}
	byIndex := make(map[int]R)
	for i, result := range results {
		if len(out.Results[i]) > 0 {
			byIndex[out.Indexes[i]] = result
		}
	}
	return byIndex, nil
}

// readArray returns the decoded and the encoded results of a step that is an array.
func (k *Kind[A, R]) readArray(ctx context.Context, step string) (results []R, out library.StepOutput, err error) {
	out, err = library.ReadStep(ctx, step)
	if err == nil && !out.IsArray {
		err = errors.New("the step is not an array: use StepResult")
	}
	for i := 0; i < len(out.Results) && err == nil; i++ {
		results = append(results, *new(R))
		err = library.DecodeResult(k.codec, task.Attempt{Result: out.Results[i]}, &results[i])
	}
	if err != nil {
		return nil, out, fmt.Errorf("mw: step %s: %w", step, err)
	}
	return results, out, nil
}

// lacksResult reports whether an encoded result is absent although the kind has results.
func (k *Kind[A, R]) lacksResult(encoded []byte) bool {
	t := reflect.TypeFor[R]()
	if len(encoded) > 0 || t.Size() == 0 || t.Kind() == reflect.Pointer || t.Kind() == reflect.Interface {
		return false
	}
	zero, err := k.codec.Marshal(*new(R))
	return len(zero) > 0 || err != nil
}
