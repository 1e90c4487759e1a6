package submit

import (
	"context"

	"github.com/mwqueue/mw/internal/client"
	"github.com/mwqueue/mw/internal/client/repair"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/task"
)

// ErrNotAgain reports that the task exists but cannot be resubmitted.
var ErrNotAgain = client.ErrNotAgain

// ErrSucceeded reports that there is nothing to resume.
var ErrSucceeded = repair.ErrSucceeded

// Resubmit submits a spec that [Task.Repeat] has derived from the spec "original". For an array, e holds
// the data from [Array.Again], and the result may be both a handle and an error, as with
// [Client.SubmitArray].
//
// Resubmit keeps the original's rules against concurrent runs. The retry takes over a unique key, and
// the retry of a singleton waits for the unfinished tasks with its name. The error wraps [ErrNotEnded] if
// an unfinished task holds the original's reusable key, or belongs to a schedule that allows no overlap, or is
// another run of an array that has a concurrency limit.
func (c *Client) Resubmit(ctx context.Context, original, spec task.Spec, e Elements) (*Handle, error) {
	return c.repairer().Resubmit(ctx, original, spec, e)
}

// Renew updates the dependencies of a task that is about to be resubmitted. If a dependency
// finished without meeting its condition, Renew replaces it with the retry that decides its outcome.
//
// The "renewed" parameter maps tasks that the caller has already resubmitted to their replacements,
// and Renew adds the retries that it finds. If such a dependency has no retry, the new task would
// be skipped, and the "why" result explains the reason.
func (c *Client) Renew(ctx context.Context, after []task.After, renewed map[task.ID]task.ID) (now []task.After, why string, err error) {
	return c.repairer().Renew(ctx, after, renewed)
}

// Retry returns the newest task that was submitted as a retry of the given task, or "" if there is
// none. For an unsuccessful array, the retries must include all unsuccessful elements. Despite its name,
// Retry does not submit anything. Under a master of mw 1.1 or older, it searches only 10,000 tasks.
func (c *Client) Retry(ctx context.Context, of task.ID) (task.ID, error) {
	return c.repairer().Successor(ctx, of)
}

// ResumeWorkflow submits a retry of a finished workflow. The retry has a new task for every unsuccessful
// step and every step downstream of it, and reuses the other steps. An array whose inputs stay the same runs
// only its unsuccessful elements. The changes apply to the unsuccessful steps, except those that were skipped.
// If the workflow has been resumed before, ResumeWorkflow continues from the newest run.
//
// The error wraps [ErrNotEnded] while any run is unfinished, [ErrSucceeded] if nothing is left to run,
// and [ErrNotAgain] if a step's spec or values are no longer stored.
func (c *Client) ResumeWorkflow(ctx context.Context, id task.ID, changes retries.Changes) (*Handle, error) {
	h, _, err := c.RepairWorkflow(ctx, id, retries.PlanRequest{Changes: changes})
	return h, err
}

// RepeatWorkflow is like [Client.ResumeWorkflow], but runs all steps again, with the changes.
func (c *Client) RepeatWorkflow(ctx context.Context, id task.ID, changes retries.Changes) (*Handle, error) {
	h, _, err := c.RepairWorkflow(ctx, id, retries.PlanRequest{Changes: changes, All: true})
	return h, err
}

// RepairWorkflow is the general form of [Client.ResumeWorkflow], for mw's own packages. It also returns the plan.
// The handle is nil after a dry run.
func (c *Client) RepairWorkflow(ctx context.Context, id task.ID, how retries.PlanRequest) (*Handle, []retries.Decision, error) {
	return c.repairer().Workflow(ctx, id, how)
}

// Retries returns the reader of retry outcomes that mw's own packages use. It is not meant for users.
func (c *Client) Retries() lookup.Client { return c.core().Retries() }

// FollowRetries updates the handles that a submit has returned. If an idempotency key matched an
// unsuccessful task whose retry is unfinished or has succeeded, the handle is replaced with a handle
// of that retry. Arrays and nil handles are left unchanged.
func (c *Client) FollowRetries(ctx context.Context, handles []*Handle) error {
	var joined []task.ID
	for _, h := range handles {
		if h != nil && h.Joined() {
			joined = append(joined, h.ID())
		}
	}
	if len(joined) == 0 {
		return nil
	}
	tasks, err := c.core().SpecsByID(ctx, joined...)
	if err != nil {
		return err
	}
	for i, h := range handles {
		if h == nil || !client.IsUnsuccessful(tasks[h.ID()]) {
			continue
		}
		o, err := c.repairer().Outcome(ctx, h.ID())
		if err != nil {
			return err
		}
		if !o.IsArray && !o.Failed() {
			handles[i] = c.core().JoinedHandle(o.Decider)
		}
	}
	return nil
}

func (c *Client) repairer() *repair.Repairer { return repair.New(c.core()) }
