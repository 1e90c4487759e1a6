package ensemble

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/mwqueue/mw/zkserver/internal/membership"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

// request makes one of m's clients request a reconfiguration to the given member numbers. Negative
// numbers are observers.
func (m *simMember) request(numbers ...int) {
	list := []byte{byte(len(numbers))}
	for _, n := range numbers {
		list = append(list, byte(max(n, -n)<<1))
		if n < 0 {
			list[len(list)-1] |= 1
		}
	}
	m.sim.check.proposeWith(m, m.clients[0], list)
	m.poll()
}

// awaitMembers waits until the ensemble has exactly the given members and all of them are present.
func (s *sim) awaitMembers(numbers ...int) {
	s.t.Helper()
	s.within(20*time.Second, "change of the members", func() bool {
		state := s.newest()
		if len(state.Members()) != len(numbers) || s.membersChanging() {
			return false
		}
		for _, n := range numbers {
			if o, ok := state.Member(max(n, -n)); !ok || (o.Kind == membership.Observer) != (n < 0) {
				return false
			}
		}
		return true
	})
}

// awaitList is like awaitMembers, but allows members to be down.
func (s *sim) awaitList(numbers ...int) {
	s.t.Helper()
	s.within(20*time.Second, "change of the members", func() bool {
		state := s.newest()
		return len(state.Members()) == len(numbers) && state.Pending == nil && !state.Joint()
	})
}

func TestEnsembleGrowsAndShrinksOnline(t *testing.T) {
	p := faultFree
	p.members, p.spares, p.snapshot = 1, 4, 60
	runScenario(t, p, func(s *sim) {
		for _, m := range s.members {
			m.boot()
		}
		s.pass(time.Second)
		for _, numbers := range [][]int{{1, 2, 3}, {1, 2, 3, 4, 5}, {2, 3, 4, 5}, {3, 4, 5}, {3, 4, -5}, {3, 4, 5}, {1, 2, 5}, {1, 2, 3, -4}} {
			s.leader().request(numbers...)
			s.awaitMembers(numbers...)
			if s.pass(2*time.Second) == 0 {
				t.Fatalf("no service with the members %v", numbers)
			}
			for _, m := range s.members { // removed members still serve their clients
				if _, member := s.newest().Member(m.number); m.bootstrap == nil && (m.node.loop.removed || member == m.hasLeft(s.newest())) {
					t.Errorf("members %v: member %d thinks that it is removed: %v", numbers, m.number, m.node.loop.removed)
				}
			}
		}
		if s.stats.changed != 8 || s.stats.abandoned+s.stats.refused > 0 {
			t.Errorf("%+v", s.stats)
		}
		s.heal()
	})
}

// A single voter keeps serving, even after a crash, and can add members again.
func TestEnsembleShrinksToOneVoter(t *testing.T) {
	p := faultFree
	p.members, p.snapshot = 3, 60
	runStartedScenario(t, p, func(s *sim) {
		for _, numbers := range [][]int{{1, 2}, {2}, {1, 2, 3}, {3}, {-1, 3}, {1, 2, 3}} {
			s.leader().request(numbers...)
			s.awaitMembers(numbers...)
			if last := s.members[numbers[len(numbers)-1]-1]; len(numbers) < 3 && numbers[0] != 1 {
				last.crash(true)
				last.boot()
			}
			if s.pass(2*time.Second) == 0 {
				t.Fatalf("no service with the members %v", numbers)
			}
		}
		s.heal()
	})
}

// When a standalone server grows into an ensemble, its data directory becomes the first member's
// directory.
func TestStandaloneGrowsToThree(t *testing.T) {
	p := faultFree
	p.members, p.alone = 3, true
	runScenario(t, p, func(s *sim) {
		first := s.members[0]
		first.solo = true
		first.boot()
		if s.pass(time.Second) == 0 {
			t.Fatal("the standalone server applied no commands")
		}
		first.crash(false)
		first.solo = false
		first.boot()
		if s.pass(20*time.Second) > 0 {
			t.Fatal("service although the others may be an ensemble")
		}
		s.members[1].boot()
		if s.pass(4*time.Second) == 0 {
			t.Fatal("no service although a majority is up and the other member is empty")
		}
		if r := first.node.Role(); !r.Leading || !r.HasLeader || r.Leader != 1 {
			t.Errorf("role of a server that leads alone: %+v", r)
		}
		s.members[2].boot()
		s.awaitMembers(1, 2, 3)
		first.crash(true)
		if s.pass(3*time.Second) == 0 {
			t.Error("no service without the first, with both that joined")
		}
		first.boot()
		s.heal()
	})
}

// A standalone server adopts a list of five members while the other four servers are down.
func TestStandaloneGrowsToFive(t *testing.T) {
	p := faultFree
	p.members, p.alone = 5, true
	runScenario(t, p, func(s *sim) {
		first := s.members[0]
		first.solo = true
		first.boot()
		s.pass(time.Second)
		first.crash(false)
		first.solo = false
		for _, m := range s.members {
			m.boot()
		}
		s.awaitMembers(1, 2, 3, 4, 5)
		first.crash(true)
		if s.pass(3*time.Second) == 0 {
			t.Error("no service without the first")
		}
		first.boot()
		s.heal()
	})
}

// restore replaces a member's directory with a directory seeded from a backup.
func (m *simMember) restore() {
	m.disk, m.mayEnd = waltest.New(uint64(m.number)), true
	cfg := Config{Dir: "/data", FS: m.disk, SegmentBytes: 16 << 10}
	if err := Seed(cfg, 0, (&simMachine{digest: m.sim.check.digests[0]}).Capture()); err != nil {
		m.sim.t.Fatal(err)
	}
}

// Regression test: a member that was restored from a backup elected itself while its former
// ensemble was still running. The writes that it acknowledged were lost.
func TestRestoredMemberDoesNotSplitBrain(t *testing.T) {
	p := faultFree
	p.members = 3
	for _, number := range []int{1, 3} {
		runStartedScenario(t, p, func(s *sim) {
			m := s.members[number-1]
			m.crash(false)
			m.restore()
			s.partition(func(a, b int) bool { return (a == number) != (b == number) }, 2)
			m.boot()
			s.run(s.now()+2900*time.Millisecond, nil) // until just before the partition heals
			if m.bootstrap == nil && m.refused == nil {
				t.Fatal("a restored member is participating without contact to any peer")
			}
			if s.pass(3*time.Second) == 0 {
				t.Error("no service from the other members")
			}
			if !errors.Is(m.refused, ErrSecondEnsemble) {
				t.Errorf("member %d ended with %v", number, m.refused)
			}
			m.disk, m.refused = waltest.New(99), nil
			m.boot()
			s.within(20*time.Second, "the member with an empty directory", func() bool {
				state, ok := s.newest().Member(number)
				return ok && m.node.inEnsemble() && state.Directory == m.node.directory
			})
			s.heal()
		})
	}
}

func TestTwoRestoredMembersBothStop(t *testing.T) {
	p := faultFree
	p.members = 3
	runScenario(t, p, func(s *sim) {
		for _, m := range s.members {
			if m.number > 1 {
				m.restore()
			}
			m.boot()
		}
		s.pass(5 * time.Second)
		for _, m := range s.members[1:] {
			if !errors.Is(m.refused, ErrSecondEnsemble) {
				t.Errorf("member %d ended with %v", m.number, m.refused)
			}
		}
	})
}

// An observer applies all entries but does not vote, so two of the three voters must be up.
func TestObserverHasNoVote(t *testing.T) {
	p := faultFree
	p.members, p.observer = 4, true
	runScenario(t, p, func(s *sim) {
		for _, m := range s.members {
			m.boot()
		}
		if s.pass(3*time.Second) == 0 || s.members[3].machine.count == 0 {
			t.Fatal("no service, or none at the observer")
		}
		s.members[3].crash(true)
		s.leader().crash(true)
		if s.pass(3*time.Second) == 0 {
			t.Fatal("no service with two of three voters")
		}
		s.members[3].boot()
		s.leader().crash(true)
		s.pass(time.Second)
		if s.pass(3*time.Second) > 0 {
			t.Fatal("service with one of three voters and an observer")
		}
		for _, m := range s.members {
			if !m.up {
				m.boot()
			}
		}
		s.heal()
	})
}

// A new member that is down appears in the member list. It becomes a voter once it has started and
// caught up.
func TestAbsentMemberIsNotVoter(t *testing.T) {
	runScenarioWithSpares(t, 1, func(s *sim) {
		s.leader().request(1, 2, 4)
		s.within(2*time.Second, "the end of the change", func() bool { return s.stats.changed == 1 })
		state := s.newest()
		if got := fmt.Sprint(state.Members()); got != "[{1 m1:1 false } {2 m2:1 false } {4 m4:1 false }]" || len(state.Conf.GetVoters()) != 2 {
			t.Errorf("members %s, %d voters", got, len(state.Conf.GetVoters()))
		}
		if s.pass(time.Second) == 0 {
			t.Error("no service while the new member is down")
		}
		s.members[3].boot()
		s.awaitMembers(1, 2, 4)
		s.members[0].crash(true)
		if s.pass(3*time.Second) == 0 {
			t.Error("no service after the new member joined")
		}
		s.members[0].boot()
		s.heal()
	})
}

// A new member that starts but never catches up must not block other changes.
func TestLaggingLearnerIsRemovedImmediately(t *testing.T) {
	runScenarioWithSpares(t, 1, func(s *sim) {
		s.leader().request(1, 2, 3, 4)
		s.within(2*time.Second, "the end of the change", func() bool { return s.stats.changed == 1 })
		m := s.members[3]
		m.boot()
		s.within(5*time.Second, "welcome", func() bool { return m.bootstrap == nil })
		for _, other := range s.members {
			s.cut.both(m.number, other.number)
		}
		s.within(5*time.Second, "the change initiated by the leader", func() bool { state := s.newest(); return state.Pending != nil && !state.Joint() })
		s.leader().request(1, 2, 3)
		s.within(time.Second, "the end of the second change", func() bool { return s.stats.changed == 2 })
		if state := s.newest(); len(state.Servers) != 3 || len(state.Conf.GetLearners()) != 0 || s.stats.refused > 0 {
			t.Errorf("servers %+v, %+v", state.Servers, s.stats)
		}
		s.cut.heal()
		s.heal()
	})
}

// An observer that is down may start later, or be removed before it starts.
func TestObserverMayStartLater(t *testing.T) {
	runScenarioWithSpares(t, 2, func(s *sim) {
		s.leader().request(1, 2, 3, -4, -5)
		s.within(2*time.Second, "the end of the change", func() bool { return s.stats.changed == 1 })
		s.leader().request(1, 2, 3, -4)
		s.within(2*time.Second, "the end of the second change", func() bool { return s.stats.changed == 2 })
		s.members[3].boot()
		s.members[4].boot()
		s.awaitMembers(1, 2, 3, -4)
		s.pass(2 * time.Second)
		if m := s.members[4]; m.bootstrap == nil || s.members[3].machine.count == 0 {
			t.Errorf("member 5 is let in: %v; member 4 has %d commands", m.bootstrap == nil, s.members[3].machine.count)
		}
	})
}

// A new member must become a voter even while clients keep requesting the same member list.
func TestAbsentMemberJoinsDuringRepeatedReconfigs(t *testing.T) {
	runScenarioWithSpares(t, 1, func(s *sim) {
		s.leader().request(1, 2, 3, 4)
		s.pass(2 * time.Second)
		m := s.members[3]
		m.boot()
		for i := 0; i < 50 && (m.bootstrap != nil || !s.votes(m)); i++ {
			s.leader().request(1, 2, 3, 4)
			s.pass(130 * time.Millisecond)
		}
		if !s.votes(m) {
			t.Errorf("no vote: %+v", s.newest().Servers)
		}
		s.heal()
	})
}

// Members that have started but are not voters yet count toward the quorum that a change needs.
func TestJustStartedMembersCountTowardQuorum(t *testing.T) {
	runScenarioWithSpares(t, 2, func(s *sim) {
		s.leader().request(1, 2, 3, 4, 5)
		s.pass(2 * time.Second)
		s.members[3].boot()
		s.members[4].boot()
		s.pass(150 * time.Millisecond)
		s.leader().request(3, 4, 5)
		s.awaitMembers(3, 4, 5)
		if s.stats.abandoned > 0 {
			t.Errorf("%+v", s.stats)
		}
		s.heal()
	})
}

// If no quorum of the new members is up, the change is abandoned and the membership is unchanged.
func TestChangeWithoutQuorumIsAbandoned(t *testing.T) {
	p := faultFree
	p.members, p.spares = 3, 3
	runScenario(t, p, func(s *sim) {
		for _, m := range s.members[:4] {
			m.boot()
		}
		s.pass(2 * time.Second)
		s.leader().request(1, 4, 5, 6) // member 4 is the only new member that is up
		s.pass(100 * time.Millisecond)
		s.leader().request(1, 2) // while the first change is in progress
		s.within(20*time.Second, "the end of the change", func() bool { return s.stats.abandoned == 1 })
		if s.stats.refused == 0 {
			t.Errorf("%+v", s.stats)
		}
		s.awaitMembers(1, 2, 3)
		s.leader().request(1, 2, 3, 4, 5)
		s.awaitList(1, 2, 3, 4, 5)
		s.members[3].crash(true) // member 5 has never started
		s.pass(time.Second)
		s.leader().request(3, 4, 5)
		s.within(20*time.Second, "the end of the last change", func() bool { return s.stats.abandoned == 2 })
		s.members[3].boot()
		s.leader().request(1, 2, 3, 4)
		s.awaitMembers(1, 2, 3, 4)
		s.heal()
	})
}

// A leader that is being removed first transfers leadership.
func TestRemovedLeaderTransfersLeadership(t *testing.T) {
	p := faultFree
	p.members, p.spares = 4, 0
	runStartedScenario(t, p, func(s *sim) {
		leader := s.leader()
		var others []int
		for _, m := range s.members {
			if m != leader {
				others = append(others, m.number)
			}
		}
		leader.request(others...)
		s.awaitMembers(others...)
		count := len(s.check.history)
		begin := s.now()
		s.run(begin+5*time.Second, func() bool { return len(s.check.history) > count })
		if took := s.now() - begin; took > 100*time.Millisecond {
			t.Errorf("%v without service", took)
		}
		was := leader.clients[0].answered
		s.pass(4 * time.Second)
		if leader.node.loop.removed || leader.clients[0].answered == was {
			t.Error("a removed member that is still running does not serve its clients")
		}
		leader.crash(true)
		s.within(5*time.Second, "the end of the member", func() bool { _, known := s.newest().Find(leader.number, leader.node.directory); return !known })
		leader.boot()
		s.within(5*time.Second, "the removal notice", func() bool { return leader.node.loop.removed })
		s.leader().request(1, 2, 3, 4)
		s.awaitMembers(1, 2, 3, 4)
		s.heal()
	})
}

// A new server starts with the number of a removed member that is still in the roster. Only one
// server per number is reachable, so the new server must replace the removed member.
func TestNewServerReplacesRemovedMember(t *testing.T) {
	p := faultFree
	p.members = 4
	runStartedScenario(t, p, func(s *sim) {
		m := s.members[3]
		s.leader().request(1, 2, 3)
		s.awaitMembers(1, 2, 3)
		s.pass(time.Second)
		m.loseDisk(99)
		s.pass(200 * time.Millisecond) // too short for the leader to notice that the old process is gone
		s.leader().request(1, 2, 3, 4)
		s.awaitMembers(1, 2, 3, 4)
		if state, _ := s.newest().Member(4); state.Directory != m.node.directory || len(s.newest().Servers) != 4 {
			t.Errorf("member 4 has directory %x: %+v", m.node.directory, s.newest().Servers)
		}
		s.heal()
	})
}
