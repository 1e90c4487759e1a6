package records

import (
	"encoding/json"
	"fmt"
	"time"
)

// droppedFailuresPeriod is how long the warning about dropped failures lasts.
const droppedFailuresPeriod = 24 * time.Hour

// DroppedFailures counts the failed tasks, and the tasks that their retries need, that a full history has deleted
// before its age limit.
type DroppedFailures struct {
	Count int       `json:"count"` // the number of such tasks; it resets after 24 hours without a deletion
	Task  string    `json:"task"`  // the task that was deleted last
	At    time.Time `json:"at"`    // when it was deleted, on the server's clock
}

// DroppedFailuresFields holds the field of /history for dropped failures.
//
//mw:record History totals: The data of /history.
type DroppedFailuresFields struct {
	// DroppedFailures describes the failed tasks that the size limits have deleted.
	DroppedFailures DroppedFailures `json:"dropped_failures,omitzero"`
}

// ParseDroppedFailures returns the record in the data of /history, or the zero value.
func ParseDroppedFailures(data []byte) DroppedFailures {
	var f DroppedFailuresFields
	_ = json.Unmarshal(data, &f) // A malformed field counts as absent.
	return f.DroppedFailures
}

// With returns the record after the deletion of one more task.
func (d DroppedFailures) With(task string, now time.Time) DroppedFailures {
	if !d.isRecent(now) {
		d.Count = 0
	}
	return DroppedFailures{Count: d.Count + 1, Task: task, At: now}
}

func (d DroppedFailures) isRecent(now time.Time) bool {
	return d.Count > 0 && now.Sub(d.At) < droppedFailuresPeriod
}

// DroppedFailuresRemedy is the advice that warnings about dropped failures include.
const DroppedFailuresRemedy = `retry the other failures or delete them with "mw rm", or raise --history-tasks and --history-bytes of "mw master"`

// Warning returns the result of [DroppedFailures.Problem] with its remedy.
func (d DroppedFailures) Warning(now time.Time) string {
	if text := d.Problem(now); text != "" {
		return text + "; " + DroppedFailuresRemedy
	}
	return ""
}

// Problem describes recent deletions, and returns "" otherwise.
func (d DroppedFailures) Problem(now time.Time) string {
	if !d.isRecent(now) {
		return ""
	}
	return fmt.Sprintf("old failures exceed their share of the history, so failed tasks or their dependencies were deleted early: %d so far, most recently %.20s",
		d.Count, d.Task)
}
