package submit

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/task"
)

// Cancel asks the master to cancel the task, and returns once the task's status is
// [task.StatusCancelled]. A running command has been killed by then. If there is no master,
// Cancel waits for one. A workflow whose finally step fails during the cancellation ends as
// [task.StatusFailed], and Cancel still succeeds.
//
// The cancel request is stored as a task of its own, so a master executes it even if ctx is done
// first. The error wraps [ErrFinal] if the task had already finished, and [ErrNoTask] if it does
// not exist.
func (h *Handle) Cancel(ctx context.Context) error {
	request, err := h.RequestCancel(ctx)
	if err != nil {
		return err
	}
	return h.AwaitCancel(ctx, request)
}

// RequestCancel is the first half of [Handle.Cancel]. It enqueues the request and returns it for
// use with [Handle.AwaitCancel]. The active or next master executes the request whether or not a
// caller waits.
func (h *Handle) RequestCancel(ctx context.Context) (*Handle, error) {
	return h.requestCancel(ctx, task.Spec{Control: task.ControlCancel, Task: h.id})
}

// The master refuses the request of [Handle.RequestCancelUnlessRunning] with these errors.
var (
	ErrRunning  = errors.New(task.RefusalRunning)
	ErrWorkflow = errors.New(task.RefusalWorkflow)
)

// RequestCancelUnlessRunning is like [Handle.RequestCancel], but the master changes nothing if a worker has the task
// or one of its elements. [Handle.AwaitCancel] then returns [ErrRunning].
func (h *Handle) RequestCancelUnlessRunning(ctx context.Context) (*Handle, error) {
	const control = task.ControlCancelUnlessRunning
	return h.requestCancel(ctx, task.Spec{Control: control, Task: h.id, Requires: []string{control}})
}

func (h *Handle) requestCancel(ctx context.Context, spec task.Spec) (*Handle, error) {
	switch _, err := h.Result(ctx); {
	case err == nil:
		return nil, fmt.Errorf("submit: cancel %s: %w", h.id, ErrFinal)
	case !errors.Is(err, ErrNotEnded):
		return nil, err
	}
	request, err := h.c.submitOne(ctx, spec, submitOptions{generation: h.gen.Load()})
	if err != nil {
		return nil, fmt.Errorf("submit: cancel %s: %w", h.id, err)
	}
	return request, nil
}

// AwaitCancel is the second half of [Handle.Cancel]. It waits until a master has executed the
// request.
func (h *Handle) AwaitCancel(ctx context.Context, request *Handle) error {
	return h.awaitControl(ctx, task.ControlCancel, request, new(confirmation))
}

// awaitControl waits until a master has executed a control request for the task.
func (h *Handle) awaitControl(ctx context.Context, control string, request *Handle, limit *confirmation) error {
	r, err := limit.wait(ctx, request)
	if err != nil {
		return fmt.Errorf("submit: %s %s: %w", control, h.id, err)
	}
	if r.Status == task.StatusDone {
		return nil
	}
	for _, refusal := range []error{ErrRunning, ErrWorkflow} {
		if r.Last.Error == refusal.Error() {
			return fmt.Errorf("submit: %s %s: %w", control, h.id, refusal)
		}
	}
	if ended, err := h.Result(ctx); err == nil {
		if control == task.ControlCancel && workflow.FailedAfterCancel(ended.Last) {
			return nil
		}
		return fmt.Errorf("submit: %s %s: %w", control, h.id, ErrFinal)
	}
	return fmt.Errorf("submit: %s %s: the master returned status %q for the request %s", control, h.id, r.Status, request.id)
}

// controlsInFlight is the maximum number of control requests that are awaited concurrently.
const controlsInFlight = 1000

// CancelMany cancels tasks like [Handle.Cancel], normally with a single request for all of them.
// It calls the "answered" callback once per task, sequentially, with the error that Cancel would
// return. If CancelMany itself returns an error, some requests were not submitted.
func (c *Client) CancelMany(ctx context.Context, ids []task.ID, answered func(task.ID, error)) error {
	return c.controlMany(ctx, task.ControlCancel, ids, answered)
}

// ErrUnconfirmed reports that a request is stored, but has not been completed yet. A master will still execute it.
var ErrUnconfirmed = errors.New("request queued but not confirmed")

// CancelManyWithin is like [Client.CancelMany], but waits at most the given time after the requests are stored. The
// error of a task that is not cancelled by then wraps [ErrUnconfirmed]. A time of 0 means no limit.
func (c *Client) CancelManyWithin(ctx context.Context, ids []task.ID, within time.Duration, answered func(task.ID, error)) error {
	return c.controlWithin(ctx, task.ControlCancel, ids, within, answered)
}

// A confirmation bounds the wait for stored requests. The time starts when the first request is awaited.
type confirmation struct {
	within   time.Duration // 0 means no limit
	once     sync.Once
	deadline time.Time
}

// wait returns the result of a stored request, or [ErrUnconfirmed].
func (c *confirmation) wait(ctx context.Context, request *Handle) (Result, error) {
	if c.within <= 0 {
		return request.Wait(ctx)
	}
	c.once.Do(func() { c.deadline = time.Now().Add(c.within) })
	waiting, cancel := context.WithDeadline(ctx, c.deadline)
	defer cancel()
	r, err := request.Wait(waiting)
	if err != nil && waiting.Err() != nil && ctx.Err() == nil {
		err = ErrUnconfirmed
	}
	return r, err
}

// HoldMany asks the master not to assign the tasks until they are released. An assigned task keeps
// running, and is held only if it has to run again. Like [Client.CancelMany], HoldMany waits for a
// master and calls the "answered" callback for each task. The callback receives a nil error once
// the task is held.
func (c *Client) HoldMany(ctx context.Context, ids []task.ID, answered func(task.ID, error)) error {
	return c.controlMany(ctx, task.ControlHold, ids, answered)
}

// ReleaseMany releases tasks that were held by [Client.HoldMany] or by [task.Spec].Held. If there are several tasks,
// the master refuses the gates among them with [ErrGate]; see [Client.OpenGates].
func (c *Client) ReleaseMany(ctx context.Context, ids []task.ID, answered func(task.ID, error)) error {
	return c.controlMany(ctx, task.ControlRelease, ids, answered)
}

// controlEach submits one control request per task, and reports each outcome.
func (b *bulkCall) controlEach(ctx context.Context, ids []task.ID) error {
	c, control := b.c, b.control
	type answer struct {
		id  task.ID
		err error
	}
	answers := make(chan answer) // closed after the last outcome
	queries := make(chan error, 1)
	go func() { // exits when all requests have completed or ctx is done
		var g errgroup.Group
		g.SetLimit(controlsInFlight)
		var err error
		for some := range slices.Chunk(ids, tasksInFlight) {
			specs := make([]task.Spec, len(some))
			for i, id := range some {
				specs[i] = task.Spec{Control: control, Task: id}
			}
			var requests []*Handle
			requests, err = c.submit(ctx, specs, submitOptions{generation: b.gen})
			for i, request := range requests {
				if request == nil {
					continue
				}
				g.Go(func() error {
					answers <- answer{some[i], c.Handle(some[i]).awaitControl(ctx, control, request, &b.confirmation)}
					return nil
				})
			}
			if err != nil {
				break
			}
		}
		_ = g.Wait()
		queries <- err
		close(answers)
	}()
	for a := range answers {
		b.answered(a.id, a.err)
	}
	return <-queries
}
