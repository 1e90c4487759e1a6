package ensemble

import (
	"testing"
	"time"
)

// runIdleScenario runs a script on three members that are at rest. Their clients stay idle.
func runIdleScenario(t *testing.T, script func(s *sim)) {
	p := faultFree
	p.members = 3
	runStartedScenario(t, p, func(s *sim) {
		s.idleUntil = time.Hour
		s.pass(time.Second)
		script(s)
	})
}

func TestMembersAtRestRarelyWake(t *testing.T) {
	runIdleScenario(t, func(s *sim) {
		leader, terms := s.leader(), len(s.check.leaders)
		for _, m := range s.members {
			m.timerFired, m.loopTurns = 0, 0
		}
		s.pass(10 * time.Second)
		for _, m := range s.members {
			timers, turns := 0, 41 // one turn per heartbeat
			if m == leader {
				timers, turns = 41, 123 // one turn per heartbeat and per response
			}
			if m.timerFired > timers || m.loopTurns > turns {
				t.Errorf("member %d: %d timers and %d turns in 10 s, want at most %d and %d", m.number, m.timerFired, m.loopTurns, timers, turns)
			}
		}
		if s.leader() != leader || len(s.check.leaders) != terms {
			t.Error("the leader has changed")
		}
	})
}

// Each fault is repeated at different phases of the heartbeat interval. The limit applies to the
// mean, because election timeouts are random. Under load, the expected mean for a silent leader is 385 ms.
func TestFailoverAtRest(t *testing.T) {
	const rounds = 120
	for name, tt := range map[string]struct {
		fault func(s *sim, leader *simMember)
		limit time.Duration
	}{
		"exit":     {func(_ *sim, m *simMember) { m.crash(false) }, 40 * time.Millisecond},
		"transfer": {func(_ *sim, m *simMember) { m.startHandOver() }, 10 * time.Millisecond},
		"pause":    {func(s *sim, m *simMember) { m.paused = s.now() + 2*time.Second }, 385 * time.Millisecond},
		"partition": {func(s *sim, m *simMember) {
			for _, other := range s.members {
				s.cut[m.number][other.number], s.cut[other.number][m.number] = true, true
			}
		}, 385 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			runIdleScenario(t, func(s *sim) {
				var sum time.Duration
				for range rounds {
					leader, begin, terms := s.leader(), s.now(), len(s.check.leaders)
					tt.fault(s, leader)
					s.within(2*time.Second, "new leader", func() bool { return len(s.check.leaders) > terms })
					sum += s.now() - begin
					if s.cut.heal(); !leader.up {
						leader.boot()
					}
					s.pass(3*time.Second + s.upTo(restTicks*tick))
				}
				if t.Logf("mean: %v", sum/rounds); sum/rounds > tt.limit {
					t.Errorf("a failover takes %v, want at most %v", sum/rounds, tt.limit)
				}
			})
		})
	}
}

func TestIsolatedLeaderAtRestStepsDown(t *testing.T) {
	runIdleScenario(t, func(s *sim) {
		leader := s.leader()
		for _, m := range s.members {
			if m != leader {
				m.paused = time.Hour
			}
		}
		s.within((4*restTicks+1)*tick, "the leader to step down", func() bool { return !leader.node.loop.leading })
	})
}

// A follower does not make up the ticks of a pause, because the leader's heartbeats are waiting
// unread.
func TestPausedFollowerAtRestDoesNotCampaign(t *testing.T) {
	runIdleScenario(t, func(s *sim) {
		leader := s.leader()
		follower := s.members[leader.number%3]
		changed := follower.node.RoleChanged()
		follower.paused = s.now() + 5*time.Second
		s.pass(6 * time.Second)
		select {
		case <-changed:
			t.Error("the follower lost its leader")
		default:
		}
	})
}

func TestLeaderAtRestSurvivesShortPause(t *testing.T) {
	runIdleScenario(t, func(s *sim) {
		for range 20 {
			s.leader().startHandOver() // Raft draws new election timeouts in each term
			s.pass(2 * time.Second)
			var changed []<-chan struct{}
			for _, m := range s.members {
				changed = append(changed, m.node.RoleChanged())
			}
			for range 20 {
				s.leader().paused = s.now() + 130*time.Millisecond
				s.pass(time.Second + s.upTo(restTicks*tick))
			}
			for i, c := range changed {
				select {
				case <-c:
					t.Fatalf("the role of member %d has changed", i+1)
				default:
				}
			}
		}
	})
}

// The longer timeout must not outlast the rest, because it would delay a failover under load.
func TestFollowersNoticeEndOfRest(t *testing.T) {
	runIdleScenario(t, func(s *sim) {
		resting := func() (n int) {
			for _, m := range s.members {
				if m.node.loop.leaderRests() {
					n++
				}
			}
			return n
		}
		if got := resting(); got != 2 {
			t.Fatalf("%d members follow a leader at rest, want 2", got)
		}
		s.leader().node.loop.markBusy()
		s.within((restTicks+heartbeatTicks)*tick, "unmarked heartbeats", func() bool { return resting() == 0 })
		s.within(time.Second, "marked heartbeats", func() bool { return resting() == 2 })
	})
}

// passUntilHeartbeat runs the simulation until the leader at rest has sent its next heartbeats. The
// followers have not received them yet.
func (s *sim) passUntilHeartbeat() {
	l := s.leader().node.loop
	due := l.pacer.next(l.clock, restTicks)
	s.within((restTicks+1)*tick, "a heartbeat", func() bool { return l.clock >= due })
}

// Raft's clock speeds up when a rest ends. The next quorum check must still leave the followers time to
// answer the last heartbeat. The rounds cover different phases of that check.
func TestLeaderWaitsForSlowFollowersWhenRestEnds(t *testing.T) {
	runIdleScenario(t, func(s *sim) {
		leader := s.leader()
		changed := leader.node.RoleChanged()
		for round := range 40 {
			s.passUntilHeartbeat()
			for _, m := range s.members {
				if m != leader {
					m.paused = s.now() + 140*time.Millisecond
				}
			}
			leader.node.loop.markBusy()
			leader.loop() // sets the timer
			s.pass(time.Second + s.upTo(2*time.Second))
			select {
			case <-changed:
				s.t.Fatalf("the leader stepped down in round %d", round)
			default:
			}
		}
	})
}

// A restarted member learns of the leader from a heartbeat, and must not wait a whole rest interval for it.
func TestLeaderLeavesRestWhenMemberReconnects(t *testing.T) {
	runIdleScenario(t, func(s *sim) {
		leader := s.leader()
		follower := s.members[leader.number%3]
		follower.crash(false)
		s.pass(time.Second)
		s.passUntilHeartbeat()
		s.pass(2 * tick) // the heartbeat is lost

		follower.boot()
		leader.node.ReceiveReached(follower.number) // the simulated network does not report connections
		leader.poll()
		s.within(2*heartbeatTicks*tick, "the restarted member to follow", func() bool { return follower.node.Role().HasLeader })
	})
}

// A ReadIndex request does not move the timer of a member at rest: see readIndexTicks. A lost request is
// retried anyway, whatever its phase in the heartbeat interval.
func TestLostReadIndexAtRestIsRetriedWithoutTimer(t *testing.T) {
	runIdleScenario(t, func(s *sim) {
		leader := s.leader()
		follower := s.members[leader.number%3]
		for phase := range time.Duration(restTicks - 1) {
			s.passUntilHeartbeat()
			s.pass((phase + 1) * tick)
			done, timerAt := make(chan struct{}), follower.timerAt
			s.cut[follower.number][leader.number] = true
			follower.node.reads.add(done)
			follower.loop()
			s.cut.heal()
			if follower.timerAt != timerAt {
				s.t.Fatalf("the request moved the timer from %v to %v", timerAt, follower.timerAt)
			}
			s.within((readIndexTicks+restTicks+1)*tick, "the read to finish", func() bool {
				select {
				case <-done:
					return true
				default:
					return false
				}
			})
		}
	})
}
