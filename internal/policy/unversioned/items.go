package unversioned

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// checkItem finds a command into which version 1 inserts the item, or to which it appends the item.
func checkItem(step task.Step) error {
	s := step.Spec
	hasSource := s.AwaitsItems() || slices.ContainsFunc(step.After, func(a task.StepAfter) bool { return a.Each == task.EachItem })
	if s.Handler != "" || s.Array == nil && !hasSource {
		return nil
	}
	const remedy = `write "$MW_ITEM" in a string, or $(mw.item) in a list`
	if found := firstPlaceholder(step, hasSource); found != "" {
		return fmt.Errorf("%.60s stays text in a step: %s", found, remedy)
	}
	text := commandText(s)
	readsItem := len(s.ItemIn) > 0 || shellsyntax.MentionsItem(text) || hasSource && mentions(text, "MW_INDEX")
	if !readsItem && (hasSource || len(step.Values) > 0) {
		return errors.New("the command does not name its item, and no item is appended to it: " + remedy)
	}
	return nil
}

// placeholder matches what may be a placeholder of "mw each". The groups are the preceding text that makes it a shell
// variable or a whole program as in awk '{print}', the placeholder, and its name.
var placeholder = lazyregexp.New(`(\$| ')?(\{([#%]|[\pL\pN_-]*)(?:/\.|//|/|\.)?\})`)

// firstPlaceholder returns the first text in a command that version 1 replaces, or "".
func firstPlaceholder(step task.Step, hasSource bool) string {
	texts := step.Spec.Argv
	if isShellCode(step.Spec) {
		texts = []string{shellsyntax.WithoutComments(step.Spec.Shell)}
	}
	fields := fieldsOf(step)
	for _, found := range placeholder().FindAllStringSubmatch(strings.Join(texts, " "), -1) {
		switch before, name := found[1], found[3]; {
		case before == "$":
		case slices.Contains([]string{"", "#", "%", "1"}, name), slices.Contains(fields, name):
			return found[2]
		case hasSource && before == "" && strings.Trim(name, "-0123456789") != "" && len(step.Spec.ItemIn) == 0: // The fields are not known yet.
			return found[2]
		}
	}
	return ""
}

// fieldsOf returns the names of the fields of a step's first item, if that is an object or a list.
func fieldsOf(step task.Step) []string {
	if len(step.Values) == 0 {
		return nil
	}
	items, err := array.ParseValues(step.Values[0])
	if err != nil || len(items) == 0 || items[0][0] != '{' && items[0][0] != '[' {
		return nil
	}
	names, _, _ := array.Columns(items[0]) // ParseValues has checked the item.
	return names
}
