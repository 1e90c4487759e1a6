package submit

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/timetable"
)

// SubmitRun submits a schedule's task for the given scheduled time, without jitter. The task becomes
// the schedule's most recent task. If the "after" parameter is set, the task waits until that task has
// finished. SubmitRun does not check the overlap policy.
func (c *Client) SubmitRun(ctx context.Context, s Schedule, at time.Time, after task.ID) (*Handle, error) {
	if table, err := timetable.Parse(s.Cron, s.Zone); err == nil {
		at = at.In(table.Zone())
	}
	s.Jitter = 0
	spec, err := task.ParseSpec(s.RunAt(s.Name, at))
	// Reject a spec that needs unknown capabilities, because parsing dropped their fields.
	if unknown := spec.Unknown(task.Words()); err == nil && len(unknown) > 0 {
		err = errors.New(task.UnknownText("this mw", unknown))
	}
	if err != nil {
		return nil, fmt.Errorf("submit: run schedule %s: %w", s.Name, err)
	}
	if after != "" {
		chained := spec
		chained.After = append(chained.After, task.After{Task: after, If: task.IfAny})
		if spec, err = c.renewSeal(ctx, chained, spec); err != nil {
			return nil, fmt.Errorf("submit: run schedule %s: %w", s.Name, err)
		}
	}
	h, err := c.Submit(caller.Inheriting(ctx), spec)
	if err != nil {
		return nil, err
	}
	return h, c.recordRun(ctx, s.Name, h.id)
}

// recordRun makes a task the most recent task of a schedule, so that the overlap policy applies to it.
func (c *Client) recordRun(ctx context.Context, schedule string, id task.ID) error {
	_, _, err := c.SetSchedule(ctx, schedule, func(s *task.Schedule, exists bool) error {
		if !exists {
			return ErrNoSchedule
		}
		s.Task = id
		return nil
	})
	if errors.Is(err, ErrNoSchedule) { // the schedule was deleted in the meantime
		return nil
	}
	return err
}
