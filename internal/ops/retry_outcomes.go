package ops

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// Outcome returns the state of a task, counting its retries.
func (d Direct) Outcome(ctx context.Context, id task.ID) (retries.Outcome, error) {
	return d.client.Repairer().Outcome(ctx, id)
}

// IsRepaired reports whether later runs have made a task succeed, or are still running, so that a resume would submit
// nothing. The answer only selects a hint, so it is false after an error.
func IsRepaired(ctx context.Context, q Queue, id task.ID) bool {
	o, err := q.Outcome(ctx, id)
	return err == nil && o.Decider != id && !o.Failed()
}

// WaitWithRetries blocks until a task and the retries that it needs have finished. For a single task,
// it returns the result of the deciding run. For an array, it returns the array's result with the
// merged element counts, and with the status "done" if every element has succeeded.
func (d Direct) WaitWithRetries(ctx context.Context, ref Ref) (submit.Result, error) {
	r, err := d.Wait(ctx, ref)
	if err == nil && len(r.Last.Elements) > 0 {
		err = d.checkFirstRuns(ctx, ref.ID)
	}
	for err == nil && r.Status != task.StatusDone {
		var o retries.Outcome
		switch o, err = d.Outcome(ctx, ref.ID); {
		case err != nil:
		case o.Status == "":
			_, err = d.Wait(ctx, Ref{ID: o.Decider})
		case o.Current != "":
			return d.WaitWithRetries(ctx, Ref{ID: o.Current})
		case !o.IsArray && o.Decider != r.ID:
			return d.Result(ctx, Ref{ID: o.Decider})
		default:
			if len(r.Last.Elements) > 0 && len(o.Elements) > 0 {
				r.Last.Elements = o.Counts().Encode()
			}
			if o.Succeeded() {
				r.Status = task.StatusDone
			}
			return r, nil
		}
	}
	return r, err
}

// checkFirstRuns returns an error if one of the tasks is a partial retry of an array whose outcome is
// unknown, because the array has expired or was removed.
func (d Direct) checkFirstRuns(ctx context.Context, ids ...task.ID) error {
	for batch := range slices.Chunk(ids, specBatch) {
		tasks, err := d.Specs(ctx, batch)
		for i := 0; i < len(tasks) && err == nil; i++ {
			if link := retries.LinkOf(tasks[i].ID, tasks[i].Spec); link.Partial {
				if _, err = d.client.Retries().Whole(ctx, link); err != nil {
					err = fmt.Errorf("%s retries only some elements of %s, and the state of the other elements is unknown: %w", link.ID, link.Root, err)
				}
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// TaskWithKey returns the task that stands for an idempotency key. See [submit.Repairer.Representative].
func (d Direct) TaskWithKey(ctx context.Context, key string) (task.ID, error) {
	id, err := d.client.TaskWithKey(ctx, key)
	if err != nil {
		return "", err
	}
	return d.client.Repairer().Representative(ctx, id)
}

// Distinct returns the tasks that match q, newest first, such that each piece of work appears once.
// See [submit.Repairer.Distinct].
func (d Direct) Distinct(ctx context.Context, q submit.Query) (ids []task.ID, err error) {
	q.NoControl, q.Brief = true, true
	return d.client.Repairer().Distinct(ctx, d.client.All(ctx, q))
}

// MergedResults is like [Direct.ElementResults], but takes each row from the run that determines the
// element's state, counting retries.
func (d Direct) MergedResults(ctx context.Context, s Selection, read func(ElementResult) error) error {
	o, err := d.Outcome(ctx, s.ID)
	if err != nil {
		return err
	}
	if o.Elements == nil {
		return d.ElementResults(ctx, s, read)
	}
	errStop := errors.New("the reader has stopped")
	var incomplete error
	rows := make(map[task.ID]func() (ElementResult, error, bool))
	for _, span := range o.Elements {
		if rows[span.Run] == nil {
			of := Selection{Ref: Ref{ID: span.Run}}
			of.Ranges = retries.Intersect(s.Ranges, retries.Ranges(o.Elements, func(x retries.Span) bool { return x.Run == span.Run }))
			next, stop := iter.Pull2(func(yield func(ElementResult, error) bool) {
				err := d.ElementResults(ctx, of, func(r ElementResult) error {
					if !yield(r, nil) {
						return errStop
					}
					return nil
				})
				if err != nil && !errors.Is(err, errStop) {
					yield(ElementResult{}, err)
				}
			})
			defer stop()
			rows[span.Run] = next
		}
		for range Count(retries.Intersect(s.Ranges, []array.Range{span.Range})) {
			row, err, ok := rows[span.Run]()
			if !ok {
				err = fmt.Errorf("%s: %w", span.Run, ErrElementsGone)
			}
			if err == nil {
				err = read(row)
			}
			if err != nil {
				return err
			}
		}
	}
	for _, next := range rows { // each run reports missing data after its last row
		if _, err, _ := next(); err != nil {
			incomplete = err
		}
	}
	return incomplete
}
