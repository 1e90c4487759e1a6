package master

import (
	"testing"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/task"
)

func TestNewTaskFromTheAPINeedsNoFurtherRead(t *testing.T) {
	scoped := caller.ScopedKey(caller.With(t.Context(), caller.Identity{Name: "alice", Verified: true}), "k")
	for key, want := range map[string]int{"": 1, scoped: 1, "k": 0} {
		spec := task.Spec{Handler: "h", Key: key}
		if got := tasksRead(map[string]coordinator.Got{"task-0000000001": {Bytes: spec.Encode()}}); len(got) != want {
			t.Errorf("key %q: %d tasks are ready, want %d", key, len(got), want)
		}
	}
}
