package submit

import (
	"context"
	"time"

	"github.com/mwqueue/mw/internal/client"
	"github.com/mwqueue/mw/task"
)

// CancelMany cancels tasks like [Handle.Cancel], normally with a single request for all of them.
// It calls the "answered" callback once per task, sequentially, with the error that Cancel would
// return. If CancelMany itself returns an error, some requests were not submitted.
func (c *Client) CancelMany(ctx context.Context, ids []task.ID, answered func(task.ID, error)) error {
	return c.core().CancelMany(ctx, ids, answered)
}

// CancelManyWithin is like [Client.CancelMany], but waits at most the given time after the requests are stored. The
// error of a task that is not cancelled by then wraps [ErrUnconfirmed]. A time of 0 means no limit.
func (c *Client) CancelManyWithin(ctx context.Context, ids []task.ID, within time.Duration, answered func(task.ID, error)) error {
	return c.core().CancelManyWithin(ctx, ids, within, answered)
}

// HoldMany asks the master not to assign the tasks until they are released. An assigned task keeps
// running, and is held only if it has to run again. Like [Client.CancelMany], HoldMany waits for a
// master and calls the "answered" callback for each task. The callback receives a nil error once
// the task is held. The error wraps [ErrNotUnderstood] if the master does not support holds.
func (c *Client) HoldMany(ctx context.Context, ids []task.ID, answered func(task.ID, error)) error {
	return c.core().HoldMany(ctx, ids, answered)
}

// ReleaseMany releases tasks that were held by [Client.HoldMany] or by [task.Spec].Held.
func (c *Client) ReleaseMany(ctx context.Context, ids []task.ID, answered func(task.ID, error)) error {
	return c.core().ReleaseMany(ctx, ids, answered)
}

// HoldWorkflow pauses a workflow. It holds the workflow and its unfinished steps, and records which of those holds
// belong to the pause. It does not hold finally steps, because they would block a later cancellation.
func (c *Client) HoldWorkflow(ctx context.Context, id task.ID) error {
	return c.core().HoldWorkflow(ctx, id)
}

// ReleaseWorkflow ends the hold of a workflow, and the holds that [Client.HoldWorkflow] has put on its steps. Other
// holds of steps stay in effect. If the workflow itself is not held, ReleaseWorkflow releases all its steps.
func (c *Client) ReleaseWorkflow(ctx context.Context, id task.ID) error {
	return c.core().ReleaseWorkflow(ctx, id)
}

// EditMany asks the master to change the settings of waiting or held tasks, which keep their IDs. Like
// [Client.CancelMany], it waits for a master and calls the "answered" callback for each task.
//
// The callback receives a nil error only if the task's next attempt uses the new settings. Otherwise
// the error wraps [ErrStarted], [ErrFinal] or [ErrNoTask], or explains why the edit does not fit the
// task. An array with running elements accepts only a new priority. A workflow accepts only a new start
// time. EditMany returns an error that wraps [ErrNotUnderstood] if the master is too old, and
// [ErrFull] if the new queue has no room for the tasks.
func (c *Client) EditMany(ctx context.Context, ids []task.ID, e task.Edit, answered func(task.ID, error)) error {
	return c.core().EditMany(ctx, ids, e, answered)
}

// EditWorkflow edits a workflow. A new start time applies to the workflow, which must not have started.
// All other changes apply to its waiting steps, of which there must be at least one.
func (c *Client) EditWorkflow(ctx context.Context, id task.ID, e task.Edit) error {
	return c.core().EditWorkflow(ctx, id, e)
}

// RemoveMany asks the master to delete finished tasks, from /tasks and from the history. Their
// idempotency keys become free, and workers delete their output. Like [Client.CancelMany], it waits
// for a master and calls the "answered" callback for each task.
//
// The callback receives a nil error once the task is gone, even if it never existed. Otherwise the
// error wraps [ErrNotEnded] or [ErrHasDependents], unless a write failed. RemoveMany returns an
// error that wraps [ErrNotUnderstood] if the master is too old.
func (c *Client) RemoveMany(ctx context.Context, ids []task.ID, answered func(task.ID, error)) error {
	return c.core().RemoveMany(ctx, ids, answered)
}

// ErrFinal reports that the task finished before it could be cancelled.
var ErrFinal = client.ErrFinal

// ErrUnconfirmed reports that a request is stored, but has not been completed yet. A master will still execute it.
var ErrUnconfirmed = client.ErrUnconfirmed

// ErrStarted reports that a task was not edited, because it had been assigned to a worker.
var ErrStarted = client.ErrStarted

// ErrHasDependents reports that a task was not removed, because an unfinished task depends on it.
var ErrHasDependents = client.ErrHasDependents
