package submit

import (
	"context"

	"github.com/mwqueue/mw/task"
)

// Renew exposes [repairCall.renew].
func (c *Repairer) Renew(ctx context.Context, after []task.After, renewed map[task.ID]task.ID) ([]task.After, string, error) {
	return c.newCall(false).renew(ctx, after, renewed)
}
