package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/ctxtime"
	"github.com/mwqueue/mw/task"
)

// What an [Event] tells.
const (
	EventSubmitted = "submitted" // a task came
	EventAssigned  = "assigned"  // a worker was given a task
	EventAttempt   = "attempt"   // one has ended, and its task has not
	EventEnded     = "ended"     // a task has its final state
	EventJoined    = "joined"    // a worker has registered
	EventLeft      = "left"      // its registration is gone
)

// An Event is one thing that happened to a task or a worker. Its fields have the names and the
// meaning that they have in the records of the tree.
type Event struct {
	Cursor Cursor    `json:"cursor"` // of this event
	Event  string    `json:"event"`
	Time   time.Time `json:"time"` // by the service's clock

	Task     task.ID     `json:"task,omitempty"`
	Name     string      `json:"name,omitempty"`     // of the task
	Queue    string      `json:"queue,omitempty"`    // of the task
	Worker   string      `json:"worker,omitempty"`   // instance
	Slots    int         `json:"slots,omitempty"`    // of the worker
	Status   task.Status `json:"status,omitempty"`   // of the task
	Attempts int         `json:"attempts,omitempty"` // number of the last

	// These are of the last attempt, once it has ended.
	Outcome task.Outcome  `json:"outcome,omitempty"`
	Exit    int           `json:"exit,omitempty"`
	Signal  string        `json:"signal,omitempty"`
	Error   string        `json:"error,omitempty"`
	Again   task.Duration `json:"again,omitzero"`
}

// A Cursor is the place of an event among all others. They are ordered by the transactions that
// wrote them, and within one by task and kind.
type Cursor struct {
	zxid int64    // of the transaction; 0: only the time is known
	at   int64    // its time, in Unix milliseconds
	task task.Seq // that it is about
	kind int64    // index in eventKinds
}

// eventKinds is the order of events about one task, or one worker, in one transaction.
var eventKinds = []string{EventSubmitted, EventJoined, EventAttempt, EventAssigned, EventEnded, EventLeft}

// CursorAt returns the place before the first event at that time or later.
func CursorAt(t time.Time) Cursor { return Cursor{at: t.UnixMilli()} }

const cursorBase = 36

// String returns the cursor as a short text for [ParseCursor].
func (c Cursor) String() string {
	var parts []string
	for _, n := range []int64{c.zxid, c.at, int64(c.task), c.kind} {
		parts = append(parts, strconv.FormatInt(n, cursorBase))
	}
	return strings.Join(parts, "-")
}

// ParseCursor reads the text of a cursor.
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
		return Cursor{}, fmt.Errorf("submit: %.60q is no cursor of an event", text)
	}
	return Cursor{numbers[0], numbers[1], task.Seq(numbers[2]), numbers[3]}, nil
}

// MarshalText returns the cursor's text.
func (c Cursor) MarshalText() ([]byte, error) { return []byte(c.String()), nil }

// compare orders events.
func (c Cursor) compare(d Cursor) int {
	if c.zxid == 0 || d.zxid == 0 {
		return cmp.Or(cmp.Compare(c.at, d.at), cmp.Compare(c.zxid, d.zxid), cmp.Compare(c.task, d.task), cmp.Compare(c.kind, d.kind))
	}
	return cmp.Or(cmp.Compare(c.zxid, d.zxid), cmp.Compare(c.task, d.task), cmp.Compare(c.kind, d.kind))
}

const (
	// eventsEvery is how often the tree is looked at for events while there are none.
	eventsEvery = 500 * time.Millisecond

	// endsPatience is how long a look at what has happened waits for a master.
	endsPatience = 5 * time.Second
)

// Events returns what has happened since a cursor, in order. With follow it goes on with what
// happens, until ctx ends; without, it ends with what had happened when it was called. An error
// comes last.
//
// No end of a task is missing that is in the tree or in the history, and none comes twice, also if
// the caller was away for long. Of what else has happened, some may be missing:
//
//   - the submission of a task that is in the history by now
//   - what came and went while nobody followed, or within half a second: that a worker joined and
//     left, was given a task, or made an attempt after which the task runs again
//   - a status that somebody wrote by hand for a task that no worker had
//
// It takes the master's word for which tasks have ended, and reads only these and what is new,
// however many wait. While there is no master, or a new one still looks what has ended, events
// come late.
func (c *Client) Events(ctx context.Context, since Cursor, follow bool) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		l := newEventLog(c, since)
		began, until := time.Now(), int64(0) // until: the last transaction before the call
		for {
			var events []Event
			err := c.with(ctx, func(s *coordinator.Session) (err error) {
				events, err = l.look(ctx, s)
				return err
			})
			settled := !errors.Is(err, errNoEnds)
			if err != nil && (settled || !follow && time.Since(began) > endsPatience) {
				yield(Event{}, fmt.Errorf("submit: look for events: %w", err))
				return
			}
			for _, e := range events {
				if !yield(e, nil) {
					return
				}
			}
			if settled && until == 0 {
				until = l.seen
			}
			switch {
			case settled && !follow && l.told >= until:
				return
			case settled && l.told < l.seen:
				continue
			}
			if ctxtime.Sleep(ctx, eventsEvery) != nil {
				yield(Event{}, context.Cause(ctx))
				return
			}
		}
	}
}

// errNoEnds: there is no master that could say which tasks have ended.
var errNoEnds = errors.New("no master says which tasks have ended")
