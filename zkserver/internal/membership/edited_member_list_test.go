package membership

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/rs/zerolog"
	pb "go.etcd.io/raft/v3/raftpb"
)

// Each step optionally restarts the member with a list, and then compares the list with the given
// membership.
func TestListIsNewOnlyIfItWasEditedSinceTheMembersChanged(t *testing.T) {
	three, four, five := membersOf(1, 2, 3), membersOf(1, 2, 3, 4), membersOf(1, 2, 3, 4, 5)
	type step struct {
		start   []Member
		members []Member
		version string
		isNew   bool
	}
	for name, steps := range map[string][]step{
		"edited and followed":           {{three, three, "0", false}, {five, three, "0", true}, {nil, five, "1", false}, {three, five, "1", true}},
		"started again":                 {{three, three, "0", false}, {five, three, "0", true}, {five, three, "0", true}},
		"after a reconfig":              {{three, three, "0", false}, {nil, four, "1", false}, {three, four, "1", false}, {five, four, "1", false}},
		"brought up to date":            {{three, three, "0", false}, {nil, four, "1", false}, {four, four, "1", false}, {five, four, "1", true}},
		"after a reconfig was undone":   {{three, three, "0", false}, {nil, four, "1", false}, {nil, three, "2", false}, {four, three, "2", false}},
		"reconfig undone while down":    {{three, three, "0", false}, {four, three, "2", false}},
		"a reconfig to something else":  {{three, three, "0", false}, {five, three, "0", true}, {nil, four, "1", false}, {five, three, "2", false}},
		"written by an earlier release": {{five, three, "0", false}, {nil, three, "0", false}},
		"alone, with an old version":    {{three, nil, "0", false}, {nil, three, "1", false}, {five, three, "1", true}},
		"no list version yet":           {{three, three, "0", false}, {five, four, "", false}, {nil, four, "1", false}},
	} {
		var l FileList
		for i, s := range steps {
			if s.start != nil {
				l = FileList{Members: s.start, AgreedVersion: l.AgreedVersion}
			}
			m := &State{ListVersion: s.version}
			for _, is := range s.members {
				m.Servers = append(m.Servers, Server{Number: is.Number})
			}
			if l.Compare(m); l.New != s.isNew {
				t.Errorf("%s: step %d: new: %v", name, i+1, l.New)
			}
		}
	}
}

// Compare may run after a list is adopted but before the machine has assigned its version.
func TestAnAdoptedListDoesNotTakeTheVersionOfAnOlderOne(t *testing.T) {
	l := FileList{Members: membersOf(1)}
	m, _ := (&State{ListVersion: "old"}).Adopt(5, []Server{{Number: 1}})
	l.Compare(m)
	m.ListVersion = "new"
	if l.Compare(m); l.AgreedVersion != "new" {
		t.Errorf("got AgreedVersion %q, want \"new\"", l.AgreedVersion)
	}
}

func TestEditedListRoundTrips(t *testing.T) {
	l := EditedList{Replaces: "100000003", Members: []Member{{Number: 1, Address: "a:1", Spec: "x"}, {Number: 2, Observer: true}}}
	b := l.Append(nil)
	got, ok := DecodeEditedList(b)
	if diff := cmp.Diff(l, got); !ok || diff != "" {
		t.Errorf("%v, %s", ok, diff)
	}
	for cut := range len(b) - len(l.Replaces) {
		if _, ok := DecodeEditedList(b[:cut]); ok {
			t.Errorf("a prefix of %d bytes was accepted", cut)
		}
	}
}

func TestMajorityListIsAdopted(t *testing.T) {
	m := &State{ListVersion: "7", Conf: &pb.ConfState{Voters: []uint64{10, 20, 30}, Learners: []uint64{40}}}
	for n := 1; n <= 4; n++ {
		m.Servers = append(m.Servers, Server{Number: n, Directory: uint64(n), RaftID: uint64(10 * n), Address: "zk:1", Spec: "zk:1:participant"})
	}
	m.Servers[3].Kind, m.Servers[3].Spec = Observer, "zk:1:observer"
	line := func(n int, address string) Member {
		return Member{Number: n, Address: address, Spec: address + ":participant"}
	}
	one := EditedList{Replaces: "7", At: 100, Members: []Member{line(1, "0.0.0.0:1"), line(2, "zk:1"), line(3, "zk:1"), line(5, "new:1")}}
	two := EditedList{Replaces: "7", At: 100, Members: []Member{line(1, "zk:1"), line(2, "0.0.0.0:1"), line(3, "zk:1"), line(5, "new:1")}}
	typo := EditedList{Replaces: "7", At: 100, Members: []Member{line(1, "zk:1"), line(2, "0.0.0.0:1"), line(3, "zk:1"), line(5, "nwe:1")}}
	old, late := one, one
	old.Replaces, late.At = "6", 10
	for _, tt := range []struct {
		name  string
		lists map[int]EditedList
		want  bool
		log   string
	}{
		{"two of three voters", map[int]EditedList{1: one, 2: two}, true, `"list":"1, 2, 3, 5 new:1"`},
		{"one", map[int]EditedList{1: one}, false, ""},
		{"an observer does not count", map[int]EditedList{1: one, 4: two}, false, ""},
		{"another address", map[int]EditedList{1: one, 2: typo}, false, `"lists":["1, 2, 3, 5 new:1","1, 2, 3, 5 nwe:1"]`},
		{"based on an old version", map[int]EditedList{1: old, 2: two}, false, ""},
		{"expired report", map[int]EditedList{1: late, 2: two}, false, ""},
	} {
		var log strings.Builder
		p := Planner{Log: zerolog.New(&log)}
		got := p.edited(m, Facts{Now: 200, Lists: tt.lists})
		p.edited(m, Facts{Now: 201, Lists: tt.lists}) // must not log the conflict again
		var want []Server
		if tt.want {
			want = append(want, m.Servers[:3]...)
			want = append(want, Server{Number: 5, Address: "new:1", Spec: "new:1:participant", Kind: AbsentVoter})
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tt.name, diff)
		}
		if !strings.Contains(log.String(), tt.log) || !tt.want && strings.Count(log.String(), "\n") != min(len(tt.log), 1) {
			t.Errorf("%s: log: %s", tt.name, log.String())
		}
	}
}

// When the ensemble adopts an edited list, the voter count must drop only once the change is
// complete. Operators would lose the quorum if they stopped unlisted servers that are still voters.
func TestVotersFollowAnEditedListWhenTheChangeIsOver(t *testing.T) {
	l := newLeader(t)
	l.state.ListVersion = "7"
	two := EditedList{Replaces: "7", At: 1, Members: []Member{{Number: 1}, {Number: 2}}}
	l.facts.Lists = map[int]EditedList{1: two, 2: two}
	var got []string
	for range 100 {
		for _, step := range l.run(1) {
			got = append(got, fmt.Sprintf("%s: %d members, %d voters", step, len(l.state.Members()), l.state.Voters()))
		}
	}
	l.want(got,
		"begin: 3 members, 3 voters", "promote: 2 members, 3 voters",
		"begin: 2 members, 3 voters", "promote: 2 members, 3 voters", "leave joint: 2 members, 2 voters")
}
