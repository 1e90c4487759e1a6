package ensemble

import (
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// A message that the leader sent before it exited must not count as a sign of life. Otherwise no
// member would vote before the election timeout.
func TestLateHeartbeatDoesNotDelayEarlyElection(t *testing.T) {
	p := faultFree
	p.members = 3
	runStartedScenario(t, p, func(s *sim) {
		for late := 12 * time.Millisecond; late < 20*time.Millisecond; late += 2 * time.Millisecond {
			leader := s.leader()
			who, term := leader.node.Credentials(), leader.node.loop.term
			leader.crash(true)
			begin := s.now()
			for _, m := range s.members {
				if m == leader {
					continue
				}
				m.in(late, func() {
					m.node.ReceiveRaft(who, &pb.Message{
						Type: pb.MsgHeartbeat.Enum(), From: &who.Member, To: &m.node.peers.self, Term: &term, Commit: new(uint64),
					})
				})
			}
			s.run(begin+5*time.Second, func() bool { leading, _ := s.roles(); return leading > 0 })
			if took := s.now() - begin; took > 100*time.Millisecond {
				t.Errorf("message delayed by %v: no leader for %v", late, took)
			}
			leader.boot()
			s.pass(time.Second)
		}
		s.heal()
	})
}

// A false report that the leader has exited must not depose it.
func TestFalseExitReportKeepsLeader(t *testing.T) {
	p := faultFree
	p.members = 3
	runStartedScenario(t, p, func(s *sim) {
		leader, terms := s.leader(), len(s.check.leaders)
		for _, m := range s.members {
			if m != leader {
				m.node.ReceiveGone(leader.number)
				m.poll()
				break
			}
		}
		s.pass(2 * time.Second)
		if _, following := s.roles(); s.leader() != leader || following != 2 || len(s.check.leaders) != terms {
			t.Errorf("member %d leads, %d follow, %d terms", s.leader().number, following, len(s.check.leaders)-terms)
		}
		s.heal()
	})
}

// A removed member counts as a voter until all members have applied the removal. It must therefore
// vote, even though it has stopped calling Raft's Tick.
func TestRemovedMemberVotesWhenTheLeaderIsLost(t *testing.T) {
	p := faultFree
	p.members = 3
	runStartedScenario(t, p, func(s *sim) {
		leader, others := s.leader(), []*simMember{}
		for _, m := range s.members {
			if m != leader {
				others = append(others, m)
			}
		}
		removed, last := others[0], others[1]
		leader.paused = s.now() + time.Minute
		// Lets the leader's remaining messages arrive; a later message would clear the removed
		// flag.
		s.pass(50 * time.Millisecond)
		removed.node.loop.removed = true
		s.within(5*time.Second, "new leader", func() bool { return last.node.loop.leading })
	})
}
