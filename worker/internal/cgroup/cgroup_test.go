package cgroup

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
)

// fakeRoot creates a root directory in which this process appears to be in the cgroup /unit.
func fakeRoot(t *testing.T, files map[string]string) (root string) {
	t.Helper()
	root = t.TempDir()
	all := map[string]string{
		"proc/self/cgroup":                      "3:cpu:/\n0::/unit\n",
		"sys/fs/cgroup/unit/cgroup.type":        "domain\n",
		"sys/fs/cgroup/unit/cgroup.procs":       strconv.Itoa(os.Getpid()) + "\n",
		"sys/fs/cgroup/unit/cgroup.controllers": "cpu memory pids\n",
	}
	for name, text := range files {
		all[name] = text
	}
	for name, text := range all {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if text == "" {
			continue
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

// checkFile checks the content of a file in the cgroup /unit.
func checkFile(t *testing.T, root, name, want string) {
	t.Helper()
	got, err := os.ReadFile(filepath.Join(root, "sys/fs/cgroup/unit", name))
	if err != nil && want != "" || strings.TrimSpace(string(got)) != want {
		t.Errorf("%s has %q (%v), want %q", name, got, err, want)
	}
}

// The kernel's behavior is tested in TestKernelEnforcesLimit.
func TestLimitIsWritten(t *testing.T) {
	// Use virtual time: removing a fake cgroup always fails, and Remove sleeps between tries.
	synctest.Test(t, func(t *testing.T) {
		root := fakeRoot(t, map[string]string{"sys/fs/cgroup/unit/mw-w1-old/cgroup.procs": "7\n", "sys/fs/cgroup/unit/mw-w2-other/cgroup.procs": "8\n"})
		tree, err := Open(root, "w1")
		if err != nil {
			t.Fatal(err)
		}
		checkFile(t, root, "mw-worker/cgroup.procs", "0")
		checkFile(t, root, "cgroup.subtree_control", "+memory")
		checkFile(t, root, "mw-w1-old/cgroup.kill", "1")
		checkFile(t, root, "mw-w2-other/cgroup.kill", "")

		g, err := tree.Limit("task.1", 100<<20)
		if err != nil {
			t.Fatal(err)
		}
		checkFile(t, root, "mw-w1-task.1/memory.max", "104857600")
		for events, want := range map[string]bool{
			"":                                  false,
			"max 5\noom 0\noom_kill 1\n":        false, // the whole machine ran out of memory
			"low 0\nmax 5\noom 1\noom_kill 1\n": true,
		} {
			if err := write(g.Dir, "memory.events", events); err != nil {
				t.Fatal(err)
			}
			if got := g.Exceeded(); got != want {
				t.Errorf("Exceeded = %v with %q", got, events)
			}
		}
		if (*Group)(nil).Exceeded() {
			t.Error("Exceeded = true for a nil Group")
		}
	})
}

func TestOpenErrors(t *testing.T) {
	const unit = "sys/fs/cgroup/unit/"
	tests := []struct {
		name  string
		files map[string]string
		want  string
	}{
		{name: "version 1", files: map[string]string{"proc/self/cgroup": "4:memory:/a\n"}, want: errNoCgroupV2.Error()},
		{name: "version 2 is elsewhere", files: map[string]string{unit + "cgroup.controllers": ""}, want: errNoCgroupV2.Error()},
		{name: "outside the container's namespace", files: map[string]string{"proc/self/cgroup": "0::/../x\n"}, want: errNoCgroupV2.Error()},
		{name: "not delegated", files: map[string]string{unit + "cgroup.controllers": "cpu pids\n"}, want: "the cgroup /unit has no memory controller"},
		{name: "in a terminal", files: map[string]string{unit + "cgroup.procs": "1\n" + strconv.Itoa(os.Getpid()) + "\n"}, want: errShared.Error()},
	}
	for _, tt := range tests {
		root := fakeRoot(t, tt.files)
		if _, err := Open(root, "w1"); err == nil || !strings.HasPrefix(err.Error(), tt.want) {
			t.Errorf("%s: %v, want %s", tt.name, err, tt.want)
		}
		if _, err := os.Stat(filepath.Join(root, unit, leaf)); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s: this process was moved", tt.name)
		}
	}
}
