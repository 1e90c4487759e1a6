package ensemble

import (
	"testing"
	"time"

	"github.com/mwqueue/mw/zkserver/internal/membership"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

// loseDisk restarts a member with an empty directory and returns the old disk.
func (m *simMember) loseDisk(seed uint64) (old *waltest.Disk) {
	m.crash(true)
	old = m.disk
	m.disk, m.node = waltest.New(seed), nil
	m.boot()
	return old
}

// votes reports whether m is a voter with its current directory, and no membership change is in
// progress.
func (s *sim) votes(m *simMember) bool {
	state := s.newest()
	owner, ok := state.Member(m.number)
	return ok && m.up && m.bootstrap == nil && owner.Directory == m.node.directory && owner.Kind == membership.Voter && state.Pending == nil && !state.Joint()
}

// abandonAsLearner wipes a member, lets it rejoin as a learner, and partitions it until the
// membership change is abandoned. If the state parameter is true, the member receives some of the
// ensemble's state before the partition.
func (s *sim) abandonAsLearner(m *simMember, state bool) {
	s.t.Helper()
	m.loseDisk(99)
	s.within(20*time.Second, "welcome", func() bool { return m.bootstrap == nil && (!state || m.machine.count > 0) })
	for _, other := range s.members {
		s.cut.both(m.number, other.number)
	}
	s.within(30*time.Second, "end of the change", func() bool {
		_, known := s.newest().Find(m.number, m.node.directory)
		return !known && s.newest().Pending == nil
	})
}

// A wiped member rejoins as a learner, but the membership change is abandoned. The server then has
// a Raft ID but is not a member. It must nevertheless rejoin automatically.
func TestWipedMemberComesBackAfterAnAbandonedChange(t *testing.T) {
	restart := func(_ *sim, m *simMember) { m.crash(true); m.boot() }
	tests := []struct {
		name  string
		state bool
		after func(s *sim, m *simMember)
	}{
		{"immediately", false, func(*sim, *simMember) {}},
		{"with state", true, func(*sim, *simMember) {}},
		{"after a restart", false, restart},
		{"after a restart with state", true, restart},
		{"under another leader", false, func(s *sim, m *simMember) {
			leader := s.leader()
			leader.crash(true)
			s.pass(time.Second)
			leader.boot()
		}},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			p := faultFree
			p.members = 3
			runStartedScenario(t, p, func(s *sim) {
				m := s.members[2]
				s.abandonAsLearner(m, test.state)
				test.after(s, m)
				s.cut.heal()
				s.within(20*time.Second, "return", func() bool { return s.votes(m) && !m.node.loop.removed })
				s.members[0].crash(true)
				if s.pass(2*time.Second) == 0 {
					t.Error("no service with the member that came back and one other")
				}
				s.members[0].boot()
				s.heal()
			})
		})
	}
}

// The current members may differ from the configured lists. If the listed servers lose their
// directories one by one, they must not found a new ensemble.
func TestWipedFoundersDoNotFoundSecondEnsemble(t *testing.T) {
	p := faultFree
	p.members, p.spares = 3, 2
	runStartedScenario(t, p, func(s *sim) {
		s.leader().request(1, 4, 5)
		s.awaitMembers(1, 4, 5)
		for _, m := range s.members[1:3] {
			m.loseDisk(uint64(90 + m.number))
		}
		s.pass(3 * time.Second)
		m := s.members[0]
		m.loseDisk(99)
		s.within(20*time.Second, "return", func() bool { return s.votes(m) })
		s.heal()
	})
}

// A server that starts with a member's former directory must not automatically replace the current
// member, even if that member is unresponsive.
func TestOldDirectoryDoesNotTakeASilentMembersNumber(t *testing.T) {
	p := faultFree
	p.members = 3
	runStartedScenario(t, p, func(s *sim) {
		m := s.members[2]
		old := []*waltest.Disk{m.loseDisk(99)}
		s.within(20*time.Second, "return", func() bool { return s.votes(m) })
		s.pass(time.Second)
		old = append(old, m.loseDisk(98))
		s.within(20*time.Second, "second return", func() bool { return s.votes(m) })
		state, _ := s.newest().Member(3)
		for _, disk := range old {
			m.crash(true)
			m.disk, m.node = disk, nil
			m.boot()
			s.pass(10 * time.Second)
			if got, _ := s.newest().Member(3); got != state || !m.node.loop.removed {
				t.Errorf("owner of number 3 is %+v, want %+v; its old directory removed: %v", got, state, m.node.loop.removed)
			}
		}
	})
}
