package mw

import (
	"context"
	"slices"

	"github.com/mwqueue/mw/internal/launch/parent"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/ops/children"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

type noReuseKey struct{}

// WithoutReuse returns a handler's context with which every attempt submits new child tasks, instead of getting the
// children of an earlier attempt. It also sends its messages again. It has no effect on a child with its own [Key], or
// in a [Durable] function.
func WithoutReuse(ctx context.Context) context.Context {
	return context.WithValue(ctx, noReuseKey{}, true)
}

// A createFunc submits one task, array or workflow.
type createFunc func(context.Context, ops.Queue, task.Spec) (ops.Ref, error)

// A batchFunc submits independent tasks.
type batchFunc func(context.Context, ops.Queue, []task.Spec) ([]ops.Ref, error)

// createTask returns the function that submits one task, with or without the [Join] option.
func createTask(joins bool) createFunc {
	return func(ctx context.Context, via ops.Queue, spec task.Spec) (ops.Ref, error) {
		if !joins {
			return via.Submit(ctx, spec)
		}
		refs, err := ops.JoinEach(ctx, via, []task.Spec{spec}, []bool{true})
		return refs[0], err
	}
}

// createBatch is like createTask, for several tasks.
func createBatch(joins bool) batchFunc {
	return func(ctx context.Context, via ops.Queue, all []task.Spec) ([]ops.Ref, error) {
		if joins {
			return ops.JoinEach(ctx, via, all, slices.Repeat([]bool{true}, len(all)))
		}
		return via.SubmitMany(ctx, all)
	}
}

// submitOne submits a task, an array or a workflow, unless an earlier attempt of the calling handler has done so.
func (c *Client) submitOne(ctx context.Context, spec task.Spec, e submit.Elements, create createFunc) (ops.Ref, error) {
	if f := recorderOf(ctx); f != nil {
		refs, err := f.submitChildren(ctx, c, []task.Spec{spec}, e.Values, create, nil)
		return refs[0], err
	}
	if err := checkDeclaration(ctx, journal.Key{Kind: journal.Child, Name: spec.Name}); err != nil {
		return ops.Ref{}, err
	}
	children, via := c.submitter(ctx)
	return children.Submit(ctx, spec, e, func(s task.Spec) (ops.Ref, error) { return create(ctx, via, s) })
}

// submitMany is like submitOne, for independent tasks. It returns one reference per spec, even after an error.
func (c *Client) submitMany(ctx context.Context, specs []task.Spec, joins bool) ([]ops.Ref, error) {
	create, createAll := createTask(joins), createBatch(joins)
	if f := recorderOf(ctx); f != nil {
		return f.submitChildren(ctx, c, specs, nil, create, createAll)
	}
	if err := checkDeclaration(ctx, journal.Key{Kind: journal.Child, Name: "batch"}); err != nil {
		return make([]ops.Ref, len(specs)), err
	}
	children, via := c.submitter(ctx)
	return children.SubmitMany(ctx, specs,
		func(all []task.Spec) ([]ops.Ref, error) { return createAll(ctx, via, all) },
		func(s task.Spec) (ops.Ref, error) { return create(ctx, via, s) })
}

// submitter returns the submitter for new tasks, and its queue. If ctx belongs to a handler, the submitter
// finds the children of the handler's earlier attempts.
func (c *Client) submitter(ctx context.Context) (children.Submitter[ops.Ref], ops.Queue) {
	t := c.queue(ctx)
	s := children.Submitter[ops.Ref]{
		Parent:  parent.From(ctx),
		NoReuse: ctx.Value(noReuseKey{}) != nil,
		Joined:  func(r ops.Ref) (task.ID, bool) { return r.ID, r.Joined },
		Failed: func(ctx context.Context, id task.ID) (bool, error) {
			o, err := t.Outcome(ctx, id)
			return o.Failed(), err
		},
	}
	if s.Parent == nil {
		return s, t
	}
	s.Find = t.TaskWithKey
	s.Reused = func(id task.ID) {
		s.Parent.Warn(children.ReuseWarning(id, "pass mw.WithoutReuse(ctx)"))
		c.log.Warn().Str("task", string(id)).Msg("reusing a child of an earlier attempt; to run it again, use WithoutReuse")
	}
	if _, isDirect := t.(*ops.Direct); isDirect {
		s.Unverified = func(warning string) {
			c.coordinator.Log.Warn().Msg(warning)
			s.Parent.Warn(warning, warning)
		}
	}
	return s, t
}

// wait waits for a task or a workflow, unless the order key of the calling handler blocks it.
func (c *Client) wait(ctx context.Context, r ops.Ref) (submit.Result, error) {
	via := c.queueOf(ctx, r)
	if err := children.CheckWait(ctx, parent.From(ctx), via, r.ID); err != nil {
		return submit.Result{}, err
	}
	return via.Wait(ctx, r)
}
