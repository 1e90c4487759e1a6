package submit

import (
	"slices"
	"testing"

	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

func TestLastCreatedWraps(t *testing.T) {
	if got := lastCreated(2, 3); !slices.Equal(got, []task.ID{"task-0000000001", "task-0000000000", "task--000000001"}) {
		t.Errorf("listed %v, want 1, 0 and the last number before the wrap", got)
	}
}

func TestAssignedBefore(t *testing.T) {
	assignments := taskstore.Assignments{"task-0000000000": {}, "task-0000000010": {}, "task-0000000001": {}, "task-0000000011": {}}
	want := []task.ID{"task-0000000010", "task-0000000001", "task-0000000000"}
	for most := range 5 {
		if got := assignedBefore("task-0000000011", assignments, most); !slices.Equal(got, want[:min(most, 3)]) {
			t.Errorf("assignedBefore with limit %d = %v", most, got)
		}
	}
}
