package worker

import (
	"context"
	"fmt"
	"strings"
	"time"
	"unicode"

	"github.com/mwqueue/mw/internal/data/dependency"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/task"
)

const (
	maxAlertItems = 5
	maxAlertText  = 500              // characters of one item or error
	alertPatience = 15 * time.Second // how long the search for details may delay a hook
)

// A failureCause describes to a hook why its task failed.
type failureCause struct {
	step, item, message string
	elements            []string // one line for each of the first failed elements
}

// readFailureCause follows a failed workflow to its failed step, and an array to its failed elements. It omits
// details that it cannot read, because an incomplete alert is better than no alert.
func readFailureCause(ctx context.Context, d dependency.Reader, id task.ID, last task.Attempt) (c failureCause) {
	if last.Outcome == task.OutcomeDone {
		return c
	}
	ctx, cancel := context.WithTimeout(ctx, alertPatience)
	defer cancel()
	if step := workflow.BlamedStep(last); step != "" {
		if attempt, found, _ := dependency.LastAttempt(ctx, d.Tasks, step); found {
			id, last = step, attempt
		}
	}
	spec, _ := d.ReadSpec(ctx, id)
	c.step, c.message = alertText(spec.Step), failureMessage(id, last)
	if len(last.Elements) == 0 {
		return c
	}
	failed, _ := d.FailedElements(ctx, id, maxAlertItems)
	for i, e := range failed {
		item, message := alertText(e.Item), failureMessage(id, e.Last)
		if i == 0 {
			c.item, c.message = item, message
		}
		c.elements = append(c.elements, fmt.Sprintf("item %s (%s.%d): %s", item, id.Short(), e.Number, message))
	}
	return c
}

// failureMessage describes how an attempt ended, followed by the last line of its stderr.
func failureMessage(id task.ID, last task.Attempt) string {
	last.Worker = ""
	text := endingText(id, last, true)
	if output := strings.TrimSpace(string(last.Stderr)); output != "" {
		text += ": " + output[strings.LastIndexAny(output, "\r\n")+1:]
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

// hookLacksDir reports whether a hook must run in a scratch directory instead of its own. A missing directory may
// be the failure that the hook reports. A hook that names a file in the directory needs another worker instead.
func (a *attempt) hookLacksDir() bool {
	s := &a.spec
	if s.HookOf == "" || s.Shell == "" || s.Image != "" || strings.Contains(s.Shell, "./") {
		return false
	}
	_, err := statAsUser(a.runAs(), s.Dir)
	return err != nil
}
