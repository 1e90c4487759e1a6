package server

import (
	"cmp"
	"context"
	"errors"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func (s *Server) routeRepairs() {
	handle(s, api.RetryTask, func(c *call, ctx context.Context, in api.TaskPath) (ops.Ref, error) {
		return ops.RetryOne(ctx, c.queue, in.ID)
	})
	handleStream(s, api.ResumeTask, func(c *call, ctx context.Context, in api.Resume, send func(ops.Rerun) error) (api.None, error) {
		reruns, err := ops.RepairTask(ctx, c.queue, in.ID, retries.PlanRequest{Changes: in.Body})
		for _, r := range reruns {
			err = cmp.Or(err, send(r))
		}
		return acknowledge(err)
	})
	handle(s, api.ListUploads, func(c *call, ctx context.Context, in api.TaskPath) (submit.UploadListing, error) {
		return c.queue.Uploads(ctx, in.ID)
	})
	handleStream(s, api.RetryTasks, (*call).retryTasks)
	handleStream(s, api.ResumeTasks, func(c *call, ctx context.Context, in api.Body[api.Repair], send func(api.ResumeReport) error) (api.None, error) {
		return acknowledge(c.repair(ctx, in.Body, func(r ops.Rerun, err error) {
			_ = send(api.ResumeReport{Rerun: r, Error: api.NewProblem(err)}) // A failed write cancels ctx.
		}))
	})
}

// retryTasks sends one report for each requested task, even if several of them share a new run.
func (c *call) retryTasks(ctx context.Context, in api.Body[api.Repair], send func(api.TaskReport) error) (api.None, error) {
	in.Body.Retry = true
	return acknowledge(c.repair(ctx, in.Body, func(r ops.Rerun, err error) {
		if in.Body.Matched && errors.Is(err, submit.ErrSucceeded) {
			return
		}
		report := api.TaskReport{Plan: r.Plan, Error: api.NewProblem(err)}
		if r.As.ID != "" {
			report.Retry = &r.As
		}
		ids := r.Selected
		if len(ids) == 0 {
			ids = []task.ID{r.Of}
		}
		for _, id := range ids {
			report.ID = id
			_ = send(report) // A failed write cancels ctx.
			report.Plan = nil
		}
	}))
}

// repair repairs those of the requested tasks that the caller may change.
func (c *call) repair(ctx context.Context, r api.Repair, report func(ops.Rerun, error)) error {
	file, err := c.admitCorrection(ctx, r)
	if err != nil {
		return err
	}
	targets, err := c.ownTargets(ctx, api.Targets{IDs: r.IDs, Matched: r.Matched}, func(denied api.TaskReport) error {
		report(ops.Rerun{Of: denied.ID}, denied.Error.Err())
		return nil
	})
	if err != nil {
		return err
	}
	return c.queue.Repair(ctx, targets.IDs, r.PlanRequest(file), report)
}

// admitCorrection returns the corrected workflow of a request, if any, after the checks for a new workflow.
func (c *call) admitCorrection(ctx context.Context, b api.Repair) (*task.Spec, error) {
	switch {
	case b.Workflow == nil && b.Spec == nil:
		return nil, nil
	case b.Workflow != nil && b.Spec != nil || len(b.IDs) > 1:
		return nil, invalidf(`a correction needs one ID, and either "workflow" or "spec"`)
	case b.Workflow != nil:
		spec, err := c.parseWorkflow(ctx, *b.Workflow, false)
		if err != nil {
			return nil, err
		}
		b.Spec = &spec
	}
	return b.Spec, c.admitSpec(ctx, b.Spec)
}
