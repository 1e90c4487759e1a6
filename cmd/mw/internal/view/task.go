// Package view formats tasks and workers as text and JSON, for use by more than one command.
package view

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/jobscript"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// States lists the values that --state accepts.
var States = []string{
	submit.StateWaiting, submit.StateHeld, submit.StateAssigned, submit.StateRunning, submit.StateCancelling,
	string(task.StatusDone), string(task.StatusFailed), string(task.StatusTimedOut),
	string(task.StatusCancelled), string(task.StatusDead), string(task.StatusLost), string(task.StatusExpired), string(task.StatusSkipped),
	submit.StateRetried, submit.StateUnreadable,
}

// StateText returns the state for a list: its word, followed by a countdown or a related task.
func StateText(t ops.Task, now time.Time) string {
	switch {
	case t.DisplayState == ops.StateBlocked:
		return t.DisplayState + " by " + t.BlockedBy.Short()
	case t.DisplayState == ops.StateScheduled:
		return t.DisplayState + " in " + console.FormatUntil(t.Next, now)
	case t.DisplayState == submit.StateWaiting || t.Group == ops.GroupRetried:
		return t.Label // It can be "misnamed" or "retried as ID".
	}
	return t.DisplayState
}

// ReasonText formats the reason why a task is waiting, and the remedy, as one line.
func ReasonText(r ops.Reason, now time.Time) string {
	text := r.Text
	if !r.Since.IsZero() {
		text += " " + console.FormatAge(r.Since, now) + " ago"
	}
	if r.Remedy != "" && !strings.Contains(text, "("+r.Remedy) { // The text may name a more exact command.
		text += " (" + r.Remedy + ")"
	}
	return text
}

// ExitText formats an optional exit code.
func ExitText(code *int) string {
	if code == nil {
		return ""
	}
	return strconv.Itoa(*code)
}

// TaskJSON is the JSON output for a task.
type TaskJSON struct {
	ops.TaskStatus
	Spec SpecJSON `json:"spec"`
}

// NewTaskJSON returns the JSON output for t. It includes the values of environment variables only
// if the env parameter is true.
func NewTaskJSON(t ops.Task, env bool) TaskJSON {
	return TaskJSON{t.TaskStatus, NewSpecJSON(t.Spec, env)}
}

// CommandText returns a task's command without the fields that Python adds to a call, and without the positions
// of a request for elements. Programs read both from the JSON field "command", so only text output omits them.
func CommandText(t ops.Task) string {
	if t.Spec.Control != "" && t.Spec.Task != "" {
		return "(" + workflow.RequestText(t.Spec) + ")"
	}
	arguments := workflow.ArgumentsText(t.Spec.Payload)
	if t.Spec.Handler == "" || arguments == string(t.Spec.Payload) {
		return t.Command
	}
	t.Spec.Payload = []byte(arguments)
	return workflow.CommandText(t.Spec)
}

// ProgressText returns the text that task listings show in front of the command: an array's element
// counts, or the progress that the task has reported.
func ProgressText(t ops.Task) string {
	switch {
	case t.Spec.Array != nil || t.Elements != nil:
		return "[" + ElementsText(t) + "] "
	case t.Progress != nil:
		return "[" + console.Abbreviate(t.Progress.String(), 60) + "] "
	}
	return ""
}

// ElementsText formats an array's element counts. It returns "" if t is not an array.
func ElementsText(t ops.Task) string {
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

// CountsText formats the number of finished array elements in each final state.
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

// FileCountText returns "1 file" or "N files".
func FileCountText(n int) string {
	if n == 1 {
		return "1 file"
	}
	return fmt.Sprintf("%d files", n)
}

// DependenciesText formats a task's dependencies and their required outcomes, as in "41 done, 42
// failed".
func DependenciesText(after []task.After) string {
	var list []string
	for _, a := range after {
		list = append(list, a.Task.Short()+" "+cmp.Or(endingWords[a.If], "done"))
	}
	return strings.Join(list, ", ")
}

var endingWords = map[task.Ending]string{task.IfAny: "in any state", task.IfFailed: "failed"}

// HookText formats a hook's command, prefixed with the hook's task ID if the hook has been
// submitted.
func HookText(t ops.Task, hook *task.Spec) string {
	if hook == nil {
		return ""
	}
	text := console.Abbreviate(jobscript.Text(*hook), 400)
	if t.Hook != "" && (hook == t.Spec.OnSuccess) == (t.State == string(task.StatusDone)) {
		text = fmt.Sprintf("%s: %s", t.Hook, text)
	}
	return text
}
