package master_test

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// proxy returns a proxy to ZooKeeper, and an option that makes a master connect through it.
func (q *cluster) proxy() (*zktest.Proxy, func(*master.Config)) {
	p := zktest.NewProxy(q.t, q.cfg.Servers[0])
	return p, func(c *master.Config) { c.Coordinator.Servers = []string{p.Addr()} }
}

// The leader is partitioned from ZooKeeper for longer than its session timeout. It must not write
// after the partition heals.
func TestZombieMasterIsRefusedAndStandsBy(t *testing.T) {
	inBubble(t, func(q *cluster, link *faultyLink) {
		zombie := link.master(inMemory)
		q.leads(zombie)
		standby := q.master(inMemory)
		w := q.worker("w1", 1000)
		q.submit(10, "true")
		w.has(10)

		link.SetMode(zktest.Silence)
		q.submit(10, "true")
		w.has(20)
		link.SetMode(zktest.Pass)
		time.Sleep(virtualTimeout)
		q.submit(10, "true")
		w.has(30)
		q.wantTerms(w, 2)
		standby.stop()
		q.leads(zombie)
	})
}

// wantTerms checks how many different terms created a worker's assignments.
func (q *cluster) wantTerms(w *fakeWorker, want int) {
	q.t.Helper()
	names, _, err := q.s.Children(q.t.Context(), task.AssignmentsPath(w.name))
	q.must(err)
	terms := make(map[int32]int)
	for _, name := range names {
		data, _, err := q.s.Get(q.t.Context(), task.AssignmentPath(w.name, task.ID(name)))
		q.must(err)
		terms[task.ParseAssignment(data).Term]++
	}
	if len(terms) != want {
		q.t.Errorf("tasks by term = %v, want %d terms", terms, want)
	}
}

// The master's connection is cut repeatedly under load, so many writes have unknown outcomes. The
// master starts new terms, and neither loses a task nor assigns one twice.
func TestMasterWhoseConnectionIsCut(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	p, byProxy := q.proxy()
	q.leads(q.master(byProxy))
	reports := q.worker("w1", 4).work()
	more := q.worker("w2", 4).work()
	ids := q.submit(1000, "true")
	for n := range 20 {
		p.CutAfter(zktest.Replies, 200+n*997)
		q.ends(ids[(n+1)*40], task.StatusDone)
	}
	for _, id := range ids {
		q.ends(id, task.StatusDone)
		if got := q.outcomes(id); len(got) != 1 {
			t.Errorf("attempts of %s = %v, want one", id, got)
		}
	}
	if got := reports.Load() + more.Load(); got > int64(len(ids)) {
		t.Errorf("%d reports for %d tasks", got, len(ids))
	}
}

// A server restart drops all connections, but keeps the sessions.
func TestMasterSurvivesRestartOfTheServer(t *testing.T) {
	t.Parallel()
	server := zktest.NewServer(t)
	q := &cluster{t: t, cfg: coordinator.Config{Servers: []string{server.Addr()}, SessionTimeout: coordinator.LongTimeout}}
	q.s = q.connect(q.cfg)
	q.must(q.s.EnsureTree(t.Context()))
	q.leads(q.master())
	q.worker("w1", 4).work()
	ids := q.submit(500, "true")
	q.ends(ids[100], task.StatusDone)
	server.Stop()
	server.Restart()
	for _, id := range ids {
		q.ends(id, task.StatusDone)
	}
}

// A cold master takes over 100,000 waiting and 10,000 finished tasks.
func TestLongTakeoverOfALongQueue(t *testing.T) {
	if testing.Short() {
		t.Skip("filling the queue is slow")
	}
	q := newCluster(t)
	finished := q.submit(10_000, "true")
	for i := 0; i < len(finished); i += 200 {
		var ops []coordinator.Op
		for _, id := range finished[i : i+200] {
			ops = append(ops,
				coordinator.CreateOp(task.AttemptPath(id, 1), []byte(`{"outcome":"done"}`), coordinator.Persistent),
				coordinator.CreateOp(task.StatusPath(id), []byte("done"), coordinator.Persistent))
		}
		_, err := q.s.Multi(t.Context(), ops...)
		q.must(err)
	}
	waiting := q.submit(100_000, strings.Repeat("x", 200))
	w := q.worker("w1", 50)

	heap := heapInUse()
	began := time.Now()
	m := q.master()
	for _, name := range w.has(50) {
		if task.CompareIDs(task.ID(name), waiting[50]) >= 0 {
			t.Errorf("assigned %s, which is not among the oldest tasks", name)
		}
	}
	t.Logf("50 tasks assigned %v after a cold start; the target is 2 s, and an idle machine takes 0.3 s", time.Since(began))
	standby := q.master()
	q.view(standby, "a warm standby", func(v master.View) bool { return v.Tasks.Final == len(finished) })
	w.s.Close()
	w2 := q.worker("w2", 50)
	w2.has(50)
	q.submit(1, "true")
	m.stop()
	began = time.Now()
	q.leads(standby)
	w3 := q.worker("w3", 10)
	w3.has(10)
	t.Logf("10 tasks assigned %v after the stop, by a warm standby, worker joining included", time.Since(began))
	t.Logf("heap grew by %d MB for two masters and the test's own", (heapInUse()-heap)>>20)
}

func heapInUse() int64 {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// detectionTime is how long recovery from a silent session may take: the session timeout, 100 ms
// for the server to detect the expiry, and 150 ms for the master.
const detectionTime = virtualTimeout + 250*time.Millisecond

func TestStandbyLeadsWhenTheMasterFallsSilent(t *testing.T) {
	inBubble(t, func(q *cluster, link *faultyLink) {
		log := make(logLines, 100)
		zombie := link.master(inMemory, func(c *master.Config) { c.Log = zerolog.New(log).Level(zerolog.WarnLevel) })
		q.leads(zombie)
		_, stat, err := q.s.Get(q.t.Context(), task.MasterPath)
		q.must(err)
		q.master(inMemory)
		w := q.worker("w1", 10)
		q.submit(1, "true")
		w.has(1)

		link.SetMode(zktest.Silence)
		silent := time.Now()
		q.submit(1, "true")
		w.has(2)
		if took := time.Since(silent); took > detectionTime {
			t.Errorf("the standby's first assignment after %v, want within %v", took, detectionTime)
		}
		name := fmt.Sprintf(`"session":"0x%x"`, uint64(stat.EphemeralOwner)) // the format of ZooKeeper's log
		if line := <-log; !strings.Contains(line, name) || !strings.Contains(line, "session over") {
			t.Errorf("the first warning is not that session %s is over: %s", name, line)
		}
		link.SetMode(zktest.Pass)
	})
}

func TestTasksMoveWhenTheirWorkerFallsSilent(t *testing.T) {
	inBubble(t, func(q *cluster, link *faultyLink) {
		q.master(inMemory)
		dead := link.worker("dead", 10)
		q.submit(10, "true")
		dead.has(10)
		w := q.worker("w1", 10)

		link.SetMode(zktest.Silence)
		silent := time.Now()
		w.has(10)
		if took := time.Since(silent); took > detectionTime {
			t.Errorf("the tasks are elsewhere after %v, want within %v", took, detectionTime)
		}
		link.SetMode(zktest.Pass)
	})
}

func TestRetentionOfAnHour(t *testing.T) {
	if testing.Short() {
		t.Skip("an hour of virtual time takes long under the race detector")
	}
	inBubble(t, func(q *cluster, _ *faultyLink) {
		q.master(inMemory)
		ids := q.submit(5, "true")
		q.worker("w1", 1).work()
		q.ends(ids[4], task.StatusDone)
		ended := time.Now()
		time.Sleep(59*time.Minute + 59*time.Second)
		q.children(task.TasksPath, 5)
		time.Sleep(time.Minute)
		q.children(task.TasksPath, 0)
		if took := time.Since(ended); took > 61*time.Minute+time.Second {
			t.Errorf("in the history after %v", took)
		}
	})
}

// The server's disk is full for a minute. The leader, a standby and a newly started master all keep
// retrying.
func TestMastersWaitWhileTheDiskOfTheServerIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := waltest.New(1)
		server := zktest.NewServer(t, zktest.OnDisk(disk), zktest.InMemory)
		q := &cluster{t: t, cfg: coordinator.Config{
			Servers: []string{server.Addr()}, Dial: server.Dial, SessionTimeout: virtualTimeout,
		}}
		q.s = q.connect(q.cfg)
		q.must(q.s.EnsureTree(t.Context()))
		halfMinute := func(c *master.Config) { c.Retention = 30 * time.Second }
		q.leads(q.master(inMemory, halfMinute))
		q.master(inMemory, halfMinute)
		w := q.worker("w1", 1)
		w.has(0)
		old := q.submit(1, "true")[0] // this task will move to the history in half a minute
		w.has(1)
		q.must(w.report(t.Context(), old, task.OutcomeDone, task.StatusDone))
		first := q.submit(1, "true")[0]
		w.hasOnly(first)
		rest := q.submit(5, "true")

		disk.SetCapacity(1)
		for filler := make([]byte, coordinator.MaxDataBytes); ; {
			// Let the server try, and fail, to preallocate its next log segment before the current
			// segment is full.
			synctest.Wait()
			_, err := q.s.Create(t.Context(), "/filler-", filler, coordinator.Sequential)
			if errors.Is(err, coordinator.ErrTryLater) {
				break
			}
			q.must(err)
		}
		q.master(inMemory, halfMinute)
		reported := make(chan struct{})
		go func() {
			defer close(reported)
			q.must(q.s.Insist(t.Context(), func() error {
				return w.report(t.Context(), first, task.OutcomeDone, task.StatusDone)
			}))
		}()
		time.Sleep(time.Minute)
		disk.SetCapacity(0)
		<-reported
		w.work()
		for _, id := range rest {
			q.ends(id, task.StatusDone)
		}
		q.children(task.TasksPath, 0)
	})
}
