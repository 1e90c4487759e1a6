package submit

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/task"
)

// Event kinds, used in [Event].Event.
const (
	EventSubmitted = "submitted" // a task was submitted
	EventAssigned  = "assigned"  // a task was assigned to a worker
	EventAttempt   = "attempt"   // an attempt ended, but the task has not finished
	EventEnded     = "ended"     // a task reached its final state
	EventJoined    = "joined"    // a worker registered
	EventLeft      = "left"      // a worker stopped or died; see [Event].Cause
	EventHealth    = "health"    // a worker's health changed; see [Event].Health

	EventInterrupted = "interrupted" // array elements lost their worker, or were stopped by it; see [Event].Elements
	EventRepeated    = "repeated"    // a worker has run interrupted elements again
)

// An Event is a state change of a task or a worker. Its fields have the same names and meanings as
// in the stored records.
type Event struct {
	Cursor Cursor    `json:"cursor"` // position of this event in the stream
	Event  string    `json:"event"`  // the kind of event
	Time   time.Time `json:"time"`   // when the event happened, on the ZooKeeper server's clock if the server recorded it

	Task     task.ID     `json:"task,omitempty"`     // the task's ID; empty in a worker's event
	Name     string      `json:"name,omitempty"`     // task name
	Queue    string      `json:"queue,omitempty"`    // the task's queue
	Worker   string      `json:"worker,omitempty"`   // worker instance
	Slots    int         `json:"slots,omitempty"`    // the worker's slot count
	Status   task.Status `json:"status,omitempty"`   // the task's final status
	Attempts int         `json:"attempts,omitempty"` // number of the last attempt

	Outcome task.Outcome  `json:"outcome,omitempty"` // how the last finished attempt ended
	Exit    int           `json:"exit,omitempty"`    // the last attempt's exit code
	Signal  string        `json:"signal,omitempty"`  // the signal that killed the last attempt
	Error   string        `json:"error,omitempty"`   // the last attempt's error, or the reason for a worker's health
	Again   task.Duration `json:"again,omitzero"`    // the delay before the retry
	Awaits  string        `json:"awaits,omitempty"`  // the journal entry for which the attempt has suspended the task

	// Health is a worker's new state: "healthy", "unhealthy", "suspect" or "quarantined". Error has the reason.
	Health string `json:"health,omitempty"`

	// The following fields are set if a worker left because it died.
	Cause      string `json:"cause,omitempty"`       // why a worker is considered dead: "connection refused" or "session expired"
	Tasks      int    `json:"tasks,omitempty"`       // number of tasks and array ranges taken from the worker
	FirstTasks string `json:"first_tasks,omitempty"` // the first five tasks taken from a dead worker, separated by commas; array ranges have positions
	FirstNames string `json:"first_names,omitempty"` // like FirstTasks, but with element numbers; absent if it has no array range

	// Elements names the array elements that were interrupted or repeated, such as "42.7" or "42.10-20". The outcome of
	// an interruption is "lost" if the worker died.
	Elements string `json:"elements,omitempty"`

	// MayHaveStarted is true if the elements were assigned to a dead worker that did not record their start.
	MayHaveStarted bool `json:"may_have_started,omitempty"`
}

// A Cursor is a position in the event stream. Events are ordered by transaction, and within a
// transaction by task and kind.
type Cursor struct {
	zxid int64    // the transaction's zxid; 0 if only the time is known
	at   int64    // the transaction's time, in Unix milliseconds
	task task.Seq // the task that the event refers to, or the number of a death record
	kind int64    // index in eventKinds
}

// eventKinds defines the order of events for one task or worker within one transaction.
var eventKinds = []string{EventSubmitted, EventJoined, EventAttempt, EventAssigned, EventEnded, EventLeft, EventHealth, EventRepeated, EventInterrupted}

// CursorAt returns the position just before the first event at or after t.
func CursorAt(t time.Time) Cursor { return Cursor{at: t.UnixMilli()} }

const cursorBase = 36

// String encodes the cursor as a short string that [ParseCursor] accepts.
func (c Cursor) String() string {
	var parts []string
	for _, n := range []int64{c.zxid, c.at, int64(c.task), c.kind} {
		parts = append(parts, strconv.FormatInt(n, cursorBase))
	}
	return strings.Join(parts, "-")
}

// ParseCursor parses the output of [Cursor.String].
func ParseCursor(text string) (Cursor, error) {
	var numbers [4]int64
	parts := strings.Split(text, "-")
	ok := len(parts) == len(numbers)
	for i := range min(len(parts), len(numbers)) {
		var err error
		numbers[i], err = strconv.ParseInt(parts[i], cursorBase, 64)
		ok = ok && err == nil && numbers[i] >= 0
	}
	if !ok || numbers[2] > 1<<32-1 {
		return Cursor{}, fmt.Errorf("submit: %.60q is not a valid event cursor", text)
	}
	return Cursor{numbers[0], numbers[1], task.Seq(numbers[2]), numbers[3]}, nil
}

// MarshalText encodes the cursor like [Cursor.String].
func (c Cursor) MarshalText() ([]byte, error) { return []byte(c.String()), nil }

// compare orders cursors by their position in the stream.
func (c Cursor) compare(d Cursor) int {
	if c.zxid == 0 || d.zxid == 0 {
		return cmp.Or(cmp.Compare(c.at, d.at), cmp.Compare(c.zxid, d.zxid), c.task.Compare(d.task), cmp.Compare(c.kind, d.kind))
	}
	return cmp.Or(cmp.Compare(c.zxid, d.zxid), c.task.Compare(d.task), cmp.Compare(c.kind, d.kind))
}
