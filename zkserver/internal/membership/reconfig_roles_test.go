package membership

import (
	"fmt"
	"slices"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
)

// A fakeView implements the view interface with fixed lists of join candidates, unresponsive
// servers and servers that have caught up.
type fakeView struct {
	applicants map[int]Applicant
	silent     []uint64
	ready      []uint64
}

func (v fakeView) applicant(number int) (Applicant, bool) {
	a, ok := v.applicants[number]
	return a, ok
}
func (v fakeView) alive(raftID uint64) bool    { return !slices.Contains(v.silent, raftID) }
func (v fakeView) caughtUp(raftID uint64) bool { return slices.Contains(v.ready, raftID) }

// server returns a server whose Raft ID and directory ID are ten times its number. For an absent
// server, both IDs are 0.
func server(number int, k Kind) Server {
	if _, absent := k.present(); absent {
		return Server{Number: number, Kind: k}
	}
	return Server{Number: number, RaftID: uint64(10 * number), Directory: uint64(10 * number), Kind: k}
}

func (s Server) brief() string {
	return fmt.Sprintf("%d:%d %s", s.Number, s.RaftID, [...]string{"voter", "observer", "learner", "absent voter", "removed", "absent observer"}[s.Kind])
}

func brief(servers []Server) (all []string) {
	for _, s := range servers {
		all = append(all, s.brief())
	}
	return all
}

func changes(cc *pb.ConfChangeV2) (all []string) {
	for _, c := range cc.GetChanges() {
		all = append(all, fmt.Sprintf("%s %d", c.GetType().String()[len("ConfChange"):], c.GetNodeId()))
	}
	return all
}

func TestPlanPromotesAndRemovesServers(t *testing.T) {
	three := []Server{server(1, Voter), server(2, Voter), server(3, Voter)}
	with := func(servers []Server, more ...Server) []Server {
		all := slices.Concat(servers, more)
		sortServers(all)
		return all
	}
	const old = 7 // Raft ID of a former member
	returns := Applicant{Directory: 40, RaftID: old}
	tests := []struct {
		name    string
		servers []Server
		want    []int // member numbers, negative for observers
		view    fakeView
		added   []string
		then    []string // the servers after the promotion
		change  []string // the changes to Raft's configuration
	}{
		{name: "a voter is removed", servers: three, want: []int{1, 2},
			then: []string{"1:10 voter", "2:20 voter", "3:30 removed"}, change: []string{"AddLearnerNode 30"}},
		{name: "a voter that is down is removed", servers: three, want: []int{1, 2}, view: fakeView{silent: []uint64{30}},
			then: []string{"1:10 voter", "2:20 voter", "3:30 removed"}, change: []string{"RemoveNode 30"}},
		{name: "a removed server is added again", servers: with(three[:2], server(3, Removed)), want: []int{1, 2, 3},
			then: []string{"1:10 voter", "2:20 voter", "3:30 voter"}, change: []string{"AddNode 30"}},
		{name: "a new server has the number of a removed one", servers: with(three[:2], server(3, Removed)), want: []int{1, 2, 3}, view: fakeView{applicants: map[int]Applicant{3: {Directory: 300}}},
			added: []string{"3"}, then: []string{"1:10 voter", "2:20 voter", "3:* voter", "3:30 removed"}, change: []string{"AddNode *", "RemoveNode 30"}},
		{name: "a former member has the number of a removed one", servers: with(three[:2], server(3, Removed)), want: []int{1, 2, 3}, view: fakeView{applicants: map[int]Applicant{3: returns}},
			then: []string{"1:10 voter", "2:20 voter", "3:30 voter"}, change: []string{"AddNode 30"}},
		{name: "a new voter is down", servers: three, want: []int{1, 2, 3, 4},
			then: []string{"1:10 voter", "2:20 voter", "3:30 voter", "4:0 absent voter"}},
		{name: "a new observer is down", servers: three, want: []int{1, 2, 3, -4},
			then: []string{"1:10 voter", "2:20 voter", "3:30 voter", "4:0 absent observer"}},
		{name: "a former member is added again", servers: three, want: []int{1, 2, 3, 4}, view: fakeView{applicants: map[int]Applicant{4: returns}},
			added: []string{"4"}, then: []string{"1:10 voter", "2:20 voter", "3:30 voter", "4:7 voter"}, change: []string{"AddNode 7"}},
		{name: "an absent voter has come up", servers: with(three, server(4, AbsentVoter)), want: []int{1, 2, 3, 4}, view: fakeView{applicants: map[int]Applicant{4: {Directory: 40}}},
			then: []string{"1:10 voter", "2:20 voter", "3:30 voter", "4:0 absent voter"}},
		{name: "an absent voter is a learner", servers: with(three, server(4, AbsentVoter), server(4, Learner)), want: []int{1, 2, 4},
			then: []string{"1:10 voter", "2:20 voter", "3:30 removed", "4:40 learner", "4:0 absent voter"}, change: []string{"AddLearnerNode 30"}},
		{name: "an absent voter has caught up", servers: with(three, server(4, AbsentVoter), server(4, Learner)), want: []int{1, 2, 4}, view: fakeView{ready: []uint64{40}},
			then: []string{"1:10 voter", "2:20 voter", "3:30 removed", "4:40 voter"}, change: []string{"AddNode 40", "AddLearnerNode 30"}},
		{name: "a learner is dropped from the list", servers: with(three, server(4, AbsentVoter), server(4, Learner)), want: []int{1, 2, 3},
			then: []string{"1:10 voter", "2:20 voter", "3:30 voter"}, change: []string{"RemoveNode 40"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			m := &State{Index: 5, Servers: tt.servers, Conf: &pb.ConfState{}}
			for _, s := range tt.servers {
				switch {
				case s.Kind == Voter:
					m.Conf.Voters = append(m.Conf.Voters, s.RaftID)
				case s.RaftID != 0:
					m.Conf.Learners = append(m.Conf.Learners, s.RaftID)
				}
			}
			var wanted []Member
			for _, n := range tt.want {
				wanted = append(wanted, Member{Number: max(n, -n), Observer: n < 0})
			}
			m, err := m.Reconfigure(6, wanted, true)
			if err != nil {
				t.Fatal(err)
			}
			p := newPlan(m, 1, tt.view, false)
			var added, then, change []string
			unknown := fmt.Sprint(RaftID(1, 3, 300))
			star := func(text string) string {
				if i := slices.Index([]string{"3:" + unknown + " voter", "AddNode " + unknown}, text); i >= 0 {
					return []string{"3:* voter", "AddNode *"}[i]
				}
				return text
			}
			for _, s := range p.added {
				added = append(added, fmt.Sprint(s.Number))
			}
			for _, text := range brief(p.promoted(m)) {
				then = append(then, star(text))
			}
			for _, text := range changes(p.promotion(m)) {
				change = append(change, star(text))
			}
			if !slices.Equal(added, tt.added) || !slices.Equal(then, tt.then) || !slices.Equal(change, tt.change) {
				t.Errorf("added %q, then %q, change %q", added, then, change)
			}
		})
	}
}
