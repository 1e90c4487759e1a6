package retries

import (
	"slices"
	"testing"
)

func TestPlanFollowsDependencies(t *testing.T) {
	done, failed, partly := Node{State: NodeSucceeded}, Node{}, Node{Elements: 3, Undone: 1}
	for _, tt := range []struct {
		name             string
		input, dependent Node
		edge             Edge
		want             Action
	}{
		{"unaffected", done, done, Edge{}, ActionReuse},
		{"stale", failed, done, Edge{}, ActionRun},
		{"stale elements", partly, partly, Edge{}, ActionRun},
		{"own failure", done, partly, Edge{}, ActionComplete},
		{"counterparts", partly, partly, Edge{ElementWise: true}, ActionComplete},
		{"forced counterparts", Node{State: NodeSucceeded, Forced: "changed"}, partly, Edge{ElementWise: true}, ActionRun},
		{"allowed failure", Node{State: NodeAccepted}, done, Edge{}, ActionReuse},
		{"false condition", failed, Node{State: NodeAccepted}, Edge{}, ActionRun},
		{"manual retry", done, done, Edge{Outdated: true}, ActionRun},
	} {
		tt.dependent.After = []Edge{tt.edge}
		if got := Plan([]Node{tt.input, tt.dependent})[1].Action; got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

func TestPlanRepeatsUndoneSetup(t *testing.T) {
	const ok, bad = NodeSucceeded, NodeUnsuccessful
	for _, tt := range []struct {
		name                       string
		first, load, other, unlock NodeState
		want                       [5]Action // lock, first, load, other, unlock
	}{
		{"a dependent has failed", ok, bad, ok, ok, [5]Action{ActionRun, ActionRun, ActionRun, ActionReuse, ActionRun}},
		{"a dependent and the teardown have failed", ok, bad, ok, bad, [5]Action{ActionRun, ActionRun, ActionRun, ActionReuse, ActionRun}},
		{"another step has failed", ok, ok, bad, ok, [5]Action{ActionRun, ActionReuse, ActionReuse, ActionRun, ActionRun}},
		{"another step and the teardown have failed", ok, ok, bad, bad, [5]Action{ActionReuse, ActionReuse, ActionReuse, ActionRun, ActionRun}},
		{"the teardown has failed", ok, ok, ok, bad, [5]Action{ActionReuse, ActionReuse, ActionReuse, ActionReuse, ActionRun}},
	} {
		plan := Plan([]Node{
			{State: ok, UndoneBy: "unlock"},
			{State: tt.first, After: []Edge{{Node: 0}}},
			{State: tt.load, After: []Edge{{Node: 1}}},
			{State: tt.other},
			{State: tt.unlock, Finally: true, After: []Edge{{Node: 0, TornDown: tt.unlock == ok}, {Node: 1}, {Node: 2}, {Node: 3}}},
		})
		for i, d := range plan {
			if d.Action != tt.want[i] {
				t.Errorf("%s: node %d: got %s, want %s", tt.name, i, d.Action, tt.want[i])
			}
		}
	}
}

func TestPlanKeepsSuccessesThatOutliveTheirSetup(t *testing.T) {
	for undoneBy, want := range map[string]Action{"": ActionReuse, "unlock": ActionRun} {
		plan := Plan([]Node{
			{State: NodeSucceeded, UndoneBy: "unlock"},
			{State: NodeSucceeded, UndoneBy: undoneBy, OutlivesSetup: true, After: []Edge{{Node: 0}}},
			{State: NodeUnsuccessful, OutlivesSetup: true, After: []Edge{{Node: 1}}},
		})
		if plan[0].Action != ActionRun || plan[1].Action != want || !plan[2].NeedsSetup {
			t.Errorf("undone by %q: got %+v, want %s for the second node", undoneBy, plan, want)
		}
	}
}

func TestPlanKeepsSuccessesIfTheRepeatedSetupHasFailed(t *testing.T) {
	for forced, want := range map[string]Action{"": ActionReuse, "changed": ActionRun} {
		plan := Plan([]Node{
			{State: NodeUnsuccessful, Restores: true, Forced: forced},
			{State: NodeSucceeded, OutlivesSetup: true, After: []Edge{{Node: 0}}},
		})
		if plan[1].Action != want {
			t.Errorf("forced %q: got %s, want %s", forced, plan[1].Action, want)
		}
	}
}

func TestReusesNameTheUndoneSetup(t *testing.T) {
	stage := Node{Name: "stage", State: NodeSucceeded, UndoneBy: "clean", Teardown: "clean"}
	done := Node{State: NodeSucceeded, OutlivesSetup: true}
	for _, tt := range []struct {
		name        string
		setup, work Node
		isNamed     bool
	}{
		{"a success", stage, done, true},
		{"some elements", stage, Node{Elements: 2, Undone: 1, OutlivesSetup: true}, true},
		{"the repeated setup has failed", Node{Name: "stage", Restores: true, Teardown: "clean"}, done, true},
		{"no element has succeeded", stage, Node{Elements: 2, Undone: 2, OutlivesSetup: true}, false},
		{"not needed", stage, Node{State: NodeAccepted, OutlivesSetup: true}, false},
		{"listed under undoes", stage, Node{State: NodeSucceeded, OutlivesSetup: true, UndoneBy: "clean", Teardown: "clean"}, false},
		{"requested", stage, Node{State: NodeSucceeded, OutlivesSetup: true, Forced: "requested"}, false},
		{"the teardown has not run", Node{Name: "stage", State: NodeSucceeded, Teardown: "clean"}, done, false},
		{"version 1", stage, Node{State: NodeSucceeded}, false},
	} {
		tt.work.After = []Edge{{Node: 0}}
		nodes := []Node{tt.setup, tt.work, {OutlivesSetup: true, After: []Edge{{Node: 1}}}, done}
		want := []Reuse{{1, "stage", "clean"}}
		if !tt.isNamed {
			want = nil
		}
		got := slices.DeleteFunc(Reuses(nodes, Plan(nodes)), func(r Reuse) bool { return r.Setup == "" })
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %+v, want %+v", tt.name, got, want)
		}
	}

	indirect := done
	done.After, indirect.After = []Edge{{Node: 0}}, []Edge{{Node: 1}}
	nodes := []Node{stage, done, indirect, {OutlivesSetup: true, After: []Edge{{Node: 2}}}, {State: NodeSucceeded}}
	want := []Reuse{{1, "stage", "clean"}, {2, "stage", "clean"}, {Node: 4}}
	if got := Reuses(nodes, Plan(nodes)); !slices.Equal(got, want) {
		t.Errorf("an indirect dependent and an unrelated step: got %+v, want %+v", got, want)
	}
}
