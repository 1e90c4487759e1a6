package main

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// cpuTime returns the total CPU time of the given processes and their descendants, including
// descendants that have exited.
func cpuTime(pids ...int) (time.Duration, error) {
	all, err := readProcesses()
	if err != nil {
		return 0, err
	}
	var sum time.Duration
	for pid, p := range all {
		if !isInTree(all, pid, pids) {
			continue
		}
		var now unix.Timespec
		if err := unix.ClockGettime(int32(^pid<<3|2), &now); err != nil { // the process's CPU clock; see clock_getcpuclockid(3)
			continue // the process has just exited
		}
		sum += time.Duration(now.Nano()) + p.children
	}
	return sum, nil
}

// isInTree reports whether pid is one of the processes in roots, or a descendant of one of them. As
// an exception, if roots contains the current process, that process counts but its descendants do
// not.
func isInTree(all map[int]stat, pid int, roots []int) bool {
	for at := pid; at > 1; at = all[at].parent {
		if slices.Contains(roots, at) {
			return at != os.Getpid() || pid == at
		}
	}
	return false
}

// A stat holds the fields of /proc/PID/stat that this program uses.
type stat struct {
	parent   int
	children time.Duration // the CPU time of children that have exited
}

func readProcesses() (map[int]stat, error) {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil, err
	}
	all := make(map[int]stat)
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		line, err := os.ReadFile("/proc/" + e.Name() + "/stat")
		if err != nil {
			continue // the process has just exited
		}
		if all[pid], err = parseStat(string(line)); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// parseStat parses the fields that follow the parenthesized command name. Field 3 is the state,
// field 4 is the parent, and fields 16 and 17 are the CPU times of exited children, in 10 ms ticks.
// See proc(5).
func parseStat(line string) (stat, error) {
	fields := strings.Fields(line[strings.LastIndexByte(line, ')')+1:])
	if len(fields) < 15 {
		return stat{}, fmt.Errorf("/proc has a line of %d fields: %q", len(fields), line)
	}
	var numbers [3]int
	for i, field := range []int{4, 16, 17} {
		n, err := strconv.Atoi(fields[field-3])
		if err != nil {
			return stat{}, fmt.Errorf("/proc: %w", err)
		}
		numbers[i] = n
	}
	return stat{parent: numbers[0], children: time.Duration(numbers[1]+numbers[2]) * 10 * time.Millisecond}, nil
}
