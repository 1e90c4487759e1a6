package ops

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// ErrWouldSkip is returned if the new task of a retry would be skipped immediately, because one of
// its dependencies ended in the wrong state and has not been retried. It wraps
// [submit.ErrNotAgain].
var ErrWouldSkip = fmt.Errorf("%w", submit.ErrNotAgain)

// A RetriedError reports that the failed elements of an array have already been retried.
type RetriedError struct{ ID, As task.ID }

func (e *RetriedError) Error() string {
	return fmt.Sprintf("the failed elements of %s were already retried as %s", e.ID, e.As)
}

// retryBatch is the number of tasks that a bulk retry reads and submits at a time. Specs can be large.
const retryBatch = 100

// Retry submits finished tasks again as new tasks, without their idempotency keys. If a task
// depends on another task that was retried, its new task depends on that retry instead. An array is
// retried with all of its elements.
//
// Retry calls the report function once per task, with the new task or an error, and stops if that
// function returns an error. Tasks that a user named are submitted one by one, in the given order.
// Tasks that a filter matched are submitted in batches, oldest first; if a batch fails, Retry
// returns its error.
func (d Direct) Retry(ctx context.Context, targets Targets, report func(of task.ID, as Ref, err error) error) error {
	r := retrier{Direct: d, report: report, retries: make(map[task.ID]task.ID)}
	if !targets.Matched {
		for _, id := range targets.IDs {
			if err := r.retryOne(ctx, id); err != nil {
				return err
			}
		}
		return nil
	}
	ids := slices.Clone(targets.IDs)
	slices.Reverse(ids)
	for batch := range slices.Chunk(ids, retryBatch) {
		if err := r.retryMany(ctx, batch); err != nil {
			return err
		}
	}
	return nil
}

// RetryOne retries one task and returns the new task.
func RetryOne(ctx context.Context, c Controller, id task.ID) (ref Ref, err error) {
	err = c.Retry(ctx, Targets{IDs: []task.ID{id}}, func(_ task.ID, as Ref, err error) error {
		ref = as
		return err
	})
	return ref, err
}

// retrySpec returns the spec for a retry of t, or the reason why t cannot be retried.
func retrySpec(t submit.Task) (task.Spec, error) {
	spec, err := t.Repeat()
	if err == nil && t.Ended.IsZero() {
		err = NotEndedError(t.ID)
	}
	return spec, err
}

// A retrier holds the state of one call of [Direct.Retry].
type retrier struct {
	Direct
	report  func(of task.ID, as Ref, err error) error
	retries map[task.ID]task.ID // Maps each task to its retry.
	pending []task.Spec         // The next batch.
}

func (r *retrier) retryOne(ctx context.Context, id task.ID) error {
	ref, err := r.resubmit(ctx, id)
	if err == nil {
		r.retries[id] = ref.ID
	}
	return r.report(id, ref, err)
}

func (r *retrier) resubmit(ctx context.Context, id task.ID) (Ref, error) {
	t, _, err := r.Task(ctx, id)
	if err != nil {
		return Ref{}, err
	}
	spec, err := r.prepare(ctx, t)
	if err != nil {
		return Ref{}, err
	}
	if spec.Array != nil {
		s, err := r.Select(ctx, id)
		if err != nil {
			return Ref{}, err
		}
		return r.resubmitElements(ctx, s, spec)
	}
	ref, err := r.Submit(ctx, spec)
	if err != nil {
		return Ref{}, fmt.Errorf("retry %s: %w", id, err)
	}
	return ref, nil
}

// prepare returns the spec for a retry of t. Each dependency that has been retried is replaced with
// its retry.
func (r *retrier) prepare(ctx context.Context, t submit.Task) (task.Spec, error) {
	spec, err := retrySpec(t)
	if err != nil || len(spec.After) == 0 {
		return spec, err
	}
	var unmet string
	if spec.After, unmet, err = r.Renew(ctx, spec.After, r.retries); err == nil && unmet != "" {
		err = fmt.Errorf("%s %w: %s", t.ID, ErrWouldSkip, unmet)
	}
	return spec, err
}

func (r *retrier) retryMany(ctx context.Context, ids []task.ID) error {
	tasks, err := r.Specs(ctx, ids)
	for i := 0; i < len(ids) && err == nil; i++ {
		if len(tasks) > 0 && tasks[0].ID == ids[i] {
			err = r.enqueue(ctx, tasks[0])
			tasks = tasks[1:]
		} else {
			err = r.report(ids[i], Ref{}, fmt.Errorf("submit: %s: %w", ids[i], submit.ErrNoTask))
		}
	}
	if err != nil {
		return err
	}
	return r.flush(ctx)
}

// enqueue adds a retry of t to the pending batch. If t depends on a task in the batch, the batch is
// submitted first, because t needs the new ID.
func (r *retrier) enqueue(ctx context.Context, t submit.Task) error {
	isPending := func(a task.After) bool {
		return slices.ContainsFunc(r.pending, func(s task.Spec) bool { return s.RetryOf == a.Task })
	}
	if slices.ContainsFunc(t.Spec.After, isPending) {
		if err := r.flush(ctx); err != nil {
			return err
		}
	}
	if t.Spec.Array != nil { // An array is submitted separately, because a batch cannot carry its values.
		return r.retryOne(ctx, t.ID)
	}
	spec, err := r.prepare(ctx, t)
	if errors.Is(err, submit.ErrNotAgain) || errors.Is(err, submit.ErrNotEnded) {
		return r.report(t.ID, Ref{}, err)
	}
	r.pending = append(r.pending, spec)
	return err
}

func (r *retrier) flush(ctx context.Context) error {
	specs := r.pending
	if r.pending = nil; len(specs) == 0 {
		return nil
	}
	refs, err := r.SubmitMany(ctx, specs)
	for i, ref := range refs {
		if ref.ID == "" {
			continue
		}
		r.retries[specs[i].RetryOf] = ref.ID
		if err := r.report(specs[i].RetryOf, ref, nil); err != nil {
			return err
		}
	}
	if err != nil {
		return fmt.Errorf("retry: %w", err)
	}
	return nil
}

// RetryElements submits the selected elements as a new array, with the same numbers and values. If
// the selection is "all failed elements", it can be retried only once; further calls return a
// [RetriedError].
func (d Direct) RetryElements(ctx context.Context, s Selection) (Ref, error) {
	if err := d.load(ctx, &s); err != nil {
		return Ref{}, err
	}
	failures, all := 0, s.progress.Counts().Failures()
	for _, r := range s.Ranges {
		for state, n := range s.progress.Letters(r).All() {
			if !state.Ended() {
				return Ref{}, NotEndedError(s.Name(r))
			}
			if state.Failure() {
				failures += n
			}
		}
	}
	if s.ByState && all > 0 && failures == all {
		as, err := d.Client.Retry(ctx, s.ID)
		if err != nil {
			return Ref{}, err
		}
		if as != "" {
			return Ref{}, &RetriedError{s.ID, as}
		}
	}
	spec, err := submit.Task{ID: s.ID, Spec: s.array.Spec}.Repeat()
	if err != nil {
		return Ref{}, err
	}
	spec.After = nil // The dependencies were met when the array started.
	if failures < all {
		// Do not mark the old array as retried: some of its failed elements are not included, so it
		// must stay listed as failed.
		spec.RetryOf = ""
	}
	return d.resubmitElements(ctx, s, spec)
}

func (d Direct) resubmitElements(ctx context.Context, s Selection, spec task.Spec) (Ref, error) {
	shape, values, err := s.array.Again(ctx, s.Ranges)
	if err != nil {
		return Ref{}, err
	}
	spec.Array = &shape
	created, err := d.SubmitArray(ctx, spec, values)
	if unknown, ok := errors.AsType[*submit.UnknownError](err); ok {
		// Hide the UnknownError from the caller. ResolveSubmit might find the array and report
		// success, but the array cannot run because its elements were not stored.
		err = unknown.Err
	}
	if err != nil {
		return Ref{}, fmt.Errorf("retry %s: %w", s.ID, err)
	}
	return created.Ref, nil
}
