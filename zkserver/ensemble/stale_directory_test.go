package ensemble

import (
	"errors"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

// outdate stops a member and replaces its directory with an old copy. d is the age of the copy.
func (s *sim) outdate(m *simMember, d time.Duration) {
	m.crash(false)
	old := m.disk.Clone()
	m.boot()
	s.pass(d)
	m.crash(false)
	m.disk, m.mayEnd = old, true
}

// requireStale checks that a member has exited with an ErrStaleDirectory whose text contains the
// words parameter. The member must fail the same way when it restarts after a power cut.
func (s *sim) requireStale(m *simMember, words string) {
	s.t.Helper()
	for range 2 {
		if !errors.Is(m.refused, ErrStaleDirectory) || !strings.Contains(m.refused.Error(), words) {
			s.t.Fatalf("member %d ended with %v", m.number, m.refused)
		}
		m.disk, m.refused = m.disk.PowerCut(), nil
		m.boot()
	}
}

// Regression test: a member that had lost acknowledged entries crashed with a Raft panic, and could
// vote again after a leader change.
func TestLostEntriesMarkDirectoryStale(t *testing.T) {
	p := faultFree
	p.members = 3
	runStartedScenario(t, p, func(s *sim) {
		m := s.members[s.leader().number%3]
		s.outdate(m, 2*time.Second)
		m.boot()
		if s.pass(time.Second) == 0 {
			t.Error("no service from the other members")
		}
		s.requireStale(m, "has acknowledged entries up to")
		m.disk = waltest.New(99)
		m.boot()
		s.within(20*time.Second, "the member with an empty directory", func() bool {
			state, ok := s.newest().Member(m.number)
			return ok && m.node.inEnsemble() && state.Directory == m.node.directory
		})
		s.heal()
	})
}

// Regression test: the ensemble continued without entries that one member had applied. The member
// kept following silently, because Raft ignores entries below the commit index.
func TestConflictWithAppliedEntryMarksDirectoryStale(t *testing.T) {
	p := faultFree
	p.members = 3
	runStartedScenario(t, p, func(s *sim) {
		leader := s.leader()
		m := s.members[leader.number%3]
		l := m.node.loop
		at, term := l.reads.applied, l.term
		own, err := m.node.storage.Term(at)
		if err != nil {
			t.Fatal(err)
		}
		from := func(kind pb.MessageType, term uint64) *pb.Message {
			return &pb.Message{Type: kind.Enum(), From: new(leader.node.peers.self), To: new(l.peers.self), Term: new(term)}
		}
		app := func(term, index, logTerm uint64, terms ...uint64) *pb.Message {
			m := from(pb.MsgApp, term)
			m.Index, m.LogTerm = new(index), new(logTerm)
			for i, t := range terms {
				m.Entries = append(m.Entries, &pb.Entry{Index: new(index + 1 + uint64(i)), Term: new(t)})
			}
			return m
		}
		snap := func(index, logTerm uint64) *pb.Message {
			m := from(pb.MsgSnap, term)
			m.Snapshot = &pb.Snapshot{Metadata: &pb.SnapshotMetadata{Index: new(index), Term: new(logTerm)}}
			return m
		}
		contradiction := app(term+1, at-1, own, own+1, own+1)
		for _, tt := range []struct {
			name string
			m    *pb.Message
			want bool
		}{
			{"matching entry", app(term, at-1, own, own), false},
			{"matching entry and a new entry", app(term, at-1, own, own, own+1), false},
			{"next entry", app(term+1, at, own, own+1), false},
			{"an earlier leader", app(term-1, at, own-1, own-1), false},
			{"conflicting previous entry", app(term, at, own+1), true},
			{"conflicting entry", contradiction, true},
			{"compacted entry", app(term, 0, 9), false},
			{"an old snapshot", snap(at, own), false},
			{"an old snapshot of another term", snap(at, own+1), true},
			{"a new snapshot", snap(at+1000, own+1), false},
		} {
			if reason := l.findStale(tt.m); (reason != "") != tt.want {
				t.Errorf("%s: %q", tt.name, reason)
			}
		}
		m.mayEnd = true
		m.node.net.put(received{from: leader.number, message: contradiction})
		m.poll()
		s.pass(time.Second)
		s.requireStale(m, "the ensemble has continued without")
	})
}
