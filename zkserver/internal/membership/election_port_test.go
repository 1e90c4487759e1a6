package membership

import "testing"

func TestWithElectionPort(t *testing.T) {
	for _, tt := range []struct{ address, spec, want string }{
		{"a:1", "a:1:participant", "a:1:65102:participant"},
		{"[::1]:1", "[::1]:1:observer;0.0.0.0:2181", "[::1]:1:65102:observer;0.0.0.0:2181"},
		{"a:65102", "a:65102:participant", "a:65102:64102:participant"},
		{"a:1", "a:1:2:participant", "a:1:2:participant"},
		{"a:1", "", ""},
	} {
		if got := (Member{Number: 2, Address: tt.address, Spec: tt.spec}).WithElectionPort().Spec; got != tt.want {
			t.Errorf("%q became %q, want %q", tt.spec, got, tt.want)
		}
	}
}

func TestLeaderAddsElectionPorts(t *testing.T) {
	m := &State{ListVersion: "0", Servers: []Server{
		{Number: 1, RaftID: 1, Address: "a:1", Spec: "a:1:participant"},
		{Number: 2, RaftID: 2, Address: "b:1", Spec: "b:1:participant"},
	}}
	p := Planner{ID: Identity{RaftID: 1}}
	up := Facts{Now: 1000, Recent: 10, Heard: map[uint64]uint64{2: 1000}}
	for reason, f := range map[string]Facts{
		"the term has just begun": {Now: 5, Recent: 10, Heard: map[uint64]uint64{2: 5}},
		"a member is down":        {Now: 1000, Recent: 10},
		"a list was edited":       {Now: 1000, Recent: 10, Heard: up.Heard, Lists: map[int]EditedList{2: {At: 1000}}},
	} {
		if p.addElectionPorts(m, f) != nil {
			t.Errorf("the list changes although %s", reason)
		}
	}
	next := &State{ListVersion: "1", Servers: p.addElectionPorts(m, up)}
	if len(next.Servers) != 2 || next.Servers[1].Spec != "b:1:65102:participant" || p.addElectionPorts(next, up) != nil {
		t.Fatalf("the new list is %+v", next.Servers)
	}
	file := FileList{Members: m.Members()}
	file.Compare(m)
	if file.Compare(next); file.AgreedVersion != "1" {
		t.Errorf("the file agrees with version %q, so a later edit would be ignored", file.AgreedVersion)
	}
}
