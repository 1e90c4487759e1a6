package proc

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
)

// newFakePool returns a pool in an ordinary directory. TestInteropVM tests the kernel's part.
func newFakePool(t *testing.T) *CgroupPool {
	t.Helper()
	p, err := OpenCgroupPool(Cgroup(filepath.Join(t.TempDir(), "tasks")), PoolLimits{Memory: 1000, Processes: 90, CommandProcesses: 80}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func mustTake(t *testing.T, p *CgroupPool, cpus int, memory int64) *CommandCgroup {
	t.Helper()
	c, err := p.Take(cpus, memory)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestPoolWritesLimits(t *testing.T) {
	p := newFakePool(t)
	limited, plain := mustTake(t, p, 500, 64), mustTake(t, p, 3, 0)
	p.Return(plain)
	plain = mustTake(t, p, 1, 0)
	for _, tt := range []struct {
		cgroup     Cgroup
		file, want string
	}{
		{p.parent, "memory.max", "1000"}, {p.parent, "pids.max", "90"},
		{limited.Cgroup, "memory.max", "64"}, {limited.Cgroup, "memory.oom.group", "1"}, {limited.Cgroup, "cpu.weight", "10000"},
		{plain.Cgroup, "memory.max", ""}, {plain.Cgroup, "memory.oom.group", ""}, {plain.Cgroup, "cpu.weight", "100"}, {plain.Cgroup, "pids.max", "80"},
	} {
		if got := tt.cgroup.read(tt.file); got != tt.want {
			t.Errorf("%s/%s = %q, want %q", tt.cgroup, tt.file, got, tt.want)
		}
	}
}

func TestOnlyUntouchedCgroupsAreReused(t *testing.T) {
	tests := []struct {
		name      string
		limit     int64
		events    string
		wasKilled bool
		want      Memory
		isReused  bool
	}{
		{name: "plain", events: "max 0\noom 0\noom_kill 0\n", isReused: true},
		{name: "limited", limit: 64},
		{name: "killed", wasKilled: true},
		{name: "own limit", limit: 64, events: "max 5\noom 1\noom_kill 2\n", want: OverOwnLimit},
		{name: "host's limit", events: "max 0\noom 0\noom_kill 1\n", want: OverHostLimit},
	}
	for _, tt := range tests {
		p := newFakePool(t)
		c := mustTake(t, p, 1, tt.limit)
		if err := c.write("memory.events", tt.events); err != nil {
			t.Fatal(err)
		}
		got := c.Finish(true, tt.wasKilled)
		p.Return(c)
		if isReused := mustTake(t, p, 1, 0) == c; got != tt.want || isReused != tt.isReused {
			t.Errorf("%s: memory %d, reused %t, want %d, %t", tt.name, got, isReused, tt.want, tt.isReused)
		}
	}
}

// occupy makes a fake cgroup look as if it had a number of processes.
func occupy(t *testing.T, c Cgroup, processes string) {
	t.Helper()
	err := errors.Join(c.write("cgroup.events", "populated 1\n"), c.write("cgroup.kill", ""), c.write("pids.current", processes))
	if err != nil {
		t.Fatal(err)
	}
}

func TestFinishKillsOnRequestAndAfterAForkLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, tt := range []struct {
			kill      bool
			processes string
			isKilled  bool
		}{
			{false, "1\n", false}, {true, "1\n", true}, {false, "70\n", true},
		} {
			c := mustTake(t, newFakePool(t), 1, 0)
			occupy(t, c.Cgroup, tt.processes)
			c.Finish(tt.kill, false)
			if isKilled := c.read("cgroup.kill") == "1"; isKilled != tt.isKilled || c.isReusable {
				t.Errorf("%+v: killed %t, reusable %t", tt, isKilled, c.isReusable)
			}
		}
	})
}

func TestCgroupIsRemovedAfterItsDaemonHasExited(t *testing.T) {
	for _, reloads := range []bool{false, true} {
		p := newFakePool(t)
		c := mustTake(t, p, 1, 0)
		occupy(t, c.Cgroup, "1")
		c.Finish(false, false)
		p.Return(c)
		var err error
		if reloads {
			p, err = OpenCgroupPool(p.parent, PoolLimits{}, nil)
		}
		// The daemon exits. Unlike a cgroup, an ordinary directory must have no files when it is removed.
		if err = errors.Join(err, os.RemoveAll(string(c.Cgroup)), os.Mkdir(string(c.Cgroup), 0o755)); err != nil {
			t.Fatal(err)
		}
		p.Return(mustTake(t, p, 1, 64))
		if _, err := os.Stat(string(c.Cgroup)); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("reload %t: the cgroup remains: %v", reloads, err)
		}
	}
}

func TestPoolWithoutLimitsRemovesEarlierLimits(t *testing.T) {
	parent := Cgroup(filepath.Join(t.TempDir(), "tasks"))
	for _, limits := range []PoolLimits{{Memory: 100, Processes: 90}, {}} {
		if _, err := OpenCgroupPool(parent, limits, nil); err != nil {
			t.Fatal(err)
		}
	}
	for _, file := range []string{"memory.max", "pids.max"} {
		if got := parent.read(file); got != "max" {
			t.Errorf("%s = %q, want max", file, got)
		}
	}
}
