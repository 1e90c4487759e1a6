package records

import (
	"encoding/json"
	"fmt"
	"time"
)

// This file records that a full history has released an idempotency key early. A repeated submit with that key
// would run its task again, so "mw status" warns about the release.

// EarlyKeyPeriod is the lifetime below which a release is early. It is also how long the warning lasts.
const EarlyKeyPeriod = 24 * time.Hour

// An EarlyKeyRelease describes the latest early release. Its times are on the server's clock.
type EarlyKeyRelease struct {
	Task  string    `json:"task"`  // the task whose key was released
	Ended time.Time `json:"ended"` // when it finished
	At    time.Time `json:"at"`    // when the key was released
}

// EarlyKeyFields holds this package's part of the data of /history.
//
//mw:record History totals: The data of /history.
type EarlyKeyFields struct {
	// EarlyKey describes the latest task whose plain idempotency key the size limits have released within a day of
	// its end.
	EarlyKey EarlyKeyRelease `json:"early_key,omitzero"`
}

// ParseEarlyKey returns the release in the data of /history, or the zero value.
func ParseEarlyKey(data []byte) EarlyKeyRelease {
	var f EarlyKeyFields
	_ = json.Unmarshal(data, &f) // A malformed field counts as absent.
	return f.EarlyKey
}

// EarlyKeyRemedy is the advice that warnings about an early release include.
const EarlyKeyRemedy = `submit with --key-for, or raise --history-tasks and --history-bytes of "mw master"`

// Warning returns the result of [EarlyKeyRelease.Problem] with its remedy.
func (r EarlyKeyRelease) Warning(now time.Time) string {
	if text := r.Problem(now); text != "" {
		return text + "; " + EarlyKeyRemedy
	}
	return ""
}

// Problem describes a recent release, and returns "" otherwise.
func (r EarlyKeyRelease) Problem(now time.Time) string {
	if r.Task == "" || now.Sub(r.At) >= EarlyKeyPeriod {
		return ""
	}
	return fmt.Sprintf("the full history released the idempotency key of %.20s only %v after that task finished, "+
		"so a repeated submit can run twice", r.Task, r.At.Sub(r.Ended).Round(time.Second))
}
