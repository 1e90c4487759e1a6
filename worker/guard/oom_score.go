package guard

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"

	"github.com/mwqueue/mw/internal/sys/proc"
)

// scoreRaise is added to the oom_score_adj of a command if [Request].RaisesOOMScore is set. The OOM killer then counts
// each of its processes as if it used another half of all memory.
const scoreRaise = 500

// An oomScore sets the oom_score_adj of commands. They never inherit the negative score with which a service
// manager protects the worker.
//
// Go cannot set the score between fork and exec, and afterwards a command may already have forked. So the guard
// raises its own score during forks, and commands inherit it.
type oomScore struct {
	file                *os.File // nil if the system has no scores
	own, normal, raised int

	mu      sync.Mutex
	current int // the guard's score
	forks   int // in progress
}

func newOOMScore() *oomScore {
	const path, highest = "/proc/self/oom_score_adj", 1000
	text, _ := os.ReadFile(path)
	own, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return new(oomScore)
	}
	file, _ := os.OpenFile(path, os.O_WRONLY, 0)
	normal := max(own, 0)
	return &oomScore{file: file, own: own, current: own, normal: normal, raised: min(normal+scoreRaise, highest)}
}

// beginFork and endFork surround the fork of a command. Concurrent forks share one score, which is right because
// all requests of a worker have the same RaisesOOMScore.
func (s *oomScore) beginFork(raise bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forks++
	if raise {
		s.setLocked(s.raised)
	} else {
		s.setLocked(s.normal)
	}
}

func (s *oomScore) endFork() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.forks--; s.forks == 0 {
		s.setLocked(s.own)
	}
}

// setLocked changes the guard's score. It ignores errors, because a sandbox may forbid the change.
//
// NB: a write by root also becomes the lowest score that an unprivileged command can choose.
func (s *oomScore) setLocked(score int) {
	if score != s.current {
		s.current = score
		_, _ = s.file.WriteString(strconv.Itoa(score))
	}
}

// lower gives the normal score to the processes of a command that has just started.
func (s *oomScore) lower(cgroup proc.Cgroup) {
	const maxRounds = 4 // A process may fork before its turn.
	done := make(map[int]bool)
	for round, before := 0, -1; round < maxRounds && len(done) > before; round++ {
		before = len(done)
		for _, pid := range cgroup.PIDs() {
			if !done[pid] {
				done[pid] = true
				_ = os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", pid), []byte(strconv.Itoa(s.normal)), 0)
			}
		}
	}
}
