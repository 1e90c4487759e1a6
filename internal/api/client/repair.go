package client

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/task"
)

// Repair implements [ops.Controller].
func (c *Client) Repair(ctx context.Context, ids []task.ID, how retries.PlanRequest, report func(ops.Rerun, error)) error {
	in := api.Body[api.Repair]{Body: api.NewRepair(ids, how)}
	if how.Matched {
		return c.repairMatched(ctx, in, report)
	}
	_, err := stream(ctx, c, api.ResumeTasks, fixed(in), func(r api.ResumeReport) error {
		report(r.Rerun, r.Error.Err())
		return nil
	})
	return err
}

// repairMatched repeats a request until a master has completed it. The request needs no receipt, because a master skips
// the listed tasks that have been retried, and submits only what an interrupted request has left undone.
func (c *Client) repairMatched(ctx context.Context, in api.Body[api.Repair], report func(ops.Rerun, error)) error {
	route := api.ResumeTasks
	route.Once, route.Receipt, route.Writes = false, false, true
	requests := 0
	isReported := make(map[task.ID]bool) // the new tasks, or in a dry run the originals
	var refusals []api.ResumeReport      // A repeat decides these again.
	request := func() api.Body[api.Repair] {
		requests, refusals = requests+1, nil
		return in
	}
	receive := func(r api.ResumeReport) error {
		if requests > 1 && r.RetriedAs != "" { // The new task may be the work of a request whose response was lost.
			r.As, r.RetriedAs, r.Error = ops.Ref{ID: r.RetriedAs}, "", nil
		}
		switch id := cmp.Or(r.As.ID, r.Of); {
		case r.Error != nil && r.As.ID == "":
			refusals = append(refusals, r)
		case !isReported[id]:
			isReported[id] = true
			report(r.Rerun, r.Error.Err())
		}
		return nil
	}
	_, err := stream(ctx, c, route, request, receive)
	pause := coordinator.Backoff{First: 20 * time.Millisecond, Most: time.Second}
	for err == nil && slices.ContainsFunc(refusals, isOutageReport) && pause.Wait(ctx) == nil {
		_, err = stream(ctx, c, route, request, receive)
	}
	for _, r := range refusals {
		report(r.Rerun, r.Error.Err())
	}
	return err
}

// isOutageReport reports whether a task was not repaired because the master has lost its connection.
func isOutageReport(r api.ResumeReport) bool {
	_, isOutage := classify(r.Error).(*outage)
	return isOutage
}
