package master_test

import (
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// withHistoryOf limits the history to a number of tasks, and moves tasks there after 10 seconds.
func withHistoryOf(tasks int) func(*master.Config) {
	return func(c *master.Config) { c.Retention, c.HistoryTasks = 10*time.Second, tasks }
}

// submitEnded creates tasks that have a status and no attempt. They receive both in one transaction, so that a
// running master sees them only as finished.
func (q *cluster) submitEnded(n int, status task.Status, spec string) (ids []task.ID) {
	q.t.Helper()
	for len(ids) < n {
		next, _, err := taskstore.Counter(q.t.Context(), q.s)
		q.must(err)
		var ops []coordinator.Op
		for i := range min(n-len(ids), 200) {
			id := (next + task.Seq(i)).TaskID()
			ids = append(ids, id)
			ops = append(ops, coordinator.CreateOp(task.PathPrefix, []byte(spec), coordinator.Sequential),
				coordinator.CreateOp(task.StatusPath(id), []byte(status), coordinator.Persistent))
		}
		_, err = q.s.Multi(q.t.Context(), ops...)
		q.must(err)
	}
	return ids
}

// archiveSuccesses finishes n tasks, and waits until all tasks have left /tasks.
func (q *cluster) archiveSuccesses(n int) {
	q.t.Helper()
	q.submitEnded(n, task.StatusDone, "true")
	time.Sleep(15 * time.Second)
	q.children(task.TasksPath, 0)
}

// archived returns those of the given tasks that are in the history.
func (q *cluster) archived(ids ...task.ID) (found []task.ID) {
	q.t.Helper()
	tasks, err := taskstore.LoadEach(q.t.Context(), q.s, ids, taskstore.Parts{})
	q.must(err)
	for _, t := range tasks {
		if t.Place == taskstore.Archived && t.KeyRecord == nil {
			found = append(found, t.ID)
		}
	}
	return found
}

func (q *cluster) wantArchived(when string, among []task.ID, want ...task.ID) {
	q.t.Helper()
	if got := q.archived(among...); !slices.Equal(got, want) {
		q.t.Errorf("%s, the history has %v, want %v", when, got, want)
	}
	q.history(0) // checks the totals
}

func (q *cluster) droppedFailures() records.DroppedFailures {
	q.t.Helper()
	data, _, err := q.s.Get(q.t.Context(), task.HistoryPath)
	q.must(err)
	return records.ParseDroppedFailures(data)
}

func TestFailuresOutliveSuccesses(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		first := q.master(inMemory, withHistoryOf(20))
		success := q.submitEnded(1, task.StatusDone, `{"shell":"true","key":"success","unique":true}`)[0]
		dependency := q.submitEnded(1, task.StatusDone, "true")[0]
		q.archiveSuccesses(task.HistoryBlock)
		plain := q.submitEnded(2, task.StatusTimedOut, "false")
		large := fmt.Sprintf(`{"shell":%q,"key":"failure","after":[{"task":%q}]}`, noise(1, 5000), dependency)
		dependent := q.submitEnded(1, task.StatusFailed, large)[0]
		all := []task.ID{success, dependency, plain[0], plain[1], dependent}
		q.archiveSuccesses(2 * task.HistoryBlock)
		q.wantArchived("in a full history", all, all[1:]...)
		q.children(task.KeysPath, 1)

		first.stop()
		q.master(inMemory, withHistoryOf(20))
		q.archiveSuccesses(2 * task.HistoryBlock)
		q.wantArchived("after a failover", all, all[1:]...)

		// A retried failure would be listed as failed again if it outlived its retry.
		retry := q.submitEnded(1, task.StatusDone, fmt.Sprintf(`{"shell":"false","retry_of":%q}`, plain[0]))[0]
		q.control(q.openClient().RemoveMany, []task.ID{dependent}, nil)
		q.archiveSuccesses(2 * task.HistoryBlock)
		q.wantArchived("after a retry and a removal", append(all, retry), plain[1])
		q.children(task.KeysPath, 0)
		q.children(records.DefinitionsPath, 0)
		if d := q.droppedFailures(); d.Count != 0 {
			q.t.Errorf("got the record %+v, although no failure was dropped", d)
		}
	})
}

// An evicted success loses its result, which a repeated submit needs.
func TestKeptFailuresDisplaceNoSuccess(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		const limit = 4 * task.HistoryBlock
		q.master(inMemory, withHistoryOf(limit))
		failures := q.submitEnded(limit/2, task.StatusFailed, "false")
		successes := q.submitEnded(limit, task.StatusDone, "true")
		q.archiveSuccesses(0)
		edges := []task.ID{failures[0], successes[0], successes[task.HistoryBlock]}
		q.wantArchived("at the limit", edges, edges...)
		q.archiveSuccesses(task.HistoryBlock)
		q.wantArchived("one block later", edges, edges[0], edges[2])
	})
}

// With large definitions, the byte limit is reached within one block.
func TestKeptFailuresDisplaceNoSuccessOfTheirBlock(t *testing.T) {
	for _, failureCount := range []int{5, 20} { // 20 failures exceed their half
		inBubble(t, func(q *cluster, _ *faultyLink) {
			const limit, definition, fitting = 400 << 10, 20 << 10, 24 // a definition is stored in 15 KiB
			small := func(c *master.Config) { c.HistoryBytes = limit }
			first := q.master(inMemory, withHistoryOf(1000), small)
			seed := 0
			finish := func(count int, status task.Status) (ids []task.ID) {
				for range count {
					seed++
					ids = append(ids, q.submitEnded(1, status, noise(seed, definition))...)
					q.archiveSuccesses(0)
				}
				return ids
			}
			failures := finish(failureCount, task.StatusFailed)
			successes := finish(fitting, task.StatusDone)
			q.wantArchived("at the limit", successes, successes...)

			first.stop()
			q.master(inMemory, withHistoryOf(1000), small)
			q.archiveSuccesses(1)
			q.wantArchived("after a failover", successes, successes...)

			newest := finish(2*fitting, task.StatusDone)[2*fitting-fitting/2:]
			among := slices.Concat(failures[failureCount-5:], successes, newest)
			q.wantArchived("above the limit", among, slices.Concat(failures[failureCount-5:], newest)...)
		})
	}
}

func TestFailuresAddAtMostHalfOfTheLimit(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		first := q.master(inMemory, withHistoryOf(20))
		failures := q.submitEnded(10, task.StatusFailed, "false")
		q.archiveSuccesses(2 * task.HistoryBlock)
		q.wantArchived("at the limit", failures, failures...)

		failures = append(failures, q.submitEnded(3, task.StatusFailed, "false")...)
		q.archiveSuccesses(3 * task.HistoryBlock)
		q.wantArchived("above the limit", failures, failures[3:]...)

		first.stop()
		second := q.master(inMemory, withHistoryOf(20))
		q.leads(second)
		time.Sleep(time.Second)
		page := httptest.NewRecorder() // The master has not used the history yet.
		second.Metrics().ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
		q.archiveSuccesses(1)
		d := q.droppedFailures()
		if want := "3 so far, most recently " + string(failures[2]); !strings.Contains(d.Warning(time.Now()), want) {
			q.t.Errorf("after a failover, the warning is %q, want %q", d.Warning(time.Now()), want)
		}
		var at float64
		_, value, _ := strings.Cut(page.Body.String(), "\nmw_history_failures_dropped_timestamp_seconds ")
		if _, err := fmt.Sscan(value, &at); err != nil || int64(at) != d.At.Unix() {
			q.t.Errorf("the metric is %v (%v), want %d", at, err, d.At.Unix())
		}
		if text := d.Warning(time.Now().Add(24 * time.Hour)); text != "" {
			q.t.Errorf("a day later, the warning is still %q", text)
		}
	})
}

// A task that outlasts the history keeps its dependency in /tasks. That dependency retires as soon as the task has
// failed, long before the task itself.
func TestSlowFailureKeepsItsDependency(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		q.master(inMemory, withHistoryOf(20))
		dependency := q.submitEnded(1, task.StatusDone, "true")[0]
		dependent := q.submit(1, fmt.Sprintf(`{"shell":"true","expire":"1m","after":[{"task":%q}]}`, dependency))[0]
		q.submitEnded(3*task.HistoryBlock-2, task.StatusDone, "true")
		time.Sleep(50 * time.Second)
		q.submitEnded(task.HistoryBlock, task.StatusDone, "true") // these fill the history when the dependency retires
		time.Sleep(15 * time.Second)
		q.archiveSuccesses(2 * task.HistoryBlock)
		both := []task.ID{dependency, dependent}
		q.wantArchived("after the failure", both, both...)
	})
}

// An unfinished dependent keeps a failure in /tasks while the failure's retry passes through the history.
func TestRetryOutlivesAFailureInTasks(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		q.master(inMemory, withHistoryOf(20))
		failure := q.submitEnded(1, task.StatusFailed, "false")[0]
		q.submit(1, fmt.Sprintf(`{"shell":"true","after":[{"task":%q,"if":"any"}]}`, failure))
		retry := q.submitEnded(1, task.StatusDone, fmt.Sprintf(`{"shell":"false","retry_of":%q}`, failure))
		q.submitEnded(3*task.HistoryBlock, task.StatusDone, "true")
		time.Sleep(15 * time.Second)
		q.children(task.TasksPath, 2)
		q.wantArchived("while the failure is in /tasks", retry, retry...)
	})
}

// A definition that many failures share counts once, and a large definition of its own can fill the half.
func TestKeptFailuresStayWithinTheByteLimit(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		const limit = 100 << 10
		q.master(inMemory, withHistoryOf(20), func(c *master.Config) { c.HistoryBytes = limit })
		fail := func(seeds ...int) (ids []task.ID) {
			for _, seed := range seeds {
				ids = append(ids, q.submitEnded(1, task.StatusFailed, noise(seed, 20<<10))...)
				q.archiveSuccesses(task.HistoryBlock)
			}
			q.archiveSuccesses(2 * task.HistoryBlock)
			return ids
		}
		sharing := fail(1, 1, 1, 1)
		q.wantArchived("with one definition", sharing, sharing...)
		distinct := fail(2, 3, 4)
		q.wantArchived("with four definitions", slices.Concat(sharing, distinct), distinct...)
	})
}

// Deleting the successes of a block modifies it, which must not restart the age limit of its failures.
func TestKeptFailureExpires(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		short := func(c *master.Config) { c.History = 3 * time.Minute }
		first := q.master(inMemory, withHistoryOf(20), short)
		failure := q.submitEnded(1, task.StatusFailed, "false")
		q.archiveSuccesses(task.HistoryBlock - 1)
		time.Sleep(2 * time.Minute)
		q.archiveSuccesses(2 * task.HistoryBlock)
		q.wantArchived("before the age limit", failure, failure...)
		first.stop()
		q.master(inMemory, withHistoryOf(20), short) // checks the age limit after a minute
		time.Sleep(70 * time.Second)
		q.wantArchived("after the age limit", failure)
		if d := q.droppedFailures(); d.Count != 0 {
			q.t.Errorf("got the record %+v for a failure that has expired", d)
		}
	})
}

func TestLongFailuresSurviveManySuccessesWithDefaultLimits(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		ctx, leader := q.t.Context(), q.master(inMemory)
		var failures []task.ID
		for range 100 { // Each failure keeps a block of its own.
			failures = append(failures, q.submitEnded(1, task.StatusFailed, "false")...)
			q.submitEnded(task.HistoryBlock, task.StatusDone, "true")
		}
		for i := range 30 {
			if i == 20 {
				leader.stop()
				q.master(inMemory)
			}
			q.submitEnded(10_000, task.StatusDone, "true")
			time.Sleep(10 * time.Second)
		}
		q.wantArchived("after 300,000 successes", failures, failures...)
		if total := q.historyTotal(); total.Tasks < 100_100 || total.Tasks >= 100_100+task.HistoryBlock {
			q.t.Errorf("the history has %d tasks, want 100,000, the failures and less than a block", total.Tasks)
		}

		c, failed := q.openClient(), submit.Query{States: []string{string(task.StatusFailed)}, Limit: 200}
		if l, err := c.Tasks(ctx, failed); err != nil || len(l.Tasks) != len(failures) || l.More {
			q.t.Errorf("listed %d failures, more: %t, %v; want all %d", len(l.Tasks), l.More, err, len(failures))
		}
		for _, id := range failures {
			failure, _, err := c.Task(ctx, id)
			q.must(err)
			retry, err := failure.Repeat()
			q.must(err)
			_, err = c.Repairer().Resubmit(ctx, failure.Spec, retry, submit.Elements{})
			q.must(err)
		}
		if l, err := c.Tasks(ctx, failed); err != nil || len(l.Tasks) != 0 {
			q.t.Errorf("listed %d failures after their retries, %v", len(l.Tasks), err)
		}
	})
}
