package workflow

import (
	"fmt"
	"strings"

	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/task"
)

// checkReferences rejects a command string in which the shell would run a reference, such as $(mw.item), as a command.
// The shell would replace the reference with an empty text, and continue.
func checkReferences(s *task.Spec) error {
	if !strings.Contains(s.Shell, "$(mw.") || !s.RunsShell() {
		return nil
	}
	for _, name := range shellsyntax.SubstitutedCommands(s.Shell) {
		if variable := variableFor(name); variable != "" {
			return fmt.Errorf("mw does not insert $(%.80s) into a command string: write ${%.80s}", name, variable)
		}
	}
	return nil
}

var notInVariable = lazyregexp.New(`\W`)

// variableFor returns the environment variable that has the value of a reference such as mw.item, or "" for any other
// text.
func variableFor(reference string) string {
	if name, ok := strings.CutPrefix(reference, "mw.params."); ok {
		return name
	}
	if field, ok := strings.CutPrefix(reference, "mw.item."); ok {
		return "MW_FIELD_" + notInVariable().ReplaceAllString(field, "_")
	}
	if reference == "mw.item" {
		return "MW_ITEM"
	}
	return ""
}
