package ensemble

import (
	"os"
	"slices"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/mwqueue/mw/zkserver/internal/membership"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

// faultFree is a profile without network or disk faults.
var faultFree = profile{members: 5, delay: time.Millisecond, snapshot: 1000}

// runScenario simulates an ensemble whose only faults come from the script.
func runScenario(t *testing.T, p profile, script func(s *sim)) {
	skipIfShort(t)
	cryptotest.SetGlobalRandom(t, 1)
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, p, scenarioLog())
		for _, m := range s.members {
			m.staysDown = true
		}
		script(s)
		if s.err != nil {
			t.Error(s.err)
		}
	})
}

// runStartedScenario is like runScenario, but first starts all members and lets them settle.
func runStartedScenario(t *testing.T, p profile, script func(s *sim)) {
	runScenario(t, p, func(s *sim) {
		for _, m := range s.members {
			m.boot()
		}
		s.pass(2 * time.Second)
		script(s)
	})
}

// runScenarioWithSpares is like runScenario, but first starts three members. The spare servers stay
// down.
func runScenarioWithSpares(t *testing.T, spares int, script func(s *sim)) {
	p := faultFree
	p.members, p.spares = 3, spares
	runScenario(t, p, func(s *sim) {
		for _, m := range s.members[:3] {
			m.boot()
		}
		s.pass(2 * time.Second)
		script(s)
	})
}

// leader returns the current leader, and fails the test if there is none.
func (s *sim) leader() *simMember {
	for _, m := range s.members {
		if m.up && m.bootstrap == nil && m.node.loop.leading {
			return m
		}
	}
	s.t.Fatal("no leader")
	return nil
}

// pass runs the simulation for d and returns the number of commands applied in that time.
func (s *sim) pass(d time.Duration) int {
	before := len(s.check.history)
	s.run(s.now()+d, nil)
	return len(s.check.history) - before
}

// roles counts the leaders and the followers that have a leader.
func (s *sim) roles() (leading, following int) {
	for _, m := range s.members {
		switch {
		case !m.up || m.bootstrap != nil:
		case m.node.loop.leading:
			leading++
		case m.node.loop.leader != 0:
			following++
		}
	}
	return leading, following
}

// Five servers are started and stopped one by one.
func TestFiveServersStartedOneByOne(t *testing.T) {
	runScenario(t, faultFree, func(s *sim) {
		for i, m := range s.members {
			m.boot()
			if i == 2 { // the founder waits for the two remaining servers before it founds the ensemble
				s.pass(membership.GatherTicks * helloInterval)
			}
			done := s.pass(3 * time.Second)
			leading, following := s.roles()
			if i < 2 && (done > 0 || leading > 0) {
				t.Fatalf("service with %d of five", i+1)
			}
			if i >= 2 && (done == 0 || leading != 1 || following != i) {
				t.Fatalf("with %d of five: %d commands, %d lead, %d follow", i+1, done, leading, following)
			}
		}
		for i := range 3 { // kill the leader each time
			for _, m := range s.members {
				if m.up && m.node.loop.leading {
					m.crash(true)
					break
				}
			}
			done := s.pass(3 * time.Second)
			if leading, _ := s.roles(); i < 2 && (done == 0 || leading != 1) {
				t.Fatalf("%d dead: %d commands, %d lead", i+1, done, leading)
			}
		}
		if s.pass(3*time.Second) > 0 {
			t.Fatal("service with three of five dead")
		}
		for _, m := range s.members {
			if !m.up {
				m.boot()
			}
		}
		if s.pass(3*time.Second) == 0 {
			t.Fatal("no service with all five back")
		}
		s.heal()
	})
}

// A member with an older log must not become the leader of members with newer logs.
func TestOlderMemberDoesNotLead(t *testing.T) {
	p := faultFree
	p.members = 3
	runStartedScenario(t, p, func(s *sim) {
		s.members[0].crash(true)
		if s.pass(2*time.Second) == 0 {
			t.Fatal("no service with two of three")
		}
		s.members[1].crash(true)
		s.members[0].boot() // only the third member has the whole log
		if s.pass(3*time.Second) == 0 {
			t.Fatal("no service with two of three")
		}
		if !s.members[2].node.loop.leading {
			t.Error("the member with older data leads")
		}
		s.members[1].boot()
		s.pass(time.Second)
		s.heal()
	})
}

// A member that restarts with an empty directory has lost its votes and entries. It must not form a
// quorum with lagging members.
func TestWipedMemberDoesNotVote(t *testing.T) {
	p := faultFree
	p.members = 3
	runStartedScenario(t, p, func(s *sim) {
		s.members[2].crash(true) // this member falls behind
		if s.pass(time.Second) == 0 {
			t.Fatal("no service with two of three")
		}
		s.members[0].crash(true)
		s.members[1].crash(true)
		s.members[1].disk = waltest.New(99)
		s.members[1].boot()
		s.members[2].boot()
		if done := s.pass(5 * time.Second); done > 0 || s.members[1].bootstrap == nil {
			t.Fatalf("a wiped member and one that is behind make an ensemble, %d commands", done)
		}
		s.members[0].boot()
		if s.pass(3*time.Second) == 0 {
			t.Error("no service with the two that have their data")
		}
		s.run(s.now()+10*time.Second, func() bool {
			return s.members[1].bootstrap == nil && slices.Contains(s.newest().Conf.GetVoters(), s.members[1].node.peers.self)
		})
		if m := s.members[1]; m.bootstrap != nil || m.node.peers.self == membership.RaftID(m.node.id.Cluster, 2, 0) {
			t.Error("the wiped member has not rejoined, or has kept its old Raft ID")
		}
		s.members[2].crash(true)
		if s.pass(3*time.Second) == 0 {
			t.Error("no service with the member that came back and one other")
		}
		s.members[2].boot()
		s.heal()
	})
}

// A leader with a hung disk must be replaced. Otherwise it would send heartbeats forever without
// applying anything.
func TestLeaderWithAHangingDiskIsReplaced(t *testing.T) {
	p := faultFree
	p.members = 3
	runStartedScenario(t, p, func(s *sim) {
		for range 5 {
			leader := s.leader()
			leader.stalled = s.now() + 10*time.Second
			begin := s.now()
			s.run(begin+5*time.Second, func() bool {
				leading, following := s.roles()
				return !leader.node.loop.leading && leading == 1 && following == 2
			})
			if took := s.now() - begin; took > time.Second {
				t.Errorf("a leader with a hanging disk led for another %v", took)
			}
			if s.pass(time.Second) == 0 {
				t.Error("no service with two good disks of three")
			}
			leader.stalled = 0
			s.pass(time.Second)
		}
		s.heal()
	})
}

// A member that needs compacted entries receives a snapshot, while the other members keep serving.
func TestMemberFarBehindIsGivenASnapshot(t *testing.T) {
	p := faultFree
	p.members, p.snapshot = 3, 50
	runStartedScenario(t, p, func(s *sim) {
		s.partition(func(a, b int) bool { return a == 3 }, 2)
		s.run(s.now()+20*time.Second, func() bool { // until the entries that member 3 needs are compacted
			s.cut.heal()
			s.cut.both(3, 1)
			s.cut.both(3, 2)
			base, _ := s.members[0].node.wal.Bounds()
			other, _ := s.members[1].node.wal.Bounds()
			_, last := s.members[2].node.wal.Bounds()
			return min(base, other) > last+10 // check both members, because either may be the leader
		})
		s.cut.heal()
		terms := len(s.check.leaders)
		if s.pass(2*time.Second) == 0 || s.stats.transfers == 0 || s.stats.restores == 0 {
			t.Errorf("%+v", s.stats)
		}
		if more := len(s.check.leaders) - terms; more > 0 {
			t.Errorf("%d elections because of a snapshot", more)
		}
		s.heal()
	})
}

// When the leader's process exits, the other members' clients lose no commands and do not wait for
// an election timeout.
func TestFailoverLosesNoCommandOfSurvivors(t *testing.T) {
	p := faultFree
	p.members = 3
	runStartedScenario(t, p, func(s *sim) {
		for range 10 {
			leader := s.leader()
			leader.crash(true)
			begin := s.now()
			count := len(s.check.history)
			s.run(begin+5*time.Second, func() bool { return len(s.check.history) > count+100 })
			took := s.now() - begin
			if took > 250*time.Millisecond { // most of this time is spent on the 100 commands
				t.Errorf("%v without service", took)
			}
			leader.boot()
			s.pass(time.Second)
		}
		s.heal() // fails if a survivor's command was lost
	})
}

// scenarioLog returns the members' logger, which is silent unless -sim.seed is set.
func scenarioLog() zerolog.Logger {
	if *simSeed != 0 {
		return zerolog.New(os.Stderr)
	}
	return zerolog.Nop()
}

// Vote requests must wait until the candidate's term is durable. Otherwise the candidate could win,
// crash, and lead the same term again.
func TestVoteRequestsWaitForDurableTerm(t *testing.T) {
	runStartedScenario(t, profile{members: 3, delay: time.Millisecond, snapshot: 1000}, func(s *sim) {
		leader := s.leader()
		next := s.members[leader.number%3]
		l, term := next.node.loop, leader.node.loop.term
		next.stalled = s.now() + 100*time.Millisecond
		if err := l.raft.Step(&pb.Message{Type: pb.MsgTimeoutNow.Enum(), From: new(l.leader), To: new(l.peers.self), Term: new(term)}); err != nil {
			s.t.Fatal(err)
		}
		l.ready()
		next.poll()
		s.pass(50 * time.Millisecond)
		if now := leader.node.loop.term; now != term {
			s.t.Errorf("others are in term %d before term %d is on the disk", now, l.term)
		}
		s.pass(2 * time.Second)
		if now := s.leader().node.loop.term; now <= term {
			s.t.Errorf("term %d after term %d", now, term)
		}
	})
}
