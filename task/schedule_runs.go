package task

import (
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"time"
)

// maxJitter is the longest [Schedule].Jitter.
const maxJitter = Duration(24 * time.Hour)

// RunAt is like [Schedule.TaskOf], and also records the time for which the run is scheduled. The
// command receives that time with its UTC offset, so pass it in the schedule's time zone. RunAt delays
// the task by a part of the schedule's Jitter, which depends only on the name and the time.
func (s Schedule) RunAt(name string, at time.Time) []byte {
	data := s.TaskOf(name)
	run := struct {
		ScheduledAt time.Time `json:"scheduled_at"`
		Delay       Duration  `json:"delay,omitzero"`
		Requires    []string  `json:"requires,omitempty"`
	}{ScheduledAt: at}
	if s.Jitter > 0 {
		spec, _ := ParseSpec(data) // Validate has checked the spec
		hash := fnv.New64a()
		fmt.Fprint(hash, at.Unix(), name)
		spec.Delay += Duration(time.Duration(hash.Sum64() % uint64(s.Jitter)).Truncate(time.Millisecond))
		run.Delay, run.Requires = spec.Delay, spec.WithRequires().Requires
	}
	return updateJSON(data, run)
}

// Runs returns the tasks to which the Overlap policy applies, oldest first.
func (s Schedule) Runs() []ID {
	if s.Task == "" {
		return nil
	}
	return append(s.Earlier.IDs(), s.Task)
}

// maxAfterSchedules limits [Spec].AfterSchedules.
const maxAfterSchedules = 32

func (s *Spec) validateAfterSchedules() error {
	switch n := len(s.AfterSchedules); {
	case n > 0 && s.Workflow == nil:
		return errors.New("task: spec: only a whole workflow can wait for a schedule")
	case s.WaitTimeout < 0:
		return errors.New("task: spec: wait-timeout must not be negative")
	case s.WaitTimeout > 0 && n == 0:
		return errors.New(`task: spec: wait-timeout limits the wait for another schedule, so it needs "after: schedule=NAME"`)
	case n > maxAfterSchedules:
		return fmt.Errorf("task: spec: the workflow waits for %d schedules, but at most %d are allowed", n, maxAfterSchedules)
	}
	for _, name := range s.AfterSchedules {
		if err := CheckSchedule(name); err != nil {
			return fmt.Errorf("task: spec: after: %w", err)
		}
	}
	return nil
}

// validateRuns checks the jitter, and that every run can create the steps of the given spec.
func (s Schedule) validateRuns(spec Spec) error {
	switch {
	case s.Jitter < 0 || s.Jitter > maxJitter:
		return fmt.Errorf("task: schedule: jitter is %s, must be from 0 to %s", time.Duration(s.Jitter), time.Duration(maxJitter))
	case s.Jitter > 0 && !spec.At.IsZero():
		return errors.New("task: schedule: a task with a start time cannot have jitter")
	case spec.Workflow == nil:
		return nil
	case len(spec.Workflow.Plan) == 0:
		return errors.New("task: schedule: the workflow has no steps")
	case slices.ContainsFunc(spec.Workflow.Plan, func(step Step) bool { return step.Spec.Key != "" }):
		return errors.New("task: schedule: the steps of a recurring workflow cannot have idempotency keys")
	}
	return nil
}
