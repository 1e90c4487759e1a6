package client

import (
	"context"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/task"
)

// Schedules implements [ops.Schedules].
func (c *Client) Schedules(ctx context.Context) ([]ops.Schedule, error) {
	out, err := call(ctx, c, api.ListSchedules, api.None{})
	return out.Schedules, err
}

// Schedule implements [ops.Schedules].
func (c *Client) Schedule(ctx context.Context, name string) (ops.Schedule, error) {
	return call(ctx, c, api.GetSchedule, api.Name{Name: name})
}

// PutSchedule implements [ops.Schedules].
func (c *Client) PutSchedule(ctx context.Context, name string, s task.Schedule) (*ops.Schedule, error) {
	spec, err := task.ParseSpec([]byte(s.Spec))
	if err != nil {
		return nil, err
	}
	out, err := call(ctx, c, api.PutSchedule, named(name, api.ScheduleRequest{Cron: s.Cron, Zone: s.Zone, Overlap: s.Overlap, Missed: s.Missed, Jitter: api.Duration(s.Jitter), Spec: &spec}))
	return out.Replaced, err
}

// Reschedule implements [ops.Schedules].
func (c *Client) Reschedule(ctx context.Context, name string, t ops.Timing) error {
	return do(ctx, c, api.Reschedule, named(name, t))
}

// PauseSchedule implements [ops.Schedules].
func (c *Client) PauseSchedule(ctx context.Context, name string, duration time.Duration) error {
	return do(ctx, c, api.PauseSchedule, named(name, api.Pause{For: api.Duration(duration)}))
}

// ResumeSchedule implements [ops.Schedules].
func (c *Client) ResumeSchedule(ctx context.Context, name string) error {
	return do(ctx, c, api.ResumeSchedule, api.Name{Name: name})
}

// RunSchedule implements [ops.Schedules].
func (c *Client) RunSchedule(ctx context.Context, name string, params map[string]string) (ops.Ref, error) {
	run := api.ExtraRun{Params: make(map[string]api.Text)}
	for param, value := range params {
		run.Params[param] = api.Text(value)
	}
	return call(ctx, c, api.RunSchedule, named(name, run))
}

// Backfill implements [ops.Schedules].
func (c *Client) Backfill(ctx context.Context, name string, b ops.Backfill, report func(ops.BackfillRun) error) error {
	_, err := stream(ctx, c, api.Backfill, fixed(named(name, b)), report)
	return err
}

// DeleteSchedule implements [ops.Schedules].
func (c *Client) DeleteSchedule(ctx context.Context, name string) error {
	return do(ctx, c, api.DeleteSchedule, api.Name{Name: name})
}
