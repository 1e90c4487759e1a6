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
	if os.Getenv(variable) == "" { // Init reaps all children, so it needs its own process.
		rerun := func(t *testing.T, attr *syscall.SysProcAttr) {
			cmd := exec.Command(os.Args[0], "-test.run=^TestInitAwaitsBackgroundJobs$")
			cmd.Env, cmd.SysProcAttr = append(os.Environ(), variable+"=1"), attr
			if attr != nil {
				cmd.Path, cmd.Args = "/bin/sh", append([]string{"sh", "-c", `mount -t proc proc /proc && exec "$@"`, "sh"}, cmd.Args...)
			}
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Errorf("%v\n%s", err, out)
			}
		}
		t.Run("without a PID namespace", func(t *testing.T) { rerun(t, nil) })
		t.Run("as process 1", func(t *testing.T) {
			if exec.Command("unshare", "--pid", "--fork", "--mount-proc", "true").Run() != nil {
				t.Skip("this user cannot create namespaces; not tested: init as process 1")
			}
			rerun(t, &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID, Unshareflags: syscall.CLONE_NEWNS})
		})
		return
	}
	for _, tt := range []struct {
		line     string
		wait     time.Duration
		finishes bool
	}{
		{"(sleep 0.2; touch late) &", time.Hour, true},
		{"touch late; setsid sleep 5 > /dev/null 2>&1 &", time.Hour, true},
		{"sleep 1000 &", 100 * time.Millisecond, false},
	} {
		dir := t.TempDir()
		start := func(_ *Job, attr *os.ProcAttr) (*os.Process, int, error) {
			p, err := os.StartProcess("/bin/sh", []string{"sh", "-c", tt.line}, attr)
			return p, 1, err
		}
		r := run(&request{Job: Job{Dir: dir, JobWait: tt.wait}}, start, nil, nil)
		_, missing := os.Stat(dir + "/late")
		if r.Code != 0 || r.JobsFinished != tt.finishes || (missing == nil) != tt.finishes || !tt.finishes && r.Leftovers != 1 {
			t.Errorf("%s: got %+v, %v", tt.line, r, missing)
		}
	}
}
