package unversioned

import (
	"fmt"
	"maps"
	"slices"

	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// paramReference matches $(mw.params.NAME), and its escaped form.
var paramReference = lazyregexp.New(`(\$?)\$\(mw\.params\.(\w+)\)`)

// checkParams finds a reference that stays text in a command string, for example between single quotes.
func checkParams(command string, params map[string]string) error {
	if !paramReference().MatchString(command) {
		return nil
	}
	for _, found := range paramReference().FindAllStringSubmatch(shellsyntax.WithoutComments(command), -1) {
		if found[1] != "" {
			return fmt.Errorf("a command string is passed on as it is, so %.80s keeps both dollar signs: remove one", found[0])
		}
		if _, isParam := params[found[2]]; isParam {
			return fmt.Errorf("%.80s stays text in a command string: read the environment variable %.60s", found[0], found[2])
		}
	}
	return nil
}

// variableReference matches $NAME and ${NAME}, which only a shell expands.
var variableReference = lazyregexp.New(`\$(\w+)|\$\{(\w+)\}`)

// checkLiteralVariables finds a parameter's variable in a field that no shell reads. Version 1 warns about it, whereas
// version 2 passes it on silently.
func checkLiteralVariables(step task.Step, params map[string]string) error {
	s := step.Spec
	texts := []string{s.Dir, string(s.Payload)}
	for _, name := range slices.Sorted(maps.Keys(s.Env)) {
		texts = append(texts, s.Env[name])
	}
	for _, block := range step.Values {
		items, _ := array.ParseValues(block) // The front end has just encoded the block.
		for _, item := range items {
			texts = append(texts, string(item))
		}
	}
	if !slices.ContainsFunc(s.Argv, shellsyntax.IsEvaluator) {
		texts = append(texts, workflow.PlainArguments(s.Argv)...)
	}
	for _, text := range texts {
		for _, found := range variableReference().FindAllStringSubmatch(text, -1) {
			if _, isParam := params[found[1]+found[2]]; isParam {
				return fmt.Errorf("%.80s stays text outside a command string: write $(mw.params.%.60s)", found[0], found[1]+found[2])
			}
		}
	}
	return nil
}
