package proc

import (
	"bytes"
	"os"
	"strconv"
	"strings"
	"syscall"
)

// This file finds and signals the processes of a command. A command's first process is often only
// a shell, and the programs that do the work are its descendants.

// A Process is a snapshot of a process that has not exited.
type Process struct {
	PID, Parent, Group int

	started string // distinguishes the process from a later one with the same PID
	stopped bool

	blocked, ignored, caught uint64 // bit n-1 stands for signal n
}

// Find returns the process with the given PID, unless it has exited.
func Find(pid int) (p Process, ok bool) {
	stat, _ := os.ReadFile(procPath(pid, "stat"))
	return parseStat(pid, stat)
}

func procPath(pid int, name string) string { return "/proc/" + strconv.Itoa(pid) + "/" + name }

// parseStat parses /proc/PID/stat. The field numbers are those of proc_pid_stat(5).
func parseStat(pid int, stat []byte) (p Process, ok bool) {
	const state, parent, group, started, blocked, ignored, caught = 3, 4, 5, 22, 32, 33, 34
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	if len(fields) <= caught-state || fields[0] == "Z" || fields[0] == "X" {
		return p, false
	}
	number := func(field int) uint64 {
		n, _ := strconv.ParseUint(fields[field-state], 10, 64)
		return n
	}
	return Process{
		PID: pid, Parent: int(number(parent)), Group: int(number(group)),
		started: fields[started-state], stopped: fields[0] == "T",
		blocked: number(blocked), ignored: number(ignored), caught: number(caught),
	}, true
}

// Running reports whether the process still has not exited.
func (p Process) Running() bool {
	now, ok := Find(p.PID)
	return ok && now.started == p.started
}

// Signal sends a signal to the process, unless it has exited.
func (p Process) Signal(sig syscall.Signal) error {
	if !p.Running() {
		return syscall.ESRCH
	}
	return syscall.Kill(p.PID, sig)
}

// Ignores reports whether the process discards the signal.
func (p Process) Ignores(sig syscall.Signal) bool { return has(p.ignored, sig) }

// Handles reports whether the process has a handler for the signal, or blocks it as users of signalfd do.
// A shell blocks all signals while it starts a program, which does not count.
func (p Process) Handles(sig syscall.Signal) bool {
	return has(p.caught, sig) || has(p.blocked, sig) && !has(p.blocked, syscall.SIGSEGV)
}

// Survives reports whether the process handles or ignores the signal.
func (p Process) Survives(sig syscall.Signal) bool { return p.Handles(sig) || p.Ignores(sig) }

func has(set uint64, sig syscall.Signal) bool { return set>>uint(sig-1)&1 != 0 }

// Children returns the PIDs of a process's children.
func Children(pid int) (pids []int) {
	threads, _ := os.ReadDir(procPath(pid, "task"))
	for _, t := range threads {
		list, _ := os.ReadFile(procPath(pid, "task/"+t.Name()+"/children"))
		for word := range strings.FieldsSeq(string(list)) {
			if child, err := strconv.Atoi(word); err == nil {
				pids = append(pids, child)
			}
		}
	}
	return pids
}

// Walk returns the given processes and their descendants, parents first. It omits the descendants of a
// process for which descend returns false. The descend function may be nil.
func Walk(descend func(Process) bool, roots ...int) (found []Process) {
	seen := make(map[int]bool)
	for todo := append([]int(nil), roots...); len(todo) > 0; todo = todo[1:] {
		p, ok := Find(todo[0])
		if !ok || seen[p.PID] {
			continue
		}
		seen[p.PID], found = true, append(found, p)
		if descend == nil || descend(p) {
			todo = append(todo, Children(p.PID)...)
		}
	}
	return found
}
