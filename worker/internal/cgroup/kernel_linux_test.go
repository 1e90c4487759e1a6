package cgroup

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// unitEnv is set in the child process that TestKernelEnforcesLimit starts in its own cgroup.
const unitEnv = "MW_TEST_UNIT"

// The test reruns itself in a new cgroup, the way systemd starts a worker. The rerun then limits
// the memory of its child processes.
func TestKernelEnforcesLimit(t *testing.T) {
	if os.Getenv(unitEnv) != "" {
		inUnit(t)
		return
	}
	const instead = "; not tested: enforcement by the kernel. TestLimitIsWritten covers the rest"
	controllers, err := os.ReadFile("/sys/fs/cgroup/cgroup.subtree_control")
	if err != nil {
		t.Skip("there is no cgroup v2 at /sys/fs/cgroup" + instead)
	}
	if !hasMemory(controllers) {
		if err := write("/sys/fs/cgroup", "cgroup.subtree_control", "+memory"); err != nil {
			t.Skipf("no memory controller for cgroups: %v%s", err, instead)
		}
	}
	unit, err := os.MkdirTemp("/sys/fs/cgroup", "mw-test-")
	if err != nil {
		t.Skipf("no cgroup can be made: %v%s", err, instead)
	}
	defer func() {
		(&Group{filepath.Join(unit, leaf)}).Remove()
		(&Group{unit}).Remove()
		if _, err := os.Stat(unit); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("something was left in %s", unit)
		}
	}()
	dir, err := os.Open(unit)
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v")
	cmd.Env = append(os.Environ(), unitEnv+"="+filepath.Base(unit))
	cmd.SysProcAttr = &syscall.SysProcAttr{UseCgroupFD: true, CgroupFD: int(dir.Fd())}
	out, err := cmd.CombinedOutput()
	if errors.Is(err, syscall.ENOSYS) || errors.Is(err, syscall.EPERM) {
		t.Skipf("no process can be started in a cgroup: %v%s", err, instead)
	}
	if err != nil || !strings.Contains(string(out), "PASS") {
		t.Errorf("%v\n%s", err, out)
	}
}

func inUnit(t *testing.T) {
	old := filepath.Join("/sys/fs/cgroup", os.Getenv(unitEnv), "mw-w1-old")
	if err := os.Mkdir(old, 0o755); err != nil {
		t.Fatal(err)
	}
	tree, err := Open("/", "w1")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(old); !errors.Is(err, os.ErrNotExist) {
		t.Error("the cgroup of an earlier worker is still there")
	}
	for _, tt := range []struct {
		uses     int // MiB
		exceeded bool
	}{{1, false}, {100, true}} {
		g, err := tree.Limit("task.1", 20<<20)
		if err != nil {
			t.Fatal(err)
		}
		dir, err := os.Open(g.Dir)
		if err != nil {
			t.Fatal(err)
		}
		// The "tail" command buffers an unterminated line entirely in memory.
		cmd := exec.Command("/bin/sh", "-c", fmt.Sprintf("head -c %d /dev/zero | tail -n 1 | wc -c", tt.uses<<20))
		cmd.SysProcAttr = &syscall.SysProcAttr{UseCgroupFD: true, CgroupFD: int(dir.Fd())}
		out, err := cmd.CombinedOutput()
		_ = dir.Close()
		exit, _ := errors.AsType[*exec.ExitError](err)
		killed := exit != nil && exit.Sys().(syscall.WaitStatus).Signal() == syscall.SIGKILL
		if got := g.Exceeded(); got != tt.exceeded || killed != tt.exceeded {
			t.Errorf("%d MiB: exceeded %v, killed %v, want %v: %v %s", tt.uses, got, killed, tt.exceeded, err, out)
		}
		g.Remove()
		if _, err := os.Stat(g.Dir); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%d MiB: the cgroup is still there", tt.uses)
		}
	}
}
