package records

import (
	"slices"
	"testing"
)

func TestFindDeadlocks(t *testing.T) {
	for name, tt := range map[string]struct {
		edges []WaitEdge
		want  []string
	}{
		"a chain":      {edges: []WaitEdge{{"1", "2", WaitsForTask}, {"3", "1", WaitsForKey}}},
		"no order key": {edges: []WaitEdge{{"1", "2", WaitsForTask}, {"2", "1", WaitsForChild}}},
		"two keys": {
			[]WaitEdge{{"1", "3", WaitsForTask}, {"3", "2", WaitsForKey}, {"2", "4", WaitsForTask}, {"4", "1", WaitsForKey}},
			[]string{"deadlock: task 2 waits for 4, task 4 needs the order key of 1, task 1 waits for 3, task 3 needs the order key of 2"},
		},
		"one report per holder": {
			[]WaitEdge{{"1", "2", WaitsForChild}, {"1", "2", WaitsForTask}, {"1", "3", WaitsForChild}, {"2", "1", WaitsForKey}, {"3", "1", WaitsForKey}, {"0", "1", WaitsForKey}},
			[]string{"deadlock: task 1 waits for 2, task 2 needs the order key of 1"},
		},
		"separate cycles": {
			[]WaitEdge{{"1", "2", WaitsForTask}, {"2", "1", WaitsForKey}, {"3", "4", WaitsForChild}, {"4", "3", WaitsForKey}},
			[]string{
				"deadlock: task 1 waits for 2, task 2 needs the order key of 1",
				"probable deadlock: task 3 is waiting and has the unfinished child 4, task 4 needs the order key of 3",
			},
		},
	} {
		var got []string
		for _, d := range FindDeadlocks(tt.edges) {
			got = append(got, d.String())
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: found %q, want %q", name, got, tt.want)
		}
	}
}
