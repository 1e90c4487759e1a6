package mw

import (
	"context"
	"iter"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A transport performs a client's operations, either on the servers or through the HTTP API.
// Its own methods differ from those of [ops.Queue] in their results, their requests or their audit entries.
type transport interface {
	ops.Queue

	retry(context.Context, submit.Task) (ops.Ref, error)
	resume(context.Context, task.ID) (ops.Ref, error)

	read(context.Context, task.ID) (submit.Task, error)
	list(context.Context, submit.Query) iter.Seq2[submit.Task, error]
	steps(context.Context, task.ID) ([]submit.Task, error)
	loadResult(context.Context, ops.Ref, task.Attempt) (task.Attempt, error)
	payload(context.Context, submit.Task) ([]byte, error)
	cancel(context.Context, ops.Ref) error
	edit(context.Context, ops.Ref, task.Edit) error

	findArray(context.Context, task.ID) (ops.Selection, error)
	rows(context.Context, ops.Selection, array.Range, func(submit.Row) error) error

	deleteSchedule(ctx context.Context, name string) error
	setSecret(ctx context.Context, name, value string) error
}

// transport returns the transport that creates tasks. In a handler, it has the identity of the task's owner.
func (c *Client) transport(ctx context.Context) transport {
	if api := c.attemptAPI(ctx); api != nil {
		return httpTransport{api}
	}
	if c.api != nil {
		return httpTransport{c.api}
	}
	return directTransport{c.tasks}
}

// lookups returns the transport for existing tasks. A direct client keeps its own permissions in a handler.
func (c *Client) lookups(ctx context.Context) transport {
	if c.api == nil {
		return directTransport{c.tasks}
	}
	return c.transport(ctx)
}

// transportOf returns the transport for one task. A handler's child is read where it was created, because
// another server may not have it yet.
func (c *Client) transportOf(ctx context.Context, r ops.Ref) transport {
	if r.IsDirect() {
		return directTransport{c.tasks}
	}
	return c.transport(ctx)
}

// refOf returns a reference without making a request.
func (c *Client) refOf(id task.ID) ops.Ref {
	if c.api == nil {
		return ops.NewRef(c.tasks.Handle(id))
	}
	return ops.Ref{ID: id}
}
