package dependency

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

const (
	maxAlertItems = 5
	maxAlertText  = 500              // characters of one item or error
	alertPatience = 15 * time.Second // how long the search for details may delay a hook
)

// A Cause describes to a hook why its task failed.
type Cause struct {
	Step, Item, Message string
	Elements            []string // one line for each of the first failed elements

	Task    task.ID // the failed step of a workflow, or else the task itself
	Spec    task.Spec
	Element *FailedElement // the first failed element, if that task is an array
	Last    task.Attempt   // of that element, or else of that task
}

// Ending returns the attempt that has triggered a hook of the given task. That is the task's last attempt, unless the
// hook reports a failure in a workflow that was still waiting for a held step.
func (d Reader) Ending(ctx context.Context, id task.ID, hook *task.Spec) (task.Attempt, taskstore.Place, error) {
	last, place, err := d.LastAttempt(ctx, id)
	mayBeEarly := last.Outcome == "" || len(last.Steps) > 0 && last.Outcome != task.OutcomeFailed
	if err != nil || place != taskstore.Live || !mayBeEarly || hook.Env["MW_ENDED_STATE"] != string(task.StatusFailed) {
		return last, place, err
	}
	data, found, err := d.get(ctx, workflow.AlertPath(id))
	if found {
		last = workflow.ParseAlert(data).Attempt
	}
	return last, place, err
}

// FailureCause follows a failed workflow to its failed step, and an array to its failed elements. It omits
// details that it cannot read, because an incomplete alert is better than no alert.
func (d Reader) FailureCause(ctx context.Context, id task.ID, last task.Attempt) (c Cause) {
	if last.Outcome == task.OutcomeDone { // A hook can take any message as the sign of a failure.
		return c
	}
	c = d.findCause(ctx, id, last)
	c.Message = WithHookWarnings(c.Message, last)
	return c
}

// HookWarnings returns the warnings of a workflow's record that its hook receives, as one line each.
func HookWarnings(last task.Attempt) (lines []string) {
	for _, w := range last.Warnings {
		if w.Code == warning.SkippedTeardown {
			lines = append(lines, "warning: "+alertText(cmp.Or(w.Message, w.Code)))
		}
	}
	return lines
}

// WithHookWarnings appends the [HookWarnings] to a message, which may be empty.
func WithHookWarnings(message string, last task.Attempt) string {
	parts := HookWarnings(last)
	if message != "" {
		parts = slices.Insert(parts, 0, message)
	}
	return strings.Join(parts, "; ")
}

func (d Reader) findCause(ctx context.Context, id task.ID, last task.Attempt) (c Cause) {
	ctx, cancel := context.WithTimeout(ctx, alertPatience)
	defer cancel()
	if step := workflow.BlamedStep(last); step != "" {
		if attempt, place, _ := d.LastAttempt(ctx, step); place != taskstore.Gone {
			id, last = step, attempt
		}
	}
	spec, _ := d.ReadSpec(ctx, id)
	c.Task, c.Spec, c.Last = id, spec, last
	c.Step, c.Message = alertText(spec.Step), failureMessage(id, last)
	if spec.Expire > 0 && d.hasExpiredAfter(ctx, id, last) {
		c.Message = alertText("expired; its last attempt " + c.Message)
		if last.Outcome == "" {
			c.Message = "expired before its first attempt"
		}
	}
	if step := workflow.UnfinishedStep(last); step != "" {
		unfinished, _ := d.ReadSpec(ctx, step)
		c.Step = alertText(unfinished.Step)
	}
	if len(last.Elements) == 0 {
		return c
	}
	failed, _ := d.FailedElements(ctx, id, maxAlertItems)
	for i, e := range failed {
		item, message := alertText(e.Item), failureMessage(id, e.Last)
		if i == 0 {
			c.Item, c.Message, c.Element, c.Last = item, message, &e, e.Last
		}
		c.Elements = append(c.Elements, fmt.Sprintf("item %s (%s.%d): %s", item, id.Short(), e.Number, message))
	}
	return c
}

// hasExpiredAfter reports whether a task has passed its deadline while it was waiting, given its last attempt.
func (d Reader) hasExpiredAfter(ctx context.Context, id task.ID, last task.Attempt) bool {
	if last.Outcome == task.OutcomeExpired || len(last.Elements) > 0 {
		return false
	}
	t, _ := taskstore.Load(ctx, d.Session, id, taskstore.Parts{})
	return t.Status == task.StatusExpired
}

// failureMessage describes how an attempt ended, followed by the last line of its stderr.
func failureMessage(id task.ID, last task.Attempt) string {
	last.Worker = ""
	text := EndingText(id, last, true)
	if output := strings.TrimSpace(string(last.Stderr)); output != "" {
		// A traceback ends with the error.
		if line := output[strings.LastIndexAny(output, "\r\n")+1:]; line != last.Error {
			text += ": " + line
		}
	}
	return alertText(text)
}

// alertText converts text to one short line that an environment variable can hold.
func alertText(text string) string {
	return fmt.Sprintf("%.*s", maxAlertText, strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, text))
}

// EndingText describes how a task ended, given the results of [LastAttempt].
func EndingText(id task.ID, last task.Attempt, found bool) string {
	switch {
	case !found:
		return "its record and output are no longer available"
	case len(last.Elements) > 0:
		c := array.ParseCounts(last.Elements)
		return fmt.Sprintf("%d of %d elements succeeded and %d failed; see \"mw status %s\"", c.Done, c.All(), c.Failures(), id.Short())
	case last.Outcome == "":
		return "no attempt was recorded, so there is no output"
	}
	text := last.How()
	if last.Worker != "" {
		text += " on " + last.Worker
	}
	switch {
	case last.Error != "":
		text += ": " + last.Error
	case last.Outcome == task.OutcomeLost:
		text += ": the worker died, and the output was lost"
	}
	return text
}
