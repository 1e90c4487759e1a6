package remote

import (
	"context"
	"errors"
	"strings"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/store/taskstore"
)

// Any master can receive a job's report, so a warning that arises before the job's start must be stored with the task.

// storeWarning adds a text to the task's stored warning, unless that already contains it.
func (w *Worker) storeWarning(ctx context.Context, j *job, text string) error {
	path := taskstore.WarningPath(j.task)
	for {
		stored, stat, err := w.s.Get(ctx, path)
		switch {
		case errors.Is(err, coordinator.ErrNoNode):
			_, err = w.s.Create(ctx, path, []byte(text), coordinator.Persistent)
		case err == nil && !strings.Contains(string(stored), text):
			_, err = w.s.Set(ctx, path, []byte(string(stored)+"; "+text), stat.Version)
		}
		if !errors.Is(err, coordinator.ErrNodeExists) && !errors.Is(err, coordinator.ErrBadVersion) {
			return ignoreNoNode(err) // The task may have been removed.
		}
	}
}

// storedWarning returns the warning that the job's record must include, or "". The master itself copies the warning
// about an array's condition.
func (w *Worker) storedWarning(ctx context.Context, j *job) (string, error) {
	hasOwnCondition := j.spec.IfMet && j.elements == nil
	if !hasOwnCondition && !j.spec.Finally {
		return "", nil
	}
	text, _, err := w.s.Get(ctx, taskstore.WarningPath(j.task))
	return string(text), ignoreNoNode(err)
}

func ignoreNoNode(err error) error {
	if errors.Is(err, coordinator.ErrNoNode) {
		return nil
	}
	return err
}
