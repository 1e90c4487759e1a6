package submit

import (
	"context"
	"fmt"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/client"
	"github.com/mwqueue/mw/internal/client/explain"
	"github.com/mwqueue/mw/task"
)

// An Outlook is a scheduling diagnosis: a task, and the cluster state that determines whether the
// task can start. Its method Reasons derives the pending reasons from it.
type Outlook = explain.Outlook

// A Reason is a pending reason: an [Obstacle], a Text for users, and the related Task, Worker and Queue.
type Reason = explain.Reason

// An Obstacle is a kind of pending reason: a cause that keeps a task waiting.
type Obstacle = explain.Obstacle

// The kinds of pending reasons. Their values do not imply an order; [Outlook.Reasons] sorts by
// importance.
const (
	NoObstacle   = explain.NoObstacle
	NoMaster     = explain.NoMaster     // no master is active to assign or cancel tasks
	NoWorker     = explain.NoWorker     // no worker is registered, or all suitable workers are drained
	NoRoom       = explain.NoRoom       // all slots of all suitable workers are in use
	NotServed    = explain.NotServed    // no suitable worker serves the task's queue
	QueuePaused  = explain.QueuePaused  // the task's queue is paused
	QueueFull    = explain.QueueFull    // the task's queue has reached its concurrency limit
	NotMet       = explain.NotMet       // no worker meets the task's requirements
	Held         = explain.Held         // the task is held until it is released
	BacksOff     = explain.BacksOff     // the task failed and is waiting for its retry backoff
	NotYet       = explain.NotYet       // the task is scheduled for a later time
	InUse        = explain.InUse        // other tasks occupy the worker resources that the task needs
	RunsAlone    = explain.RunsAlone    // the task is isolated after worker crashes and needs an idle worker
	Behind       = explain.Behind       // the task has unfinished dependencies; see [Outlook].After
	Limited      = explain.Limited      // a cluster-wide limit has too little capacity left
	Reserved     = explain.Reserved     // a worker's free capacity is reserved for another task
	SickWorker   = explain.SickWorker   // a suitable worker is unhealthy or quarantined, or has declined the task
	OwnerLimited = explain.OwnerLimited // the task's owner has reached their limit on running tasks
	FairShare    = explain.FairShare    // other owners have used the queue less, and get the next free slots
	OrderBlocked = explain.OrderBlocked // a failed task blocks the task's order key
)

// Outlook returns the scheduling diagnosis for a task. The error wraps [ErrNoTask] if the task does
// not exist.
func (c *Client) Outlook(ctx context.Context, id task.ID) (Outlook, error) {
	o, _, err := c.inspect(ctx, id, explain.FullDiagnosis)
	return o, err
}

// WaitsFor examines up to 100 of the given tasks in order, and returns the main pending reason of
// the first blocked task. It returns the zero Reason if every task is assigned, finished, or about
// to be assigned.
func (c *Client) WaitsFor(ctx context.Context, ids ...task.ID) (Reason, error) {
	return client.Fetch(ctx, c.core(), "find out why tasks are waiting", func(s *coordinator.Session) (Reason, error) {
		return c.diagnoser().FirstReason(ctx, s, ids)
	})
}

// Obstacle is like [Client.WaitsFor], but returns only the kind of reason.
func (c *Client) Obstacle(ctx context.Context, ids ...task.ID) (Obstacle, error) {
	r, err := c.WaitsFor(ctx, ids...)
	return r.Obstacle, err
}

// ReadBoard decodes the active master's /api/board view into view. It returns an error if the
// master is unreachable or does not serve the view.
func (c *Client) ReadBoard(ctx context.Context, view any) error {
	err := c.core().WithSession(ctx, func(s *coordinator.Session) error { return c.core().Master().Query(ctx, s, "/board", view) })
	if err != nil {
		return fmt.Errorf("submit: read the master's scheduler state: %w", err)
	}
	return nil
}

func (c *Client) diagnoser() *explain.Diagnoser { return explain.New(c.core()) }
