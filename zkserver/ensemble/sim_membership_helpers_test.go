package ensemble

import (
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/zkserver/internal/membership"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

// configuredAt returns the member list that m starts with. By default, the list has the initial
// members. A spare server, which is not an initial member, lists itself in addition.
func (s *sim) configuredAt(m *simMember) (members []Member, join bool) {
	for _, n := range m.file.list {
		members = append(members, Member{Number: max(n, -n), Address: fmt.Sprintf("m%d:1", max(n, -n)), Observer: n < 0})
	}
	if members != nil {
		return members, false
	}
	for _, other := range s.members {
		if first := other.number <= s.profile.members; first || other == m {
			members = append(members, Member{
				Number: other.number, Address: fmt.Sprintf("m%d:1", other.number),
				Observer: first && s.profile.observer && other.number == s.profile.members,
			})
		}
	}
	return members, m.number > s.profile.members || s.profile.alone && m.number > 1
}

// bootstrapIdentity returns the identity of a new directory. With the wipedVotes bug, it reuses the
// ID of the lost directory.
func (m *simMember) bootstrapIdentity(n *Node) membership.Identity {
	if m.sim.profile.bug == wipedVotes && m.directory != 0 {
		n.id.Directory, n.directory = m.directory, m.directory
	}
	return n.id
}

// reconfigure starts the membership change that a client's command encodes. Each member is encoded
// as a number and an observer bit.
func (s *sim) reconfigure(b Batch, data []byte) {
	if len(data) == 0 || data[0] == 0 {
		return
	}
	var members []Member
	for n := int(data[0]); n > 0; n-- {
		data = data[1:]
		members = append(members, Member{Number: int(data[0] >> 1), Address: fmt.Sprintf("m%d:1", data[0]>>1), Observer: data[0]&1 == 1})
	}
	if _, err := b.Reconfigure(members); err != nil {
		s.stats.refused++
	}
}

// checkMembers checks that all machines get the same members at the same entries, and that
// new voters have caught up.
func (c *checker) checkMembers(m *simMachine, b Batch) {
	if b.Members == nil {
		return
	}
	text := fmt.Sprint(b.Members, b.Change != nil && b.Change.Err != nil)
	if other, ok := c.members[b.Index]; ok {
		if text != other {
			c.sim.fail("member %d received the list %v at entry %d, but another member received %v", m.member.number, text, b.Index, other)
		}
		return
	}
	c.members[b.Index] = text
	list := fmt.Sprint(b.Members)
	switch newest := b.Index > c.listed; {
	case b.Change == nil:
		if newest && c.listed > 0 && list != c.list {
			c.changedWithoutOutcome(m.member.node.roster.get().Pending, b.Members)
		}
	case b.Change.Err != nil:
		c.sim.stats.abandoned++
	default:
		c.sim.stats.changed++
		c.requested = c.sim.now()
	}
	if b.Index > c.listed {
		c.list, c.listed = list, b.Index
	}
	if m.member.node != nil && m.member.node.inEnsemble() {
		c.caughtUp(m.member.node.roster.get(), b.Index)
	}
}

// caughtUp fails the simulation if a voter has a nearly empty log.
func (c *checker) caughtUp(state *membership.State, index uint64) {
	for _, m := range c.sim.members {
		if !m.up || m.bootstrap != nil || !slices.Contains(state.Conf.GetVoters(), m.node.peers.self) {
			continue
		}
		if _, last := m.node.wal.Bounds(); last+500 < index && m.node.id.Joined > membership.BootstrapIndex && last <= membership.BootstrapIndex+50 {
			c.sim.fail("member %d votes at entry %d, and has the log up to entry %d", m.number, index, last)
		}
	}
}

var emptyMembership membership.State

// newest returns the newest membership state that any process has applied.
func (s *sim) newest() *membership.State {
	state := &emptyMembership
	for _, m := range s.members {
		if m.node != nil && m.node.inEnsemble() {
			if r := m.node.roster.get(); r.Index >= state.Index {
				state = r
			}
		}
	}
	return state
}

// current returns the members, including removed members that still receive the log. The result is
// valid until the next call.
func (s *sim) current() []*simMember {
	if state := s.newest(); len(state.Servers) > 0 {
		s.currentBuf = s.currentBuf[:0]
		for _, m := range s.members {
			if _, ok := state.Member(m.number); ok || m.hasLeft(state) {
				s.currentBuf = append(s.currentBuf, m)
			}
		}
		return s.currentBuf
	}
	return s.members[:s.profile.members]
}

// hasLeft reports whether a member was removed and still receives the log.
func (m *simMember) hasLeft(state *membership.State) bool {
	if m.node == nil {
		return false
	}
	v, ok := state.Find(m.number, m.node.directory)
	return ok && v.Kind == membership.Removed
}

// membersChanging reports whether a membership change is in progress, or a wiped member has not
// rejoined yet.
func (s *sim) membersChanging() bool {
	state := s.newest()
	return state.Pending != nil || state.Joint() || s.wiped != 0 && !s.back(state) || slices.ContainsFunc(state.Servers, func(v membership.Server) bool { return !v.Present() && v.Kind != membership.Removed })
}

// back reports whether the member that lost its disk has either rejoined or been removed.
func (s *sim) back(state *membership.State) bool {
	m := s.members[s.wiped-1]
	owner, ok := state.Member(s.wiped)
	return !ok || m.node != nil && owner.Directory == m.node.directory && state.Pending == nil && !state.Joint()
}

// change edits member lists, wipes a disk, or requests a reconfiguration through one of m's
// clients.
func (s *sim) change(m *simMember) {
	state := s.newest()
	if s.wiped != 0 && s.back(state) {
		s.wiped = 0
	}
	switch {
	case s.profile.lists && s.chance(600):
		s.editSome()
		return
	case !s.profile.lists && s.chance(400):
		s.wipe(state)
		return
	}
	if !m.up || m.bootstrap != nil || len(m.clients) == 0 {
		return
	}
	var list []byte
	voters := 0
	for _, other := range s.members {
		if s.chance(700) {
			observes := byte(s.rng.IntN(8) / 7)
			voters += 1 - int(observes)
			list = append(list, byte(other.number<<1)|observes)
		}
	}
	if voters < 3 { // two voters would lose their quorum if one were wiped
		return
	}
	s.check.proposeWith(m, m.clients[0], append([]byte{byte(len(list))}, list...))
	m.poll()
}

// durableOnAllVoters reports whether every voter has applied the given membership state and has
// durably recorded it as committed. Until then, wiping the leader is unsafe: it may be the only
// member that has committed the entry that leaves joint consensus. The other members would stay in
// joint consensus and need a quorum of the old voters, which may be permanently gone.
func (s *sim) durableOnAllVoters(state *membership.State) bool {
	if s.durableIndex == state.Index {
		return true
	}
	voters := state.Conf.GetVoters()
	for _, m := range s.members {
		if m.up && m.bootstrap == nil && m.node.inEnsemble() && m.node.roster.get().Index >= state.Index && m.node.append.durable.Commit >= state.Index {
			voters = slices.DeleteFunc(slices.Clone(voters), func(id uint64) bool { return id == m.node.peers.self })
		}
	}
	if len(voters) == 0 {
		s.durableIndex = state.Index
	}
	return len(voters) == 0
}

// wipe erases one voter's disk. It requires at least three voters, no other wiped member and no
// change in progress. A quorum must keep the acknowledged entries. A majority of the founders must
// also keep their disks, or they could found a second ensemble: see membership.Bootstrap.
func (s *sim) wipe(state *membership.State) {
	voters := state.Conf.GetVoters()
	if !s.durableOnAllVoters(state) || s.wiped != 0 || len(voters) < 3 || state.Pending != nil || state.Joint() || s.profile.alone && s.check.committed() == 0 {
		return
	}
	if slices.ContainsFunc(state.Servers, func(v membership.Server) bool { return v.Directory == 0 }) {
		return // a member has never started
	}
	empty := 0 // founders with empty directories, which could found a second ensemble
	for _, m := range s.members[:s.profile.members] {
		if m.node == nil || m.bootstrap != nil {
			empty++
		}
	}
	var may []*simMember
	for _, m := range s.members {
		if m.number <= s.profile.members && empty+1 > s.profile.members/2 {
			continue
		}
		if m.up && m.bootstrap == nil && slices.Contains(voters, m.node.peers.self) {
			may = append(may, m)
		}
	}
	if len(may) == 0 {
		return
	}
	m := may[s.rng.IntN(len(may))]
	s.wiped = m.number
	s.stats.wiped++
	m.directory = m.node.directory
	m.crash(true)
	m.node = nil
	m.disk = waltest.New(s.rng.Uint64())
}

// within runs events until the done callback returns true, and fails if that takes longer than d.
func (s *sim) within(d time.Duration, what string, done func() bool) {
	s.t.Helper()
	if !s.run(s.now()+d, done) && s.err == nil {
		s.fail("%s: not within %v; %s", what, d, s.check.missing())
	}
}
