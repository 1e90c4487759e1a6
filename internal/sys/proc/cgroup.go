package proc

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// A Cgroup is the directory of a v2 cgroup. The kernel's "Control Group v2" documentation describes its files.
type Cgroup string

// CgroupNames returns the names of a process's v2 cgroup and of its ancestors. Unlike a directory, they do not
// depend on where the hierarchy is mounted.
func CgroupNames(pid int) []string {
	text, _ := os.ReadFile(procPath(pid, "cgroup"))
	for line := range strings.Lines(string(text)) {
		if path, ok := strings.CutPrefix(strings.TrimSpace(line), "0::/"); ok {
			return strings.Split(path, "/")
		}
	}
	return nil
}

// Name returns the cgroup's name, as [CgroupNames] lists it.
func (c Cgroup) Name() string { return filepath.Base(string(c)) }

func (c Cgroup) child(name string) Cgroup { return Cgroup(filepath.Join(string(c), name)) }

func (c Cgroup) children() (list []Cgroup) {
	entries, _ := os.ReadDir(string(c))
	for _, e := range entries {
		if e.IsDir() {
			list = append(list, c.child(e.Name()))
		}
	}
	return list
}

func (c Cgroup) write(file, text string) error {
	return os.WriteFile(string(c)+"/"+file, []byte(text), 0o644)
}

// read returns the text of a short control file, or "". It runs after every command, so it avoids the
// additional system calls with which package os registers a file for polling.
func (c Cgroup) read(file string) string {
	fd, err := syscall.Open(string(c)+"/"+file, syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return ""
	}
	defer syscall.Close(fd)
	var buf [512]byte
	n, _ := syscall.Read(fd, buf[:])
	return string(buf[:max(n, 0)])
}

// hasCount reports whether a key has a value other than 0 in the text of a control file.
func hasCount(text, key string) bool {
	for line := range strings.Lines(text) {
		if name, value, _ := strings.Cut(strings.TrimSpace(line), " "); name == key {
			return value != "0"
		}
	}
	return false
}

// Memory describes whether the processes of a cgroup have run out of memory.
type Memory int

// The values of Memory.
const (
	EnoughMemory  Memory = iota
	OverOwnLimit         // the cgroup has reached its own limit
	OverHostLimit        // the kernel has killed a process because an ancestor or the machine had no memory left
)

// Memory reports whether the cgroup's processes have ever run out of memory.
func (c Cgroup) Memory() Memory {
	switch events := c.read("memory.events"); {
	case hasCount(events, "oom"):
		return OverOwnLimit
	case hasCount(events, "oom_kill"):
		return OverHostLimit
	}
	return EnoughMemory
}

// IsPopulated reports whether the cgroup or one of its descendants has a live process.
func (c Cgroup) IsPopulated() bool { return hasCount(c.read("cgroup.events"), "populated") }

// PIDs returns the processes of the cgroup and of its descendants.
func (c Cgroup) PIDs() (pids []int) {
	text, _ := os.ReadFile(string(c) + "/cgroup.procs")
	for word := range strings.FieldsSeq(string(text)) {
		if pid, err := strconv.Atoi(word); err == nil && pid > 0 { // A process in another PID namespace is listed as 0.
			pids = append(pids, pid)
		}
	}
	for _, child := range c.children() {
		pids = append(pids, child.PIDs()...)
	}
	return pids
}

// Kill sends SIGKILL to the processes of the cgroup and of its descendants.
//
// NB: do not start another process in the cgroup afterwards. Some kernels kill that process too.
func (c Cgroup) Kill() {
	if !errors.Is(c.writeExisting("cgroup.kill", "1"), fs.ErrNotExist) {
		return
	}
	_ = c.writeExisting("pids.max", "0") // Before Linux 5.14, only this limit keeps a fork loop from outrunning the signals.
	for _, pid := range c.PIDs() {
		_ = syscall.Kill(pid, syscall.SIGKILL)
	}
}

// writeExisting is like write, but returns [fs.ErrNotExist] if the kernel lacks the file.
func (c Cgroup) writeExisting(file, text string) error {
	f, err := os.OpenFile(string(c)+"/"+file, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Close())
}

// killTimeout bounds the wait for killed processes. A process that takes longer is freeing much memory or is stuck
// in a system call, and executes no further instruction.
const killTimeout = 2 * time.Second

// empty kills all processes of the cgroup and of its descendants, and waits briefly for their exit.
func (c Cgroup) empty() {
	for deadline := time.Now().Add(killTimeout); c.IsPopulated() && time.Now().Before(deadline); {
		c.Kill()
		time.Sleep(PollInterval / 4)
	}
}

// Remove empties the cgroup, and removes it and its descendants.
func (c Cgroup) Remove() error {
	err := syscall.Rmdir(string(c))
	if err != syscall.EBUSY {
		return err
	}
	c.empty()
	for _, child := range c.children() {
		_ = child.Remove() // The parent's removal reports the failure.
	}
	return syscall.Rmdir(string(c))
}
