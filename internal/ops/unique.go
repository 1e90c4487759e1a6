package ops

import (
	"context"
	"errors"
	"slices"

	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// CheckJoin returns an error unless a caller may submit the spec with [submit.WithJoin].
func CheckJoin(spec task.Spec) error {
	hasUniqueStep := spec.Workflow != nil && slices.ContainsFunc(spec.Workflow.Plan, func(s task.Step) bool { return s.Spec.Unique })
	switch {
	case !spec.Unique && !hasUniqueStep:
		return InvalidError("join needs a unique key")
	case spec.Debounce != nil:
		return InvalidError("join cannot be combined with debounce or successor, which promise a run after the submit")
	}
	return nil
}

// join calls the send function, which submits a spec. If ctx comes from [submit.WithJoin], and an unfinished task with a
// different spec holds the unique key, join returns that task. The send function alone refuses that case.
//
// The error is a [submit.KeyUsedError] if the holder has finished and keeps its key. It is also that error if the
// spec is debounced, because the caller then relies on a run of its own spec.
func (d Direct) join(ctx context.Context, spec task.Spec, send func() (Ref, error)) (Ref, error) {
	var finished task.ID
	for {
		ref, err := send()
		used, isUsed := errors.AsType[*submit.KeyUsedError](err)
		if !isUsed || !submit.Joins(ctx) || CheckJoin(spec) != nil {
			return ref, err
		}
		holder := Ref{ID: used.Task, Joined: true, Differs: true}
		switch _, readErr := d.Result(ctx, holder); {
		case errors.Is(readErr, submit.ErrNotEnded):
			return holder, nil
		case readErr != nil && !errors.Is(readErr, submit.ErrNoTask):
			return Ref{}, readErr
		case finished == used.Task:
			return Ref{}, err
		}
		finished = used.Task // The holder may have just finished and released its key.
	}
}

// SubmitEach submits tasks one at a time, with [submit.WithJoin] where the "joins" parameter is true. After an error,
// the Ref of a task that was not created has an empty ID.
func SubmitEach(ctx context.Context, q Submitter, specs []task.Spec, joins []bool) (refs []Ref, err error) {
	refs = make([]Ref, len(specs))
	for i := 0; i < len(specs) && err == nil; i++ {
		refs[i], err = q.Submit(JoiningIf(ctx, joins[i]), specs[i])
	}
	return refs, err
}

// JoiningIf applies [submit.WithJoin] if "joins" is true.
func JoiningIf(ctx context.Context, joins bool) context.Context {
	if joins {
		return submit.WithJoin(ctx)
	}
	return ctx
}

// joinArray is like [Direct.join] for a job array. If the holder is not an array, the key is in use.
func (d Direct) joinArray(ctx context.Context, spec task.Spec, send func() (Selection, error)) (Selection, error) {
	var created Selection
	var refusal error
	ref, err := d.join(ctx, spec, func() (Ref, error) {
		created, refusal = send()
		return created.Ref, refusal
	})
	if !ref.Differs {
		return created, err
	}
	holder, err := d.Select(ctx, ref.ID)
	switch {
	case errors.Is(err, submit.ErrNoArray):
		return Selection{}, refusal
	case err != nil:
		return Selection{}, err
	}
	holder.Ref = ref
	return holder, nil
}
