package lookup

import (
	"context"
	"errors"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// IsUnfinished reports whether a task is in /tasks and has no final status.
func IsUnfinished(ctx context.Context, s *coordinator.Session, id task.ID) (bool, error) {
	if finished, err := Exists(ctx, s, task.StatusPath(id)); err != nil || finished {
		return false, err
	}
	return Exists(ctx, s, task.Path(id))
}

// Exists reports whether a znode exists, even if the session may not read it. ZooKeeper 3.9 denies an
// "exists" request for such a znode.
func Exists(ctx context.Context, s *coordinator.Session, path string) (bool, error) {
	_, exists, err := s.Exists(ctx, path)
	if errors.Is(err, coordinator.ErrNoAuth) {
		return true, nil
	}
	return exists, err
}

// TrimFinished removes the finished and deleted tasks from both ends of a list. The result is empty unless a
// task is unfinished.
func TrimFinished(ctx context.Context, s *coordinator.Session, ids []task.ID) ([]task.ID, error) {
	for ; len(ids) > 0; ids = ids[1:] {
		unfinished, err := IsUnfinished(ctx, s, ids[0])
		if err != nil {
			return nil, err
		}
		if unfinished {
			break
		}
	}
	for ; len(ids) > 1; ids = ids[:len(ids)-1] {
		if unfinished, err := IsUnfinished(ctx, s, ids[len(ids)-1]); err != nil || unfinished {
			return ids, err
		}
	}
	return ids, nil
}
