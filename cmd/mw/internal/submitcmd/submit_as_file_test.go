package submitcmd

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// dryRun returns the file that "mw submit --dry-run" prints.
func dryRun(t *testing.T, args ...string) string {
	t.Helper()
	var printed strings.Builder
	app := cmdline.NewApp(cmdline.Program{}, SubmitCommand())
	app.Writer = &printed
	if err := app.Run(append([]string{"mw", "submit", "--dry-run"}, args...)); err != nil {
		t.Fatalf("%q: %v", args, err)
	}
	return printed.String()
}

// runStep runs the first element of a step as a worker does, and returns its stdout and its exit code.
func runStep(step task.Step) string {
	var item json.RawMessage
	if len(step.Values) > 0 {
		item = must(array.ParseValues(step.Values[0]))[0]
	}
	spec := must(array.Fill(step.Spec, 0, item))
	if spec.Shell != "" {
		spec.Argv = append(slices.Clone(workflow.StrictBash), "-c", spec.Shell)
	}
	command := exec.Command(spec.Argv[0], spec.Argv[1:]...)
	for name, value := range spec.Env {
		command.Env = append(command.Environ(), name+"="+value)
	}
	out, _ := command.Output()
	return fmt.Sprintf("%s%d", out, command.ProcessState.ExitCode())
}

func TestLongPrintedFileRunsTheSameCommand(t *testing.T) {
	for _, tt := range []struct {
		args []string
		want string
	}{
		{[]string{"echo a b"}, "a b\n0"},
		{[]string{"false; echo on"}, "on\n0"},
		{[]string{"false | cat"}, "0"},
		{[]string{"echo {} '$(mw.item)'; exit 3"}, "{} $(mw.item)\n3"},
		{[]string{"false; [[ a ]] && echo bash"}, "bash\n0"},
		{[]string{"--shell", "bash", "false; echo $0"}, "bash\n0"},
		{[]string{"--", "echo", "$(mw.params.a)", "{}"}, "$(mw.params.a) {}\n0"},
		{[]string{"--each", "a  b", "echo"}, "a  b\n0"},
		{[]string{"--each", "a  b", "--", "echo", "x{}", "{print}"}, "xa  b {print}\n0"},
		{[]string{"--each", "d.e/a b.c", "false; echo '{}' {/} {//} {.} {/.} {#}"}, "d.e/a b.c a b.c d.e d.e/a b a b 1\n0"},
		{[]string{"--each", "d.e/a", "echo {.}"}, "d.e/a\n0"},
		{[]string{"--array", "5-6", "echo {} $MW_INDEX"}, "5 5\n0"},
	} {
		printed := dryRun(t, tt.args...)
		w, err := workflowOf(t, printed)
		if err != nil {
			t.Errorf("%s%v", printed, err)
		} else if got := runStep(w.spec.Workflow.Plan[0]); got != tt.want {
			t.Errorf("%sgot %q, want %q", printed, got, tt.want)
		}
	}
}

func TestPrintedFileKeepsHooksAndDelay(t *testing.T) {
	step := func(args ...string) task.Spec {
		return must(workflowOf(t, dryRun(t, args...))).spec.Workflow.Plan[0].Spec
	}
	hook := step("--queue", "night", "--dir", "/srv", "--on-failure", "./alert 2>/dev/null; echo 'on'", "true").OnFailure
	if got := runStep(task.Step{Spec: *hook}); hook.Queue != "night" || hook.Dir != "/srv" || got != "on\n0" {
		t.Errorf("the hook %s has the outcome %q", hook.Encode(), got)
	}
	if hook := step("--dir", "/srv", "--on-failure", "alert", "true").OnFailure; hook.Dir != "" {
		t.Errorf("the hook runs in %s, want a scratch directory", hook.Dir)
	}
	if s := step("--after", "1", "--in", "1h", "true"); s.At.IsZero() || s.DelayAfter != 0 {
		t.Errorf("the delay does not count from the submit: %s", s.Encode())
	}
	if printed := dryRun(t, "true"); strings.Contains(printed, "version") {
		t.Errorf("an ordinary file states its version:\n%s", printed)
	}
}
