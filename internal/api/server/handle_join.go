package server

import (
	"context"
	"fmt"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/task"
)

func (c *call) joinTask(ctx context.Context, in api.JoinQuery) (records.StepAgent, error) {
	if c.isScoped() { // A step receives the job's credential, which has the scope of the job's submitter.
		tasks, err := c.queue.Specs(ctx, []task.ID{in.ID})
		if err != nil {
			return records.StepAgent{}, err
		}
		if len(tasks) == 0 || seal.TokenOf(tasks[0].Spec.Seal) != c.grant.ID {
			return records.StepAgent{}, fmt.Errorf("%w: a token with a scope can start steps only in jobs that it has submitted", api.ErrForbidden)
		}
	}
	return c.queue.Join(ctx, in.ID, in.Body)
}
