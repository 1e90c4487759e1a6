// Package view formats tasks and workers as text and JSON, for use by more than one command.
package view

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/jobscript"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// States are what --state may name.
var States = []string{
	submit.StateWaiting, submit.StateHeld, submit.StateAssigned, submit.StateRunning, submit.StateCancelling,
	string(task.StatusDone), string(task.StatusFailed), string(task.StatusTimedOut),
	string(task.StatusCancelled), string(task.StatusDead), string(task.StatusLost), string(task.StatusExpired), string(task.StatusSkipped),
	submit.StateRetried, submit.StateUnreadable,
}

// StateText is the state for people: of what a worker has, whether it runs, and of what has
// failed and waits, for how long.
func StateText(t submit.Task, now time.Time) string {
	switch {
	case IsMisnamed(t):
		return "misnamed"
	case t.Again.After(now):
		return "again in " + console.FormatUntil(t.Again, now)
	case t.State == submit.StateWaiting && t.Starts().After(now):
		return "starts in " + console.FormatUntil(t.Starts(), now)
	case t.Running:
		return submit.StateRunning
	case t.Retried():
		n, _ := t.RetriedAs.Seq()
		return fmt.Sprintf("%s as %d", submit.StateRetried, n)
	}
	return t.State
}

// IsMisnamed reports whether no master will run the task, as somebody made its znode by hand and with another
// name than the service gives.
func IsMisnamed(t submit.Task) bool {
	_, named := task.ParseSeq(string(t.ID))
	return !named && t.State == submit.StateWaiting
}

// MisnamedText says what is to be done about one.
const MisnamedText = "no master runs it: its znode was made by hand, with another name than the service gives (create -s /tasks/task-)"

// ExitText is the exit code of a task that ended with one.
func ExitText(t submit.Task) string {
	if code := ExitCode(t.Last); code != nil && !t.Ended.IsZero() {
		return strconv.Itoa(*code)
	}
	return ""
}

// ExitCode is the exit code an attempt ended with by itself, nil if it did not:
// a zero in the record of any other outcome means nothing.
func ExitCode(a task.Attempt) *int {
	switch a.Outcome {
	case task.OutcomeDone:
		return &a.Exit
	case task.OutcomeFailed, task.OutcomeTimedOut:
		if a.Exit != 0 {
			return &a.Exit
		}
	}
	return nil
}

// TaskCommand shows what a task runs, or has run.
func TaskCommand(t submit.Task) string {
	if t.SpecGone && t.Spec.Control == "" {
		t.Spec.Shell = "(long, and not kept)"
	}
	return SpecCommand(t.Spec)
}

// SpecCommand shows what a spec runs.
func SpecCommand(s task.Spec) string { return jobscript.Text(s) }

// TaskJSON is a task as JSON shows it.
type TaskJSON struct {
	ID        string    `json:"id"`
	State     string    `json:"state"`
	Running   bool      `json:"running"` // it is assigned, and has a slot of its worker
	Worker    string    `json:"worker,omitempty"`
	Attempts  int       `json:"attempts"`
	RetriedAs task.ID   `json:"retried_as,omitempty"`
	Exit      *int      `json:"exit,omitempty"` // of the last attempt, if it exited and the task has ended
	Submitted time.Time `json:"submitted"`
	Ended     time.Time `json:"ended,omitzero"`
	Again     time.Time `json:"again_at,omitzero"`  // when it may run again, if it waits after a failure
	Starts    time.Time `json:"starts_at,omitzero"` // when it may start, if it waits and was submitted for a later time
	Spec      SpecJSON  `json:"spec"`

	Elements        *array.Counts `json:"elements,omitempty"`         // of an array: how many are in which state
	ElementsRunning int           `json:"elements_running,omitempty"` // of those that are left

	Progress *task.Progress `json:"progress,omitempty"` // as the attempt that runs has said with "mw report"

	SpecGone bool `json:"spec_gone,omitempty"` // of the spec there is only the name and the like
}

func NewTaskJSON(t submit.Task, env bool) TaskJSON {
	j := TaskJSON{
		ID: string(t.ID), State: t.State, Running: t.Running, Worker: t.Worker, Attempts: t.Attempts, RetriedAs: t.RetriedAs,
		Submitted: t.Submitted.UTC(), Again: t.Again.UTC(), Starts: t.Starts().UTC(), Spec: NewSpecJSON(t.Spec, env), SpecGone: t.SpecGone, Elements: t.Elements, ElementsRunning: t.ElementsRunning, Progress: t.Progress,
	}
	if !t.Ended.IsZero() {
		j.Ended, j.Exit = t.Ended.UTC(), ExitCode(t.Last)
	}
	return j
}

// ProgressText is what stands before the command in lists: how many elements of an array are in which state, or how
// far a task says it is.
func ProgressText(t submit.Task) string {
	switch {
	case t.Spec.Array != nil || t.Elements != nil:
		return "[" + ElementsText(t) + "] "
	case t.Progress != nil:
		return "[" + console.Abbreviate(t.Progress.String(), 60) + "] "
	}
	return ""
}

// ElementsText says how an array stands, "" if the task is none.
func ElementsText(t submit.Task) string {
	var text string
	switch {
	case t.Elements != nil:
		text = CountsText(*t.Elements)
	case t.Spec.Array != nil:
		text = fmt.Sprintf("%d elements", t.Spec.Array.Count)
	}
	if t.ElementsRunning > 0 {
		text += fmt.Sprintf(", %d running", t.ElementsRunning)
	}
	if t.Elements != nil && t.Elements.Left > 0 {
		text += fmt.Sprintf(", %d left", t.Elements.Left)
	}
	return text
}

// CountsText says how many elements of an array ended how.
func CountsText(c array.Counts) string {
	text := fmt.Sprintf("%d of %d done", c.Done, c.All())
	for _, some := range []struct {
		n    int
		what string
	}{
		{c.Failed, "failed"}, {c.TimedOut, "timed out"}, {c.Dead, "dead"}, {c.Lost, "lost"}, {c.Expired, "expired"},
		{c.Cancelled, "cancelled"}, {c.Skipped, "skipped"},
	} {
		if some.n > 0 {
			text += fmt.Sprintf(", %d %s", some.n, some.what)
		}
	}
	return text
}

// ValueText is the value of an element as people know it: the words that it is for a command.
func ValueText(a *submit.Array, value []byte, position int) string {
	one, err := array.Fill(task.Spec{Argv: []string{"{}"}, Array: a.Spec.Array}, position, value)
	if err != nil {
		return ""
	}
	return strings.Join(one.Argv, " ")
}

func FileCountText(n int) string {
	if n == 1 {
		return "1 file"
	}
	return fmt.Sprintf("%d files", n)
}

// DependenciesText shows what a task comes after: "41 done, 42 failed".
func DependenciesText(after []task.After) string {
	var list []string
	for _, a := range after {
		list = append(list, a.Task.Short()+" "+cmp.Or(endingWords[a.If], "done"))
	}
	return strings.Join(list, ", ")
}

var endingWords = map[task.Ending]string{task.IfAny: "ended", task.IfFailed: "failed"}

// Unfinished returns those of a listing that have not ended.
func Unfinished(listed []submit.Task) map[task.ID]bool {
	open := make(map[task.ID]bool)
	for _, t := range listed {
		open[t.ID] = t.Ended.IsZero()
	}
	return open
}

// BlockedText returns the state of a task that waits for one of those to end, as "after 41", and
// else text.
func BlockedText(t submit.Task, open map[task.ID]bool, text string) string {
	if text != submit.StateWaiting || t.Attempts > 0 {
		return text
	}
	for _, a := range t.Spec.After {
		if open[a.Task] {
			return "after " + a.Task.Short()
		}
	}
	return text
}

// HookText says what a hook runs, and as which task it was submitted.
func HookText(t submit.Task, hook *task.Spec) string {
	if hook == nil {
		return ""
	}
	text := console.Abbreviate(SpecCommand(*hook), 400)
	if t.Hook != "" && (hook == t.Spec.OnSuccess) == (t.State == string(task.StatusDone)) {
		text = fmt.Sprintf("%s: %s", t.Hook, text)
	}
	return text
}
