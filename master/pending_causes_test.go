package master_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// The scheduler pauses a worker that hands tasks back. ZooKeeper holds no record of that pause, so only the
// master can explain why the task waits.
func TestClientShowsSchedulersCause(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	q.leads(q.master())
	c, w, id := q.openClient(), q.worker("w", 1), q.submit(1, "true")[0]
	q.await("the scheduler's cause", func(ctx context.Context) bool {
		for ctx.Err() == nil {
			_ = w.s.Delete(ctx, task.AssignmentPath(w.name, id), coordinator.AnyVersion) // fails while the task waits
			o, err := c.Outlook(ctx, id)
			q.must(err)
			if r := o.Reasons(time.Now()); len(r) == 1 && strings.Contains(r[0].Text, "recently rejected tasks") {
				return true
			}
		}
		return false
	})
}
