// Package cgroup limits the memory of commands by running each in its own v2 cgroup.
//
//	tree, err := cgroup.Open("/", "3f9a21c7") // once, before starting any child process
//	group, err := tree.Limit("task-0000000042.1", 100<<20)
//	// start a process in group.Dir, and wait for it to exit
//	oom := group.Exceeded()
//	group.Remove()
//
// # Hierarchy
//
// All cgroups are children of the cgroup in which this process was started:
//
//	worker.service                     limits set by the service manager
//	├── mw-worker                      this process and its other children
//	├── mw-3f9a21c7-task-0000000042.1  a result of [Tree.Limit], with its own memory.max
//	└── …
//
// A cgroup that enables the memory controller for its children cannot contain processes (Linux,
// Control Group v2, "No Internal Process Constraint"), so this process moves into mw-worker. The
// root cgroup is exempt from that rule, so a process in it does not move.
package cgroup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// Reasons why cgroups are unavailable.
var (
	errNoCgroupV2 = errors.New("there is no cgroup v2 at /sys/fs/cgroup")
	errShared     = errors.New("other processes are in the worker's cgroup")
)

const (
	mount = "sys/fs/cgroup"
	leaf  = "mw-worker"
)

// Tree creates the cgroups of commands. Its methods are safe for concurrent use.
type Tree struct {
	dir   string // the parent cgroup
	owner string
}

// Open prepares the cgroup hierarchy, or returns the reason why this process cannot create cgroups.
// The process must not have any children yet. The root parameter is "/" except in tests. The owner
// parameter is the ID of the worker's directory; Open removes the cgroups that an earlier worker
// with the same ID left behind.
func Open(root, owner string) (*Tree, error) {
	own, err := ownCgroup(root)
	if err != nil {
		return nil, err
	}
	t := &Tree{dir: filepath.Join(root, mount, own), owner: owner}
	controllers, err := os.ReadFile(filepath.Join(t.dir, "cgroup.controllers"))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, errNoCgroupV2
	case err != nil:
		return nil, err
	case !hasMemory(controllers):
		return nil, fmt.Errorf("the cgroup %s has no memory controller", own)
	}
	leave, err := t.move()
	if err != nil {
		return nil, err
	}
	if err := errors.Join(t.enable(), t.probe()); err != nil {
		leave()
		return nil, err
	}
	t.removeOld()
	return t, nil
}

// Dir returns the directory of the parent cgroup, or "" for a nil Tree.
func (t *Tree) Dir() string {
	if t == nil {
		return ""
	}
	return t.dir
}

// Adopt returns the tree that this process's previous program has opened, given the result of [Tree.Dir].
func Adopt(dir, owner string) *Tree {
	if dir == "" {
		return nil
	}
	return &Tree{dir, owner}
}

// ownCgroup returns the path of the cgroup v2 that this process is in.
func ownCgroup(root string) (string, error) {
	text, _ := os.ReadFile(filepath.Join(root, "proc/self/cgroup"))
	for line := range strings.Lines(string(text)) {
		if own, ok := strings.CutPrefix(strings.TrimSpace(line), "0::/"); ok && !strings.HasPrefix(own, "..") {
			return "/" + own, nil
		}
	}
	return "", errNoCgroupV2
}

func hasMemory(controllers []byte) bool {
	return slices.Contains(strings.Fields(string(controllers)), "memory")
}

// move moves this process into a child cgroup, unless it is in the root cgroup. The returned leave
// function moves it back.
func (t *Tree) move() (leave func(), err error) {
	// Only the root cgroup lacks this file.
	if _, err := os.Stat(filepath.Join(t.dir, "cgroup.type")); errors.Is(err, fs.ErrNotExist) {
		return func() {}, nil
	}
	here, err := os.ReadFile(filepath.Join(t.dir, "cgroup.procs"))
	if err != nil {
		return nil, err
	}
	if strings.TrimSpace(string(here)) != strconv.Itoa(os.Getpid()) {
		return nil, errShared
	}
	inner := filepath.Join(t.dir, leaf)
	if err := os.Mkdir(inner, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	const self = "0"
	leave = func() {
		_ = write(t.dir, "cgroup.procs", self)
		_ = os.Remove(inner)
	}
	if err := write(inner, "cgroup.procs", self); err != nil {
		leave()
		return nil, err
	}
	return leave, nil
}

// enable enables the memory controller for child cgroups.
func (t *Tree) enable() error {
	const file = "cgroup.subtree_control"
	if now, err := os.ReadFile(filepath.Join(t.dir, file)); err == nil && hasMemory(now) {
		return nil
	}
	return write(t.dir, file, "+memory")
}

// probe checks that a cgroup with a limit can be created.
func (t *Tree) probe() error {
	g, err := t.Limit("trial", 1<<30)
	if err != nil {
		return err
	}
	g.Remove()
	return nil
}

// removeOld removes the cgroups that a killed worker left behind.
func (t *Tree) removeOld() {
	old, _ := filepath.Glob(filepath.Join(t.dir, t.prefix()+"*"))
	for _, dir := range old {
		(&Group{dir}).Remove()
	}
}

func (t *Tree) prefix() string { return "mw-" + t.owner + "-" }

// Group is the cgroup of one command and its descendants.
type Group struct{ Dir string }

// Limit creates a cgroup with a memory limit in bytes and no swap. If its processes exceed the
// limit, the kernel kills all of them.
func (t *Tree) Limit(name string, bytes int64) (*Group, error) {
	g := &Group{filepath.Join(t.dir, t.prefix()+name)}
	err := os.Mkdir(g.Dir, 0o755)
	if errors.Is(err, fs.ErrExist) { // left over from an attempt in another cluster
		g.Remove()
		err = os.Mkdir(g.Dir, 0o755)
	}
	if err != nil {
		return nil, err
	}
	err = write(g.Dir, "memory.max", strconv.FormatInt(bytes, 10))
	for file, value := range map[string]string{"memory.swap.max": "0", "memory.oom.group": "1"} {
		if _, missing := os.Stat(filepath.Join(g.Dir, file)); missing == nil { // the kernel may lack swap support
			err = errors.Join(err, write(g.Dir, file, value))
		}
	}
	if err != nil {
		g.Remove()
		return nil, err
	}
	return g, nil
}

// Exceeded reports whether the cgroup's own limit caused an out-of-memory event. A machine-wide
// memory shortage does not count. A nil Group has no limit.
func (g *Group) Exceeded() bool {
	if g == nil {
		return false
	}
	events, _ := os.ReadFile(filepath.Join(g.Dir, "memory.events"))
	for line := range strings.Lines(string(events)) {
		if n, ok := strings.CutPrefix(line, "oom "); ok {
			return strings.TrimSpace(n) != "0"
		}
	}
	return false
}

// A cgroup can be removed only when it is empty, which takes a moment after a kill.
const (
	removeTries = 10
	removePause = 5 * time.Millisecond
)

// Remove kills any remaining processes and removes the cgroup. If that fails, the next worker
// removes the cgroup at start-up.
func (g *Group) Remove() {
	for try := range removeTries {
		if err := syscall.Rmdir(g.Dir); err == nil || errors.Is(err, fs.ErrNotExist) {
			return
		}
		if try == 0 {
			_ = write(g.Dir, "cgroup.kill", "1")
		}
		time.Sleep(removePause)
	}
}

// write writes text to a cgroup control file.
func write(dir, file, text string) error {
	return os.WriteFile(filepath.Join(dir, file), []byte(text), 0o644)
}
