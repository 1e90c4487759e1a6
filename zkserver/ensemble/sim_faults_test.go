package ensemble

import (
	"encoding/binary"
	"math"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/zkserver/ensemble/internal/commands"
	"github.com/mwqueue/mw/zkserver/internal/membership"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

// faults injects a random fault and schedules the next fault.
func (s *sim) faults() {
	if s.noMoreFaults {
		return
	}
	s.durableOnAllVoters(s.newest())
	s.fault(s.victim())
	s.after(s.upTo(2*s.profile.faults), s.faults)
}

// victim returns a random member, with a bias toward the leader.
func (s *sim) victim() *simMember {
	m := s.members[s.rng.IntN(len(s.members))]
	if s.chance(300) {
		for _, other := range s.members {
			if other.up && other.bootstrap == nil && other.node.Role().Leading {
				m = other
			}
		}
	}
	return m
}

func (s *sim) fault(m *simMember) {
	if s.chance(s.profile.changes) {
		s.change(m)
		return
	}
	if s.profile.full > 0 && s.chance(s.profile.full) {
		s.fill(m)
		return
	}
	switch s.rng.IntN(9) {
	case 0:
		if m.up {
			m.crash(false)
		}
	case 1:
		if m.up {
			m.crash(true)
		}
	case 2: // a power cut in the middle of a write
		m.inject(s.rng.IntN(40))
	case 3:
		s.stats.pauses++
		m.paused = s.now() + s.upTo(time.Second)
	case 4, 5: // isolate one member, in one or both directions
		s.partition(func(a, b int) bool { return a == m.number }, s.rng.IntN(3))
	case 6: // a random partition
		side := s.rng.IntN(1 << len(s.members))
		s.partition(func(a, b int) bool { return side>>(a-1)&1 == 1 && side>>(b-1)&1 == 0 }, s.rng.IntN(3))
	case 7:
		s.cut.heal()
	case 8:
		m.stalled = s.now() + s.upTo(2*time.Second)
	}
}

// fill makes a member's disk full for a while. Its clients keep writing.
func (s *sim) fill(m *simMember) {
	s.stats.fulls++
	m.disk.SetCapacity(m.disk.Used())
	s.after(s.upTo(3*time.Second), func() { m.disk.SetCapacity(0) })
}

// An injectedBug is a deliberate bug that the simulation must detect.
type injectedBug int

const (
	noBug        injectedBug = iota
	lyingDisk                // every fourth sync is skipped
	noFrameFence             // a leader accepts frames that were addressed to another term
	hastyResend              // commands are retransmitted before they are known to be lost
	staleRead                // a read skips ReadIndex
	skippedBatch             // a member occasionally skips a command
	wipedVotes               // a wiped member keeps its old identity
	hastyVote                // a new member becomes a voter before it has caught up
	lostMembers              // snapshots store the founding members instead of the current members
	oldLists                 // every list that differs from the membership counts as edited
)

// inject makes the disk lose power after the number of calls in the left parameter. If that number
// is negative, the disk never loses power. With the lyingDisk bug, the disk also skips syncs.
func (m *simMember) inject(left int) {
	lies, syncs := m.sim.profile.bug == lyingDisk, 0
	if !lies && left < 0 {
		m.disk.Inject(nil)
		return
	}
	m.disk.Inject(func(op waltest.Op, _ string) error {
		if left == 0 {
			return waltest.ErrPowerCut
		}
		left--
		if op != waltest.OpSync || !lies {
			return nil
		}
		if syncs++; syncs%4 == 0 {
			return waltest.ErrLie
		}
		return nil
	})
}

// frame rewrites an incoming frame to simulate the noFrameFence bug, in which a leader accepts
// commands that were addressed to another term.
func (m *simMember) frame(from int, b []byte) []byte {
	if m.sim.profile.bug != noFrameFence || m.bootstrap != nil || b[0] != commands.FrameForward {
		return b
	}
	l := m.node.loop
	if l.leading && binary.BigEndian.Uint64(b[1:]) < l.term {
		origin := binary.BigEndian.Uint64(b[9:])
		binary.BigEndian.PutUint64(b[1:], l.term)
		next, _ := l.intake.Take(from, commands.Frame{Origin: origin, Number: math.MaxUint64})
		binary.BigEndian.PutUint64(b[17:], next)
	}
	return b
}

// applyInjectedBug simulates the profile's bug. It is called after each turn of the Raft loop.
func (m *simMember) applyInjectedBug() {
	switch l := m.node.loop; m.sim.profile.bug {
	case hastyResend:
		m.node.backlog.beginTerm(l.term)
	case hastyVote: // the leader treats all members as caught up
		if now := l.roster.get(); l.established() && now.Pending != nil {
			f := l.facts()
			for id := range f.Progress {
				f.Progress[id] = membership.Progress{Match: f.Commit, Replicating: true}
			}
			if next, ok := l.planner.Next(now, f); ok {
				l.act(next)
			}
		}
	case lostMembers:
		m.node.snaps.Members = m.node.id.FoundingState
	case oldLists:
		if state := m.node.roster.get(); m.file.list != nil && !m.file.has(state.Members()) {
			m.node.list.edited.Store(&membership.EditedList{Replaces: state.ListVersion, Members: m.node.cfg.Members})
		}
	}
}

func TestLongSimulationDetectsInjectedBugs(t *testing.T) {
	skipIfShort(t)
	for name, p := range map[string]injectedBug{
		"a skipped sync":                      lyingDisk,
		"no term check on forwarded commands": noFrameFence,
		"premature retransmission":            hastyResend,
		"a stale read":                        staleRead,
		"a command left out":                  skippedBatch,
		"a wiped member keeps its vote":       wipedVotes,
		"a vote without the log":              hastyVote,
		"members lost by a snapshot":          lostMembers,
		"an old list":                         oldLists,
	} {
		t.Run(name, func(t *testing.T) {
			first := uint64(1)
			switch p { // few seeds expose these bugs, so start near a seed that does
			case noFrameFence:
				first = 115
			case hastyVote:
				first = 530
			}
			for seed := first; seed < first+300; seed++ {
				profile := profileOf(seed)
				profile.bug, profile.full = p, 0
				if p >= wipedVotes { // only membership changes expose these bugs
					profile = profileOf(5)
					if p == oldLists {
						profile = profileOf(12)
					}
					profile.bug, profile.changes = p, 600
				}
				if p == noFrameFence { // this bug shows only if a frame arrives after its retransmission
					profile.drop, profile.late, profile.faults = 150, 100, 150*time.Millisecond
				}
				if _, err := simulate(t, seed, profile, zerolog.Nop()); err != nil {
					t.Logf("seed %d: %.300v", seed, err)
					return
				}
			}
			t.Error("the injected bug was not detected")
		})
	}
}
