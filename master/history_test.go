package master_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// end writes an attempt and a status for each task, as a worker would. Call it before a master starts, because a master
// does not watch the status of a task that it has not assigned.
func (q *cluster) end(s task.Status, ids ...task.ID) {
	q.t.Helper()
	for _, id := range ids {
		a := task.Attempt{Worker: "w1-0badcafe", Outcome: task.Outcome(s), Stdout: task.Tail("hi"), StdoutBytes: 2}
		_, err := q.s.Multi(q.t.Context(),
			coordinator.CreateOp(task.AttemptPath(id, 1), a.Encode(), coordinator.Persistent),
			coordinator.CreateOp(task.StatusPath(id), []byte(s), coordinator.Persistent))
		q.must(err)
	}
}

// history returns the tasks of history block n. It also checks the recorded total against all
// blocks.
func (q *cluster) history(n task.Seq) []task.Finished {
	q.t.Helper()
	names, _, err := q.s.Children(q.t.Context(), task.HistoryPath)
	q.must(err)
	var tasks []task.Finished
	var sum task.HistoryTotal
	for _, name := range names {
		number, ok := task.ParseHistoryBlock(name)
		if !ok {
			q.t.Errorf("the history has a %q", name)
		}
		data, _, err := q.s.Get(q.t.Context(), task.HistoryBlockPath(number))
		q.must(err)
		block := task.ParseHistory(number, data)
		sum.Tasks += block.Len()
		sum.Bytes += len(data)
		if number == n {
			tasks = block.Tasks()
		}
	}
	data, _, err := q.s.Get(q.t.Context(), task.HistoryPath)
	q.must(err)
	if total := task.ParseHistoryTotal(data); total != sum {
		q.t.Errorf("the recorded history total is %+v, but the blocks hold %+v", total, sum)
	}
	return tasks
}

// retainOneMinute sets the retention time to one minute.
func retainOneMinute(c *master.Config) { c.Retention = time.Minute }

// Finished tasks move to the history. If a task finishes late, a later master adds it to the
// existing history block.
func TestTasksGoIntoTheHistory(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		ids := q.submit(300, "echo hi")
		q.end(task.StatusDone, ids[:200]...)
		q.end(task.StatusFailed, ids[250:]...)
		for range 3 {
			m := q.master(inMemory, retainOneMinute)
			time.Sleep(3 * time.Minute)
			m.stop()
			q.end(task.StatusCancelled, ids[200])
			ids = append(ids[:200], ids[201:]...)
		}
		q.children(task.TasksPath, 48)
		first, second := q.history(0), q.history(1)
		if len(first) != 208 || len(second) != 44 {
			t.Fatalf("%d and %d tasks are in the history, want 208 and 44", len(first), len(second))
		}
		for i, f := range first {
			want := map[bool]task.Status{true: task.StatusDone, false: task.StatusFailed}[i < 200]
			if i == 200 || i == 201 {
				want = task.StatusCancelled
			}
			if f.Status != want || f.Spec != "echo hi" || f.Attempts != 1 || string(f.Last.Stdout) != "hi" || f.Submitted.IsZero() || f.Ended.Before(f.Submitted) {
				t.Errorf("the history has %+v, want it %s", f, want)
			}
		}
	})
}

// The history deletes its oldest blocks when it exceeds the size limit, and all blocks when they
// expire.
func TestHistoryIsBounded(t *testing.T) {
	if testing.Short() {
		t.Skip("an hour of virtual time takes long under the race detector")
	}
	inBubble(t, func(q *cluster, _ *faultyLink) {
		for some := range slices.Chunk(q.submit(1000, "true"), task.HistoryBlock) {
			q.end(task.StatusDone, some...)
			time.Sleep(time.Second) // blocks must finish in order, or a late task would recreate a deleted block
		}
		q.master(inMemory, retainOneMinute, func(c *master.Config) { c.HistoryTasks, c.History = 256, 30*time.Minute })
		time.Sleep(3 * time.Minute)
		q.children(task.TasksPath, 0)
		q.children(task.HistoryPath, 2)
		if got := len(q.history(3)); got != 1000-3*256 {
			t.Errorf("%d of the newest tasks are left", got)
		}
		time.Sleep(time.Hour)
		q.children(task.HistoryPath, 0)
		q.history(0)
	})
}

// An array keeps its znodes for as long as it is in the history, so that its elements can be
// inspected and retried.
func TestArraysKeepTheirElements(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		id := q.array(`{"shell":"true","array":{"count":3}}`)
		_, err := q.s.Create(q.t.Context(), array.BlockPath(id, 0), []byte("3d"), coordinator.Persistent)
		q.must(err)
		q.end(task.StatusDone, append(q.submit(10, "true"), id)...)
		forLater := func(c *master.Config) { c.Retention, c.History = time.Second, 5*time.Minute }
		for range 2 {
			m := q.master(inMemory, forLater)
			time.Sleep(90 * time.Second)
			q.children(task.TasksPath, 1)
			q.children(task.Path(id), 3)
			m.stop()
		}
		q.master(inMemory, forLater)
		time.Sleep(3 * time.Minute)
		q.worker("w1", 1).work()
		q.submit(1, "true") // triggers a trim, which otherwise runs only hourly
		q.children(task.TasksPath, 0)
	})
}

func TestHistoryCanBeOff(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		q.end(task.StatusDone, q.submit(10, "true")...)
		q.master(inMemory, retainOneMinute, func(c *master.Config) { c.History = -1 })
		time.Sleep(3 * time.Minute)
		q.children(task.TasksPath, 0)
		if _, exists, err := q.s.Exists(q.t.Context(), task.HistoryPath); exists || err != nil {
			t.Errorf("there is a history: %v, %v", exists, err)
		}
	})
}

// /tasks is deleted and recreated by hand, so the task numbers in the history are reused.
func TestHistoryOfAnotherTreeIsDeleted(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		q.end(task.StatusDone, q.submit(300, "true")...)
		m := q.master(inMemory, retainOneMinute)
		time.Sleep(3 * time.Minute)
		m.stop()
		q.history(0)
		q.must(q.s.Delete(q.t.Context(), task.TasksPath, coordinator.AnyVersion))
		q.must(q.s.EnsureTree(q.t.Context()))
		q.end(task.StatusFailed, q.submit(2, "true")...)
		q.master(inMemory, retainOneMinute)
		time.Sleep(3 * time.Minute)
		if got := q.history(0); len(got) != 2 || got[0].Status != task.StatusFailed {
			t.Errorf("the history has %v", got)
		}
	})
}

// A task's children are deleted with it, however many there are.
func TestTaskWithManyChildrenGoesIntoTheHistory(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		id := q.submit(1, "true")[0]
		for i := range 1200 {
			_, err := q.s.Create(q.t.Context(), task.AttemptPath(id, i+1), []byte("interrupted"), coordinator.Persistent)
			q.must(err)
		}
		_, err := q.s.Create(q.t.Context(), task.StatusPath(id), []byte("done"), coordinator.Persistent)
		q.must(err)
		q.master(inMemory, retainOneMinute)
		time.Sleep(3 * time.Minute)
		q.children(task.TasksPath, 0)
		if got := q.history(0); len(got) != 1 || got[0].Attempts != 1200 || got[0].Last.Outcome != task.OutcomeInterrupted {
			t.Errorf("the history has %v", got)
		}
	})
}

// The master's connection is cut during writes to the history. No task is lost or stored twice.
func TestHistoryOfAMasterWhoseConnectionIsCut(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	p, byProxy := q.proxy()
	const n = 1000
	ids := q.submit(n, "true")
	for some := range len(ids) / 100 {
		q.end(task.StatusDone, ids[some*100:][:100]...)
	}
	q.leads(q.master(byProxy, func(c *master.Config) { c.Retention = time.Millisecond }))
	for i := range 2 {
		p.CutAfter(zktest.Replies, 20_000+i*9973)
		q.await("tasks to move to the history", func(ctx context.Context) bool {
			for c := range q.s.FollowChildren(ctx, task.TasksPath) {
				if len(c.Names) <= n-(i+1)*250 {
					return true
				}
			}
			return false
		})
	}
	q.children(task.TasksPath, 0)
	all := 0
	for block := range task.HistoryOf(n) + 1 {
		all += len(q.history(block))
	}
	if all != n {
		t.Errorf("%d tasks are in the history, want %d", all, n)
	}
}

// A task with an unexpected grandchild cannot be deleted. The other tasks still move to the
// history.
func TestTaskThatCannotBeDeletedStays(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		ids := q.submit(10, "true")
		q.end(task.StatusDone, ids...)
		_, err := q.s.Create(q.t.Context(), task.AttemptPath(ids[4], 1)+"/more", nil, coordinator.Persistent)
		q.must(err)
		q.master(inMemory, retainOneMinute)
		time.Sleep(3 * time.Minute)
		q.children(task.TasksPath, 1)
		if got := fmt.Sprint(q.history(0)); strings.Contains(got, string(ids[4])) {
			t.Errorf("the undeletable task is also in the history: %s", got)
		}
	})
}

// If an ACL makes /history read-only, finished tasks are deleted instead.
func TestReadOnlyHistory(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	conn, _, err := zk.Connect(q.cfg.Servers, 5*time.Second, zk.WithLogInfo(false))
	q.must(err)
	defer conn.Close()
	_, err = conn.Create(q.cfg.Chroot+task.HistoryPath, nil, 0, zk.WorldACL(zk.PermRead))
	q.must(err)
	q.end(task.StatusDone, q.submit(10, "true")...)
	q.master(func(c *master.Config) { c.Retention = time.Millisecond })
	q.children(task.TasksPath, 0)
	q.children(task.HistoryPath, 0)
}

// The master deletes its own blocks without reading them, unless they hold keys or have changed.
func TestTrimmingOfBlocksFromTheSameTerm(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		ctx := q.t.Context()
		q.master(inMemory, func(c *master.Config) { c.Retention, c.HistoryTasks = 10*time.Second, 1 })
		key := generatedKey(1)
		plain, keyed := `{"shell":"true","expire":"1s"}`, fmt.Sprintf(`{"key":%q,"shell":"true","expire":"1s"}`, key)
		archive := func(n int, spec string) {
			q.submit(n, spec)
			time.Sleep(15 * time.Second)
			q.children(task.TasksPath, 0)
		}
		archive(task.HistoryBlock, plain)
		data, stat, err := q.s.Get(ctx, task.HistoryBlockPath(0))
		q.must(err)
		if stat.Version != 0 {
			q.t.Errorf("a block of plain tasks took %d transactions, want 1", stat.Version+1)
		}
		_, err = q.s.Multi(ctx, coordinator.SetOp(task.HistoryBlockPath(0), data, stat.Version))
		q.must(err)

		// The keyed task is archived first, so that the block's last write holds only plain tasks.
		archive(1, keyed)
		archive(task.HistoryBlock-1, plain)
		q.children(task.HistoryPath, 1)
		q.children(task.KeysPath, 1)

		for block := range task.Seq(2) {
			archive(task.HistoryBlock, plain)
			q.children(task.HistoryPath, 1)
			if _, exists, err := q.s.Exists(ctx, task.KeyPath(key)); exists || err != nil {
				q.t.Errorf("the key outlives its task's block (%v)", err)
			}
			if n := len(q.history(2 + block)); n != task.HistoryBlock {
				q.t.Errorf("block %d has %d tasks", 2+block, n)
			}
		}
	})
}
