package rerun

import "testing"

func TestPlanFollowsDependencies(t *testing.T) {
	done, failed, partly := Node{State: Succeeded}, Node{}, Node{Elements: 3, Undone: 1}
	for _, tt := range []struct {
		name             string
		input, dependent Node
		edge             Edge
		want             Action
	}{
		{"unaffected", done, done, Edge{}, Reuse},
		{"stale", failed, done, Edge{}, Run},
		{"stale elements", partly, partly, Edge{}, Run},
		{"own failure", done, partly, Edge{}, Complete},
		{"counterparts", partly, partly, Edge{ElementWise: true}, Complete},
		{"forced counterparts", Node{State: Succeeded, Forced: "changed"}, partly, Edge{ElementWise: true}, Run},
		{"allowed failure", Node{State: Accepted}, done, Edge{}, Reuse},
		{"false condition", failed, Node{State: Accepted}, Edge{}, Run},
		{"manual retry", done, done, Edge{Outdated: true}, Run},
	} {
		tt.dependent.After = []Edge{tt.edge}
		if got := Plan([]Node{tt.input, tt.dependent})[1].Action; got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}
