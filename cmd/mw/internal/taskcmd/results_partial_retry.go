package taskcmd

import (
	"cmp"
	"context"
	"errors"

	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// widenRetry handles an array that may retry only some elements of an earlier array. If merge is true,
// it returns the earlier array, whose merged results include the retry. Otherwise, or if the runs
// cannot be merged, it prints a notice and returns s.
func widenRetry(ctx context.Context, client ops.Queue, s ops.Selection, merge bool) (ops.Selection, error) {
	whole, gone, err := wholeArray(ctx, client, s)
	if err != nil {
		return s, err
	}
	if gone != "" {
		console.Notef("%s may hold only some elements: it retries %s, whose elements are no longer stored", whole.ID, gone)
	}
	if whole.ID == s.ID {
		return s, nil
	}
	o, err := client.Outcome(ctx, whole.ID)
	if err != nil {
		return s, err
	}
	hint := `; "mw results --with-retries ` + s.ID.Short() + `" prints all elements`
	if o.Succeeded() && o.Decider == whole.ID { // The merged results of a successful array omit its retries.
		hint = `; "mw results ` + whole.ID.Short() + `" prints the earlier results`
	} else if merge {
		return whole, nil
	}
	console.Notef("%s is a retry that holds only %d of %d elements%s", s.ID, ops.Count(s.Ranges), ops.Count(whole.Ranges), hint)
	return s, nil
}

// wholeArray follows the runs that s retries, and returns the newest run with the most elements. If the
// search ends at a run whose elements are not stored, the gone result is that run's ID.
func wholeArray(ctx context.Context, client ops.Queue, s ops.Selection) (whole ops.Selection, gone task.ID, err error) {
	isGone := func(err error) bool {
		return errors.Is(err, submit.ErrNoTask) || errors.Is(err, submit.ErrNoArray) || errors.Is(err, ops.ErrElementsGone)
	}
	for whole = s; s.Shape.Chosen; {
		found, err := client.Lookup(ctx, []task.ID{s.ID})
		if err != nil || len(found) == 0 {
			return whole, "", err
		}
		root := found[0].Spec.RetryRoot
		earlier := cmp.Or(found[0].Spec.RetryOf, root)
		if earlier == "" || task.CompareIDs(earlier, s.ID) >= 0 {
			break
		}
		if s, err = client.Select(ctx, earlier); isGone(err) && root != "" && task.CompareIDs(root, earlier) < 0 {
			s, err = client.Select(ctx, root)
		}
		switch {
		case isGone(err):
			return whole, earlier, nil
		case err != nil:
			return whole, "", err
		case ops.Count(s.Ranges) > ops.Count(whole.Ranges):
			whole = s
		}
	}
	return whole, "", nil
}
