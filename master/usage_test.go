package master_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/task"
)

// Each round has another master, and its tasks fill more rows than /usage holds.
func TestUsageCountsEveryAttemptOnce(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		const days, owners = 30, 8
		ctx, end := q.t.Context(), time.Now()
		start := end.AddDate(0, 0, -days)
		attempt := task.Attempt{Worker: "w", Started: start, Ended: end, Allocation: &task.Allocation{CPUs: 4, MilliGPUs: 500}}
		for round := 1; round <= 3; round++ {
			var ids []task.ID
			for owner := range owners {
				id := q.submit(1, string(task.Spec{Shell: "true", Owner: fmt.Sprint("user", owner)}.Encode()))[0]
				_, err := q.s.Multi(ctx,
					coordinator.CreateOp(task.AttemptPath(id, 1), attempt.Encode(), coordinator.Persistent),
					coordinator.CreateOp(task.AttemptPath(id, 2), attempt.Encode(), coordinator.Persistent),
					coordinator.CreateOp(task.StatusPath(id), []byte(task.StatusDone), coordinator.Persistent))
				q.must(err)
				ids = append(ids, id)
			}
			m := q.master(inMemory, retainOneMinute, func(c *master.Config) { c.History = time.Hour })
			for range 3 {
				rows, err := taskstore.ReadUsage(ctx, q.s, ids, start, end)
				if q.must(err); len(rows) != days*owners {
					q.t.Fatalf("round %d has %d rows, want %d", round, len(rows), days*owners)
				}
				seconds := float64(round) * 2 * 86400
				for _, r := range rows[owners:] { // the first day may be incomplete
					if r.CPU != 4*seconds || r.GPU != seconds/2 {
						q.t.Fatalf("round %d has %+v, want 4 CPUs and half a GPU for %v s", round, r, seconds)
					}
				}
				time.Sleep(90 * time.Second)
			}
			q.children(task.TasksPath, 0)
			m.stop()
			if round == 1 {
				_, err := q.s.Create(ctx, records.UsagePath+"/1990-01-01", nil, coordinator.Persistent)
				q.must(err)
			}
		}
		if _, exists, _ := q.s.Exists(ctx, records.UsagePath+"/1990-01-01"); exists {
			q.t.Error("an expired day was kept")
		}
		if earlier := q.history(0)[0].Earlier; len(earlier) != 1 || *earlier[0].Allocation != *attempt.Allocation {
			q.t.Errorf("the history has the earlier attempts %+v", earlier)
		}
	})
}
