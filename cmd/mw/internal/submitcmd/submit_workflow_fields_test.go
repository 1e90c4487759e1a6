package submitcmd

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/taskfile"
	"github.com/urfave/cli/v2"
)

// Workflow file fields correspond exactly to the task flags of "mw submit", and the manual
// documents every field.
func TestEveryTaskFlagIsAWorkflowField(t *testing.T) {
	var flags []string
	for _, f := range cmdline.OwnFlags(SubmitCommand().Flags) {
		flags = append(flags, f.Names()[0])
	}
	page, err := os.ReadFile(filepath.Join("..", "..", "..", "..", "docs", "guides", "workflows.md"))
	if err != nil {
		t.Fatal(err)
	}
	fields := invocationFlags
	for _, f := range taskFormat().Fields {
		fields = append(fields, f.Name)
		if !strings.Contains(string(page), "`"+f.Name+"`") {
			t.Errorf("docs/guides/workflows.md does not mention %s", f.Name)
		}
	}
	slices.Sort(flags)
	slices.Sort(fields)
	if !slices.Equal(flags, fields) {
		t.Errorf("flags  %q\nfields %q", flags, fields)
	}
}

// Every flag survives a round trip through --dry-run and a workflow file.
func TestFlagsRoundTripThroughWorkflowFile(t *testing.T) {
	t.Setenv("HERE", "a=b, c")
	// These flags count as covered, because they do not come back under the same name in this test.
	covered := []string{"name", "here", "stdin"}
	for _, line := range [][]string{
		{
			"--name", "all of it", "--env", "HERE", "--env", "NO=no", "--secret", "KEY", "--secret", "DB=db-password", "--dir", "/tmp", "--queue", "night", "--priority", "-3", "--hold", "--key", "k", "--key-for", "2h",
			"--after", "1", "--after", "name=a,b", "--after-any", "3", "--after-failed", "key=x", "--cpus", "2", "--mem", "8G", "--gpus", "1", "--need", "license", "--on", "arch=arm64",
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
		{"--input", "a,b", "--input", "c d", "--inherit-files", "true"},
	} {
		var printed strings.Builder
		app := cmdline.NewApp(cmdline.Program{}, SubmitCommand())
		app.Writer = &printed
		argv := append([]string{"mw", "submit", "--dry-run"}, line...)
		if err := app.Run(argv); err != nil {
			t.Fatal(err)
		}
		var want task.Spec
		command := app.Command("submit")
		command.Action = func(c *cli.Context) (err error) {
			if want, err = ParseSpec(c, argv); err == nil {
				_, err = readArray(c, &want)
			}
			return err
		}
		if err := app.Run(argv); err != nil {
			t.Fatal(err)
		}
		file, err := taskFormat().Parse([]byte(printed.String()))
		if err != nil {
			t.Fatalf("%s%v", printed.String(), err)
		}
		c := cli.NewContext(app, nil, nil)
		c.Command = newSubmitCommand()
		again, err := parseTask(c, file.Tasks[0], make(flagCache))
		if err != nil {
			t.Fatalf("%s%v", printed.String(), err)
		}
		if diff := cmp.Diff(want, again.spec); diff != "" {
			t.Errorf("%s\nparses to a different task: %s", printed.String(), diff)
		}
		data, err := taskFormat().Encode(&taskfile.File{Tasks: []taskfile.Task{again.resolved(taskFormat(), again.Name)}})
		if err != nil || string(data) != printed.String() {
			t.Errorf("%v, got\n%swant\n%s", err, data, printed.String())
		}
		for _, v := range file.Tasks[0].Values {
			covered = append(covered, v.Field)
		}
	}
	for _, f := range taskFormat().Fields {
		if !slices.Contains(covered, f.Name) {
			t.Errorf("%s is not tested", f.Name)
		}
	}
}
