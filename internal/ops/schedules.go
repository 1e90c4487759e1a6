package ops

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// These are the states of a schedule.
const (
	ScheduleActive = "active"
	SchedulePaused = "paused"
	ScheduleBroken = "broken" // The schedule is invalid and creates no tasks.
	ScheduleNever  = "never"  // The schedule has no future run.
)

// ScheduleStatus holds the recorded facts about a schedule. Its JSON form is the released output of "mw cron".
type ScheduleStatus struct {
	Name    string        `json:"name"`              // The schedule's unique name.
	Owner   string        `json:"owner,omitempty"`   // The owner of the schedule and its tasks.
	Cron    string        `json:"cron"`              // A cron expression, or a text such as @every 10m.
	Zone    string        `json:"zone,omitempty"`    // The IANA time zone of the expression.
	Overlap string        `json:"overlap,omitempty"` // What happens while the previous task is unfinished.
	Missed  string        `json:"missed,omitempty"`  // What happens to overdue runs.
	Jitter  task.Duration `json:"jitter,omitzero"`   // The maximum random delay of a run.
	Paused  bool          `json:"paused"`            // The schedule is paused indefinitely.
	Broken  string        `json:"broken,omitempty"`  // Why the schedule is invalid.
	Next    []time.Time   `json:"next"`              // The times of the next runs.
	Last    time.Time     `json:"last,omitzero"`     // The last scheduled time that the master processed.
	Skipped time.Time     `json:"skipped,omitzero"`  // The last scheduled time that created no task.
	Error   string        `json:"error,omitempty"`   // Why the last run could not create its task.
}

// A Schedule is the view of a recurring task.
type Schedule struct {
	ScheduleStatus
	State string `json:"state"` // Whether the schedule submits tasks. With "never", it has no future run.
	// The end of a timed pause. The Next field lists the runs after that time.
	PausedUntil time.Time `json:"paused_until,omitzero"`
	// A restore pauses the schedule, until its queue or the restored cluster is resumed.
	PausedByRestore bool      `json:"paused_by_restore,omitempty"`
	Spec            task.Spec `json:"spec"`           // The task that each run submits.
	Command         string    `json:"command"`        // The task's name and command in one line.
	Task            *Task     `json:"task,omitempty"` // The most recent task, or the run that has resumed or retried it.
	// The steps of the stored workflow. Lists omit them, and only callers who can read the owner's data receive them.
	Steps []StoredStep `json:"steps,omitempty"`
	// The latest 100 scheduled times for which the master submitted no task, newest first. Lists omit them.
	MissedTimes []time.Time `json:"missed_times,omitempty"`
}

func newSchedule(s submit.Schedule) Schedule {
	now := time.Now()
	spec, _ := task.ParseSpec([]byte(s.Spec)) // An invalid spec is already reported by s.Err.
	v := Schedule{
		ScheduleStatus: ScheduleStatus{
			Name: s.Name, Owner: spec.Owner, Cron: s.Cron, Zone: s.Zone, Overlap: s.Overlap, Missed: s.Missed, Jitter: s.Jitter, Paused: s.Paused,
			Next: views(s.Next, time.Time.UTC), Last: s.Schedule.Last.UTC(), Skipped: s.Skipped.UTC(), Error: s.Error,
		},
		State: ScheduleActive, Spec: withoutPlan(spec), Command: workflow.CommandText(spec),
	}
	if spec.Workflow != nil {
		v.Spec.Workflow.Inserted = spec.Workflow.Inserted
	}
	switch {
	case s.Err != nil:
		v.State, v.Broken = ScheduleBroken, s.Err.Error()
	case s.Paused || s.PausedByRestore:
		v.State, v.PausedByRestore = SchedulePaused, s.PausedByRestore
	case len(s.Next) == 0:
		v.State = ScheduleNever
	case v.Last.After(now.Add(time.Minute)): // The margin allows for a server clock that is slightly ahead.
		v.State, v.PausedUntil = SchedulePaused, v.Last
	}
	if s.Last.ID != "" {
		v.Task = new(NewTask(s.Last, now))
	}
	return v
}

// Schedules lists the schedules.
func (d Direct) Schedules(ctx context.Context) ([]Schedule, error) {
	all, err := d.client.Schedules(ctx)
	if err != nil {
		return nil, err
	}
	return d.scheduleViews(ctx, all)
}

// scheduleViews shows each schedule with the run that has resumed or retried its most recent task, if there is one.
func (d Direct) scheduleViews(ctx context.Context, all []submit.Schedule) ([]Schedule, error) {
	newest, err := d.client.Repairer().Newest(ctx, views(all, func(s submit.Schedule) submit.Task { return s.Last }))
	for i, t := range newest {
		all[i].Last = t
	}
	return views(all, newSchedule), err
}

// Schedule returns one schedule. The error wraps [submit.ErrNoSchedule] if it does not exist.
func (d Direct) Schedule(ctx context.Context, name string) (Schedule, error) {
	s, err := d.client.Schedule(ctx, name)
	if err != nil {
		return Schedule{}, err
	}
	one, err := d.scheduleViews(ctx, []submit.Schedule{s})
	v := one[0]
	if spec, invalid := task.ParseSpec([]byte(s.Spec)); invalid == nil && s.Err == nil {
		v.Steps = storedSteps(spec)
	}
	if err == nil {
		v.MissedTimes, err = d.missedTimes(ctx, s)
	}
	return v, err
}

// ScheduleView returns the view of a valid schedule that is not stored, with its steps.
func ScheduleView(name string, s task.Schedule) Schedule {
	v := newSchedule(submit.Schedule{Name: name, Schedule: s})
	spec, _ := task.ParseSpec([]byte(s.Spec))
	v.Steps = storedSteps(spec)
	return v
}

// PutSchedule creates or replaces a schedule. If the schedule is paused, it stays paused.
// PutSchedule returns the previous schedule if its times or its spec were different. See also [CheckScheduleOwner].
func (d Direct) PutSchedule(ctx context.Context, name string, s task.Schedule) (replaced *Schedule, err error) {
	replaced, err = d.storeSchedule(ctx, name, s)
	return replaced, d.audit(ctx, err, "cron add", name, strings.TrimSpace(s.Cron+" "+s.Zone))
}

func (d Direct) storeSchedule(ctx context.Context, name string, s task.Schedule) (replaced *Schedule, err error) {
	s = s.WithOwner(d.client.Caller(ctx).Owner(s.Owner()))
	spec, _ := task.ParseSpec([]byte(s.Spec)) // SetSchedule rejects an invalid spec.
	if err := CheckUpstreams(name, spec); err != nil {
		return nil, err
	}
	if _, err := d.client.Blobs().Retain(ctx, spec); err != nil {
		return nil, err
	}
	if s, err = d.client.SealSchedule(ctx, name, s); err != nil {
		return nil, err
	}
	before, existed, err := d.client.SetSchedule(ctx, name, func(stored *task.Schedule, _ bool) error {
		if err := CheckScheduleOwner(ctx, stored.Owner(), spec.Owner); err != nil {
			return err
		}
		retime(stored, s.Cron, s.Zone)
		s.Last, s.Paused, s.Task, s.Earlier, s.Log = stored.Last, stored.Paused, stored.Task, stored.Earlier, stored.Log
		*stored = s
		return nil
	})
	old, _ := task.ParseSpec([]byte(before.Spec))
	old.Owner = cmp.Or(old.Owner, spec.Owner) // Gaining an owner or a seal is no difference.
	sameSpec := bytes.Equal(seal.Remove(old).Encode(), seal.Remove(spec).Encode())
	sameTimes := before.Cron == s.Cron && before.Zone == s.Zone
	sameRules := before.Overlap == s.Overlap && before.Missed == s.Missed && before.Jitter == s.Jitter
	if err == nil && existed && !(sameSpec && sameTimes && sameRules) {
		replaced = new(ScheduleView(name, before))
	}
	return replaced, err
}

// CheckUpstreams refuses a schedule whose runs would wait for themselves.
func CheckUpstreams(name string, spec task.Spec) error {
	if slices.Contains(spec.AfterSchedules, name) {
		return InvalidError("the schedule " + name + " cannot wait for itself; to wait for its previous run, use overlap queue or an order key")
	}
	return nil
}

// retime sets a schedule's cron expression and time zone. If either changes, the schedule restarts
// from the present, so that no earlier run counts as missed. A timed pause stays in effect.
func retime(s *task.Schedule, cron, zone string) {
	if (s.Cron != cron || s.Zone != zone) && !s.Last.After(time.Now()) {
		s.Last = time.Time{}
	}
	s.Cron, s.Zone = cron, zone
}

// Timing defines when a schedule runs. Nil fields stay unchanged.
type Timing struct {
	Cron    string         `json:"cron"`              // A cron expression, or a text such as @every 10m.
	Zone    string         `json:"zone"`              // The IANA time zone of the expression.
	Overlap *string        `json:"overlap,omitempty"` // What happens while the previous task is unfinished.
	Missed  *string        `json:"missed,omitempty"`  // What happens to overdue runs.
	Jitter  *task.Duration `json:"jitter,omitempty"`  // The maximum random delay of a run.
}

// Reschedule changes the timing of an existing schedule and keeps its spec.
func (d Direct) Reschedule(ctx context.Context, name string, t Timing) error {
	err := d.updateSchedule(ctx, name, func(s *task.Schedule) error {
		if err := CheckScheduleOwner(ctx, s.Owner(), d.client.Caller(ctx).Name); err != nil {
			return err
		}
		retime(s, t.Cron, t.Zone)
		setIf(&s.Overlap, t.Overlap)
		setIf(&s.Missed, t.Missed)
		setIf(&s.Jitter, t.Jitter)
		if err := s.Validate(); err != nil {
			return InvalidError(err.Error())
		}
		return nil
	})
	return d.audit(ctx, err, "cron add", name, settingsText(t))
}

// PauseSchedule pauses a schedule for the given duration, or indefinitely if the duration is zero.
func (d Direct) PauseSchedule(ctx context.Context, name string, duration time.Duration) error {
	err := d.updateSchedule(ctx, name, func(s *task.Schedule) error {
		s.Paused = duration == 0
		if !s.Paused {
			s.Last = time.Now().Add(duration) // Mark all scheduled times until the end of the pause as processed.
		}
		return nil
	})
	detail := ""
	if duration != 0 {
		detail = "for " + duration.String()
	}
	return d.audit(ctx, err, "cron pause", name, detail)
}

// ResumeSchedule ends a pause. Runs that fell into the pause do not count as missed.
func (d Direct) ResumeSchedule(ctx context.Context, name string) error {
	err := d.updateSchedule(ctx, name, func(s *task.Schedule) error {
		if s.Paused || s.Last.After(time.Now()) {
			s.Paused, s.Last = false, time.Time{}
		}
		return nil
	})
	return d.audit(ctx, err, "cron resume", name, "")
}

// DeleteSchedule deletes a schedule. See [submit.Client.DeleteSchedule].
func (d Direct) DeleteSchedule(ctx context.Context, name string) error {
	return d.audit(ctx, d.client.DeleteSchedule(ctx, name), "cron rm", name, "")
}

func (d Direct) updateSchedule(ctx context.Context, name string, update func(*task.Schedule) error) error {
	_, _, err := d.client.SetSchedule(ctx, name, func(s *task.Schedule, exists bool) error {
		if !exists {
			return submit.ErrNoSchedule
		}
		return update(s)
	})
	return err
}

// RunSchedule submits the schedule's task immediately. The params override parameters of its workflow for
// this run. See [submit.Client.SubmitExtraRun].
func (d Direct) RunSchedule(ctx context.Context, name string, params map[string]string) (Ref, error) {
	s, err := d.client.Schedule(ctx, name)
	if err != nil {
		return Ref{}, err
	}
	spec, _ := task.ParseSpec([]byte(s.Spec)) // The submit rejects an invalid spec.
	if _, err := workflow.OverrideParams(spec, params); err != nil {
		return Ref{}, InvalidError(err.Error())
	}
	h, err := d.client.SubmitExtraRun(ctx, s, submit.ExtraRun{Params: params})
	if h != nil {
		_ = d.audit(ctx, nil, "cron run", name, "task "+h.ID().Short())
	}
	return NewRef(h), err
}
