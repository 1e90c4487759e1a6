package conformance

import (
	"testing"
	"testing/synctest"
	"time"

	identity "github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/task"
)

// The clusters of the rows keep their tasks for a day, so no repeat there finds its task in the history.
func TestRepeatedCallFindsItsTaskInTheHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, spec := startCluster(t, archived, true), functionSpec("succeed")
		withUnique(&spec)
		run := func(call string) task.ID {
			ref := must(c.direct.Submit(identity.WithCall(t.Context(), call), spec))
			time.Sleep(time.Minute)
			return ref.ID
		}
		if first, again, other := run("a"), run("a"), run("b"); again != first || other == first {
			t.Errorf("one call got %s and %s, and another call got %s", first, again, other)
		}
	})
}
