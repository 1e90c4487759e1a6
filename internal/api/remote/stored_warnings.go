package remote

import (
	"context"
	"errors"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// Any master can receive a job's report, so a warning that arises before the job's start must be stored with the task.

// storeWarning adds a warning to the task's early warnings.
func (w *Worker) storeWarning(ctx context.Context, j *job, added task.Warning) error {
	for {
		stored, err := taskstore.ReadEarlyWarnings(ctx, w.s, j.task)
		if ops := stored.Adding(j.task, added); err == nil && ops != nil {
			_, err = w.s.Multi(ctx, ops...)
		}
		if !errors.Is(err, coordinator.ErrNodeExists) && !errors.Is(err, coordinator.ErrBadVersion) {
			return ignoreNoNode(err) // The task may have been removed.
		}
	}
}

// earlyWarnings returns the warnings that the job's record must include. The master itself copies the warning
// about an array's condition.
func (w *Worker) earlyWarnings(ctx context.Context, j *job) ([]task.Warning, error) {
	hasOwnCondition := j.spec.IfMet && j.elements == nil
	if !hasOwnCondition && !j.spec.Finally {
		return nil, nil
	}
	stored, err := taskstore.ReadEarlyWarnings(ctx, w.s, j.task)
	return stored.List, err
}

func ignoreNoNode(err error) error {
	if errors.Is(err, coordinator.ErrNoNode) {
		return nil
	}
	return err
}
