package placement

import (
	"testing"

	"github.com/mwqueue/mw/task"
)

func TestDisplayIDHasNoPositions(t *testing.T) {
	shape := &task.Array{Count: 5, First: 10, Step: 10}
	for _, tc := range []struct {
		name       string
		assignment task.ID
		shape      *task.Array
		want       task.ID
	}{
		{"task", "task-0000000042", nil, "task-0000000042"},
		{"element", "task-0000000042.1-1", shape, "task-0000000042.20"},
		{"range", "task-0000000042.0-3", shape, "task-0000000042.10-40"},
		{"unknown shape", "task-0000000042.0-3", nil, "task-0000000042"},
	} {
		if got := DisplayID(tc.assignment, tc.shape); got != tc.want {
			t.Errorf("%s: DisplayID = %q, want %q", tc.name, got, tc.want)
		}
	}
}
