package repair

import (
	"context"

	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/task"
)

// A Series resumes the runs of one schedule for a backfill. If the schedule forbids overlapping runs, each new run
// waits for the unfinished runs, like any run of a backfill. A Series is not safe for concurrent use.
type Series struct{ call *call }

// NewSeries returns a Series that has resumed nothing.
func NewSeries(c *Repairer) Series { return Series{c.newCall(true)} }

// Resume resumes a workflow that the caller has found to be the newest run of its time. It fails with the error of the
// isNewest function, which is atomic with the submit and may be called several times. See [Repairer.Workflow] for
// the other errors.
func (s Series) Resume(ctx context.Context, id task.ID, how retries.PlanRequest, isNewest func(context.Context) error) (Rerun, error) {
	s.call.isNewest = isNewest
	return s.call.rerunWorkflow(ctx, id, how)
}
