package submitcmd

import (
	"bytes"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/zkserver/reference"
)

// TestInteropParallelOptions passes the same options to GNU parallel and to "mw each", and compares
// the arguments that the printed commands receive.
func TestInteropParallelOptions(t *testing.T) {
	reference.Interop(t)
	reference.Install(t, "/usr/bin/parallel", "parallel")
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{"table": "lr,seed\n0.1, 7\n0.2,a b\n", "tabs": "a/x.y\tb\nc\td e\n", "commands": "show 1 2\nshow 'a b'\n"} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	run := func(script string) string {
		t.Helper()
		out, err := exec.Command("bash", "-c", "show() { printf '<%s>' \"$@\"; echo; }; export -f show\n"+script).Output()
		if err != nil {
			t.Fatalf("%v, of:\n%s", err, script)
		}
		return string(out)
	}
	for _, line := range []string{
		`--colsep \t -a tabs show {2} {1/.}`, `-C , show :::: table`, `--header : --colsep , show {seed} {lr} :::: table`,
		`--header : show {x} {y/} ::: x 1 2 ::: y a/b`, `--xapply show ::: a b ::: 1 2`,
		`-N2 show {2} {1} ::: a b c d`, `-n 2 show {} {/} ::: a/1 b c`, `--max-args=2 show ::: a b ::: 1 2`, `-N0 show x ::: a b`,
		`-j2 -X show {} dest ::: 1 2 3 4 5`, `--max-procs 4 -m show ::: 1 2 3 4 5`,
		`-I FILE show in/FILE out/FILE.gz ::: a`, `-I{} -P 0 --keep-order --halt soon,fail=1 --timeout 300 show {} ::: a`,
		`-q show $0 * ::: a`, `show {} | cat ::: a`, `--gnu show t* ::: a`, `--gnu :::: commands`,
	} {
		words := strings.Fields(line)
		parallel := exec.Command("parallel", append([]string{"--will-cite", "--dry-run", "-k"}, words...)...)
		parallel.Env = append(os.Environ(), "HOME=.", "PARALLEL=", "SHELL=/bin/sh")
		want, err := parallel.Output()
		if err != nil {
			t.Fatalf("parallel %s: %v", line, err)
		}
		var got bytes.Buffer
		app := cmdline.NewApp(cmdline.Program{}, EachCommand())
		app.Writer = &got
		if err := cmdline.Run(t.Context(), app, append([]string{"mw", "each", "--dry-run"}, words...)); err != nil {
			t.Errorf("mw each %s: %v", line, err)
		} else if diff := cmp.Diff(run(string(want)), run(got.String())); diff != "" {
			t.Errorf("%s (- parallel, + mw):\n%s", line, diff)
		}
	}
}
