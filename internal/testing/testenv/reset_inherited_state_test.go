package testenv

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// The test reruns itself with ignored signals, a strict umask and MW_ variables. After Reset, a
// shell started by the inner run must see none of them.
func TestResetUndoesInheritedState(t *testing.T) {
	if os.Getenv("TESTENV_INNER") != "" {
		Reset()
		for _, sig := range []string{"HUP", "INT"} {
			fmt.Println(exec.Command("sh", "-c", "kill -"+sig+" $$").Run())
		}
		out, err := exec.Command("sh", "-c", `echo "$(umask) servers=$MW_SERVERS interop=$MW_INTEROP"`).Output()
		fmt.Println(strings.TrimSpace(string(out)), err)
		return
	}

	cmd := exec.Command("sh", "-c", `trap "" HUP INT; umask 077; exec "$0" -test.run="^$1\$"`, os.Args[0], t.Name())
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "TESTENV_INNER=1", "MW_SERVERS=127.0.0.1:1", "MW_INTEROP=1"}
	out, err := cmd.CombinedOutput()
	want := "signal: hangup\nsignal: interrupt\n0022 servers= interop=1 <nil>\n"
	if err != nil || !strings.HasPrefix(string(out), want) {
		t.Errorf("the inner run printed %q (%v), want %q", out, err, want)
	}
}
