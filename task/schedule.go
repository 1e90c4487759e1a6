package task

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/mwqueue/mw/internal/records"
)

// A Schedule defines a recurring task, which the master submits at the times given by Cron. It is
// the data of the znode at [SchedulePath].
//
//mw:record Schedule: The data of /schedules/<name>.
type Schedule struct {
	Cron string `json:"cron"`           // five fields, six with leading seconds, or a form such as "@daily" or "@every 90s"
	Zone string `json:"zone,omitempty"` // IANA time zone of Cron; empty means UTC

	// Spec is the spec of the tasks, at most [MaxScheduled] and without a key. A workflow must have a plan. The
	// master adds [Spec].Schedule and [Spec].ScheduledAt, and a name if there is none.
	Spec Inline `json:"spec,omitempty"`

	// Overlap is the policy for a run that is due while the previous task is unfinished. [OverlapSkip] drops the
	// run, [OverlapQueue] defers one run until that task finishes, and [OverlapReplace] cancels that task first. By
	// default, both tasks run.
	Overlap string `json:"overlap,omitempty"`

	// Missed is the policy for runs that had no active master within 2 minutes of their due time. [MissedRunOnce],
	// the default, submits one task for all of them, and [MissedSkip] submits none. [MissedAll] submits a task for
	// every due time, also with [OverlapQueue]. It needs the capability "missed_all".
	Missed string `json:"missed,omitempty"`

	// Jitter delays the start of each run by a pseudo-random time of up to this duration, at most one day. It needs
	// the capability "workflow".
	Jitter Duration `json:"jitter,omitzero"`

	Paused bool `json:"paused,omitempty"` // the schedule submits no tasks

	// The master maintains the remaining fields. Last is the latest due time that the master has
	// processed. If Last is zero, the schedule starts from the znode's modification time. When a
	// client changes Cron or Zone, or resumes the schedule, it clears Last so that no run counts as
	// missed. A time in the future pauses the schedule until then.
	Last    time.Time `json:"last,omitzero"`
	Task    ID        `json:"task,omitempty"`   // the most recently submitted task; briefly empty after each submit
	Skipped time.Time `json:"skipped,omitzero"` // the latest due time that was skipped because of the Overlap or Missed policy
	Error   string    `json:"error,omitempty"`  // why no task could be submitted for the due time in the Last field

	// Log records which due times have run and which were missed. The master never submits a task for a due time
	// that the log shows as run, even if Last is earlier.
	Log *records.ScheduleLog `json:"log,omitempty"`

	// Earlier lists the runs before Task that may be unfinished, oldest first. Clients maintain it when
	// they queue runs, and the Overlap policy applies to all of them. With that policy, a client clears Task in the
	// transaction that creates a run, as the master does.
	Earlier IDList `json:"earlier,omitempty"`
}

// The values of [Schedule].Overlap. By default, the tasks run concurrently.
const (
	OverlapSkip    = "skip"    // skip this run
	OverlapQueue   = "queue"   // submit when the previous task finishes; at most one run is queued
	OverlapReplace = "replace" // like OverlapQueue, but also cancel the previous task
)

// The values of [Schedule].Missed. The default is MissedRunOnce.
const (
	MissedRunOnce = "run_once" // submit one task for all missed runs
	MissedSkip    = "skip"     // submit no task for missed runs
	MissedAll     = "all"      // submit one task for each missed run, oldest first
)

const (
	// MaxSchedules is the maximum number of schedules.
	MaxSchedules = 5000

	// MaxScheduled is the maximum size of [Schedule].Spec, in bytes.
	MaxScheduled = 64 << 10
)

// CheckSchedule returns an error if name is not a valid schedule name. The rules are those of
// [CheckQueue].
func CheckSchedule(name string) error {
	if err := checkName(name); err != nil {
		return fmt.Errorf("invalid schedule name %.40q: %w", name, err)
	}
	return nil
}

// ParseSchedule parses the data of a schedule's znode and checks it with [Schedule.Validate].
func ParseSchedule(data []byte) (Schedule, error) {
	var s Schedule
	if !isJSONObject(data) {
		return s, errors.New("task: schedule: not a JSON object")
	}
	if err := json.Unmarshal(data, &s); err != nil {
		return s, fmt.Errorf("task: schedule: %w", err)
	}
	return s, s.Validate()
}

// Validate returns an error if the schedule is invalid. It does not check Cron and Zone; package
// timetable does.
func (s Schedule) Validate() error {
	switch {
	case s.Overlap != "" && s.Overlap != OverlapSkip && s.Overlap != OverlapQueue && s.Overlap != OverlapReplace:
		return fmt.Errorf("task: schedule: overlap is %.40q, must be skip, queue or replace", s.Overlap)
	case s.Missed != "" && s.Missed != MissedRunOnce && s.Missed != MissedSkip && s.Missed != MissedAll:
		return fmt.Errorf("task: schedule: missed is %.40q, must be run_once, skip or all", s.Missed)
	case s.Missed == MissedAll && s.Overlap != "" && s.Overlap != OverlapQueue:
		return fmt.Errorf("task: schedule: overlap %s would drop the runs that missed all submits: use overlap queue", s.Overlap)
	case len(s.Spec) > MaxScheduled:
		return fmt.Errorf("task: schedule: the spec takes %d bytes, but at most %d are allowed", len(s.Spec), MaxScheduled)
	}
	spec, err := ParseSpec([]byte(s.Spec))
	if err == nil && spec.Key != "" {
		err = errors.New("task: schedule: a recurring task cannot have an idempotency key")
	}
	return cmp.Or(err, spec.Validate(), s.validateRuns(spec))
}

// Update encodes s for [ParseSchedule], preserving any unknown fields of the old data.
func (s Schedule) Update(old []byte) []byte {
	return updateJSON(old, s, "cron", "zone", "spec", "overlap", "missed", "jitter", "paused", "last", "task", "skipped", "error", "earlier", "log")
}

// TaskOf returns the encoded spec for one run of the schedule. The argument is the schedule's name,
// which also becomes the task's name if the spec has none.
func (s Schedule) TaskOf(name string) []byte {
	spec, _ := ParseSpec([]byte(s.Spec)) // Validate has checked the spec
	made := struct {
		Schedule string `json:"schedule"`
		Name     string `json:"name"`
	}{name, cmp.Or(spec.Name, name)}
	data := []byte(s.Spec)
	if !isJSONObject(data) {
		data = spec.Encode()
	}
	return updateJSON(data, made)
}
