package conformance

import (
	"context"
	"errors"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func init() {
	for _, k := range submittedKinds {
		addRows(
			retryRow(string(k), failing(k, noOption)),
			retryRow(string(k)+"-unique", failing(k, withUnique)),
			resumeRow(string(k), failing(k, noOption)),
		)
	}
	elements := taskRow("retry-elements", "RetryElements", failing(array, noOption), retryFailedElements).checkedFirst()
	firstUse := retryRow("task-first-use", failing(plain, noOption))
	firstUse.isFirstUse = true

	addRows(
		elements,
		firstUse,
		taskRow("resume-dependents-running", "Repair", failingChain("block"), resumeMany).checkedFirst(),
		retryRow("array-limited", failLimitedArray),
		resumeRow("array-unique", failing(array, withUnique)),
		resumeRow("workflow-with-array", failing(workflow, withArrayStep)),
		taskRow("retry-matched", "Repair", inOrder(failing(plain, noOption), failing(array, noOption)), retryAllFailed),
		taskRow("retry-matched-dependents", "Repair", failingChain("succeed"), retryListed),
		taskRow("resume-dependents", "Repair", failingChain("succeed"), resumeMany, submit.ErrSucceeded),

		elements.repeatedLate(),
		resumeRow("array", failing(array, noOption)).repeatedLate(),
		resumeRow("workflow", failing(workflow, noOption)).repeatedLate(),
	)
}

// repeatedLate returns a row whose repeat follows after the master has ended the half-made tasks.
func (r row) repeatedLate() row {
	r.name, r.directOnly, r.repeatAfter = r.name+"-late", true, leftoverLifetime
	return r
}

func retryRow(variant string, prepare action) row {
	return taskRow("retry-"+variant, "Repair", prepare, func(ctx context.Context, c *caller) error {
		_, err := ops.RetryOne(ctx, c.queue, c.id)
		return err
	}).checkedFirst()
}

func resumeRow(variant string, prepare action) row {
	return taskRow("resume-"+variant, "Repair", prepare, func(ctx context.Context, c *caller) error {
		_, err := ops.RepairTask(ctx, c.queue, c.id, retries.PlanRequest{})
		return err
	}, submit.ErrSucceeded)
}

// whileBroken makes every run of the function fail until the submitted task has ended.
func whileBroken(send action) action {
	return func(ctx context.Context, c *caller) error {
		c.isBroken.Store(true)
		defer c.isBroken.Store(false)
		return inOrder(send, awaitEnd)(ctx, c)
	}
}

// failing creates failed work whose next run succeeds.
func failing(k kind, apply option) action {
	return whileBroken(submitting(k, functionSpec("succeed"), apply))
}

func withArrayStep(s *task.Spec) {
	first := &s.Workflow.Plan[0]
	spec, elements := twoElements(first.Spec)
	first.Spec, first.Values = spec, elements.Values
}

var failLimitedArray = whileBroken(func(ctx context.Context, c *caller) error {
	spec, values := twoElements(functionSpec("succeed"))
	spec.Array.Together = 1
	created, err := c.queue.SubmitArray(ctx, spec, values)
	c.id = created.ID
	return err
})

// failingChain creates a failed task, whose next run has the given behavior, and its skipped dependent.
func failingChain(behavior string) action {
	return inOrder(whileBroken(submitting(plain, functionSpec(behavior), noOption)), func(ctx context.Context, c *caller) error {
		dependent := functionSpec("succeed")
		dependent.After = []task.After{{Task: c.id}}
		_, err := c.queue.Submit(ctx, dependent)
		return err
	})
}

func resumeMany(ctx context.Context, c *caller) (refusals error) {
	ids := []task.ID{c.id, c.id} // A request for one ID completes even if its connection breaks.
	err := c.queue.Repair(ctx, ids, retries.PlanRequest{}, func(_ ops.Rerun, err error) { refusals = errors.Join(refusals, err) })
	return errors.Join(err, refusals)
}

// retryListed is a request of the web UI, whose repeat has the same IDs.
func retryListed(ctx context.Context, c *caller) (refusals error) {
	err := c.queue.Repair(ctx, []task.ID{c.id}, retries.PlanRequest{Retry: true, Matched: true}, func(_ ops.Rerun, err error) {
		if !errors.Is(err, submit.ErrSucceeded) {
			refusals = errors.Join(refusals, err)
		}
	})
	return errors.Join(err, refusals)
}

func retryFailedElements(ctx context.Context, c *caller) error {
	s, err := c.selectElements(ctx, "failed")
	if err == nil {
		_, err = c.queue.RetryElements(ctx, s, retries.PlanRequest{})
	}
	return err
}

// retryAllFailed is "mw retry --state failed".
func retryAllFailed(ctx context.Context, c *caller) error {
	ids, err := c.queue.Matching(ctx, submit.Query{States: []string{string(task.StatusFailed)}})
	if err != nil || len(ids) == 0 {
		return err
	}
	var refusals error
	how := retries.PlanRequest{Retry: true, Matched: true}
	err = c.queue.Repair(ctx, ids, how, func(_ ops.Rerun, err error) { refusals = errors.Join(refusals, err) })
	return errors.Join(err, refusals)
}
