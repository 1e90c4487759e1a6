package guard

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"

	"github.com/mwqueue/mw/internal/sys/proc"
)

// unlimitedScore is added to the oom_score_adj of commands without a memory limit. The OOM killer then counts
// each of their processes as if it used another half of all memory.
const unlimitedScore = 500

// An oomScore makes the OOM killer prefer commands to the worker, and commands without a memory limit to the others.
// Commands never inherit the negative score with which a service manager protects the worker.
//
// Go cannot set the score between fork and exec, and afterwards a command may already have forked. So the guard
// raises its own score during forks, and commands inherit it.
type oomScore struct {
	file                    *os.File // nil if the system has no scores
	own, limited, unlimited []byte

	mu    sync.Mutex
	forks int // in progress
}

func newOOMScore() *oomScore {
	const path, highest = "/proc/self/oom_score_adj", 1000
	text, _ := os.ReadFile(path)
	own, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return new(oomScore)
	}
	file, _ := os.OpenFile(path, os.O_WRONLY, 0)
	base := max(own, 0)
	return &oomScore{file: file, own: text, limited: fmt.Append(nil, base), unlimited: fmt.Append(nil, min(base+unlimitedScore, highest))}
}

// beginFork and endFork surround the fork of a command. They ignore errors, because a sandbox may forbid the change.
func (s *oomScore) beginFork() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.forks++; s.forks == 1 {
		_, _ = s.file.Write(s.unlimited)
	}
}

func (s *oomScore) endFork() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.forks--; s.forks == 0 {
		_, _ = s.file.Write(s.own)
	}
}

// lower gives the processes of a command that has just started the score of a command with a memory limit.
func (s *oomScore) lower(cgroup proc.Cgroup) {
	const maxRounds = 4 // A process may fork before its turn.
	done := make(map[int]bool)
	for round, before := 0, -1; round < maxRounds && len(done) > before; round++ {
		before = len(done)
		for _, pid := range cgroup.PIDs() {
			if !done[pid] {
				done[pid] = true
				_ = os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", pid), s.limited, 0)
			}
		}
	}
}
