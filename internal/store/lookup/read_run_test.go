package lookup

import (
	"testing"

	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

func TestSuccessfulRetryCountsWhileItIsArchived(t *testing.T) {
	spec := task.Spec{Shell: "true", Array: &task.Array{Count: 2, Chosen: true}}
	for status, want := range map[task.Status]bool{task.StatusDone: false, task.StatusCancelled: true} {
		run, err := runOf(taskstore.Snapshot{Place: taskstore.Live, Spec: spec, Status: status})
		if err != nil || run.Unstored != want {
			t.Errorf("a %s run without blocks: Unstored = %t, %v, want %t", status, run.Unstored, err, want)
		}
	}
}
