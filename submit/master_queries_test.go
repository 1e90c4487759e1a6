package submit

import (
	"slices"
	"testing"

	"github.com/mwqueue/mw/task"
)

func TestNameCandidatesIncludeNewestTasks(t *testing.T) {
	const tree = 7
	for _, tt := range []struct {
		name   string
		answer task.Named
		next   task.Seq
		want   int // number of candidates; 0 if the response is unusable
	}{
		{"an old, a recent and a manually created task", task.Named{Tree: tree, Tasks: []task.Seq{5, 9990, 1 << 20}, Next: 10_000}, 10_010, 2 + NewestTasks + 10},
		{"just after the counter returned to 0", task.Named{Tree: tree, Next: 10}, 20, NewestTasks + 10},
		{"a master that has not seen that yet", task.Named{Tree: tree, Tasks: []task.Seq{1<<32 - 5000}, Next: 1<<32 - 10}, 20, 1 + NewestTasks + 30},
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
