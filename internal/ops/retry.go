package ops

import (
	"context"

	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// ErrWouldSkip is returned if the new task of a retry would be skipped immediately, because one of
// its dependencies ended in the wrong state and has not been retried. It wraps
// [submit.ErrNotAgain].
var ErrWouldSkip = submit.ErrWouldSkip

// A RetriedError reports that the failed elements of an array have already been retried.
type RetriedError = submit.RetriedError

// Retry submits finished tasks again as new tasks. It calls the report function with each new task or error, and
// stops if that function returns an error. See [submit.Repairer.Retry].
func (d Direct) Retry(ctx context.Context, targets Targets, report func(Rerun, error) error) error {
	if err := targets.Changes.Validate(); err != nil {
		return InvalidError(err.Error())
	}
	var retried []task.ID
	selected := submit.RetryTargets{IDs: targets.IDs, Matched: targets.Matched, Changes: targets.Changes}
	err := d.client.Repairer().Retry(ctx, selected, func(r submit.Rerun, err error) error {
		if r.As != nil {
			retried = append(retried, r.Of)
		}
		return report(newRerun(r), err)
	})
	_ = d.auditTasks(ctx, nil, "retry", "", retried...)
	return unfinishedIf(len(retried) > 0, err)
}

// RetryOne retries one task and returns the new task.
func RetryOne(ctx context.Context, c Controller, id task.ID) (ref Ref, err error) {
	err = c.Retry(ctx, Targets{IDs: []task.ID{id}}, func(r Rerun, err error) error {
		ref = r.As
		return err
	})
	return ref, err
}

// RetryElements submits the selected elements as a new array. See [submit.Repairer.RetryElements].
func (d Direct) RetryElements(ctx context.Context, s Selection, changes ...retries.Changes) (Ref, error) {
	if err := d.open(ctx, &s); err != nil {
		return Ref{}, err
	}
	selected := submit.ElementSelection{ID: s.ID, Ranges: s.Ranges, ByState: s.ByState}
	h, err := d.client.Repairer().RetryElements(ctx, &selected, changes...)
	s.Ranges = selected.Ranges
	return NewRef(h), d.auditTasks(ctx, err, "retry", elementsText(s), s.ID)
}
