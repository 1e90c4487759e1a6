package blobstore

import (
	"context"
	"errors"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/zkretry"
	"github.com/mwqueue/mw/task"
)

// createEphemeral creates a znode that only one session can have, and returns its stat.
func createEphemeral(ctx context.Context, s *coordinator.Session, path string) (stat coordinator.Stat, err error) {
	err = zkretry.InSession(s).Do(ctx, func(s *coordinator.Session) error {
		_, err := s.Create(ctx, path, nil, coordinator.Ephemeral)
		if err == nil || errors.Is(err, coordinator.ErrNodeExists) {
			stat, _, err = s.Exists(ctx, path)
		}
		return err
	})
	if err == nil && stat.EphemeralOwner != s.ID() {
		err = errBusy
	}
	return stat, err
}

// deleteEphemeral retries until the znode or the session is gone, because others wait for the znode.
func deleteEphemeral(ctx context.Context, s *coordinator.Session, path string) {
	for pause := (coordinator.Backoff{}); ctx.Err() == nil; _ = pause.Wait(ctx) {
		if s.Sync(ctx, path) != nil {
			continue
		}
		stat, _, err := s.Exists(ctx, path)
		if err == nil && (stat.EphemeralOwner != s.ID() || s.Delete(ctx, path, coordinator.AnyVersion) == nil) {
			return
		}
	}
}

// readChildren reads the data of some children of a znode. It skips deleted and unreadable children.
func readChildren(ctx context.Context, s *coordinator.Session, parent string, names []string, read func(name string, got coordinator.Got) error) error {
	for some := range slices.Chunk(names, 32) {
		paths := make([]string, len(some))
		for i, name := range some {
			paths[i] = parent + "/" + name
		}
		for i, got := range s.GetEach(ctx, paths) {
			err := got.Err
			if err == nil {
				err = read(some[i], got)
			} else if errors.Is(err, coordinator.ErrNoNode) || errors.Is(err, coordinator.ErrNoAuth) && parent == task.TasksPath {
				continue // a task that the master cannot read never runs
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// listChildren returns the current children of a znode, which need not exist.
func listChildren(ctx context.Context, s *coordinator.Session, path string) ([]string, coordinator.Stat, error) {
	if err := s.Sync(ctx, "/"); err != nil {
		return nil, coordinator.Stat{}, err
	}
	names, stat, err := s.Children(ctx, path)
	if errors.Is(err, coordinator.ErrNoNode) && path != task.TasksPath {
		err = nil
	}
	return names, stat, err
}

// readAllChildren is like readChildren, for all current children.
func readAllChildren(ctx context.Context, s *coordinator.Session, parent string, read func(name string, got coordinator.Got) error) error {
	names, _, err := listChildren(ctx, s, parent)
	if err != nil {
		return err
	}
	return readChildren(ctx, s, parent, names, read)
}
