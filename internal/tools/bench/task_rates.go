package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// idleTasks is the maximum number of samples for the idle latency.
const idleTasks = 300

// measureLatency measures the submit-to-result latency of n tasks. The atOnce parameter is the
// number of tasks in flight.
func measureLatency(ctx context.Context, c *submit.Client, spec task.Spec, n, atOnce int) (Latency, error) {
	const warm = 20 // discarded samples that warm up connections and caches
	specs := slices.Repeat([]task.Spec{spec}, max(warm, atOnce)+n)
	took, err := async.Map(ctx, atOnce, specs, func(ctx context.Context, spec task.Spec) (time.Duration, error) {
		start := time.Now()
		h, err := c.Submit(ctx, spec)
		if err != nil {
			return 0, err
		}
		r, err := h.Wait(ctx)
		if err == nil && r.Status != task.StatusDone {
			return 0, notDone(ctx, h)
		}
		return time.Since(start), err
	})
	if err != nil {
		return Latency{}, err
	}
	return newLatency(took[len(took)-n:]), nil
}

// measureTasks measures the throughput of n tasks that are submitted in bulk.
func measureTasks(ctx context.Context, c *submit.Client, s *coordinator.Session, spec task.Spec, n int) (Rate, error) {
	start := time.Now()
	handles, err := c.SubmitMany(ctx, slices.Repeat([]task.Spec{spec}, n))
	if err != nil {
		return Rate{}, err
	}
	if err := wait(ctx, c, handles[n-1].ID()); err != nil {
		return Rate{}, err
	}
	end, err := lastStatus(ctx, c, s, handles)
	return Rate{Count: n, Took: end.Sub(start)}, err
}

// wait blocks until a task has finished. A missing task counts as finished, because the master
// deletes the oldest finished tasks. To detect a missing task, wait uses a new handle, which first
// checks that the task exists.
func wait(ctx context.Context, c *submit.Client, id task.ID) error {
	_, err := c.Handle(id).Wait(ctx)
	if errors.Is(err, submit.ErrNoTask) {
		return nil
	}
	return err
}

// lastStatus waits until all tasks have finished and returns the time of the last recorded status.
// That status is always readable, because retention deletes the oldest tasks first. lastStatus
// returns an error if a task did not succeed.
func lastStatus(ctx context.Context, c *submit.Client, s *coordinator.Session, handles []*submit.Handle) (time.Time, error) {
	ends, err := async.Map(ctx, 64, handles, func(ctx context.Context, h *submit.Handle) (time.Time, error) {
		data, stat, err := s.Get(ctx, task.StatusPath(h.ID()))
		if errors.Is(err, coordinator.ErrNoNode) { // rare, because the newest task has already finished
			if err := wait(ctx, c, h.ID()); err != nil {
				return time.Time{}, err
			}
			data, stat, err = s.Get(ctx, task.StatusPath(h.ID()))
		}
		if errors.Is(err, coordinator.ErrNoNode) {
			return time.Time{}, nil // the task finished and was deleted
		}
		if err != nil {
			return time.Time{}, fmt.Errorf("bench: read the status of %s: %w", h.ID(), err)
		}
		if status := task.ParseStatus(data); status != task.StatusDone {
			return time.Time{}, notDone(ctx, h)
		}
		return stat.Ctime, nil
	})
	return slices.MaxFunc(ends, time.Time.Compare), err
}

// notDone returns an error that explains why a task did not succeed.
func notDone(ctx context.Context, h *submit.Handle) error {
	r, err := h.Result(ctx)
	if err != nil {
		return err
	}
	return fmt.Errorf("bench: a task ended as %s: %s", r.Status, r.Explain())
}
