package ensemble

import (
	"errors"
	"testing"
	"time"

	"github.com/mwqueue/mw/zkserver/internal/membership"
)

// startHandOver simulates a HandOver call and returns the channel for its result.
func (m *simMember) startHandOver() chan error {
	done := make(chan error, 1)
	h := m.node.leaderTransfer
	h.arrived = append(h.arrived, done)
	signal(h.wake)
	m.poll()
	return done
}

// A leader transfers leadership before a planned stop, so clients do not wait for an election
// timeout.
func TestPlannedStopOfTheLeaderCostsNoElection(t *testing.T) {
	p := faultFree
	p.members = 3
	runStartedScenario(t, p, func(s *sim) {
		for range 10 {
			leader := s.leader()
			begin, count := s.now(), len(s.check.history)
			done := leader.startHandOver()
			s.run(begin+time.Second, func() bool { return len(done) > 0 })
			if err := <-done; err != nil || leader.node.loop.leading {
				t.Fatalf("hand over: %v", err)
			}
			leader.crash(true)
			count = len(s.check.history)
			s.run(begin+5*time.Second, func() bool { return len(s.check.history) > count })
			if took := s.now() - begin; took > 50*time.Millisecond {
				t.Errorf("%v without service", took)
			}
			leader.boot()
			s.pass(time.Second)
		}
		s.heal()
	})
}

// If the best successor has just stopped, the leader must pick another member.
func TestTransferSkipsUnresponsiveMember(t *testing.T) {
	p := faultFree
	p.members = 3
	runStartedScenario(t, p, func(s *sim) {
		leader := s.leader()
		for _, m := range s.members {
			if to, _ := leader.node.loop.successor(); m.node.peers.self == to {
				m.paused = s.now() + 10*time.Second
			}
		}
		begin := s.now()
		done := leader.startHandOver()
		s.run(begin+5*time.Second, func() bool { return len(done) > 0 })
		if err := <-done; err != nil || leader.node.loop.leading || s.now()-begin > 250*time.Millisecond {
			t.Errorf("hand over: %v after %v", err, s.now()-begin)
		}
		s.heal()
	})
}

func TestTransferWithoutSuccessor(t *testing.T) {
	p := faultFree
	p.members = 3
	runStartedScenario(t, p, func(s *sim) {
		leader := s.leader()
		for _, m := range s.members {
			if m != leader {
				m.crash(true)
			}
		}
		done := leader.startHandOver()
		s.run(s.now()+2*time.Second, func() bool { return len(done) > 0 })
		if err := <-done; err != nil && !errors.Is(err, ErrNoSuccessor) {
			t.Errorf("hand over: %v", err)
		}
	})
}

// The only member with free disk space is far behind. The leader must not transfer leadership to
// it, because that would block proposals until the member has caught up.
func TestTransferSkipsLaggingMember(t *testing.T) {
	p := faultFree
	p.members = 3
	runStartedScenario(t, p, func(s *sim) {
		leader := s.leader()
		behind, last := s.behind(leader)
		for range 300 {
			s.pass(tick)
			if to := leader.node.loop.raft.BasicStatus().LeadTransferee; to != 0 {
				t.Fatalf("transferring leadership to %d while %d is behind", to, behind.node.peers.self)
			}
		}
		if to, ok := leader.node.loop.successor(); !ok || to != last.node.peers.self {
			t.Errorf("got successor %d, want %d, which has the whole log", to, last.node.peers.self)
		}
		behind.stalled = 0
		s.within(5*time.Second, "new leader", func() bool { return behind.node.loop.leading })
	})
}

// behind stalls a connected follower's disk until the follower is far behind. It then marks the
// other members' disks as full.
func (s *sim) behind(leader *simMember) (behind, last *simMember) {
	for _, m := range s.members {
		if m != leader {
			behind, last = m, behind
		}
	}
	behind.stalled = s.now() + time.Hour
	index := leader.node.loop.raft.BasicStatus().HardState.GetCommit()
	s.within(time.Minute, "a long log", func() bool {
		return leader.node.loop.raft.BasicStatus().HardState.GetCommit() > index+2*membership.CaughtUp
	})
	for _, m := range []*simMember{leader, last} {
		m.node.loop.space.own = func() diskSpace { return spaceReserved }
	}
	return behind, last
}

// A transfer can fail even if the successor is nearly caught up. Clients must be served between
// attempts.
func TestFullLeaderPausesBetweenTransferAttempts(t *testing.T) {
	p := faultFree
	p.members = 3
	runStartedScenario(t, p, func(s *sim) {
		leader := s.leader()
		for _, m := range s.members {
			if m != leader {
				m.stalled = s.now() + time.Hour
			}
		}
		s.pass(100 * time.Millisecond)
		leader.node.loop.space.own = func() diskSpace { return spaceReserved }
		busy, tries, was := 0, 0, false
		for range 900 {
			s.pass(tick)
			state := leader.node.loop.raft.BasicStatus().LeadTransferee != 0
			if state {
				busy++
			}
			if state && !was {
				tries++
			}
			was = state
		}
		if tries < 3 || busy > 300 {
			t.Errorf("%d tries take %d of 900 ticks", tries, busy)
		}
	})
}
