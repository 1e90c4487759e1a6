package submitcmd

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/lazyregexp"
	"github.com/mwqueue/mw/task"
)

// envAssignment matches a single shell variable assignment, such as LR=1.
var envAssignment = lazyregexp.New(`^[A-Za-z_]\w*=[\w./:=,@%+-]*$`)

// programOf returns the first word of the spec's command, or "" if the spec has no command.
func programOf(spec task.Spec) string {
	if len(spec.Argv) > 0 {
		return spec.Argv[0]
	}
	for word := range strings.FieldsSeq(spec.Shell) {
		return word
	}
	return ""
}

// hintLocalProgram suggests --here if the program is a relative path to a local file, but the task
// runs in a scratch directory. It is for commands that exit before the task can fail.
func hintLocalProgram(spec task.Spec) {
	program := programOf(spec)
	if spec.Dir != "" || spec.Inputs != nil || filepath.IsAbs(program) || !strings.Contains(program, "/") {
		return
	}
	if info, err := os.Stat(program); err == nil && info.Mode().IsRegular() {
		console.Notef("hint: the command will run in an empty scratch directory, but %s is in the current directory; add --here", console.Abbreviate(program, 60))
	}
}

// isWorkflowFile reports whether name is a local YAML or JSON file that is not executable.
func isWorkflowFile(name string) bool {
	if !hasWorkflowExtension(name) {
		return false
	}
	info, err := os.Stat(name)
	return err == nil && info.Mode().IsRegular() && info.Mode()&0o111 == 0
}

func hasWorkflowExtension(name string) bool {
	return slices.Contains([]string{".yaml", ".yml", ".json"}, filepath.Ext(name))
}
