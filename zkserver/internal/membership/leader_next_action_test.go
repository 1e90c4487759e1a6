package membership

import (
	"slices"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// A leader is a test driver that immediately commits and applies its planner's proposals.
type leader struct {
	t        *testing.T
	state    *State
	planner  Planner
	facts    Facts
	proposed []string
}

// newLeader returns the leader of three members, whose Raft IDs are ten times their numbers.
func newLeader(t *testing.T) *leader {
	l := &leader{
		t:       t,
		state:   &State{Index: 5, Servers: []Server{server(1, Voter), server(2, Voter), server(3, Voter)}, Conf: &pb.ConfState{Voters: []uint64{10, 20, 30}}},
		planner: Planner{ID: Identity{Number: 1, RaftID: 10, Cluster: 1}},
		facts:   Facts{Now: 1, Recent: 30, Commit: 100, Applicants: &Applicants{}, Heard: make(map[uint64]uint64), Progress: make(map[uint64]Progress)},
	}
	for _, id := range l.state.Conf.Voters {
		l.facts.Progress[id] = Progress{Match: 100, Replicating: true}
	}
	return l
}

func (l *leader) request(numbers ...int) {
	l.t.Helper()
	var members []Member
	for _, n := range numbers {
		members = append(members, Member{Number: n})
	}
	next, err := l.state.Reconfigure(l.state.Index+1, members, true)
	if err != nil {
		l.t.Fatal(err)
	}
	l.state = next
}

// run advances the given number of ticks and returns the proposals. All servers respond, except
// those whose Raft IDs are in the silent parameter.
func (l *leader) run(ticks int, silent ...uint64) []string {
	l.proposed = nil
	for range ticks {
		l.facts.Now++
		for id := range l.facts.Progress {
			if !slices.Contains(silent, id) {
				l.facts.Heard[id] = l.facts.Now
			}
		}
		if l.planner.Due(l.state, 3, l.facts.Now) {
			if a, ok := l.planner.Next(l.state, l.facts); ok {
				l.apply(a)
			}
		}
	}
	return l.proposed
}

func (l *leader) apply(a Action) {
	l.t.Helper()
	next, ok, what := l.state, true, ""
	switch index := l.state.Index + 1; {
	case a.Leader != 0:
		what = "step down"
	case a.ConfChange != nil:
		data, err := proto.Marshal(a.ConfChange)
		if err != nil {
			l.t.Fatal(err)
		}
		cc, st, err := DecodeConfChange(&pb.Entry{Data: data})
		if err != nil {
			l.t.Fatal(err)
		}
		if st == nil {
			what = "leave joint"
			next, _, ok = l.state.LeaveJoint(index, cc)
		} else {
			what = []string{"add learners", "promote", "abandon"}[st.kind]
			next, _, ok = l.state.Take(index, *st, cc)
		}
	case a.Entry.Kind == EntryBegin:
		what = "begin"
		next, _ = l.state.Begin(index, a.Entry.Servers, false)
	case a.Entry.Kind == EntryStep:
		what = []string{"add learners", "promote", "abandon"}[a.Entry.Step.kind]
		next, _, ok = l.state.Take(index, a.Entry.Step, nil)
	}
	if !ok || next == nil {
		l.t.Fatalf("%s has no effect on %+v", what, l.state)
	}
	l.state, l.proposed = next, append(l.proposed, what)
	for _, id := range slices.Concat(next.Conf.GetVoters(), next.Conf.GetLearners()) {
		if _, ok := l.facts.Progress[id]; !ok {
			l.facts.Progress[id] = Progress{}
		}
	}
}

func (l *leader) want(got []string, want ...string) {
	l.t.Helper()
	if !slices.Equal(got, want) {
		l.t.Fatalf("proposed %q, want %q", got, want)
	}
}

func TestNewServerIsPromotedWhenItHasCaughtUp(t *testing.T) {
	l := newLeader(t)
	l.want(l.run(100))
	l.facts.Applicants.Add(4, Applicant{Directory: 44, At: l.facts.Now})
	l.request(1, 2, 3, 4)
	l.want(l.run(100), "add learners")
	id := RaftID(1, 4, 44)
	l.facts.Progress[id] = Progress{Match: 99, Replicating: true}
	l.want(l.run(100), "promote", "leave joint")
	if !slices.Contains(l.state.Conf.GetVoters(), id) || len(l.state.Members()) != 4 || l.state.Pending != nil {
		t.Errorf("%+v", l.state)
	}
}

func TestDownServerDoesNotBlockChange(t *testing.T) {
	l := newLeader(t)
	l.request(1, 2, 3, 4)
	l.want(l.run(300), "promote")
	if s, ok := l.state.Absent(4); !ok || l.state.Voters() != 3 {
		t.Errorf("%+v, %v", s, l.state.Conf)
	}
	l.facts.Applicants.Add(4, Applicant{Directory: 44, At: l.facts.Now})
	l.want(l.run(100), "begin", "add learners")
	l.facts.Progress[RaftID(1, 4, 44)] = Progress{Match: 99, Replicating: true}
	l.want(l.run(100), "promote")
}

func TestChangeWithoutAQuorumIsAbandoned(t *testing.T) {
	l := newLeader(t)
	l.request(1, 4, 5)
	l.want(l.run(1000), "abandon")
	if len(l.state.Members()) != 3 || l.state.Pending != nil {
		t.Errorf("%+v", l.state)
	}
}

func TestRemovedServerReceivesTheLogUntilItIsSilent(t *testing.T) {
	l := newLeader(t)
	l.request(1, 2)
	l.want(l.run(200), "promote", "leave joint")
	if !l.state.HasRemoved(30) || !slices.Equal(l.state.Conf.GetLearners(), []uint64{30}) {
		t.Errorf("%+v", l.state)
	}
	l.want(l.run(aliveTicks, 30))
	l.want(l.run(100, 30), "begin", "promote")
	if len(l.state.Servers) != 2 || InConf(l.state.Conf, 30) {
		t.Errorf("%+v", l.state)
	}
}

func TestRemovedLeaderStepsDownFirst(t *testing.T) {
	l := newLeader(t)
	l.request(2, 3)
	l.want(l.run(50), "promote", "step down")
	if !l.state.Joint() {
		t.Error("the joint configuration was left by a leader that is removed")
	}
}
