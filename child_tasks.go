package mw

import (
	"context"

	"github.com/mwqueue/mw/internal/ops/children"
	"github.com/mwqueue/mw/internal/policy/parent"
	"github.com/mwqueue/mw/task"
)

// submitter returns the submitter for new tasks, and its transport. If ctx belongs to a handler, the submitter
// finds the children of the handler's earlier attempts.
func (c *Client) submitter(ctx context.Context) (children.Submitter[taskRef], transport) {
	t := c.transport(ctx)
	s := children.Submitter[taskRef]{
		Parent: parent.From(ctx),
		Joined: func(r taskRef) (task.ID, bool) { return r.ID, r.Joined },
		Failed: t.hasFailed,
	}
	if _, isDirect := t.(directTransport); isDirect {
		s.Unverified = func(warning string) { c.coordinator.Log.Warn().Msg(warning) }
	}
	return s, t
}
