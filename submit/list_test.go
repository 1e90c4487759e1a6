package submit

import (
	"slices"
	"testing"

	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

func TestLargeQueueListsNewestAndAssignedTasks(t *testing.T) {
	assignments := taskstore.Assignments{task.Seq(3).TaskID(): {}, task.Seq(7).TaskID(): {}, task.Seq(99).TaskID(): {}}
	var got []task.Seq
	for _, id := range withAssigned(lastCreated(100, 3), assignments) {
		n, _ := id.Seq()
		got = append(got, n)
	}
	if want := []task.Seq{99, 98, 97, 7, 3}; !slices.Equal(got, want) {
		t.Errorf("listed %v, want %v", got, want)
	}
	if got := lastCreated(2, 3); !slices.Equal(got, []task.ID{"task-0000000001", "task-0000000000", "task--000000001"}) {
		t.Errorf("listed %v, want 1, 0 and the last number before the wrap", got)
	}
}

func TestAssignedOf(t *testing.T) {
	ids := newestFirst([]string{"task-0000000003", "junk", "task-0000000001", "task-0000000010", "task-0000000002", "task-0000000000"}, 0)
	assignments := taskstore.Assignments{"task-0000000000": {}, "task-0000000010": {}, "task-0000000001": {}}
	want := []task.ID{"task-0000000010", "task-0000000001", "task-0000000000"}
	for most := range 5 {
		if got := assignedOf(ids, assignments, most); !slices.Equal(got, want[:min(most, 3)]) {
			t.Errorf("assignedOf with limit %d = %v", most, got)
		}
	}
}
