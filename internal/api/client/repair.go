package client

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// Repair implements [ops.Controller]. If a master fails during the repair of several tasks, or of listed tasks, another
// master completes it.
func (c *Client) Repair(ctx context.Context, ids []task.ID, how retries.PlanRequest, report func(ops.Rerun, error)) error {
	r := &repairCall{client: c, report: report, reportedIn: make(map[task.ID]int)}
	r.in.Body = api.NewRepair(ids, how)
	if how.Matched {
		return r.repeatUntilComplete(ctx)
	}
	if len(ids) < 2 || how.DryRun {
		_, err := stream(ctx, c, api.ResumeTasks, fixed(r.in), func(item api.ResumeReport) error {
			report(item.Rerun, item.Error.Err())
			return nil
		})
		return err
	}
	newest, err := c.List(ctx, submit.Query{Limit: 1})
	if err != nil {
		return err
	}
	r.requests = 1 // The receipt makes the repeats of this call one request.
	_, err = stream(ctx, c, api.ResumeTasks, fixed(r.in), r.receive)
	isInterrupted := errors.Is(err, coordinator.ErrUnknownOutcome) || err == nil && len(r.outages) > 0
	if !isInterrupted || len(newest.Tasks) == 0 || ctx.Err() != nil {
		r.reportOutages()
		return err
	}
	r.in.Body.ContinuesAfter = newest.Tasks[0].ID
	if err := r.repeatUntilComplete(ctx); err != nil {
		return (&callState{lost: err}).giveUp(err) // The first request may have had an effect.
	}
	return nil
}

// A repairCall merges the responses of a repair's requests, so that the caller receives each report once.
type repairCall struct {
	client *Client
	in     api.Body[api.Repair]
	report func(ops.Rerun, error)

	requests   int
	reportedIn map[task.ID]int    // the request that has reported a new task, or an original without a new task
	outages    []api.ResumeReport // the tasks that the latest request has skipped, because its master was disconnected
}

// repeatUntilComplete needs no receipt, because a master skips the work that an interrupted request has retried.
func (r *repairCall) repeatUntilComplete(ctx context.Context) error {
	defer r.reportOutages()
	route := api.ResumeTasks
	route.Once, route.Receipt, route.Writes = false, false, true
	request := func() api.Body[api.Repair] {
		r.requests, r.outages = r.requests+1, nil
		return r.in
	}
	pause := coordinator.Backoff{First: 20 * time.Millisecond, Most: time.Second}
	for {
		if _, err := stream(ctx, r.client, route, request, r.receive); err != nil || len(r.outages) == 0 {
			return err
		}
		if err := pause.Wait(ctx); err != nil {
			return nil // The reports of the outages explain the failure.
		}
	}
}

func (r *repairCall) receive(item api.ResumeReport) error {
	if r.requests > 1 && item.RetriedAs != "" && errors.Is(item.Error.Err(), submit.ErrSucceeded) {
		item.As, item.RetriedAs, item.Error = ops.Ref{ID: item.RetriedAs}, "", nil // The response with this task may have been lost.
	}
	if item.Error != nil && item.As.ID == "" {
		if _, isOutage := classify(item.Error).(*outage); isOutage {
			r.outages = append(r.outages, item)
			return nil
		}
	}
	id := cmp.Or(item.As.ID, item.Of)
	if first := r.reportedIn[id]; first == 0 || first == r.requests && item.As.ID == "" {
		r.reportedIn[id] = r.requests
		r.report(item.Rerun, item.Error.Err())
	}
	return nil
}

func (r *repairCall) reportOutages() {
	for _, item := range r.outages {
		r.report(item.Rerun, item.Error.Err())
	}
}
