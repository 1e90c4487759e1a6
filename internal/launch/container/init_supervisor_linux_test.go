package container

import (
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"
)

func TestInitAwaitsBackgroundJobs(t *testing.T) {
	const variable = "MW_TEST_INIT"
	tests := map[string]struct {
		line     string
		wait     time.Duration
		finishes bool
	}{
		"short job": {"(sleep 0.2; touch late) &", time.Minute, true},
		"long job":  {"sleep 1000 &", 100 * time.Millisecond, false},
		// Without a PID namespace, the daemon survives until the test removes its directory.
		"daemon": {"touch late; setsid sh -c 'while test -e late; do sleep 0.1; done' > /dev/null 2>&1 &", time.Minute, true},
	}
	if tt, isChild := tests[os.Getenv(variable)]; isChild {
		dir := t.TempDir()
		start := func(_ *Job, attr *os.ProcAttr) (*os.Process, int, error) {
			p, err := os.StartProcess("/bin/sh", []string{"sh", "-c", tt.line}, attr)
			return p, 1, err
		}
		r := run(&request{Job: Job{Dir: dir, JobWait: tt.wait}}, start, nil, nil)
		_, missing := os.Stat(dir + "/late")
		if r.Code != 0 || r.JobsFinished != tt.finishes || (missing == nil) != tt.finishes || !tt.finishes && r.Leftovers != 1 {
			t.Errorf("got %+v, %v", r, missing)
		}
		return
	}
	// Init reaps all children, even after it has returned, so each case needs its own process.
	runAll := func(t *testing.T, attr *syscall.SysProcAttr) {
		for name := range tests {
			cmd := exec.Command(os.Args[0], "-test.run=^TestInitAwaitsBackgroundJobs$")
			cmd.Env, cmd.SysProcAttr = append(os.Environ(), variable+"="+name), attr
			if attr != nil {
				cmd.Path, cmd.Args = "/bin/sh", append([]string{"sh", "-c", `mount -t proc proc /proc && exec "$@"`, "sh"}, cmd.Args...)
			}
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Errorf("%s: %v\n%s", name, err, out)
			}
		}
	}
	t.Run("without a PID namespace", func(t *testing.T) { runAll(t, nil) })
	t.Run("as process 1", func(t *testing.T) {
		if exec.Command("unshare", "--pid", "--fork", "--mount-proc", "true").Run() != nil {
			t.Skip("this user cannot create namespaces; not tested: init as process 1")
		}
		runAll(t, &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID, Unshareflags: syscall.CLONE_NEWNS})
	})
}
