package guard

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mwqueue/mw/internal/sys/proc"
)

// newCgroup creates a cgroup below the test's own. It needs no controller, so the hybrid hierarchy suffices.
func newCgroup(tb testing.TB) proc.Cgroup {
	tb.Helper()
	for _, mount := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified"} {
		var fs unix.Statfs_t
		if unix.Statfs(mount, &fs) != nil || fs.Type != unix.CGROUP2_SUPER_MAGIC || !CanStartIn() {
			continue
		}
		dir, err := os.MkdirTemp(filepath.Join(mount, filepath.Join(proc.CgroupNames(os.Getpid())...)), "mw-test-")
		if err != nil {
			continue
		}
		tb.Cleanup(func() {
			if err := proc.Cgroup(dir).Remove(); err != nil {
				tb.Errorf("remove %s: %v", dir, err)
			}
		})
		return proc.Cgroup(dir)
	}
	tb.Skip(`this user cannot create v2 cgroups; "make interop AREA=VM" covers them`)
	return ""
}

// startDaemon starts a command in a new cgroup. The command leaves a process without its environment, group and
// session, and exits when the returned function is called.
func startDaemon(t *testing.T, c *Launcher, onTerm string) (cmd *Command, req Request, daemon int, exit func()) {
	t.Helper()
	path, pid := fifo(t)
	req = tagged(script(t, fmt.Sprintf(`mkfifo exit; (env -i setsid sh -c 'trap "%s" TERM; echo $$ > %s; while :; do sleep 1; done' &) &> /dev/null; read _ < exit; true`, onTerm, path)))
	req.Path, req.Cgroup, req.OwnsCgroup = "/bin/bash", string(newCgroup(t)), true
	cmd = mustStart(t, c, req)
	return cmd, req, await(t, "the daemon's PID", pid), func() {
		if err := os.WriteFile(filepath.Join(req.Dir, "exit"), nil, 0); err != nil {
			t.Fatal(err)
		}
	}
}

func TestDaemonEndsWithItsOwnCommand(t *testing.T) {
	c := newTestLauncher(t)
	first, _, firstDaemon, exit := startDaemon(t, c, "")
	_, _, secondDaemon, _ := startDaemon(t, c, "")
	exit()
	if end := await(t, "the exit", first.ended); end.Code != 0 || end.Leftovers != 1 || !end.KilledCgroup {
		t.Errorf("got %+v, want a success with one leftover", end)
	}
	awaitDeath(t, "the daemon", firstDaemon)
	if !proc.KeepsRunning(secondDaemon) {
		t.Error("the daemon of a running command was killed")
	}
}

func TestDaemonGetsTheGracePeriod(t *testing.T) {
	cmd, req, daemon, _ := startDaemon(t, newTestLauncher(t), "echo > saved; exit")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, _ = cmd.Wait(ctx, time.Minute)
	if _, err := os.Stat(filepath.Join(req.Dir, "saved")); err != nil {
		t.Errorf("the daemon did not handle SIGTERM: %v", err)
	}
	awaitDeath(t, "the daemon", daemon)
}

func TestCommandsThatShareACgroupDoNotKillEachOther(t *testing.T) {
	c := newTestLauncher(t)
	owner, req, daemon, exit := startDaemon(t, c, "")
	path, pid := fifo(t)
	short, long := script(t, "sleep 1000 &"), script(t, "echo $$ > "+path+"; exec sleep 1000")
	short.Cgroup, long.Cgroup = req.Cgroup, req.Cgroup
	mustStart(t, c, long)
	guest := await(t, "the guest's PID", pid)

	await(t, "the exit of a guest", mustStart(t, c, short).ended)
	if !proc.KeepsRunning(daemon) {
		t.Error("the exit of a guest has killed the owner's daemon")
	}
	exit()
	await(t, "the owner's exit", owner.ended)
	if !proc.KeepsRunning(guest) {
		t.Error("the owner's exit has killed a guest without a grace period")
	}
}

func TestOOMScoreIsRaisedOnlyOnRequest(t *testing.T) {
	t.Parallel()
	text, _ := os.ReadFile("/proc/self/oom_score_adj")
	own, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	c := newTestLauncher(t)
	for raises, want := range map[bool]int{false: max(own, 0), true: min(max(own, 0)+500, 1000)} {
		req := script(t, "cat /proc/self/oom_score_adj")
		req.RaisesOOMScore = raises
		end := await(t, "the exit", mustStart(t, c, req).ended)
		if got := string(end.Stdout.Tail); got != fmt.Sprintln(want) {
			t.Errorf("with RaisesOOMScore %t, the command has the score %q, want %d", raises, got, want)
		}
		if got, _ := os.ReadFile(fmt.Sprintf("/proc/%d/oom_score_adj", c.link.cmd.Process.Pid)); string(got) != string(text) {
			t.Errorf("the guard has the score %q, want %q", got, text)
		}
	}
}

func TestBackgroundJobFinishesBeforeItsCgroupIsKilled(t *testing.T) {
	req := awaitedScript(t, "env -i timeout 1000 sh -c 'sleep 0.2; echo late' & setsid sleep 1000 &", time.Hour)
	req.Cgroup, req.OwnsCgroup = string(newCgroup(t)), true
	end := await(t, "the exit", mustStart(t, newTestLauncher(t), req).ended)
	if string(end.Stdout.Tail) != "late\n" || !end.JobsFinished || !end.KilledCgroup {
		t.Errorf("got %+v, want the job's output and a killed daemon", end)
	}
}
