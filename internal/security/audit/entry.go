// Package audit keeps a bounded log of who changed tasks, schedules and settings.
//
// The process that performs an operation appends the entry and trims the log, so the log needs no
// support from the master.
package audit

import (
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// An Entry records one operation.
type Entry struct {
	Time     time.Time `json:"time,omitzero"`    // On the coordination server's clock.
	User     string    `json:"user,omitempty"`   // Empty if the caller is unknown.
	Token    string    `json:"token,omitempty"`  // The name of the caller's token. Empty without a token, and in the entries of masters before 1.6.0.
	Verified bool      `json:"verified"`         // The name comes from a token. Otherwise the client has only claimed it.
	Action   string    `json:"action"`           // The command that performs the operation, such as "cancel" or "queue set".
	Target   string    `json:"target,omitempty"` // The object of the operation, such as a queue's name.

	// ByTask is the running task that has performed the operation with its attempt's credential. Token then names the
	// token whose rights the task had.
	ByTask task.ID `json:"by_task,omitempty"`

	// Tasks lists the numbers of the affected tasks, as in "7,9-12".
	Tasks string `json:"tasks,omitempty"`

	// Count is the number of affected tasks.
	Count int64 `json:"count,omitempty"`

	// Truncated is true if Tasks was too long, and omits the tasks between its last two ranges.
	Truncated bool `json:"truncated,omitempty"`

	Detail string `json:"detail,omitempty"` // The new settings, or other arguments.
}

// These constants bound the size of an entry.
const (
	maxRanges = 100
	maxText   = 256
)

// These are the actions of temporary hosts.
const (
	TemporaryJoin  = "cluster join --temporary"
	TemporaryLeave = "cluster leave"
)

// These are the actions of a person who signs in or out.
const (
	SignIn  = "sign-in"
	SignOut = "sign-out"
)

// isFrequent reports whether the entry is routine, and must therefore not displace the changes of settings.
func (e Entry) isFrequent() bool {
	isPrivateSecret := strings.HasPrefix(e.Action, "secret ") && e.Target == ""
	isTemporaryHost := e.Action == TemporaryJoin || e.Action == TemporaryLeave
	isSignIn := e.Action == SignIn || e.Action == SignOut
	return e.Count > 0 || isPrivateSecret || isTemporaryHost || isSignIn || strings.HasPrefix(e.Action, "cron ")
}

// ForTasks returns the entry for an action on the given tasks.
func ForTasks(action string, ids ...task.ID) Entry {
	e := Entry{Action: action}
	numbers := make([]uint32, 0, len(ids))
	for _, id := range ids {
		if n, ok := task.ParseSeq(string(id)); ok {
			numbers = append(numbers, uint32(n))
		} else {
			e.Target = string(id)
		}
	}
	set := records.TaskSetOf(numbers)
	if e.Count = set.Len(); len(set) > maxRanges {
		set, e.Truncated = slices.Delete(set, maxRanges-1, len(set)-1), true
	}
	text, _ := set.MarshalText() // cannot fail
	e.Tasks = string(text)
	return e
}

// mayConcern reports whether the entry lists the task, or may have omitted it.
func (e Entry) mayConcern(id task.ID) bool {
	var set records.TaskSet
	n, ok := task.ParseSeq(string(id))
	if !ok || set.UnmarshalText([]byte(e.Tasks)) != nil {
		return false
	}
	if last := len(set) - 1; e.Truncated && last > 0 {
		set[last].First = set[last-1].Last + 1
	}
	return set.Has(uint32(n))
}

// shorten limits a text to about maxText bytes.
func shorten(text string) string {
	if len(text) <= maxText {
		return text
	}
	return strings.ToValidUTF8(text[:maxText], "") + "…"
}

// A Query selects entries. Its fields are optional.
type Query struct {
	User  string    `json:"user,omitempty"`
	Task  task.ID   `json:"task,omitempty"`
	Since time.Time `json:"since,omitzero"`
	Limit int       `json:"limit,omitempty"` // Return only this many of the newest matches.
}

func (q Query) matches(e Entry) bool {
	return (q.User == "" || e.User == q.User) && (q.Task == "" || e.mayConcern(q.Task)) && !e.Time.Before(q.Since)
}
