package mw

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/sys/hostinfo"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// Times specifies when a schedule submits tasks. Create it with [Cron].
type Times struct {
	cron string
	zone *time.Location
}

// Cron returns the times that match a cron expression in a time zone. For example, "0 3 * * *" is
// every day at 03:00, and "@every 90s" is every 90 seconds. Masters look the zone up by name, so
// use time.UTC or a result of time.LoadLocation, not time.Local. A time.FixedZone must be a whole
// number of hours from UTC.
func Cron(expression string, zone *time.Location) Times { return Times{expression, zone} }

// scheduleSettings holds the values that the options of a schedule modify.
type scheduleSettings struct {
	task.Schedule
	anyOwner bool
}

// NoOverlap makes a schedule skip a run while its previous task is unfinished. It is valid only in
// [Kind.Schedule] and [Workflow.Schedule].
func NoOverlap() Option {
	return Option{func(s *settings) error {
		if s.schedule == nil {
			return errors.New("NoOverlap is valid only in Schedule")
		}
		s.schedule.Overlap = task.OverlapSkip
		return nil
	}}
}

// RunMissed makes a schedule submit a task for every time that an outage has missed, oldest first. By
// default, one task covers them all. Together with [NoOverlap], each run waits for the previous run, and none is
// skipped. It is valid only in [Kind.Schedule] and [Workflow.Schedule].
func RunMissed() Option {
	return Option{func(s *settings) error {
		if s.schedule == nil {
			return errors.New("RunMissed is valid only in Schedule")
		}
		s.schedule.Missed = task.MissedAll
		return nil
	}}
}

// AnyOwner lets a client that is connected directly replace the schedule of another owner. The schedule then belongs to
// the client's owner. With a token, only an administrator can replace such a schedule, even with this option. It is valid
// only in [Kind.Schedule] and [Workflow.Schedule].
func AnyOwner() Option {
	return Option{func(s *settings) error {
		if s.schedule == nil {
			return errors.New("AnyOwner is valid only in Schedule")
		}
		s.schedule.anyOwner = true
		return nil
	}}
}

// ErrNoSchedule means that no schedule has the given name.
var ErrNoSchedule = submit.ErrNoSchedule

// Schedule creates or replaces the named schedule for a recurring task. The master submits the
// tasks, so the calling program does not have to keep running.
//
// If a schedule is replaced and its times are unchanged, its next run stays the same, so a program
// can call Schedule at every start. Use "mw cron" to list, pause and delete schedules. Another owner's
// schedule is not replaced; see [AnyOwner].
func (k *Kind[A, R]) Schedule(ctx context.Context, c *Client, name string, times Times, args A, options ...Option) error {
	var schedule scheduleSettings
	spec, err := k.specOf(args, options, settings{schedule: &schedule})
	if err != nil {
		return err
	}
	return c.setSchedule(ctx, name, times, schedule, spec)
}

func (c *Client) setSchedule(ctx context.Context, name string, times Times, s scheduleSettings, spec task.Spec) (err error) {
	schedule := s.Schedule
	schedule.Cron = times.cron
	if times.zone == time.Local && times.zone != time.UTC {
		return fmt.Errorf("mw: schedule %s: time.Local differs between machines: use time.LoadLocation to name a time zone", name)
	}
	if times.zone != nil {
		if schedule.Zone, err = hostinfo.ZoneName(times.zone, time.Now()); err != nil {
			return fmt.Errorf("mw: schedule %s: %w: use time.LoadLocation", name, err)
		}
	}
	if schedule.Missed == task.MissedAll && schedule.Overlap != "" {
		schedule.Overlap = task.OverlapQueue
	}
	schedule.Spec = task.Inline(spec.WithRequires().Encode())
	if s.anyOwner {
		ctx = ops.WithAnyOwner(ctx)
	}
	if _, err := c.conn.Queue(ctx).PutSchedule(ctx, name, schedule); errors.Is(err, ops.ErrOtherOwner) {
		return fmt.Errorf("mw: %w: pass the option AnyOwner to replace it, or choose another name", err)
	} else if err != nil {
		return fmt.Errorf("mw: %w", err)
	}
	return nil
}

// DeleteSchedule deletes a schedule. Tasks that the schedule has already submitted are not
// affected. The error wraps [ErrNoSchedule] if the schedule does not exist.
func (c *Client) DeleteSchedule(ctx context.Context, name string) error {
	if err := c.conn.Lookups(ctx).DeleteSchedule(ctx, name); err != nil {
		return fmt.Errorf("mw: %w", err)
	}
	return nil
}
