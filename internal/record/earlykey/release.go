// Package earlykey records that a full history has released an idempotency key early. A repeated submit with that key
// would run its task again, so "mw status" warns about the release.
package earlykey

import (
	"encoding/json"
	"fmt"
	"time"
)

// Period is the lifetime below which a release is early. It is also how long the warning lasts.
const Period = 24 * time.Hour

// A Release describes the latest early release. Its times are on the server's clock.
type Release struct {
	Task  string    `json:"task"`
	Ended time.Time `json:"ended"`
	At    time.Time `json:"at"`
}

// Fields holds this package's part of the data of /history.
type Fields struct {
	EarlyKey Release `json:"early_key,omitzero"`
}

// Parse returns the release in the data of /history, or the zero value.
func Parse(data []byte) Release {
	var f Fields
	_ = json.Unmarshal(data, &f) // A malformed field counts as absent.
	return f.EarlyKey
}

// Remedy is the advice that warnings about an early release include.
const Remedy = `submit with --key-for, or raise --history-tasks and --history-bytes of "mw master"`

// Warning returns the result of [Release.Problem] with its remedy.
func (r Release) Warning(now time.Time) string {
	if text := r.Problem(now); text != "" {
		return text + "; " + Remedy
	}
	return ""
}

// Problem describes a recent release, and returns "" otherwise.
func (r Release) Problem(now time.Time) string {
	if r.Task == "" || now.Sub(r.At) >= Period {
		return ""
	}
	return fmt.Sprintf("the full history released the idempotency key of %.20s only %v after that task finished, "+
		"so a repeated submit can run twice", r.Task, r.At.Sub(r.Ended).Round(time.Second))
}
