package server

import (
	"testing"

	"github.com/mwqueue/mw/internal/ops"
)

// While a task backs off, it has neither a result nor a running attempt.
func TestOutputFallsBackToFinishedAttempt(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.submit("alice", `{"run": "printf out; exit 1", "retries": 1, "backoff": "1h"}`)
	f.await("the first attempt", func() bool { return len(must(f.server.queue.Describe(t.Context(), id, ops.Lookups{})).Runs) > 0 })
	path := "GET /v1/tasks/" + id.Short()
	f.expect(200, "out", "alice", path+"/output", "")
	f.expect(206, "ut", "alice", path+"/output", "", "Range", "bytes=1-")
	f.expect(200, `"data":"b3V0"`, "alice", path+"/log", "")
	f.expect(200, `"started":false`, "alice", path+"/log?current=true", "")
}
