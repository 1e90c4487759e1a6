package upgrade_test

import (
	"context"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/clustertest"
)

func TestInteropUpgradeGuideCallingShell(t *testing.T) {
	guideRow(t, "depends on `sh`")
	old, upgraded := startWorkflowSites(t)
	// Bash, and therefore GNU parallel in bash, prints the backslash. Dash prints a tab.
	echo := func(s workflowSite, flags string) string {
		return string(must(bashScript(t, s.cluster, `"$MW" each --gnu `+flags+` 'echo "{}\t1"' ::: x; exit`).Output())(t))
	}
	inSh := string(must(exec.Command("sh", "-c", `echo "x\t1"`).Output())(t))
	const inBash = `x\t1` + "\n"
	if inSh == inBash {
		t.Fatal("this test needs an sh that differs from bash, such as dash")
	}
	if got := echo(old, ""); got != inSh {
		t.Errorf("1.2.0 printed %q, want %q", got, inSh)
	}
	if got := echo(upgraded, ""); got != inBash {
		t.Errorf("the working tree printed %q, want %q", got, inBash)
	}
	if got := echo(upgraded, "--shell sh"); got != inSh {
		t.Errorf("the changed command printed %q, want %q", got, inSh)
	}
}

func TestInteropUpgradeGuideInterrupt(t *testing.T) {
	guideRow(t, "with SIGINT")
	old, upgraded := startWorkflowSites(t)
	pressCtrlC := func(s workflowSite, script string) string {
		dir := t.TempDir()
		var out strings.Builder
		cmd := bashScript(t, s.cluster, script)
		cmd.Dir, cmd.Stdout, cmd.SysProcAttr = dir, &out, &syscall.SysProcAttr{Setpgid: true}
		cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) } // mw also holds the pipe.
		check(t, cmd.Start())
		await(t, "the task's start", func() bool { return len(must(filepath.Glob(dir+"/started"))(t)) > 0 })
		check(t, syscall.Kill(-cmd.Process.Pid, syscall.SIGINT))
		_ = cmd.Wait() // The output shows how far the script got.
		return out.String()
	}
	const script = `"$MW" submit --here 'touch started; sleep 600'; echo "continued with $?"`
	if got := pressCtrlC(old, script); got != "continued with 130\n" {
		t.Errorf("with 1.2.0, the script printed %q, want it to continue", got)
	}
	if got := pressCtrlC(upgraded, script); got != "" {
		t.Errorf("with the working tree, the script printed %q, want it to stop", got)
	}
	if got := pressCtrlC(upgraded, "trap : INT; "+script); got != "continued with 130\n" {
		t.Errorf("a script that handles SIGINT printed %q, want the code 130", got)
	}
}

// bashScript returns a command that runs a script in which $MW is the cluster's binary.
func bashScript(t *testing.T, c *clustertest.Cluster, script string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, "bash", "-c", script)
	cmd.Env = append(c.Environ(), "MW="+c.Binary())
	return cmd
}
