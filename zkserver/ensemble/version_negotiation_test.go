package ensemble

import (
	"errors"
	"testing"
	"time"
)

// checkVersions checks that a machine only receives format versions that it supports.
func (c *checker) checkVersions(m *simMachine, b Batch) {
	for _, cmd := range b.Commands {
		if more := cmd.Data[16:]; len(more) > 1 && more[0] == 0 && more[1] > b.Version {
			c.sim.fail("a command of version %d came at entry %d, where members write %d", more[1], b.Index, b.Version)
		}
	}
	if b.Version > m.maxVersion {
		c.sim.fail("member %d supports version %d, but entry %d has version %d", m.member.number, m.maxVersion, b.Index, b.Version)
	}
}

// replace restarts a member with a program that supports the given version.
func (s *sim) replace(m *simMember, maxVersion uint8) {
	s.t.Helper()
	s.moveLeadershipFrom(m)
	m.crash(false)
	m.maxVersion = maxVersion
	if s.pass(100*time.Millisecond) == 0 {
		s.t.Errorf("no service while the program of member %d is replaced", m.number)
	}
	m.boot()
	if s.pass(200*time.Millisecond) == 0 {
		s.t.Errorf("no service with member %d of version %d", m.number, maxVersion)
	}
}

// moveLeadershipFrom transfers leadership away from m, if m is the leader.
func (s *sim) moveLeadershipFrom(m *simMember) {
	done := m.startHandOver()
	s.run(s.now()+time.Second, func() bool { return len(done) > 0 })
	if err := <-done; err != nil {
		s.t.Error(err)
	}
}

func (s *sim) written() (low, high uint8) {
	low = 255
	for _, m := range s.members {
		if m.up {
			low, high = min(low, m.node.Version()), max(high, m.node.Version())
		}
	}
	return low, high
}

// Members are upgraded and rolled back one at a time. No member may receive a version that it
// cannot read.
func TestVersionIsRaisedWhenAllMembersSupportIt(t *testing.T) {
	p := faultFree
	p.members, p.snapshot = 3, 60
	runStartedScenario(t, p, func(s *sim) {
		s.replace(s.members[0], 2)
		s.replace(s.members[0], 1) // roll back
		s.replace(s.members[0], 3)
		s.replace(s.members[1], 2)
		s.moveLeadershipFrom(s.members[2])
		s.pass(time.Second)
		if _, high := s.written(); high != 1 {
			t.Fatalf("version %d is written with a member that speaks 1", high)
		}
		s.replace(s.members[2], 3)
		s.within(3*time.Second, "version 2", func() bool { low, high := s.written(); return low == 2 && high == 2 })
		s.replace(s.members[1], 3)
		s.within(3*time.Second, "version 3", func() bool { low, _ := s.written(); return low == 3 })
		s.replace(s.leader(), 3)
		if low, _ := s.written(); low != 3 {
			t.Errorf("version %d after a restart", low)
		}
		s.heal()
	})
}

// The format version must not be raised while a member is down, even an observer, because that
// member may restart with an older program.
func TestVersionWaitsForDownMember(t *testing.T) {
	p := faultFree
	p.members, p.observer = 4, true
	runStartedScenario(t, p, func(s *sim) {
		last, away := s.members[2], s.members[3]
		for _, m := range []*simMember{s.members[0], s.members[1], away} {
			s.replace(m, 2)
		}
		s.moveLeadershipFrom(last)
		s.pass(400 * time.Millisecond)
		away.crash(false)
		s.pass(1200 * time.Millisecond) // lets the stopped member's version report expire
		s.replace(last, 2)
		if _, high := s.written(); s.pass(time.Second) == 0 || high != 1 {
			t.Fatalf("version %d is written while one is away", high)
		}
		away.boot()
		s.within(3*time.Second, "version 2", func() bool { low, _ := s.written(); return low == 2 })
		s.heal()
	})
}

// A founding member that has never started has no data, so the others do not wait for it. If its
// program is older, it stops before it applies a command of the later version.
func TestVersionDoesNotWaitForAMemberThatHasNeverJoined(t *testing.T) {
	for _, lateVersion := range []uint8{1, 2} {
		p := faultFree
		p.members = 3
		runScenario(t, p, func(s *sim) {
			for _, m := range s.members[:2] {
				m.maxVersion = 2
				m.boot()
			}
			s.within(20*time.Second, "version 2", func() bool { _, high := s.written(); return high == 2 })
			late := s.members[2]
			late.maxVersion = lateVersion
			late.boot()
			if lateVersion == 2 {
				s.within(5*time.Second, "version 2 on all members", func() bool { low, _ := s.written(); return low == 2 })
				return
			}
			s.run(s.now()+5*time.Second, func() bool { return s.err != nil || late.refused != nil })
			if !errors.Is(late.refused, ErrOutdated) {
				t.Errorf("an earlier program runs: %v", late.refused)
			}
		})
	}
}

// An older program must reject a directory whose log or snapshot has a later version.
func TestEarlierProgramIsRefused(t *testing.T) {
	for name, snapshot := range map[string]int64{"log": 1_000_000, "snapshot": 30} {
		t.Run(name, func(t *testing.T) {
			p := faultFree
			p.members, p.snapshot = 3, snapshot
			runScenario(t, p, func(s *sim) {
				for _, m := range s.members {
					m.maxVersion = 2
					m.boot()
				}
				s.within(10*time.Second, "version 2", func() bool { low, _ := s.written(); return low == 2 })
				s.pass(700 * time.Millisecond)
				m := s.members[1]
				m.crash(false)
				m.maxVersion = 1
				m.boot()
				s.run(s.now()+time.Second, func() bool { return s.err != nil })
				if !errors.Is(m.refused, ErrOutdated) {
					t.Fatalf("an earlier program runs: %v", m.refused)
				}
			})
		})
	}
}
