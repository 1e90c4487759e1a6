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

func TestNameCandidatesIncludeNewestTasks(t *testing.T) {
	const tree = 7
	for _, tt := range []struct {
		name   string
		answer task.Named
		next   task.Seq
		want   int // number of candidates; 0 if the response is unusable
	}{
		{"an old, a recent and a manually created task", task.Named{Tree: tree, Tasks: []task.Seq{5, 9990, 1 << 20}, Next: 10_000}, 10_010, 2 + newestTasks + 10},
		{"just after the counter returned to 0", task.Named{Tree: tree, Next: 10}, 20, newestTasks + 10},
		{"a master that has not seen that yet", task.Named{Tree: tree, Tasks: []task.Seq{1<<32 - 5000}, Next: 1<<32 - 10}, 20, 1 + newestTasks + 30},
		{"stale master", task.Named{Tree: tree, Next: 10_000}, 10_000 + maxScan, 0},
		{"master still starting", task.Named{}, 20, 0},
		{"different generation", task.Named{Tree: 8, Next: 20}, 20, 0},
	} {
		ids, ok := nameCandidates(tt.answer, tree, tt.next)
		if ok != (tt.want > 0) || len(ids) != tt.want {
			t.Errorf("%s: %d tasks, %v; want %d", tt.name, len(ids), ok, tt.want)
		}
		if newerFirst := func(a, b task.ID) int { return task.CompareIDs(b, a) }; !slices.IsSortedFunc(ids, newerFirst) || len(slices.Compact(ids)) != tt.want {
			t.Errorf("%s: IDs are not unique and sorted newest first", tt.name)
		}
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
