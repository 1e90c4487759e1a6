package submit

import (
	"context"
	"fmt"
	"iter"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/client"
	"github.com/mwqueue/mw/internal/client/explain"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// A Task is the state of one task, as returned by listings and by [Client.Task].
type Task = client.Task

// An Attempt is a finished attempt together with its number.
type Attempt struct {
	Number   int
	Recorded time.Time // by the service's clock; zero if the task is in the history
	task.Attempt
}

// Task returns one task and its finished attempts, oldest first. For a task in the history, only
// the last attempt is available. The error wraps [ErrNoTask] if the task does not exist.
func (c *Client) Task(ctx context.Context, id task.ID) (Task, []Attempt, error) {
	o, attempts, _, err := c.Inspect(ctx, id, false)
	return o.Task, attempts, err
}

// Inspect returns a task, its finished attempts and its current attempt, all from one snapshot. If "diagnose" is true
// and the task is waiting, the Outlook also has what [Outlook.Reasons] needs. Inspect is for mw's own packages.
func (c *Client) Inspect(ctx context.Context, id task.ID, diagnose bool) (Outlook, []Attempt, Current, error) {
	depth := explain.NoDiagnosis
	if diagnose {
		depth = explain.BriefDiagnosis
	}
	o, t, err := c.inspect(ctx, id, depth)
	var attempts []Attempt
	for _, a := range t.Attempts {
		attempts = append(attempts, Attempt{a.Number, a.Recorded, a.Attempt})
	}
	return o, attempts, Current(t.Current), err
}

// inspect implements [Client.Inspect] and [Client.Outlook].
func (c *Client) inspect(ctx context.Context, id task.ID, depth explain.Depth) (o Outlook, t taskstore.Snapshot, err error) {
	err = c.core().WithSession(ctx, func(s *coordinator.Session) (err error) {
		o = Outlook{}
		if t, err = c.diagnoser().Diagnose(ctx, s, id, depth, &o); err != nil {
			return err
		}
		o.Task, err = c.core().WithDetails(ctx, s, t)
		return err
	})
	if err != nil {
		return Outlook{}, taskstore.Snapshot{}, fmt.Errorf("submit: %s: %w", id, err)
	}
	return o, t, nil
}

// Specs returns the given tasks with their specs, in the order of ids, without reading their
// attempts. It omits tasks that do not exist.
func (c *Client) Specs(ctx context.Context, ids []task.ID) ([]Task, error) {
	return c.core().Specs(ctx, ids)
}

// Steps returns the steps of a workflow with their last attempts, oldest first. A step that has been
// deleted has only an ID. The list is empty if the steps have not all been created. The error wraps
// [ErrNoWorkflow] if the task is not a workflow.
func (c *Client) Steps(ctx context.Context, id task.ID) (steps []Task, err error) {
	return c.core().Steps(ctx, id)
}

// ErrNoWorkflow reports that the task is not a workflow.
var ErrNoWorkflow = client.ErrNoWorkflow

// Running returns how many of the given tasks are running, and counts each running element of an
// array. It may read znodes of every worker, so call it at most once per second.
func (c *Client) Running(ctx context.Context, ids []task.ID) (n int, err error) {
	return c.core().Running(ctx, ids)
}

// Disconnected returns the worker instances that hold a part of the task but have lost their sessions. It maps
// each to the time for which the master waits for it.
func (c *Client) Disconnected(ctx context.Context, id task.ID) (map[string]time.Duration, error) {
	return c.core().Disconnected(ctx, id)
}

// A Query selects the tasks to list. The zero Query lists the newest 50 tasks and the assigned
// tasks.
type Query = client.Query

// A Listing is the result of a [Query].
type Listing = client.Listing

// Tasks returns one page of tasks. Its cost is bounded regardless of the queue's length: it reads
// one list of task names, one list of assignments per worker, and the tasks that it examines.
func (c *Client) Tasks(ctx context.Context, q Query) (Listing, error) {
	return c.core().Tasks(ctx, q)
}

// All yields every task that matches q, newest first, and ignores q.Limit. It reads tasks on
// demand, and holds only the task IDs and a few hundred tasks in memory. An error ends the
// sequence.
func (c *Client) All(ctx context.Context, q Query) iter.Seq2[Task, error] {
	return c.core().All(ctx, q)
}

// Matching returns the IDs of all tasks that match q, newest first. It ignores q.Limit, and omits
// control requests. For unfinished states and a long queue, it asks the master instead of reading
// every task.
func (c *Client) Matching(ctx context.Context, q Query) (ids []task.ID, err error) {
	return c.core().Matching(ctx, q)
}

// The states of an unfinished task. The state of a finished task is the name of its final status.
const (
	StateWaiting  = client.StateWaiting
	StateAssigned = client.StateAssigned

	// StateHeld is the state of a task that cannot start until it is released.
	StateHeld = client.StateHeld

	// StateCancelling is the state of a cancelled task that its worker is still stopping.
	StateCancelling = client.StateCancelling
)

// StateRunning is a [Query] filter that matches assigned tasks that occupy a slot. Such a task has
// State [StateAssigned] and Running set to true.
const StateRunning = client.StateRunning

// StateRetried is a [Query] filter that matches unsuccessful tasks that were resubmitted. Such a
// task has RetriedAs set. Its State field holds its final status, such as "failed", but a filter
// for that status does not match the task.
const StateRetried = client.StateRetried

// StateUnreadable is the state of a task that this client has no permission to read. A listing
// shows only the task's ID and worker.
const StateUnreadable = client.StateUnreadable

// A Monitor polls the queue. It caches data that cannot change, so the cost of a poll depends on
// the number of changes and not on the queue's length. A Monitor is not safe for concurrent use.
type Monitor = client.Monitor

// Monitor returns a new monitor with an empty cache.
func (c *Client) Monitor() *Monitor {
	return c.core().Monitor()
}

// An Overview is the state of the queue as observed by a [Monitor].
type Overview = client.Overview

// OverviewSpan is the time window in which a [Monitor] counts finished tasks.
const OverviewSpan = client.OverviewSpan
