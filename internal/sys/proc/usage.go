package proc

import (
	"bytes"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// This file measures the CPU time and the peak memory of a command and its descendants.
//
// The kernel reports both when a process is reaped, but its figures have two gaps. The peak memory
// covers only the largest process. A descendant is included only if its parent waited for it. A
// [Sampler] fills these gaps by reading /proc while the command runs.

// Usage holds the resources that a command has used.
type Usage struct {
	CPU    time.Duration // user and system time
	Memory int64         // peak resident memory, in bytes
}

// UsageFromRusage converts the result of wait4.
func UsageFromRusage(r *syscall.Rusage) Usage {
	u := Usage{time.Duration(r.Utime.Nano() + r.Stime.Nano()), int64(r.Maxrss)}
	if runtime.GOOS != "darwin" { // Only macOS counts bytes.
		u.Memory <<= 10
	}
	return u
}

// Max combines two measurements of the same command, each of which may have missed something.
func (u Usage) Max(other Usage) Usage {
	return Usage{max(u.CPU, other.CPU), max(u.Memory, other.Memory)}
}

// The interval between samples grows with the command's age. A short command is never sampled.
const (
	firstInterval = 250 * time.Millisecond
	maxInterval   = 5 * time.Second
)

// A Sampler periodically measures a process tree. It is safe for concurrent use.
type Sampler struct {
	pid   func() int
	began time.Time

	mu    sync.Mutex
	timer *time.Timer // nil after Stop
	peak  Usage
}

// StartSampler starts sampling. The pid function returns the root of the tree, or 0 if it is not known yet.
func StartSampler(pid func() int) *Sampler {
	s := &Sampler{pid: pid, began: time.Now()}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.timer = time.AfterFunc(firstInterval, s.sample)
	return s
}

func (s *Sampler) sample() {
	s.mu.Lock()
	peak := s.peak
	s.mu.Unlock()
	if pid := s.pid(); pid > 0 { // No lock is held, because a stuck process can block readers of /proc.
		peak = peak.Max(measure("/proc", pid, peak.Memory))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.timer != nil {
		s.peak = peak
		s.timer.Reset(min(max(time.Since(s.began)/10, firstInterval), maxInterval))
	}
}

// Peak returns the highest usage so far. A nil Sampler has none.
func (s *Sampler) Peak() Usage {
	if s == nil {
		return Usage{}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.peak
}

// Stop ends the sampling and returns the highest values.
func (s *Sampler) Stop() Usage {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.timer != nil {
		s.timer.Stop()
		s.timer = nil
	}
	return s.peak
}

// measure returns the current usage of a process and its descendants. The memory is exact only if it
// exceeds the known peak, because counting shared pages once requires a walk of the page tables.
func measure(proc string, root int, peak int64) (u Usage) {
	resident := make(map[string]int64) // by directory in /proc
	for todo := []string{strconv.Itoa(root)}; len(todo) > 0; todo = todo[1:] {
		dir := proc + "/" + todo[0]
		if _, seen := resident[dir]; seen {
			continue
		}
		stat, _ := os.ReadFile(dir + "/stat")
		own := parseStatUsage(stat)
		resident[dir] = own.Memory
		u.CPU, u.Memory = u.CPU+own.CPU, u.Memory+own.Memory
		todo = append(todo, childrenOf(dir)...)
	}
	if len(resident) == 1 || u.Memory <= peak {
		return u
	}
	u.Memory = 0
	for dir, size := range resident {
		rollup, err := os.ReadFile(dir + "/smaps_rollup")
		if !os.IsPermission(err) {
			size = parseProportionalSize(rollup)
		}
		u.Memory += size
	}
	return u
}

// childrenOf returns the PIDs of the children of the process with the given directory in /proc.
func childrenOf(dir string) (pids []string) {
	threads, _ := os.ReadDir(dir + "/task")
	for _, t := range threads {
		children, _ := os.ReadFile(dir + "/task/" + t.Name() + "/children")
		pids = append(pids, strings.Fields(string(children))...)
	}
	return pids
}

// clockTick is the unit of the times in /proc, USER_HZ.
const clockTick = 10 * time.Millisecond

// parseStatUsage returns the resident size in /proc/PID/stat, and the CPU time of the process and its
// reaped children. The field numbers are those of proc_pid_stat(5).
func parseStatUsage(stat []byte) (u Usage) {
	const first, utime, cstime, rss = 3, 14, 17, 24
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	if len(fields) <= rss-first {
		return u
	}
	for _, field := range fields[utime-first : cstime-first+1] {
		u.CPU += time.Duration(parseCount(field)) * clockTick
	}
	u.Memory = parseCount(fields[rss-first]) * int64(os.Getpagesize())
	return u
}

// parseProportionalSize returns the proportional set size in /proc/PID/smaps_rollup, in bytes.
func parseProportionalSize(rollup []byte) int64 {
	_, rest, _ := strings.Cut(string(rollup), "\nPss:")
	kib, _, _ := strings.Cut(rest, "kB")
	return parseCount(strings.TrimSpace(kib)) << 10
}

// parseCount returns 0 for text that is not a plausible count of ticks, pages or kilobytes.
func parseCount(text string) int64 {
	n, err := strconv.ParseUint(text, 10, 37)
	if err != nil {
		return 0
	}
	return int64(n)
}
