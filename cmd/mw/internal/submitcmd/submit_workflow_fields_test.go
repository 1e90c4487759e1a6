package submitcmd

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

func TestEveryFlagIsAnOptionOrControlsTheInvocation(t *testing.T) {
	for _, f := range cmdline.OwnFlags(SubmitCommand().Flags) {
		if name := f.Names()[0]; slices.Contains(invocationFlags, name) == (option.Find(name).Name != "") {
			t.Errorf("--%s must be either in the option table or in invocationFlags", name)
		}
	}
}

// Combinations of flags survive a round trip through --dry-run and a workflow file.
func TestFlagsRoundTripThroughWorkflowFile(t *testing.T) {
	t.Setenv("HERE", "a=b, c")
	for _, line := range [][]string{
		{
			"--name", "all of it", "--env", "HERE", "--env", "NO=no", "--secret", "KEY", "--secret", "DB=db-password", "--dir", "/tmp", "--queue", "night", "--priority", "-3", "--hold", "--key", "k", "--key-for", "2h",
			"--after", "1", "--after", "key=a,b", "--after-any", "3", "--after-failed", "key=x", "--cpus", "2", "--mem", "8G", "--gpus", "1", "--need", "license", "--on", "arch=arm64",
			"--at", "2999-01-01", "--timeout", "90m", "--expire", "3d", "--retries", "2", "--backoff", "1s..5m", "--retry-on", "1,130-140", "--fail-on", "3", "--grace", "5s",
			"--shell", "bash", "--export", "NONE", "--on-failure", "mail", "--on-success", "true", "--array", "1-9:2%3", "--max-fails", "4", "echo {} 'a b'",
		},
		{"--each", "a,b", "--each", "c", "--after-each", "5", "echo {}"},
		{"--mem", "1G", "--max-mem", "4G", "--retries", "2", "true"},
		{"--constraint", "a|b", "--exclusive", "--signal", "group:USR1@90", "--timeout", "1h", "true"},
		{"--label", "a=b,c", "--label", "d=", "--webhook", "https://example.com/hook", "true"},
		{"--unique", "u", "--debounce", "5s", "--max-delay", "1m", "true"},
		{"--unique", "u", "--successor", "true"},
		{"--each-from", "7", "echo {name}"},
		{"--image", "python:3.12", "--nodes", "2", "true"},
		{"--unique", "u", "--in", "2h", "--at-most-once", "--handler", "resize", `{"width":100}`},
		{"--input", "a,b", "--input", "c d", "--inherit-files", "--after", "1", "true"},
		{"--name", "$(mw.item)", "--env", "A=$$(mw.params.a)", "--label", "a=$(mw.x)", "--handler", "h", `{"a":"$(mw.item)"}`},
	} {
		printed := dryRun(t, line...)
		var want task.Spec
		err := runAction(SubmitCommand(), line, func(c *cli.Context) (err error) {
			if want, err = ParseSpec(c, append([]string{"mw", "submit"}, line...)); err == nil {
				_, err = readArray(c, &want)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		w, err := workflowOf(t, printed)
		if err != nil {
			t.Fatalf("%s%v", printed, err)
		}
		// TestLongPrintedFileRunsTheSameCommand compares the commands.
		commands := cmpopts.IgnoreFields(task.Spec{}, "Version", "Shell", "Argv", "Interpreter", "ItemIn", "ItemFormat", "OnSuccess", "OnFailure")
		got := w.tasks[0].spec
		if whole := w.spec; whole.Debounce != nil {
			got.Key, got.Unique, got.Delay, got.Debounce = whole.Key, whole.Unique, whole.Delay, whole.Debounce
		}
		if diff := cmp.Diff(want, got, commands); diff != "" {
			t.Errorf("%s\nparses to a different task: %s", printed, diff)
		}
	}
}
