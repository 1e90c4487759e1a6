package master_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// floodSize is just enough tasks for a large cancellation on a master with smallRetention.
const floodSize = 10_400

func smallRetention(c *master.Config) { c.RetainTasks, c.HistoryTasks = 100, 1000 }

// historyTotal returns the data of /history, and checks it against the blocks.
func (q *cluster) historyTotal() task.HistoryTotal {
	q.t.Helper()
	names, _, err := q.s.Children(q.t.Context(), task.HistoryPath)
	q.must(err)
	var sum task.HistoryTotal
	for _, name := range names {
		n, _ := task.ParseHistoryBlock(name)
		data, _, err := q.s.Get(q.t.Context(), task.HistoryBlockPath(n))
		q.must(err)
		sum.Tasks, sum.Bytes = sum.Tasks+task.ParseHistory(n, data).Len(), sum.Bytes+len(data)
	}
	data, _, err := q.s.Get(q.t.Context(), task.HistoryPath)
	q.must(err)
	if total := task.ParseHistoryTotal(data); total != sum {
		q.t.Errorf("%s holds %+v, but its blocks add up to %+v", task.HistoryPath, total, sum)
	}
	return sum
}

func TestLongCancellationRecordsEveryTask(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		ctx, m, c := q.t.Context(), q.master(inMemory, smallRetention), q.openClient()
		q.leads(m)
		ids := q.submit(3000, "true")
		keyed := task.Spec{Shell: "true", Key: "k"}
		ids = append(ids, q.submitSpec(c, keyed), q.submitSpec(c, task.Spec{Shell: "true", Held: true}))
		q.control(c.HoldMany, ids[2500:2501], nil) // adds a child znode
		ids = append(ids, q.submit(floodSize-len(ids), "true")...)
		q.submitSpec(c, task.Spec{Shell: "true", Held: true, After: []task.After{{Task: ids[1], If: task.IfAny}}})
		time.Sleep(20 * time.Second)

		waited := make(chan task.Status, 1)
		go func() {
			r, _ := c.Handle(ids[0]).Wait(ctx)
			waited <- r.Status
		}()
		time.Sleep(time.Second)
		q.control(c.CancelMany, ids, nil)
		time.Sleep(time.Second)

		if status := <-waited; status != task.StatusCancelled {
			t.Errorf("the waiter got the status %q, want cancelled", status)
		}
		if stat, _, _ := q.s.Exists(ctx, task.TasksPath); stat.NumChildren > 110 {
			t.Errorf("%d tasks have znodes one second after the cancellation, want about 100", stat.NumChildren)
		}
		if _, exists, _ := q.s.Exists(ctx, task.StatusPath(ids[1])); !exists {
			t.Errorf("%s has left %s despite its unfinished dependent", ids[1], task.TasksPath)
		}
		if id := q.submitSpec(c, keyed); id != ids[3000] {
			t.Errorf("the idempotency key gave %s, want %s", id, ids[3000])
		}

		// The next master archives a task, which makes it trim the history.
		m.stop()
		q.leads(q.master(inMemory, smallRetention))
		q.control(c.CancelMany, q.submit(10, "true"), nil)
		time.Sleep(10 * time.Second)
		q.wantStates(c, ids, string(task.StatusCancelled))
		q.historyTotal()

		time.Sleep(time.Minute)
		if total := q.historyTotal(); total.Tasks < 1000 || total.Tasks >= 1000+task.HistoryBlock {
			t.Errorf("the history has %d tasks, want its limit of 1000", total.Tasks)
		}
	})
}

// This test runs in real time, because the event stream queries the master over TCP.
func TestLongCancellationReportsEveryEnd(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	q.leads(q.master(smallRetention))
	c, ids := q.openClient(), q.submit(floodSize, "true")
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	ended := make(map[task.ID]int)
	for e, err := range c.Events(ctx, submit.CursorAt(time.Now().Add(-time.Minute)), true) {
		if err != nil {
			t.Fatalf("after the ends of %d tasks: %v", len(ended), err)
		}
		if e.Event == submit.EventSubmitted && e.Task == ids[len(ids)-1] {
			q.background(func(ctx context.Context) { _ = c.CancelMany(ctx, ids, func(task.ID, error) {}) })
		}
		if e.Event == submit.EventEnded && e.Status == task.StatusCancelled {
			ended[e.Task]++
		}
		if len(ended) == len(ids) {
			break
		}
	}
	if i := slices.IndexFunc(ids, func(id task.ID) bool { return ended[id] != 1 }); i >= 0 {
		t.Errorf("%s has %d ended events, want 1", ids[i], ended[ids[i]])
	}
}

func TestLongCancellationWithoutHistoryKeepsStatuses(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		q.leads(q.master(inMemory, smallRetention, func(c *master.Config) { c.History = -1 }))
		c, ids := q.openClient(), q.submit(floodSize, "true")
		q.control(c.CancelMany, ids, nil)
		time.Sleep(4 * time.Second)
		q.wantStates(c, ids[:300], string(task.StatusCancelled))
	})
}
