// Package hookhealth describes hooks that failed or cannot start. A hook often delivers an alert,
// so its failure goes unnoticed unless mw reports it. The master produces the [Report], and
// "mw status", "mw doctor" and the master's metrics display it.
package hookhealth

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

const (
	// Path is the znode in which the master saves a JSON list of [Failure] for its successor.
	Path = "/failed-hooks"

	// Remember is how long a failed hook is reported, unless it is retried.
	Remember = 24 * time.Hour

	// Overdue is the waiting time after which a hook is reported although a worker can run it.
	Overdue = 5 * time.Minute

	// MaxFailures limits the length of [Report].Failures.
	MaxFailures = 100
)

// A Report lists the hooks that need attention.
type Report struct {
	Failures []Failure `json:"failures,omitempty"` // oldest first
	Blocked  []Blocked `json:"blocked,omitempty"`

	// FailedTotal counts the hooks that failed while this master was active.
	FailedTotal int `json:"failed_total"`
}

// A Failure is a hook that ended in a failure state.
type Failure struct {
	Task  string    `json:"task"` // the hook's task number
	State string    `json:"state"`
	Ended time.Time `json:"ended"`
}

// Blocked describes waiting hooks that have the same queue and requirements.
type Blocked struct {
	Task  string `json:"task"` // the task number of the oldest hook
	Count int    `json:"count"`
	Queue string `json:"queue"`
	Cause Cause  `json:"cause"`
}

// A Cause is the reason why hooks do not start.
type Cause string

// The values of [Blocked].Cause.
const (
	Paused   Cause = "paused"    // the queue is paused
	NoWorker Cause = "no_worker" // no eligible worker accepts tasks
	Delayed  Cause = "delayed"   // the hook has waited for longer than [Overdue]
)

// AddFailure records a failed hook, unless it is already listed. It drops the oldest failure if the
// list is full.
func (r *Report) AddFailure(f Failure) {
	if slices.ContainsFunc(r.Failures, func(listed Failure) bool { return listed.Task == f.Task }) {
		return
	}
	r.Failures = append(r.Failures, f)
	slices.SortStableFunc(r.Failures, func(a, b Failure) int { return a.Ended.Compare(b.Ended) })
	r.Failures = r.Failures[max(0, len(r.Failures)-MaxFailures):]
}

// A Problem is one line for an operator.
type Problem struct {
	Task    string // the task number of the hook that Command inspects
	Text    string
	Command string // shows the details
}

// Problems returns one problem for each group of blocked hooks, and one for all hooks that failed
// within [Remember] before now.
func (r Report) Problems(now time.Time) (problems []Problem) {
	for _, b := range r.Blocked {
		why := cmp.Or(map[Cause]string{
			Paused:   "queue " + b.Queue + " is paused",
			NoWorker: "no worker of queue " + b.Queue + " can run it",
		}[b.Cause], fmt.Sprintf("it has waited in queue %s for more than %.0f minutes", b.Queue, Overdue.Minutes()))
		text := "hook " + b.Task + " has not started: " + why
		if b.Count > 1 {
			text += fmt.Sprintf(" (%d hooks are waiting)", b.Count)
		}
		problems = append(problems, Problem{b.Task, text, "mw explain " + b.Task})
	}
	recent := slices.DeleteFunc(slices.Clone(r.Failures), func(f Failure) bool { return now.Sub(f.Ended) > Remember })
	if len(recent) == 0 {
		return problems
	}
	last := recent[len(recent)-1]
	text := fmt.Sprintf("hook %s did not succeed: its state is %s", last.Task, last.State)
	if len(recent) > 1 {
		text += fmt.Sprintf(" (at least %d hooks failed in the last %.0f hours)", len(recent), Remember.Hours())
	}
	return append(problems, Problem{last.Task, text, "mw status " + last.Task})
}
