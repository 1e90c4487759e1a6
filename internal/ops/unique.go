package ops

import (
	"context"
	"errors"
	"slices"

	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// CheckJoin returns an error unless a caller may submit the spec with [JoinUnique], or with [submit.WithJoin] if it is
// a workflow.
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

// JoinUnique calls the send function, which submits a spec with a unique key. If an unfinished task with a different
// spec holds the key, JoinUnique returns that task, and "differs" is true. The send function alone refuses that case.
//
// The error is a [submit.KeyUsedError] if the holder has finished and keeps its key. It is also that error if the
// spec is debounced, because the caller then relies on a run of its own spec.
func JoinUnique(ctx context.Context, w Waiter, spec task.Spec, send func() (Ref, error)) (ref Ref, differs bool, err error) {
	var finished task.ID
	for {
		ref, err := send()
		used, isUsed := errors.AsType[*submit.KeyUsedError](err)
		if !isUsed || CheckJoin(spec) != nil {
			return ref, false, err
		}
		holder := Ref{ID: used.Task, Joined: true}
		switch _, readErr := w.Result(ctx, holder); {
		case errors.Is(readErr, submit.ErrNotEnded):
			return holder, true, nil
		case readErr != nil && !errors.Is(readErr, submit.ErrNoTask):
			return Ref{}, false, readErr
		case finished == used.Task:
			return Ref{}, false, err
		}
		finished = used.Task // The holder may have just finished and released its key.
	}
}

// JoinEach submits tasks one at a time, with [JoinUnique] where the "joins" parameter is true. After an error, the
// Ref of a task that was not created has an empty ID.
func JoinEach(ctx context.Context, q Queue, specs []task.Spec, joins []bool) (refs []Ref, err error) {
	refs = make([]Ref, len(specs))
	for i := 0; i < len(specs) && err == nil; i++ {
		send := func() (Ref, error) { return q.Submit(ctx, specs[i]) }
		if joins[i] {
			refs[i], _, err = JoinUnique(ctx, q, specs[i], send)
		} else {
			refs[i], err = send()
		}
	}
	return refs, err
}

// JoinUniqueArray is like [JoinUnique] for a job array. If the holder is not an array, the key is in use.
func JoinUniqueArray(ctx context.Context, q Queue, spec task.Spec, values submit.Elements) (Selection, error) {
	var created Selection
	var refusal error
	ref, differs, err := JoinUnique(ctx, q, spec, func() (Ref, error) {
		created, refusal = q.SubmitArray(ctx, spec, values)
		return created.Ref, refusal
	})
	if !differs {
		return created, err
	}
	holder, err := q.Select(ctx, ref.ID)
	switch {
	case errors.Is(err, submit.ErrNoArray):
		return Selection{}, refusal
	case err != nil:
		return Selection{}, err
	}
	return Selection{Ref: ref, Shape: holder.Shape}, nil
}
