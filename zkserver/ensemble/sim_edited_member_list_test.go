package ensemble

import (
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/zkserver/internal/membership"
)

// A simFile is a member's configuration file.
type simFile struct {
	list    []int         // member numbers, negative for observers; nil for the profile's default list
	written time.Duration // when the file was edited
}

// has reports whether a file has these members.
func (f simFile) has(members []Member) bool {
	var list []int
	for _, m := range members {
		if m.Observer {
			m.Number = -m.Number
		}
		list = append(list, m.Number)
	}
	return slices.Equal(slices.Sorted(slices.Values(f.list)), slices.Sorted(slices.Values(list)))
}

// changedWithoutOutcome checks a new member list that a machine received without the outcome of a
// requested change. Such a list is valid if a new term began during a requested change. Otherwise
// the list must come from edited configuration files: at least two members must have started with
// it, and it must be newer than the last requested change.
func (c *checker) changedWithoutOutcome(pending *membership.Reconfig, members []Member) {
	if pending != nil && pending.Requested {
		c.requested = c.sim.now()
		return
	}
	c.sim.stats.followed++
	with := 0
	for _, m := range c.sim.members {
		if slices.ContainsFunc(m.started, func(f simFile) bool { return f.written > c.requested && f.has(members) }) {
			with++
		}
	}
	if with < 2 {
		c.sim.fail("the members have followed an old list: %v", members)
	}
}

// write replaces the members' configuration files. The members read them at their next start.
func (s *sim) write(list []int, members ...int) {
	for _, n := range members {
		s.members[n-1].file = simFile{list, s.now()}
	}
}

// edit replaces the members' configuration files and does a rolling restart. The ensemble must stay
// available.
func (s *sim) edit(list []int, members ...int) {
	s.t.Helper()
	s.write(list, members...)
	s.restart(members...)
}

func (s *sim) restart(members ...int) {
	s.t.Helper()
	for _, n := range members {
		m := s.members[n-1]
		if m.up {
			m.crash(false)
		}
		m.boot()
		if s.pass(1500*time.Millisecond) == 0 {
			s.t.Fatalf("no service after the restart of member %d with the list %v", n, m.file.list)
		}
	}
}

// runListScenario runs a scenario with three running members whose files list exactly those
// members.
func runListScenario(t *testing.T, script func(s *sim)) {
	p := faultFree
	p.members, p.spares, p.snapshot = 3, 2, 60
	runScenario(t, p, func(s *sim) {
		s.write([]int{1, 2, 3}, 1, 2, 3)
		for _, m := range s.members[:3] {
			m.boot()
		}
		s.pass(3 * time.Second)
		script(s)
		s.heal()
	})
}

// Operators of Apache ZooKeeper change an ensemble by editing the list in every file and doing a
// rolling restart.
func TestMembersFollowEditedLists(t *testing.T) {
	runListScenario(t, func(s *sim) {
		five, three, observed := []int{1, 2, 3, 4, 5}, []int{1, 2, 3}, []int{1, 2, 3, -4}
		s.edit(five, 4, 5, 1, 2, 3)
		s.awaitMembers(five...)
		s.edit(three, 1, 2, 3)
		s.awaitMembers(three...)
		s.edit(observed, 1, 2, 3)
		s.awaitMembers(observed...)
		s.edit(five, 1, 2, 3)
		s.awaitMembers(five...)
		s.edit(observed, 4, 1, 2, 3)
		s.awaitMembers(observed...)
	})
}

// A member that is down does not block the change, and can return with its old list.
func TestMembersFollowEditedListsWithOneDown(t *testing.T) {
	runListScenario(t, func(s *sim) {
		four := []int{1, 2, 3, 4}
		s.members[2].crash(true)
		s.edit(four, 4, 1, 2)
		s.within(20*time.Second, "the fourth member", func() bool { return s.votes(s.members[3]) })
		s.restart(3)
		s.awaitMembers(four...)
	})
}

// Member 4 was added by a reconfiguration and is missing from the configuration files. Member 4
// must stay, whether the members restart with the old list or with an edited copy of it.
func TestListsFromBeforeAReconfigChangeNothing(t *testing.T) {
	runListScenario(t, func(s *sim) {
		s.restart(4, 5)
		s.leader().request(1, 2, 3, 4)
		s.awaitMembers(1, 2, 3, 4)
		for _, list := range [][]int{{1, 2, 3}, {1, 2, 3, 5}} {
			s.edit(list, 1, 2, 3)
			s.pass(5 * time.Second)
			s.awaitMembers(1, 2, 3, 4)
		}
		s.edit([]int{1, 2, 3, 4}, 1, 2, 3)
		s.edit([]int{1, 2, 3, 5}, 1, 2, 3)
		s.awaitMembers(1, 2, 3, 5)
	})
}

// The configuration files were updated to match a reconfiguration, which was undone before any
// member restarted. The files therefore list a former member, and must be ignored.
func TestOutdatedListsChangeNothing(t *testing.T) {
	runListScenario(t, func(s *sim) {
		s.restart(4)
		s.leader().request(1, 2, 3, 4)
		s.awaitMembers(1, 2, 3, 4)
		s.write([]int{1, 2, 3, 4}, 1, 2, 3)
		s.leader().request(1, 2, 3)
		s.awaitMembers(1, 2, 3)
		s.pass(time.Second)
		s.restart(1, 2, 3)
		s.pass(5 * time.Second)
		s.awaitMembers(1, 2, 3)
	})
}

// Two members have different edited lists. Nothing changes until a majority has the same list.
func TestTwoNewListsChangeNothing(t *testing.T) {
	runListScenario(t, func(s *sim) {
		s.edit([]int{1, 2, 3, 4}, 1)
		s.edit([]int{1, 2, 3, 5}, 2)
		s.pass(5 * time.Second)
		s.awaitMembers(1, 2, 3)
		s.edit([]int{1, 2, 3, 4}, 2, 4)
		s.awaitMembers(1, 2, 3, 4)
	})
}

// editSome writes a random list to some members' files, and restarts most of those members soon.
func (s *sim) editSome() {
	if len(s.newest().Servers) == 0 || slices.ContainsFunc(s.members[:s.profile.members], func(m *simMember) bool { return m.node == nil || !m.node.inEnsemble() }) {
		return // the initial members are still bootstrapping
	}
	var list []int
	voters := 0
	for _, m := range s.members {
		switch {
		case s.chance(300):
		case s.chance(150):
			list = append(list, -m.number)
		default:
			voters++
			list = append(list, m.number)
		}
	}
	if voters < 3 {
		return
	}
	for _, n := range list {
		m := s.members[max(n, -n)-1]
		if s.chance(200) {
			continue
		}
		m.file = simFile{list, s.now()}
		if s.chance(800) {
			s.after(s.upTo(time.Second), func() {
				if m.up {
					m.crash(s.chance(500))
				}
			})
		}
	}
}
