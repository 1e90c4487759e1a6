package submitcmd

import (
	"cmp"
	"os"
	"path"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/sys/proc"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// useCallersShell gives --shell the default that GNU parallel documents under $PARALLEL_SHELL: that variable,
// the shell that started the program, $SHELL, or sh. A shell that the user has not chosen for this purpose
// is recorded by name, because its path may differ on the workers.
func useCallersShell(c *cli.Context) error {
	if c.String("shell") != "" {
		return nil
	}
	shell := os.Getenv("PARALLEL_SHELL")
	if shell == "" {
		shell = path.Base(cmp.Or(proc.ParentShell(), os.Getenv("SHELL"), "sh"))
	}
	if !supportsArrays(shell) {
		noteOnce("warning: the commands run with bash, because a job array cannot pass its values to %.40q; choose a shell with --shell", shell)
		shell = "bash"
	}
	return c.Set("shell", shell)
}

// supportsArrays reports whether a job array may use the shell.
func supportsArrays(shell string) bool {
	probe := task.Spec{Shell: ":", Interpreter: shell, Array: &task.Array{Count: 1}}
	return probe.WithRequires().Validate() == nil
}

// markImpliedShell lets the task and its hooks run on workers and in images that lack the caller's shell.
func markImpliedShell(spec *task.Spec) {
	for _, s := range []*task.Spec{spec, spec.OnSuccess, spec.OnFailure} {
		if s != nil && s.Interpreter != "" && s.Interpreter != "sh" {
			setVariable(s, records.ImpliedShellVariable, "1")
		}
	}
}
