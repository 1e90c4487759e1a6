package unversioned

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/task"
)

// checkItem finds a command into which version 1 inserts the item, or to which it appends the item.
func checkItem(step task.Step) error {
	s := step.Spec
	hasSource := s.AwaitsItems() || slices.ContainsFunc(step.After, func(a task.StepAfter) bool { return a.Each == task.EachItem })
	if s.Handler != "" || s.Array == nil && !hasSource {
		return nil
	}
	const remedy = `write "$MW_ITEM" in a string, or $(mw.item) in a list`
	if found := workflow.FirstPlaceholder(step); found != "" {
		return fmt.Errorf("%.60s stays text in a step: %s", found, remedy)
	}
	if len(s.ItemIn) > 0 || !hasSource && len(step.Values) == 0 { // Only version 2 has references, and a number is not appended.
		return nil
	}
	text := commandText(s)
	if !shellsyntax.MentionsItem(text) && !(hasSource && mentions(text, "MW_INDEX")) {
		return errors.New("the command does not name its item, and no item is appended to it: " + remedy)
	}
	if (len(s.Argv) > 0 || strings.HasPrefix(s.Shell, "#!")) && workflow.MayReadArguments(s) {
		return errors.New("the command reads its arguments, but no item is appended to them: " + remedy)
	}
	return nil
}
