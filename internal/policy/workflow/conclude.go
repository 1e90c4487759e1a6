package workflow

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A FinishedStep is a step and its final state.
type FinishedStep struct {
	ID     task.ID
	Name   string
	Status task.Status // counting retries; empty if the task has been deleted

	// These fields are needed only if the step's own status is not "done".
	Last      task.Attempt
	Attempts  int
	After     []task.After
	Tolerated bool // the step has had an allowed failure
	Finally   bool
	Undoes    []string
	Reported  bool // an [Alert] has reported the step's failure

	// OrderKey is the key that a failure of the step blocks. It is empty if the key continues after a failure.
	OrderKey string
}

// Unneeded returns the steps that were skipped although nothing went wrong. Such a step has a false
// condition, handles the failure of a task that succeeded, or depends on another such step. The steps must be
// sorted oldest first. The succeeded function reports whether a task's own status is "done" or an allowed failure.
func Unneeded(steps []FinishedStep, succeeded func(task.ID) bool) map[task.ID]bool {
	unneeded, tolerated := make(map[task.ID]bool), make(map[task.ID]bool)
	for _, s := range steps {
		tolerated[s.ID] = s.Tolerated
		cause := s.Last.SkippedFor
		if s.Status != task.StatusSkipped || cause == "" {
			continue
		}
		if cause == s.ID || unneeded[cause] || succeeded(cause) && !s.mustRunAfter(cause, tolerated[cause]) {
			unneeded[s.ID] = true
		}
	}
	return unneeded
}

// Conclude returns the final status of a workflow and the attempt record that explains it. The
// workflow is done if every step is done or unneeded; see [Unneeded]. Otherwise the first failed step
// decides, then the first cancelled step, and then the first skipped step. A failure that has been reported yields
// to any other failure. A needed step that was skipped
// fails the workflow if its dependency has succeeded, with or without a retry.
func Conclude(steps []FinishedStep, succeeded func(task.ID) bool) (task.Status, task.Attempt) {
	all, unneeded := steps, Unneeded(steps, succeeded)
	steps = slices.DeleteFunc(slices.Clone(steps), func(s FinishedStep) bool { return s.Status == task.StatusDone || unneeded[s.ID] })
	if len(steps) == 0 {
		return task.StatusDone, task.Attempt{Outcome: task.OutcomeDone}
	}
	severity := []task.Status{task.StatusFailed, task.StatusCancelled, task.StatusSkipped}
	rank := func(s FinishedStep) int { return max(0, slices.Index(severity, s.Status)) }
	worst := slices.MinFunc(steps, func(a, b FinishedStep) int { return rank(a) - rank(b) })
	if i := slices.IndexFunc(steps, func(s FinishedStep) bool { return rank(s) == 0 && !s.Reported }); i >= 0 {
		worst = steps[i]
	}
	status := severity[rank(worst)]
	if status == task.StatusSkipped && succeeded(worst.Last.SkippedFor) {
		text := worst.describe() + ` although its dependency succeeded; "mw resume" runs it`
		return task.StatusFailed, task.Attempt{Outcome: task.OutcomeFailed, Error: text}
	}
	isRetriedCause := func(s FinishedStep) bool { return s.ID == worst.Last.SkippedFor && s.Status == task.StatusDone }
	if status == task.StatusSkipped && slices.ContainsFunc(all, isRetriedCause) {
		text := worst.describe() + ` before its dependency was retried; "mw resume" runs it`
		return task.StatusFailed, task.Attempt{Outcome: task.OutcomeFailed, Error: text}
	}
	a := task.Attempt{Outcome: task.Outcome(status), Error: worst.describe(), Stderr: worst.Last.Stderr, StderrBytes: int64(len(worst.Last.Stderr))}
	if worst.Status == task.StatusFailed {
		a.Exit = worst.Last.Exit
	}
	return status, a
}

// ConcludeStopped is like [Conclude] for a workflow that was cancelled or has expired. The stop parameter becomes the
// status, unless all steps have succeeded. A failed finally step fails a cancelled workflow, so that the failure hook runs.
func ConcludeStopped(steps []FinishedStep, succeeded func(task.ID) bool, stop task.Status) (task.Status, task.Attempt) {
	if status, attempt := Conclude(steps, succeeded); status == task.StatusDone {
		return status, attempt
	}
	cleanups := failedCleanups(steps)
	if stop != task.StatusCancelled || len(cleanups) == 0 {
		return stop, task.Attempt{Outcome: task.Outcome(stop)}
	}
	status, attempt := Conclude(cleanups, succeeded)
	attempt.Error += "; the workflow had been cancelled"
	return status, attempt
}

// FailedAfterCancel reports whether last is the final record of a workflow that a cancellation has stopped, and that
// a finally step has then failed. The cancellation has succeeded, although the workflow's status is "failed".
func FailedAfterCancel(last task.Attempt) bool {
	m, _ := ParseManifest(last.Steps) // Other tasks have no manifest.
	return m.Cancelled
}

// HasStarted reports whether the record of a cancelled or expired task, array or workflow shows that it has begun its
// work. The parameters are the number of its last attempt, and that attempt.
func HasStarted(attempts int, last task.Attempt) bool {
	m, _ := ParseManifest(last.Steps) // Other tasks have no manifest.
	c := array.ParseCounts(last.Elements)
	return m.Started || last.Worker != "" || attempts > 1 || c.Done+c.Failed+c.TimedOut+c.Dead+c.Lost > 0
}

func failedCleanups(steps []FinishedStep) []FinishedStep {
	return slices.DeleteFunc(slices.Clone(steps), func(s FinishedStep) bool { return !s.Finally || !s.Status.IsFailure() })
}

// maxNamedSteps limits the steps that [TimeoutText] and [OrderWarning] name.
const maxNamedSteps = 5

// TimeoutText explains the end of a workflow that has exceeded its timeout. It names the steps that the timeout has
// cancelled, starting with those that were running, and a failed step if there is one.
func TimeoutText(steps []FinishedStep, limit time.Duration) string {
	var running, waiting []string
	for _, s := range steps {
		switch {
		case s.Status != task.StatusCancelled:
		case s.Last.Worker != "" || len(s.Last.Elements) > 0:
			running = append(running, s.label())
		default:
			waiting = append(waiting, s.label())
		}
	}
	text := fmt.Sprintf("the workflow exceeded its timeout of %v", limit)
	if names := append(running, waiting...); len(names) > maxNamedSteps {
		text += fmt.Sprintf("; unfinished steps: %s and %d more", strings.Join(names[:maxNamedSteps], ", "), len(names)-maxNamedSteps)
	} else if len(names) > 0 {
		text += "; unfinished steps: " + strings.Join(names, ", ")
	}
	candidates := append(failedCleanups(steps), steps...)
	if i := slices.IndexFunc(candidates, func(s FinishedStep) bool { return s.Status.IsFailure() }); i >= 0 {
		text += "; " + candidates[i].describe()
	}
	return text
}

// OrderWarning returns a warning if the later runs of a schedule can overtake a needed step of the run with the given
// ID, and otherwise "". A skipped or cancelled step releases its order key, unless a failed step blocks the same key.
func OrderWarning(run task.ID, steps []FinishedStep, succeeded func(task.ID) bool) string {
	unneeded, blocked := Unneeded(steps, succeeded), make(map[string]bool)
	for _, s := range steps {
		blocked[s.OrderKey] = blocked[s.OrderKey] || s.Status.IsFailure()
	}
	var names []string
	for _, s := range steps {
		wasPrevented := s.Status == task.StatusCancelled || s.Status == task.StatusSkipped && !unneeded[s.ID]
		if wasPrevented && s.OrderKey != "" && !blocked[s.OrderKey] {
			names = append(names, s.label())
		}
	}
	if len(names) == 0 {
		return ""
	}
	list := strings.Join(names[:min(len(names), maxNamedSteps)], ", ")
	if len(names) > maxNamedSteps {
		list += fmt.Sprintf(" and %d more", len(names)-maxNamedSteps)
	}
	const format = `later runs do not wait for %s, because a skipped or cancelled step releases its order key; ` +
		`run "mw resume %s", and give the preceding steps the same order-key if their failure must block later runs`
	return fmt.Sprintf(format, list, run.Short())
}

func (s FinishedStep) label() string {
	return fmt.Sprintf("%s (%s)", cmp.Or(s.Name, "?"), s.ID.Short())
}

func (s FinishedStep) describe() string {
	step := "step " + s.label()
	switch counts := array.ParseCounts(s.Last.Elements); {
	case s.Status == "":
		return "step " + s.ID.Short() + " was deleted, so its outcome is unknown"
	case counts.Failures() > 0:
		return fmt.Sprintf("%s failed in %d of %d elements", step, counts.Failures(), counts.All())
	case s.Status == task.StatusFailed && s.Last.Error != "":
		return step + " failed: " + s.Last.Error
	case s.Status == task.StatusFailed && s.Last.Outcome == task.OutcomeFailed:
		return step + " " + s.Last.How()
	}
	return fmt.Sprintf("%s ended as %s", step, s.Status)
}
