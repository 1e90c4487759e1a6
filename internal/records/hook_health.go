package records

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// This file describes hooks that failed or cannot start. A hook often delivers an alert,
// so its failure goes unnoticed unless mw reports it. The master produces the [HookHealth], and
// "mw status", "mw doctor" and the master's metrics display it.

const (
	// HookHealthPath is the znode in which the master saves a JSON list of [HookFailure] for its successor.
	HookHealthPath = "/failed-hooks"

	// HookFailureRetention is how long a failed hook is reported, unless it is retried.
	HookFailureRetention = 24 * time.Hour

	// HookOverdue is the waiting time after which a hook is reported although a worker can run it.
	HookOverdue = 5 * time.Minute

	// MaxHookFailures limits the length of [HookHealth].Failures.
	MaxHookFailures = 100
)

// A HookHealth lists the hooks that need attention.
type HookHealth struct {
	Failures []HookFailure `json:"failures,omitempty"` // oldest first
	Blocked  []BlockedHook `json:"blocked,omitempty"`

	// FailedTotal counts the hooks that failed while this master was active.
	FailedTotal int `json:"failed_total"`
}

// A HookFailure is a hook that ended in a failure state.
type HookFailure struct {
	Task  string    `json:"task"` // the hook's task number
	State string    `json:"state"`
	Ended time.Time `json:"ended"`
}

// BlockedHook describes waiting hooks that have the same queue and requirements.
type BlockedHook struct {
	Task  string    `json:"task"` // the task number of the oldest hook
	Count int       `json:"count"`
	Queue string    `json:"queue"`
	Cause HookCause `json:"cause"`
}

// A HookCause is the reason why hooks do not start.
type HookCause string

// The values of [BlockedHook].Cause.
const (
	HookPaused   HookCause = "paused"    // the queue is paused
	HookNoWorker HookCause = "no_worker" // no eligible worker accepts tasks
	HookDelayed  HookCause = "delayed"   // the hook has waited for longer than [HookOverdue]
)

// AddFailure records a failed hook, unless it is already listed. It drops the oldest failure if the
// list is full.
func (r *HookHealth) AddFailure(f HookFailure) {
	if slices.ContainsFunc(r.Failures, func(listed HookFailure) bool { return listed.Task == f.Task }) {
		return
	}
	r.Failures = append(r.Failures, f)
	slices.SortStableFunc(r.Failures, func(a, b HookFailure) int { return a.Ended.Compare(b.Ended) })
	r.Failures = r.Failures[max(0, len(r.Failures)-MaxHookFailures):]
}

// A HookProblem is one line for an operator.
type HookProblem struct {
	Task    string // the task number of the hook that Command inspects
	Text    string
	Command string // shows the details
}

// Problems returns one problem for each group of blocked hooks, and one for all hooks that failed
// within [HookFailureRetention] before now.
func (r HookHealth) Problems(now time.Time) (problems []HookProblem) {
	for _, b := range r.Blocked {
		why := cmp.Or(map[HookCause]string{
			HookPaused:   "queue " + b.Queue + " is paused",
			HookNoWorker: "no worker of queue " + b.Queue + " can run it",
		}[b.Cause], fmt.Sprintf("it has waited in queue %s for more than %.0f minutes", b.Queue, HookOverdue.Minutes()))
		text := "hook " + b.Task + " has not started: " + why
		if b.Count > 1 {
			text += fmt.Sprintf(" (%d hooks are waiting)", b.Count)
		}
		problems = append(problems, HookProblem{b.Task, text, "mw explain " + b.Task})
	}
	recent := slices.DeleteFunc(slices.Clone(r.Failures), func(f HookFailure) bool { return now.Sub(f.Ended) > HookFailureRetention })
	if len(recent) == 0 {
		return problems
	}
	last := recent[len(recent)-1]
	text := fmt.Sprintf("hook %s did not succeed: its state is %s", last.Task, last.State)
	if len(recent) > 1 {
		text += fmt.Sprintf(" (at least %d hooks failed in the last %.0f hours)", len(recent), HookFailureRetention.Hours())
	}
	return append(problems, HookProblem{last.Task, text, "mw status " + last.Task})
}
