package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/timetable"
)

func (s *Server) routeSchedules() {
	handle(s, api.ListSchedules, func(c *call, ctx context.Context, _ api.None) (api.Schedules, error) {
		all, err := c.queue.Schedules(ctx)
		for i := range all {
			all[i] = c.redactSchedule(all[i])
		}
		return api.Schedules{Schedules: all}, err
	})
	handle(s, api.GetSchedule, func(c *call, ctx context.Context, in api.Name) (ops.Schedule, error) {
		schedule, err := c.queue.Schedule(ctx, in.Name)
		return c.redactSchedule(schedule), err
	})
	handle(s, api.PutSchedule, (*call).putSchedule)
	handle(s, api.Reschedule, func(c *call, ctx context.Context, in api.Named[ops.Timing]) (api.None, error) {
		if _, err := timetable.Parse(in.Body.Cron, in.Body.Zone); err != nil {
			return acknowledge(invalid(err))
		}
		return acknowledge(forbidOtherOwner(c.queue.Reschedule(ctx, in.Name, in.Body)))
	})
	handle(s, api.PauseSchedule, func(c *call, ctx context.Context, in api.Named[api.Pause]) (api.None, error) {
		return acknowledge(c.queue.PauseSchedule(ctx, in.Name, time.Duration(in.Body.For)))
	})
	handle(s, api.ResumeSchedule, byName(s.queue.ResumeSchedule))
	handle(s, api.RunSchedule, func(c *call, ctx context.Context, in api.Named[api.ExtraRun]) (ops.Ref, error) {
		params := make(map[string]string)
		for name, value := range in.Body.Params {
			params[name] = string(value)
		}
		return c.queue.RunSchedule(ctx, in.Name, params)
	})
	handleStream(s, api.Backfill, func(c *call, ctx context.Context, in api.Named[ops.Backfill], send func(ops.BackfillRun) error) (api.None, error) {
		return acknowledge(c.queue.Backfill(ctx, in.Name, in.Body, send))
	})
	handle(s, api.DeleteSchedule, byName(s.queue.DeleteSchedule))
}

// checkScheduleOwner returns an error if the schedule exists and the caller may not change it.
func (c *call) checkScheduleOwner(ctx context.Context, name string) error {
	if err := task.CheckSchedule(name); err != nil {
		return invalid(err)
	}
	s, err := c.queue.Schedule(ctx, name)
	switch {
	case errors.Is(err, submit.ErrNoSchedule):
		return nil
	case err == nil && !c.caller.Owns(s.Spec.Owner):
		return fmt.Errorf("%w; all owners share one set of schedule names", c.notOwner("the schedule "+name, s.Spec.Owner))
	}
	return err
}

// maxSchedules is the number of schedules that one owner can create through the API.
const maxSchedules = 1000

// checkScheduleCount returns an error if the schedule is new and the caller has too many schedules.
func (c *call) checkScheduleCount(ctx context.Context, name string) error {
	s, err := c.sessions.Session(ctx)
	if err != nil {
		return err
	}
	names, _, err := s.Children(ctx, task.SchedulesPath)
	if errors.Is(err, coordinator.ErrNoNode) || err == nil && (len(names) < maxSchedules || slices.Contains(names, name)) {
		return nil
	}
	own := 0
	for batch := range slices.Chunk(names, 100) {
		for i, name := range batch {
			batch[i] = task.SchedulesPath + "/" + name
		}
		for _, got := range s.GetEach(ctx, batch) {
			if got.Err != nil && !errors.Is(got.Err, coordinator.ErrNoNode) {
				return got.Err
			}
			var schedule task.Schedule
			_ = json.Unmarshal(got.Bytes, &schedule) // A malformed schedule has no owner.
			if schedule.Owner() == c.caller.Owner {
				own++
			}
		}
	}
	if own >= maxSchedules {
		return fmt.Errorf("%w: %s has %d schedules; remove a schedule first", api.ErrTooMany, c.caller.Owner, own)
	}
	return err
}

func (c *call) putSchedule(ctx context.Context, in api.Named[api.ScheduleRequest]) (out api.Replaced, err error) {
	var spec task.Spec
	switch request := in.Body; {
	case (request.Task == nil) == (request.Spec == nil) != (request.Workflow != nil) || request.Task != nil && request.Spec != nil:
		return out, invalidf(`give exactly one of "task", "workflow" and "spec"`)
	case request.Workflow != nil:
		if spec, err = c.parseWorkflow(ctx, *request.Workflow, true); err != nil {
			return out, err
		}
	case request.Spec != nil:
		spec = *request.Spec
	default:
		m, err := c.parseTask(ctx, *request.Task)
		if err != nil {
			return out, err
		}
		spec = workflow.Recurring(m.Spec, m.Elements.Values, m.Elements.Chosen)
	}
	if err := c.admitSpec(ctx, &spec); err != nil {
		return out, err
	}
	s := task.Schedule{
		Cron: strings.Join(strings.Fields(in.Body.Cron), " "), Zone: in.Body.Zone, Overlap: in.Body.Overlap, Missed: in.Body.Missed,
		Jitter: task.Duration(in.Body.Jitter), Spec: task.Inline(spec.WithRequires().Encode()),
	}
	if _, err := timetable.Parse(s.Cron, s.Zone); err != nil {
		return out, invalid(err)
	}
	if err := s.Validate(); err != nil {
		return out, invalid(err)
	}
	c.puttingSchedule.Lock() // Concurrent requests must not exceed the limit together.
	defer c.puttingSchedule.Unlock()
	if err := c.checkScheduleOwner(ctx, in.Name); err != nil { // The name may have been taken while the body arrived.
		return out, err
	}
	if err := c.checkScheduleCount(ctx, in.Name); err != nil {
		return out, err
	}
	if out.Replaced, err = c.queue.PutSchedule(ctx, in.Name, s); out.Replaced != nil {
		*out.Replaced = c.redactSchedule(*out.Replaced)
	}
	return out, forbidOtherOwner(err)
}

// forbidOtherOwner converts the error of a write whose name another owner has taken since [call.checkScheduleOwner].
func forbidOtherOwner(err error) error {
	if errors.Is(err, ops.ErrOtherOwner) {
		return forbidden(err)
	}
	return err
}
