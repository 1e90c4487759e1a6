package task

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// Debounce sets what a submit does if an unfinished task holds its unique key. If that task is running,
// the new task becomes its successor, and starts after it has finished. If that task is waiting, the
// submit returns it, unless Replace is set.
type Debounce struct {
	// Replace makes the new task replace the waiting task, which ends as [StatusCancelled].
	Replace bool `json:"replace,omitempty"`

	// MaxDelay limits how long a series of replacements can postpone the start. It is measured from
	// the creation of the first task in the series. Default: no limit.
	MaxDelay Duration `json:"max_delay,omitzero"`

	// The client fills in the remaining fields when it submits the task.

	// Follows lists the earlier holders of the key that were unfinished, oldest first and at most [MaxFollows]. The
	// task waits for them to finish in any state. The client fills in this field and the next three when it submits
	// the task.
	Follows []ID `json:"follows,omitempty"`

	// Replaces lists the tasks in Follows that the master cancels if they are waiting. It omits the first task if
	// that task has started or its maximum delay is over.
	Replaces []ID `json:"replaces,omitempty"`

	Since time.Time `json:"since,omitzero"` // the creation of the first task in the series; zero in that task
	By    string    `json:"by,omitempty"`   // a random token, which identifies the task after a lost reply
}

// MaxFollows is the maximum length of [Debounce].Follows.
const MaxFollows = 100

// Deadline returns the time beyond which replacements cannot postpone the task, given the task's
// creation time. It returns the zero time if there is no such limit, or if d is nil.
func (d *Debounce) Deadline(created time.Time) time.Time {
	switch {
	case d == nil || d.MaxDelay == 0:
		return time.Time{}
	case d.Since.IsZero():
		return created.Add(time.Duration(d.MaxDelay))
	}
	return d.Since.Add(time.Duration(d.MaxDelay))
}

func (s *Spec) validateDebounce() error {
	d := s.Debounce
	switch {
	case d == nil:
		return nil
	case !s.Unique || !HasKeyNode(s.Key) || s.KeyFor != 0:
		return errors.New("task: spec: debounce requires a unique key, without key_for")
	case s.Control != "" || s.HeldWith != "":
		return errors.New("task: spec: debounce is not supported within a group or workflow: set it on the whole workflow")
	case d.MaxDelay < 0 || d.MaxDelay > 0 && !d.Replace:
		return errors.New("task: spec: debounce: max_delay requires replace, and must not be negative")
	case d.MaxDelay > 0 && d.MaxDelay < s.Delay:
		return fmt.Errorf("task: spec: debounce: max_delay is %s, which is less than the delay of %s", time.Duration(d.MaxDelay), time.Duration(s.Delay))
	case len(d.Follows) > MaxFollows || len(d.Replaces) > len(d.Follows):
		return fmt.Errorf("task: spec: debounce: follows can list at most %d tasks, and must include those in replaces", MaxFollows)
	}
	for _, id := range slices.Concat(d.Follows, d.Replaces) {
		if _, ok := ParseSeq(string(id)); !ok || !slices.Contains(d.Follows, id) {
			return fmt.Errorf("task: spec: debounce: %.40q is not a task ID, or is missing from follows", string(id))
		}
	}
	return nil
}
