// Package journal holds the records and rules of durable functions. It does no I/O; package durable stores the records.
//
// A durable function restarts from the top in every attempt. Each step, sleep and receive has a [Key], under which the
// task's journal stores an [Entry]. A [Run] replays the stored entries, and passes the other calls to its [Store].
package journal

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/mwqueue/mw/task"
)

// These are the limits of one task.
const (
	MaxEntries  = 10_000
	MaxBytes    = 16 << 20 // of all entries, without their blobs
	MaxValue    = 16 << 20
	MaxInline   = 4 << 10 // A larger value goes to the blob store, if there is one.
	MaxName     = 200
	MaxError    = 2 << 10
	MaxUnread   = 1000
	MaxMessages = 10_000
	MaxWait     = 100 * year
)

const (
	year = 365 * 24 * time.Hour

	// Indefinite is the delay of a task that waits without a timeout. Afterwards, the task suspends itself again.
	Indefinite = 10 * year

	// Capability advertises that a master wakes a task when a message arrives.
	Capability = "messages"
)

var (
	// ErrRefused matches the errors of requests that cannot succeed when they are repeated.
	ErrRefused = errors.New("the journal has refused the request")

	// ErrStale means that the attempt has lost its assignment.
	ErrStale = errors.New("the task was cancelled or reassigned, so this attempt cannot use its journal")

	// ErrNotSuspended means that a task has no wait to skip.
	ErrNotSuspended = errors.New("the task is neither sleeping nor waiting for a message")

	// ErrNested rejects a call inside a step. A replay would skip the call, and so shift the counter of its name.
	ErrNested = Refusef("a step cannot contain a step, a sleep or a receive: move the inner call out of the step")
)

type refusal string

func (r refusal) Error() string { return string(r) }

func (refusal) Is(target error) bool { return target == ErrRefused }

// Refusef returns an error that matches [ErrRefused].
func Refusef(format string, args ...any) error { return refusal(fmt.Sprintf(format, args...)) }

// These are the kinds of entries.
const (
	Step    = "step"
	Sleep   = "sleep"
	Receive = "receive"
)

// A Key identifies one call of a durable function in all of its attempts.
type Key struct {
	Kind string `json:"kind"` // One of step, sleep and receive.
	Name string `json:"name"` // The name of the step or sleep, or the topic.
	N    int    `json:"n"`    // The number of the call among the attempt's calls with this kind and name, from 1.
}

// String returns the key in the format of [task.Attempt].Awaits.
func (k Key) String() string { return k.Kind + ":" + k.Name + "#" + strconv.Itoa(k.N) }

// ParseKey is the inverse of [Key.String].
func ParseKey(text string) (k Key, ok bool) {
	kind, rest, _ := strings.Cut(text, ":")
	at := strings.LastIndexByte(rest, '#')
	if at < 0 {
		return k, false
	}
	n, _ := strconv.Atoi(rest[at+1:])
	k = Key{kind, rest[:at], n}
	return k, k.check() == nil && k.String() == text
}

// Label describes the key for people.
func (k Key) Label() string {
	if k.N > 1 {
		return fmt.Sprintf("%s %q #%d", k.Kind, k.Name, k.N)
	}
	return fmt.Sprintf("%s %q", k.Kind, k.Name)
}

// WaitText describes the value of [task.Attempt].Awaits for people.
func WaitText(awaits string) string {
	k, _ := ParseKey(awaits)
	if k.Kind == Receive {
		return fmt.Sprintf("waiting for a message on %q", k.Name)
	}
	return fmt.Sprintf("sleeping in %q", k.Name)
}

// WaitsForever reports whether an attempt has suspended its task without a deadline.
func WaitsForever(a *task.Attempt) bool {
	return a.Awaits != "" && time.Duration(a.Again) == Indefinite
}

func (k Key) check() error {
	switch {
	case k.Kind != Step && k.Kind != Sleep && k.Kind != Receive:
		return Refusef("invalid kind %.40q: use step, sleep or receive", k.Kind)
	case k.N < 1:
		return Refusef("n is %d, but calls are counted from 1", k.N)
	}
	return CheckName(k.Name)
}

// CheckName returns an error unless the text is a valid name or topic.
func CheckName(name string) error {
	if name == "" || len(name) > MaxName || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) {
		return Refusef("invalid name or topic %.40q: use 1 to %d bytes of UTF-8 without control characters", name, MaxName)
	}
	return nil
}

// Content is a step's result or a message.
type Content struct {
	Value  task.Tail `json:"value,omitempty"`  // The step's result, or the message.
	Bytes  int       `json:"bytes,omitempty"`  // The size of the whole value.
	Blob   string    `json:"blob,omitempty"`   // The value's key in the blob store. Lists omit such a value.
	Masked bool      `json:"masked,omitempty"` // The value of a secret was replaced.
}

// A Failure describes a step that has failed. Its entry is not done, so a result can replace it.
type Failure struct {
	Failed bool   `json:"failed,omitempty"` // The step has failed. A replay repeats the error instead of running the step.
	Error  string `json:"error,omitempty"`  // The error of the failed step.
	Rerun  bool   `json:"rerun,omitempty"`  // The failed step runs again, because it has also failed the attempt.
}

// An Entry is the stored state of one call.
type Entry struct {
	Key
	Content
	Failure
	Done     bool      `json:"done"`                // False for a failed step, and while the task sleeps or waits for a message.
	TimedOut bool      `json:"timed_out,omitempty"` // No message arrived before the deadline.
	At       time.Time `json:"at,omitzero"`         // When the entry was last written, in server time.
	Until    time.Time `json:"until,omitzero"`      // The deadline of a sleep or a receive, in server time.

	Command string `json:"command,omitempty"` // A digest of the command of "mw step".
}

// IsDue reports whether the entry's deadline has passed at the given time.
func (e *Entry) IsDue(at time.Time) bool { return !e.Until.IsZero() && !at.Before(e.Until) }

// A Listing describes a task's journal and mailbox.
type Listing struct {
	Entries []Entry `json:"entries"`          // Oldest first.
	Unread  int     `json:"unread,omitempty"` // The number of messages that the task has not received.

	UnreadTopics []string `json:"unread_topics,omitempty"` // Up to 10 topics of the unread messages.
}

// Progress describes the earlier runs of a durable function, so that an attempt can find their children and messages.
type Progress struct {
	Origin  string `json:"origin,omitempty"`  // The idempotency key of the task that wrote the first entry.
	Waiting bool   `json:"waiting,omitempty"` // The last sleep or receive is not done, so the attempt is a replay up to it.
}

// A Request stores a step's outcome, or begins or continues a wait. It has no effect on an entry that is done.
type Request struct {
	Key
	Failure
	Value   []byte
	Seconds *float64 // the duration of a sleep, or the optional timeout of a receive
	Command string   // see [Entry]
}

// Check returns an error if the request is malformed.
func (r *Request) Check() error {
	switch err := r.check(); {
	case err != nil:
		return err
	case r.Kind == Sleep && r.Seconds == nil:
		return Refusef("a sleep needs a duration in seconds")
	case r.Seconds != nil && *r.Seconds > MaxWait.Seconds():
		return Refusef("a sleep or a timeout can be at most 100 years")
	case r.Rerun && !r.Failed, r.Failed && len(r.Value) > 0:
		return Refusef("a step has either a value or failed, and rerun needs failed")
	case r.Kind != Step && (len(r.Value) > 0 || r.Failed):
		return Refusef("only a step has a value or a failure")
	}
	return nil
}

// A Reply is the result of a [Request].
type Reply struct {
	Entry
	Awaits     string  `json:"awaits,omitempty"`      // Set for a wait that is not done. The job must stop, and report this text.
	RetryAfter float64 `json:"retry_after,omitempty"` // The delay for that report, in seconds.
}

// Suspension returns the reply for an entry that is not done.
func (e *Entry) Suspension(now time.Time) Reply {
	delay := Indefinite
	if !e.Until.IsZero() {
		delay = e.Until.Sub(now)
	}
	return Reply{*e, e.Key.String(), delay.Seconds()}
}

// Duration converts seconds. It treats a negative number as 0.
func Duration(seconds float64) time.Duration {
	return time.Duration(max(0, seconds) * float64(time.Second)).Round(time.Millisecond)
}

// Of returns the ID under which a task's journal and messages are stored.
func Of(id task.ID, spec *task.Spec) task.ID {
	if _, ok := spec.Journal.Seq(); ok {
		return spec.Journal
	}
	return id
}
