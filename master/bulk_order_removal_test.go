package master_test

import (
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func bulkSpec(verb, tasks string) string {
	return fmt.Sprintf(`{"control":%q,"payload":{"tasks":%q},"requires":["bulk"]}`, verb, tasks)
}

func singleSpec(verb string, n task.Seq) string {
	return fmt.Sprintf(`{"control":%q,"task":%q,"requires":["held"]}`, verb, n.TaskID())
}

// The requests accumulate while there is no master. A new master reads the newest tasks first.
func TestHoldsAndReleasesApplyInOrderAfterFailover(t *testing.T) {
	const hold, release = task.ControlHold, task.ControlRelease
	for name, tt := range map[string]struct {
		requests []string
		gap      int // the number of ordinary tasks before each request
		want     string
	}{
		"two single requests":            {[]string{singleSpec(release, 9), singleSpec(hold, 9)}, 600, submit.StateHeld},
		"a release after a bulk hold":    {[]string{bulkSpec(hold, "0-9"), singleSpec(release, 9)}, 600, submit.StateWaiting},
		"a bulk hold after a release":    {[]string{singleSpec(release, 9), bulkSpec(hold, "0-9")}, 600, submit.StateHeld},
		"a release between two requests": {[]string{bulkSpec(hold, "0-9"), singleSpec(release, 9), bulkSpec(hold, "9")}, 0, submit.StateHeld},
		"a hold between two requests":    {[]string{bulkSpec(release, "0-9"), singleSpec(hold, 9), bulkSpec(release, "9")}, 0, submit.StateWaiting},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(q *cluster, _ *faultyLink) {
				target := q.submit(10, "true")[9:]
				var requests []task.ID
				for _, spec := range tt.requests {
					q.submit(tt.gap, "true")
					requests = append(requests, q.submit(1, spec)...)
				}
				q.master(inMemory)
				for _, id := range requests {
					q.ends(id, task.StatusDone)
				}
				q.wantStates(q.openClient(), target, tt.want)
			})
		})
	}
}

func TestReleaseDuringBulkHoldStartsTheTask(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		q.leads(q.master(inMemory))
		ids := q.submit(600, "true")
		time.Sleep(time.Second)
		_, err := q.s.Multi(q.t.Context(),
			coordinator.CreateOp(task.PathPrefix, []byte(bulkSpec(task.ControlHold, "0-599")), coordinator.Sequential),
			coordinator.CreateOp(task.PathPrefix, []byte(singleSpec(task.ControlRelease, 0)), coordinator.Sequential),
			coordinator.CreateOp(task.PathPrefix, []byte(singleSpec(task.ControlRelease, 599)), coordinator.Sequential))
		q.must(err)
		q.ends(task.Seq(600).TaskID(), task.StatusDone)
		q.worker("w", 4).work()
		q.ends(ids[0], task.StatusDone)
		q.ends(ids[599], task.StatusDone)
		q.wantStates(q.openClient(), ids[1:599], submit.StateHeld)
	})
}

func TestRemovedHookIsNotReported(t *testing.T) {
	for name, retention := range map[string]time.Duration{"in tasks": time.Hour, "in the history": time.Second} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(q *cluster, _ *faultyLink) {
				m := q.master(inMemory, func(c *master.Config) { c.Retention = retention })
				q.leads(m)
				w, hooks := q.worker("w", 2), q.submit(2, `{"shell":"mail","hook_of":"task-0000000099"}`)
				w.has(2)
				for _, id := range hooks {
					q.must(w.report(q.t.Context(), id, task.OutcomeFailed, task.StatusFailed))
				}
				time.Sleep(10 * time.Second)
				q.control(q.openClient().RemoveMany, hooks[:1], nil)
				if got := m.View(q.t.Context()).Hooks.Failures; len(got) != 1 || got[0].Task != hooks[1].Short() {
					t.Errorf("got the failures %+v, want only %s", got, hooks[1])
				}
			})
		})
	}
}

// A removal must not delete a task unless workers also receive the order to delete its output.
func TestFailedRemovalLeavesNoOrphanedOutput(t *testing.T) {
	for name, tt := range map[string]struct {
		readOnly string
		left     int // the number of tasks that remain
		records  int
	}{
		"the record cannot be written":  {records.RemovalsPath, 2, 0},
		"the history cannot be changed": {task.HistoryBlockPath(0), 1, 1},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(q *cluster, _ *faultyLink) {
				ctx, c := q.t.Context(), q.openClient()
				q.leads(q.master(inMemory, retainOneMinute))
				_, err := q.s.Create(ctx, records.RemovalsPath, nil, coordinator.Persistent)
				q.must(err)
				ids := q.submit(2, "true")
				q.control(c.CancelMany, ids[:1], nil)
				time.Sleep(2 * time.Minute) // the first task moves to the history
				q.control(c.CancelMany, ids[1:], nil)
				time.Sleep(10 * time.Second)
				dial := func(network, addr string, _ time.Duration) (net.Conn, error) { return q.cfg.Dial(ctx, network, addr) }
				conn, _, err := zk.Connect(q.cfg.Servers, virtualTimeout, zk.WithLogInfo(false), zk.WithDialer(dial))
				q.must(err)
				defer time.Sleep(time.Minute) // lets the goroutines of conn exit
				defer conn.Close()
				_, err = conn.SetACL(tt.readOnly, zk.WorldACL(zk.PermRead), -1)
				q.must(err)

				var failed int
				q.must(c.RemoveMany(ctx, ids, func(_ task.ID, err error) {
					if err != nil {
						failed++
					}
				}))
				if failed != tt.left {
					t.Errorf("%d removals failed, want %d", failed, tt.left)
				}
				q.wantStates(c, ids[:tt.left], string(task.StatusCancelled))
				q.children(records.RemovalsPath, tt.records)
			})
		})
	}
}
