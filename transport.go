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
type transport interface {
	// If an idempotency key matches a task that was retried, submit and submitMany return the retry.
	submit(context.Context, task.Spec) (taskRef, error)
	submitMany(context.Context, []task.Spec) ([]taskRef, error)
	submitArray(context.Context, task.Spec, submit.Elements) (taskRef, error)
	submitWorkflow(context.Context, task.Spec) (taskRef, error)
	retry(context.Context, submit.Task) (taskRef, error)
	resume(context.Context, task.ID) (taskRef, error)

	read(context.Context, task.ID) (submit.Task, error)
	list(context.Context, submit.Query) iter.Seq2[submit.Task, error]
	steps(context.Context, task.ID) ([]submit.Task, error)
	hasFailed(context.Context, task.ID) (bool, error) // counts the task's retries
	wait(context.Context, taskRef) (submit.Result, error)
	loadResult(context.Context, taskRef, task.Attempt) (task.Attempt, error)
	payload(context.Context, submit.Task) ([]byte, error)
	cancel(context.Context, taskRef) error
	edit(context.Context, taskRef, task.Edit) error

	findArray(context.Context, task.ID) (taskRef, error)
	counts(context.Context, taskRef) (array.Counts, error)
	operations() ops.Queue
	rows(context.Context, taskRef, array.Range, func(submit.Row) error) error

	putSchedule(ctx context.Context, name string, s task.Schedule, spec task.Spec) error
	deleteSchedule(ctx context.Context, name string) error
	setSecret(ctx context.Context, name, value string) error
}

// A taskRef refers to a task, an array or a workflow.
type taskRef struct {
	ops.Ref
	shape *task.Array // set for an array

	// The direct transport sets these fields.
	handle *submit.Handle
	array  *submit.Array
}

func (r taskRef) allElements() []array.Range { return []array.Range{{Last: r.shape.Count - 1}} }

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
func (c *Client) transportOf(ctx context.Context, r taskRef) transport {
	if r.handle != nil {
		return directTransport{c.tasks}
	}
	return c.transport(ctx)
}

// refOf returns a reference without making a request.
func (c *Client) refOf(id task.ID) taskRef {
	if c.api == nil {
		return directRef(c.tasks.Handle(id))
	}
	return taskRef{Ref: ops.Ref{ID: id}}
}
