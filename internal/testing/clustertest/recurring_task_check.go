package clustertest

import (
	"context"
	"errors"
	"fmt"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// StartTicks creates a schedule that submits one task per second.
func StartTicks(ctx context.Context, c *submit.Client, name string, spec task.Spec) error {
	_, _, err := c.SetSchedule(ctx, name, func(s *task.Schedule, _ bool) error {
		s.Cron, s.Spec = "* * * * * *", task.Inline(spec.Encode())
		return nil
	})
	return err
}

// StopTicks deletes a schedule created by [StartTicks]. It verifies that the schedule submitted
// exactly one task for each second up to its last handled occurrence, and returns an error
// otherwise.
func StopTicks(ctx context.Context, c *submit.Client, s *coordinator.Session, name string) error {
	var seconds int64
	for {
		data, stat, err := s.Get(ctx, task.SchedulePath(name))
		if err != nil {
			return err
		}
		record, err := task.ParseSchedule(data)
		if err != nil {
			return err
		}
		if !record.Last.IsZero() {
			seconds = record.Last.Unix() - stat.Ctime.Unix()
		}
		err = s.Delete(ctx, task.SchedulePath(name), stat.Version)
		if err == nil {
			break
		}
		// ErrBadVersion means that the schedule has just submitted another task; retry.
		if !errors.Is(err, coordinator.ErrBadVersion) {
			return err
		}
	}
	var tasks int64
	for t, err := range c.All(ctx, submit.Query{Name: name}) {
		if err != nil {
			return err
		}
		if t.Spec.Name == name {
			tasks++
		}
	}
	if tasks != seconds || tasks == 0 {
		return fmt.Errorf("clustertest: schedule %s submitted %d tasks in %d seconds", name, tasks, seconds)
	}
	return nil
}
