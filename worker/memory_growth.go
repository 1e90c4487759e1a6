package worker

import (
	"context"
	"errors"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/task"
)

// maxEarlierAttempts is how many attempts the master reads to find a task's memory. The worker reads
// the same ones, so that it enforces the amount that the master has reserved.
const maxEarlierAttempts = 100

// raiseMemory applies the memory that earlier attempts have requested to a.spec.
func raiseMemory(ctx context.Context, a *attempt) error {
	for n := a.number - 1; a.spec.MaxMemory > 0 && n >= max(1, a.number-maxEarlierAttempts); n-- {
		var data []byte
		err := attempts.RetryTemporary(ctx, func() (err error) {
			data, _, err = a.tasks.Get(ctx, task.AttemptPath(a.task, n))
			return err
		})
		if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
			return err
		}
		if next := task.ParseAttempt(data).NextMemory; next > 0 {
			a.spec = a.spec.WithMemory(next)
			break
		}
	}
	return nil
}

// requestMemory asks for twice the memory after an attempt has run out of it.
func requestMemory(r *task.Attempt, spec task.Spec) {
	if now := spec.Needs[task.Memory]; r.Outcome == task.OutcomeFailed && spec.MaxMemory > 0 {
		r.NextMemory = now + min(now, spec.MaxMemory-now)
	}
}
