package clustertest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
)

// ActiveMaster returns the address and the term of the active master. It returns
// [coordinator.ErrNoNode] if no master is active.
func ActiveMaster(ctx context.Context, s *coordinator.Session) (addr string, term int32, err error) {
	data, _, err := s.Get(ctx, task.MasterPath)
	if err != nil {
		return "", 0, fmt.Errorf("clustertest: read the active master: %w", err)
	}
	stat, _, err := s.Exists(ctx, task.AssignPath)
	if err != nil {
		return "", 0, fmt.Errorf("clustertest: read the term: %w", err)
	}
	return string(data), stat.Version, nil
}

// AwaitAssignmentAfter waits until a task is assigned by a master that was elected after the given
// term. It returns the time of the assignment by the server's clock, with millisecond precision.
//
// It polls every 10 ms, so it can miss the assignment of a very short task.
func AwaitAssignmentAfter(ctx context.Context, s *coordinator.Session, term int32) (time.Time, error) {
	for {
		at, found, err := firstAssignmentAfter(ctx, s, term)
		if err != nil || found {
			return at, err
		}
		if err := async.Sleep(ctx, 10*time.Millisecond); err != nil {
			return time.Time{}, fmt.Errorf("clustertest: await an assignment after term %d: %w", term, err)
		}
	}
}

// firstAssignmentAfter returns the creation time of the oldest existing assignment that was made
// after the given master term.
func firstAssignmentAfter(ctx context.Context, s *coordinator.Session, term int32) (at time.Time, found bool, err error) {
	err = eachAssignment(ctx, s, func(instance string, id task.ID) error {
		data, stat, err := s.Get(ctx, task.AssignmentPath(instance, id))
		if errors.Is(err, coordinator.ErrNoNode) {
			return nil // the task finished after it was listed
		}
		if err != nil {
			return err
		}
		if a := task.ParseAssignment(data); a.Term > term && (!found || stat.Ctime.Before(at)) {
			at, found = stat.Ctime, true
		}
		return nil
	})
	return at, found, err
}

// Loads returns the number of assigned tasks, keyed by worker name.
func Loads(ctx context.Context, s *coordinator.Session) (map[string]int, error) {
	instances, _, err := s.Children(ctx, task.AssignPath)
	if err != nil {
		return nil, fmt.Errorf("clustertest: list workers: %w", err)
	}
	loads := make(map[string]int)
	for _, instance := range instances {
		loads[workerName(instance)] += 0
	}
	err = eachAssignment(ctx, s, func(instance string, _ task.ID) error {
		loads[workerName(instance)]++
		return nil
	})
	return loads, err
}

// eachAssignment calls visit for every assignment under /assign.
func eachAssignment(ctx context.Context, s *coordinator.Session, visit func(instance string, id task.ID) error) error {
	instances, _, err := s.Children(ctx, task.AssignPath)
	if err != nil {
		return fmt.Errorf("clustertest: list workers: %w", err)
	}
	for _, instance := range instances {
		names, _, err := s.Children(ctx, task.AssignmentsPath(instance))
		if errors.Is(err, coordinator.ErrNoNode) {
			continue
		}
		if err != nil {
			return fmt.Errorf("clustertest: list assignments of %s: %w", instance, err)
		}
		for _, name := range names {
			if err := visit(instance, task.ID(name)); err != nil {
				return err
			}
		}
	}
	return nil
}

// workerName extracts the worker's name from an instance name of the form "<name>-<suffix>".
func workerName(instance string) string {
	if i := strings.LastIndexByte(instance, '-'); i > 0 {
		return instance[:i]
	}
	return instance
}
