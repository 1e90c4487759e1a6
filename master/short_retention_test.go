package master_test

import (
	"context"
	"testing"
	"time"

	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
)

// With a short retention, a task can be submitted, finish and move to the history between two polls
// of an event stream.
func TestFollowedEventsWithShortRetention(t *testing.T) {
	const tasks = 20
	q := newCluster(t)
	q.leads(q.master(func(c *master.Config) { c.Retention = time.Millisecond }))
	q.worker("w1", 4).work()
	c, err := submit.Open(submit.Config{Coordinator: q.cfg})
	q.must(err)
	defer c.Close()
	q.await("the end of every task", func(ctx context.Context) bool {
		ended := 0
		for e, err := range c.Events(ctx, submit.Cursor{}, true) {
			if err != nil {
				t.Logf("%d of %d tasks were reported: %v", ended, tasks, err)
			} else if e.Event == submit.EventJoined {
				q.submit(tasks, "true")
			} else if e.Event == submit.EventEnded {
				ended++
			}
			if ended == tasks {
				return true
			}
		}
		return false
	})
}
