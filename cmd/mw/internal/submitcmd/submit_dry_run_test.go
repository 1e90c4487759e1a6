package submitcmd

import (
	"encoding/json"
	"os/exec"
	"testing"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// Running the line printed by --dry-run in a shell must have the same effect as running the
// element.
func TestDryRunPrintsWhatRuns(t *testing.T) {
	t.Parallel()
	value, _ := json.Marshal("a 'b' \"c\" $HOME `id` \\")
	for _, spec := range []task.Spec{
		{Shell: `printf %s {}`},
		{Shell: `printf %s "x {} y"{}`},
		{Shell: `printf %s 'x {}'"{}{}"`},
		{Shell: `printf %s "\"{}"`},
		{Shell: "cat <<'EOF'\n\"{}\" $x\nEOF"},
		{Shell: "printf %s \"`printf %s {}`\""},
		{Argv: []string{"printf", "%s", "{}", "x {}", ""}},
		{Argv: []string{"printf", "%s"}, Shell: ""},
	} {
		spec.Array = &task.Array{Count: 1}
		one, err := array.Fill(spec, 0, value)
		if err != nil {
			t.Fatal(err)
		}
		run := exec.Command("sh", "-c", one.Shell)
		if len(one.Argv) > 0 {
			run = exec.Command(one.Argv[0], one.Argv[1:]...)
		}
		for k, v := range one.Env {
			run.Env = append(run.Env, k+"="+v)
		}
		want, _ := run.Output()
		line := shellLine(one)
		printed := exec.Command("sh", "-c", line)
		printed.Env = []string{}
		if got, err := printed.Output(); err != nil || string(got) != string(want) {
			t.Errorf("%s: prints %q, %v, want %q", line, got, err, want)
		}
	}
	call := task.Spec{Handler: "resize", Array: &task.Array{Count: 1}}
	one, err := array.Fill(call, 0, json.RawMessage(`"a.png"`))
	if got, want := shellLine(one), `(handler resize) "a.png"`; err != nil || got != want {
		t.Errorf("%q, %v, want %q", got, err, want)
	}
}
