package submit

import (
	"context"
	"errors"
	"fmt"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/submit/internal/coalesce"
)

// A single is a batch of one task without a key of the caller's. Those that are submitted at the same time
// are created in one transaction, which costs little more than that of one.
type single struct {
	b  *batch
	at snapshot
}

// createSingle sends the transaction of a single, perhaps with others. If it is refused because of one of
// them, it goes alone.
func (c *Client) createSingle(ctx context.Context, s *coordinator.Session, one single) ([]coordinator.OpResult, error) {
	a, err := c.singles.Do(ctx, s, one)
	switch {
	case errors.Is(err, coalesce.ErrNotSent):
		return nil, context.Cause(ctx)
	case err != nil:
		return nil, fmt.Errorf("%w: %w", coordinator.ErrUnknownOutcome, err)
	case errors.Is(a.err, errApart):
		return s.Multi(ctx, one.b.multi(one.at)...)
	}
	return a.results, a.err
}

// fittingSingles returns how many of the first go into one transaction.
func fittingSingles(queued []single) (selected []int) {
	bytes := 0
	for i, one := range queued {
		bytes += one.b.bytes
		if i > 0 && (i == batchTasks || bytes > batchBytes || one.at.fence != queued[0].at.fence) {
			break
		}
		selected = append(selected, i)
	}
	return selected
}

// createSingles creates all in one transaction, and answers each as if it had been alone.
func createSingles(ctx context.Context, s *coordinator.Session, all []single) []answer {
	ops := []coordinator.Op{all[0].at.fence.op()} // which all have
	ends := make([]int, len(all))                 // of each one's operations
	for i, one := range all {
		ops = one.b.appendOps(ops, one.at)
		ends[i] = len(ops)
	}
	results, err := s.Multi(ctx, ops...)
	if len(all) > 1 && err != nil && !concernsAll(err) {
		err = errApart
	}
	answers, at := make([]answer, len(all)), 1
	for i, end := range ends {
		answers[i].err = err
		if err == nil {
			answers[i].results = results[at-1 : end] // what comes before stands for the fence, whose result says nothing
			at = end
		}
	}
	return answers
}

// concernsAll reports whether each task of a refused transaction would have been refused alone, too.
func concernsAll(err error) bool {
	if m, ok := errors.AsType[*coordinator.MultiError](err); ok {
		return m.Index == 0
	}
	return temporary(err) || errors.Is(err, coordinator.ErrUnknownOutcome)
}
