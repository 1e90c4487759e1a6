package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/internal/store/webhooks"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/timetable"
)

// ErrNoSchedule reports that no schedule has the given name.
var ErrNoSchedule = errors.New("submit: no such schedule")

// A Schedule is the current state of a recurring task.
type Schedule struct {
	Name string
	task.Schedule

	// Err is the reason why the schedule cannot create tasks, or nil.
	Err error

	// PausedByRestore is true while a restore pauses the queue of the schedule's tasks.
	PausedByRestore bool

	// Next lists the upcoming run times, by the service's clock. The first may already be due. Next
	// is empty if the schedule is paused, invalid, or has no future runs.
	Next []time.Time

	// Last is the task that the schedule created most recently. Its ID is empty if no such task
	// exists.
	Last Task
}

// nextTimes is the number of upcoming run times that [Client.Schedule] returns.
const nextTimes = 5

// newSchedule parses a schedule's znode and computes its next run times. It does not set Last.
func newSchedule(name string, data []byte, stat coordinator.Stat, times int) Schedule {
	s := Schedule{Name: name}
	s.Schedule, s.Err = task.ParseSchedule(data)
	table, err := timetable.Parse(s.Cron, s.Zone)
	if s.Err == nil {
		s.Err = err
	}
	if s.Err != nil || s.Paused {
		return s
	}
	at := s.Schedule.Last
	if at.IsZero() {
		at = stat.Mtime
	}
	for range times {
		at, _ = s.Log.Next(table.Next, at)
		if at.IsZero() {
			break
		}
		s.Next = append(s.Next, at)
	}
	return s
}

// Schedules returns all schedules, sorted by name, each with its next run time.
func (c *Client) Schedules(ctx context.Context) (all []Schedule, err error) {
	return fetch(ctx, c, "list schedules", func(s *coordinator.Session) ([]Schedule, error) {
		names, err := listChildren(ctx, s, task.SchedulesPath)
		if err != nil {
			return nil, err
		}
		slices.Sort(names)
		return readSchedules(ctx, s, names, 1)
	})
}

// Schedule returns one schedule with its next five run times. The error wraps [ErrNoSchedule] if
// the schedule does not exist.
func (c *Client) Schedule(ctx context.Context, name string) (Schedule, error) {
	return fetch(ctx, c, fmt.Sprintf("%.100q", name), func(s *coordinator.Session) (Schedule, error) {
		all, err := readSchedules(ctx, s, []string{name}, nextTimes)
		if len(all) == 0 {
			return Schedule{}, cmp.Or(err, ErrNoSchedule)
		}
		return all[0], nil
	})
}

// scheduleRecord reads a schedule's record. A record that is invalid or unreadable is returned as far as it can be
// parsed. The error wraps [ErrNoSchedule] if the schedule does not exist.
func (c *Client) scheduleRecord(ctx context.Context, name string) (task.Schedule, error) {
	return fetch(ctx, c, fmt.Sprintf("%.100q", name), func(s *coordinator.Session) (task.Schedule, error) {
		data, _, err := s.Get(ctx, task.SchedulePath(name))
		if errors.Is(err, coordinator.ErrNoNode) {
			return task.Schedule{}, ErrNoSchedule
		}
		record, _ := task.ParseSchedule(data)
		return record, ignoreUnreadable(err)
	})
}

// readSchedules reads the named schedules and their last tasks. It omits schedules that do not
// exist.
func readSchedules(ctx context.Context, s *coordinator.Session, names []string, times int) ([]Schedule, error) {
	assignments, err := taskstore.AllAssignments(ctx, s)
	if err != nil {
		return nil, err
	}
	all := make([]Schedule, 0, len(names))
	for i, got := range getChildren(ctx, s, task.SchedulesPath, names) {
		switch {
		case got.Err == nil:
			all = append(all, newSchedule(names[i], got.Bytes, got.Stat, times))
		case errors.Is(got.Err, coordinator.ErrNoAuth): // one unreadable schedule must not fail the whole listing
			all = append(all, Schedule{Name: names[i], Err: got.Err})
		case !errors.Is(got.Err, coordinator.ErrNoNode):
			return nil, got.Err
		}
	}
	pause, err := lookup.RestorePause(ctx, s)
	if err != nil {
		return nil, err
	}
	for i := 0; pause != nil && i < len(all); i++ {
		spec, _ := task.ParseSpec([]byte(all[i].Spec)) // An invalid spec is reported by Err.
		all[i].PausedByRestore = pause.Pauses(spec.QueueName())
	}
	var ids []task.ID
	for _, s := range all {
		if s.Task != "" {
			ids = append(ids, s.Task)
		}
	}
	tasks, err := loadTasks(ctx, s, ids, assignments, withLast)
	if err != nil {
		return nil, err
	}
	last := make(map[task.ID]Task, len(tasks))
	for _, t := range tasks {
		last[t.ID] = t
	}
	for i, s := range all {
		all[i].Last = last[s.Task]
	}
	return all, nil
}

// SetSchedule calls the "change" function on a schedule, stores the result, and returns the
// previous value. If the schedule does not exist, SetSchedule creates it, and the function's
// "exists" argument is false. SetSchedule retries until ctx is done, so the function may be called
// several times. It stops if the function returns an error or produces an invalid schedule.
//
// The master applies the change within moments. The error wraps [ErrNotUnderstood] if the master
// lacks a capability that the schedule's spec requires.
func (c *Client) SetSchedule(ctx context.Context, name string, change func(s *task.Schedule, exists bool) error) (before task.Schedule, exists bool, err error) {
	if err := task.CheckSchedule(name); err != nil {
		return before, false, fmt.Errorf("submit: %w", err)
	}
	first := true
	err = c.Update(ctx, []error{errScheduleChanged}, func(s *coordinator.Session) error {
		data, stat, err := s.Get(ctx, task.SchedulePath(name))
		existing := err == nil
		if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
			return err
		}
		now, _ := task.ParseSchedule(data) // an invalid schedule can still be replaced
		if first {
			before, exists, first = now, existing, false
		}
		if existing {
			if err := lookup.SaveImplied(ctx, s, &now, stat); err != nil {
				return err
			}
		}
		if err := change(&now, existing); err != nil {
			return err
		}
		_, parseErr := timetable.Parse(now.Cron, now.Zone)
		if err := cmp.Or(now.Validate(), parseErr); err != nil {
			return err
		}
		spec, _ := task.ParseSpec([]byte(now.Spec))
		if now.Spec != before.Spec {
			if err := checkSizes(&spec); err != nil {
				return err
			}
		}
		if !now.Paused && now.Spec != before.Spec { // A master that lacks a capability would fail every run.
			if _, err := c.checkMasterSupports(ctx, s, spec.Requires); err != nil {
				return err
			}
		}
		if now.Spec != before.Spec {
			if err := c.checkWebhooks(ctx, s, now.Spec); err != nil {
				return err
			}
		}
		updated := now.Update(data)
		if len(now.Spec) > max(smallSchedule, len(before.Spec)) {
			if err := c.creator.checkMemory(ctx, s, len(updated)-len(data)); err != nil {
				return err
			}
		}
		return writeSchedule(ctx, s, name, updated, stat.Version, existing)
	})
	if err != nil {
		err = fmt.Errorf("submit: schedule %s: %w", name, err)
	}
	return before, exists, err
}

// smallSchedule is the size of a spec that is stored even if the memory budget is full. [task.MaxSchedules] bounds
// the total of such specs.
const smallSchedule = 4 << 10

// errScheduleChanged reports that the master or another client changed the schedule after it was
// read.
var errScheduleChanged = errors.New("submit: the schedule was changed concurrently")

// writeSchedule stores a schedule. It also writes the schedule's name to /schedules, which notifies
// the master.
func writeSchedule(ctx context.Context, s *coordinator.Session, name string, data []byte, version int32, exists bool) error {
	write := coordinator.SetOp(task.SchedulePath(name), data, version)
	if !exists {
		names, err := listChildren(ctx, s, task.SchedulesPath)
		if err != nil {
			return err
		}
		if len(names) >= task.MaxSchedules {
			return fmt.Errorf("the maximum of %d schedules has been reached", len(names))
		}
		write = coordinator.CreateOp(task.SchedulePath(name), data, coordinator.Persistent)
	}
	_, err := s.Multi(ctx, write, coordinator.SetOp(task.SchedulesPath, []byte(name), coordinator.AnyVersion))
	if errors.Is(err, coordinator.ErrNoNode) { // no master has created /schedules yet, or the schedule was deleted
		if _, err := s.Create(ctx, task.SchedulesPath, nil, coordinator.Persistent); err != nil && !errors.Is(err, coordinator.ErrNodeExists) {
			return err
		}
		return errScheduleChanged
	}
	if errors.Is(err, coordinator.ErrBadVersion) || errors.Is(err, coordinator.ErrNodeExists) {
		return errScheduleChanged
	}
	return err
}

// DeleteSchedule deletes a schedule. Tasks that the schedule has created are not affected. The
// error wraps [ErrNoSchedule] if the schedule does not exist.
func (c *Client) DeleteSchedule(ctx context.Context, name string) error {
	err := c.deleteZnode(ctx, task.SchedulePath(name), ErrNoSchedule)
	if err != nil {
		return fmt.Errorf("submit: delete schedule %.100q: %w", name, err)
	}
	return nil
}

// A RunningError reports that a run of a schedule is unfinished and the schedule has an overlap
// policy.
type RunningError struct {
	Schedule string
	Task     task.ID
}

func (e *RunningError) Error() string {
	return fmt.Sprintf("submit: %s of the schedule %s has not ended", e.Task, e.Schedule)
}

// RunSchedule submits the schedule's task immediately, in addition to its regular runs. If the
// schedule has an overlap policy and an unfinished run, the error is a *[RunningError].
func (c *Client) RunSchedule(ctx context.Context, name string) (*Handle, error) {
	s, err := c.Schedule(ctx, name)
	if err != nil {
		return nil, err
	}
	return c.SubmitExtraRun(ctx, s, ExtraRun{})
}

// SealSchedule makes the user of an HTTP API request the verified owner of a schedule's tasks. In
// any other context, it returns the schedule unchanged. Only mw's own API server needs to call it.
func (c *Client) SealSchedule(ctx context.Context, name string, s task.Schedule) (task.Schedule, error) {
	who := caller.From(ctx)
	if !who.Verified {
		return s, nil
	}
	if err := s.Validate(); err != nil {
		return s, fmt.Errorf("submit: schedule %s: %w", name, err)
	}
	key, err := c.sealKey(ctx)
	if err != nil {
		return s, err
	}
	return key.SealSchedule(name, s, who.Name, seal.SubmitterFrom(ctx).Token), nil
}

// WebhookStore returns the cluster's allowed hosts and webhook deliveries.
func (c *Client) WebhookStore() webhooks.Store {
	return webhooks.Store{WithSession: c.withSession}
}

// checkWebhooks returns an error unless the cluster can deliver the webhooks of a schedule's spec.
func (c *Client) checkWebhooks(ctx context.Context, s *coordinator.Session, data task.Inline) error {
	spec, _ := task.ParseSpec([]byte(data)) // the schedule has been validated
	hosts := appendWebhookHosts(nil, &spec)
	if len(hosts) == 0 {
		return nil
	}
	return webhooks.CheckAllowed(ctx, s, hosts)
}
