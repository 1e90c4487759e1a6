package mw

import (
	"context"

	"github.com/mwqueue/mw/internal/ops/children"
	"github.com/mwqueue/mw/internal/policy/parent"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// submitterFor returns the submitter for one type of result. If ctx belongs to a handler, the submitter
// finds the children of the handler's earlier attempts.
func submitterFor[R interface {
	ID() task.ID
	Joined() bool
}](ctx context.Context, c *Client) children.Submitter[R] {
	return children.Submitter[R]{
		Parent: parent.From(ctx),
		Joined: func(r R) (task.ID, bool) { return r.ID(), r.Joined() },
		Failed: func(ctx context.Context, id task.ID) (bool, error) {
			o, err := c.tasks.Retries().Outcome(ctx, id, lookup.Everything)
			return o.Failed(), err
		},
	}
}

// submitOne submits a task. If its idempotency key matches a task that was retried, it returns the retry.
func (c *Client) submitOne(ctx context.Context, spec task.Spec) (*submit.Handle, error) {
	h, err := c.tasks.Submit(ctx, spec)
	if err != nil || !h.Joined() {
		return h, err
	}
	handles := []*submit.Handle{h}
	err = c.tasks.FollowRetries(ctx, handles)
	return handles[0], err
}

// submitAll is like submitOne, for a batch.
func (c *Client) submitAll(ctx context.Context, specs []task.Spec) ([]*submit.Handle, error) {
	handles, err := c.tasks.SubmitMany(ctx, specs)
	if err == nil {
		err = c.tasks.FollowRetries(ctx, handles)
	}
	return handles, err
}
