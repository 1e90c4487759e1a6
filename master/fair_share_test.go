package master_test

import (
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/task"
)

func TestOwnersUsageSurvivesFailover(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		ctx, c, first := q.t.Context(), q.openClient(), q.master(inMemory)
		q.leads(first)
		_, err := c.SetQueue(ctx, task.DefaultQueue, func(s *task.Queue) { s.HalfLife = task.Duration(time.Minute) })
		q.must(err)
		q.submit(4, string(task.Spec{Shell: "true", Owner: "alice"}.Encode()))
		q.worker("w", 4)
		time.Sleep(time.Minute)
		first.stop()
		q.leads(q.master(inMemory))
		time.Sleep(time.Minute)
		data, _, err := q.s.Get(ctx, limits.OwnerUsagePath)
		q.must(err)
		if saved := limits.ParseOwnerUsages(data); len(saved) != 1 || saved[0].Average < 1.9 || saved[0].Average > 2.3 {
			q.t.Errorf("the new master has saved %s, want an average of about 2", data)
		}
	})
}
