package ops

import (
	"maps"
	"slices"
	"time"

	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// All front ends display these words instead of "waiting" for a task that is not ready to start.
const (
	StateSuspended = "suspended" // A durable function sleeps, or waits for a message or a child.
	StateScheduled = "scheduled" // The task waits for its start time or for the end of a backoff.
	StateBlocked   = "blocked"   // The task waits for its dependencies.
)

// StateDisconnected is displayed instead of "running" while a worker of the task has lost its session.
// That worker has the same word instead of "gone".
const StateDisconnected = "disconnected"

// workerStopped is displayed instead of "down" for a node whose worker was shut down.
const workerStopped = "stopped"

// DisplayState returns the word that the CLI, "mw top" and the web UI display for the worker's state.
func (w Worker) DisplayState() string {
	switch {
	case w.Disconnected:
		return StateDisconnected
	case w.Stopped:
		return workerStopped
	}
	return w.State
}

// DisplayStates returns the number of workers for each word of [Worker.DisplayState].
func (s WorkerSummary) DisplayStates() map[string]int {
	counts := map[string]int{StateDisconnected: s.Disconnected}
	maps.Copy(counts, s.States)
	counts[WorkerGone] -= s.Disconnected
	maps.DeleteFunc(counts, func(_ string, n int) bool { return n == 0 })
	return counts
}

// StateFacts holds what determines the word for a task's state.
type StateFacts struct {
	Phase         string    // see [Task.Phase]
	Starts, Again time.Time // see [TaskStatus]
	HasSuspended  bool      // the last attempt has suspended the task
	HasDependency bool      // a dependency is known to be unfinished
	Disconnected  bool      // see [TaskStatus]
}

// DisplayState returns the word that the CLI, "mw top" and the web UI display for the state.
func (f StateFacts) DisplayState(now time.Time) string {
	switch {
	case f.Phase == submit.StateRunning && f.Disconnected:
		return StateDisconnected
	case f.Phase != submit.StateWaiting:
		return f.Phase
	case f.Again.After(now) && f.HasSuspended:
		return StateSuspended
	case f.Again.After(now) || f.Starts.After(now):
		return StateScheduled
	case f.HasDependency:
		return StateBlocked
	}
	return f.Phase
}

func (t *Task) setDisplayState(now time.Time) {
	facts := StateFacts{t.Phase, t.Starts, t.Again, t.Last.Awaits != "", t.BlockedBy != "", t.Disconnected}
	t.DisplayState = facts.DisplayState(now)
	t.Suspended = t.DisplayState == StateSuspended
}

// noteDependencies records the first unfinished dependency of a waiting task that has not run yet.
func (t *Task) noteDependencies(isUnfinished func(task.ID) bool, now time.Time) {
	after := Dependencies(t.Spec)
	i := slices.IndexFunc(after, func(a task.After) bool { return isUnfinished(a.Task) })
	if i < 0 || t.Label != submit.StateWaiting || t.Attempts > 0 {
		return
	}
	t.Label, t.BlockedBy = "after "+after[i].Task.Short(), after[i].Task
	t.setDisplayState(now)
}

// newTaskAfter returns the view of a task, given some of its unfinished dependencies.
func newTaskAfter(t submit.Task, unfinished []submit.Task, now time.Time) Task {
	v := NewTask(t, now)
	v.noteDependencies(func(id task.ID) bool {
		return slices.ContainsFunc(unfinished, func(other submit.Task) bool { return other.ID == id })
	}, now)
	return v
}
