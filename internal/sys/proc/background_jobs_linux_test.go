package proc

import (
	"os/exec"
	"testing"

	"golang.org/x/sys/unix"
)

func startChild(t *testing.T, argv ...string) (pid int) {
	t.Helper()
	cmd := exec.Command(argv[0], argv[1:]...)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	return cmd.Process.Pid
}

func TestExitedOrphanIsNoJob(t *testing.T) {
	zombie, running := startChild(t, "true"), startChild(t, "sleep", "1000")
	err := error(unix.EINTR)
	for err == unix.EINTR {
		err = unix.Waitid(unix.P_PID, zombie, new(unix.Siginfo), unix.WEXITED|unix.WNOWAIT, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	for name, tt := range map[string]struct {
		lists [][]int // the last list repeats
		want  int
	}{
		"alone":                     {[][]int{{zombie}}, 0},
		"beside a job":              {[][]int{{zombie, running}}, 1},
		"its child is listed later": {[][]int{{}, {zombie}, {zombie}, {running}}, 1},
	} {
		calls := 0
		got := CountJobs(func() []int {
			calls++
			return tt.lists[min(calls, len(tt.lists))-1]
		})
		if got != tt.want {
			t.Errorf("%s: %d jobs, want %d", name, got, tt.want)
		}
	}
}
