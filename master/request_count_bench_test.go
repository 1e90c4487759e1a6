package master_test

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// The test counts the master's requests to ZooKeeper. For a single task, the master needs one round
// trip to discover it and one write to assign it. After the task has finished, the master needs one
// listing and one status read. In a large batch, each task takes two reads.
func TestRequestsOfATask(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		var asked zktest.Tally
		m := q.master(inMemory, func(c *master.Config) { c.Coordinator.Dial = asked.Through(q.cfg.Dial) })
		q.leads(m)
		w := q.worker("w1", 10)
		w.work()
		q.submit(300, "true") // makes /tasks too large to be listed on every change
		time.Sleep(10 * time.Second)

		const singles = 20
		asked.Counts()
		for range singles {
			q.ends(q.submit(1, "true")[0], task.StatusDone)
			time.Sleep(50 * time.Millisecond)
		}
		got := asked.Counts()
		if got[wire.OpMulti] != singles || sumOf(got) > singles*13/2 {
			t.Errorf("%d tasks, one at a time: %v", singles, got)
		}

		const many = 2000
		ids := q.submit(many, "true")
		q.ends(ids[many-1], task.StatusDone)
		time.Sleep(time.Second)
		got = asked.Counts()
		if reads := got[wire.OpGetData]; reads > many*21/10 || got[wire.OpMulti] > many/20 || sumOf(got)-reads > many/4 {
			t.Errorf("%d tasks together: %v", many, got)
		}
	})
}

func sumOf(counts map[wire.Op]int) (sum int) {
	for _, n := range counts {
		sum += n
	}
	return sum
}

// An idle master writes nothing and reads very little.
func TestIdleMasterDoesNotWrite(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) { testIdle(q) })
}

func testIdle(q *cluster) {
	var sent atomic.Int64
	m := q.master(inMemory, func(c *master.Config) { c.Coordinator.Dial = counting(&sent, c.Coordinator.Dial) })
	q.leads(m)
	q.master(inMemory)
	w := q.worker("w1", 1)
	ids := q.submit(3, "true")
	w.has(1)
	q.must(w.report(q.t.Context(), ids[0], task.OutcomeDone, task.StatusDone))
	w.hasOnly(ids[1])
	time.Sleep(time.Second) // wait for the writes at the start of the term
	before := q.zxid()
	settled := sent.Load()
	const idle = 10 * time.Minute
	time.Sleep(idle)
	if after := q.zxid(); after != before {
		q.t.Errorf("zxid went from %x to %x in %v", before, after, idle)
	}
	// Allow one lease probe per second, and one listing per watched path per minute.
	if sent, most := sent.Load()-settled, int64(idle/time.Second*40+idle/time.Minute*20*60); sent > most {
		q.t.Errorf("an idle master sent %d bytes in %v, want at most %d", sent, idle, most)
	}
}

type dial = func(ctx context.Context, network, addr string) (net.Conn, error)

// counting wraps a dialer so that the number of bytes written to its connections is added to the
// sent counter.
func counting(sent *atomic.Int64, to dial) dial {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := to(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return countingConn{c, sent}, nil
	}
}

type countingConn struct {
	net.Conn
	sent *atomic.Int64
}

func (c countingConn) Write(b []byte) (int, error) {
	c.sent.Add(int64(len(b)))
	return c.Conn.Write(b)
}

// zxid returns the zxid of the latest change to a root znode or an assignment list.
func (q *cluster) zxid() (last int64) {
	q.t.Helper()
	paths := []string{task.TasksPath, task.WorkersPath, task.AssignPath}
	names, _, err := q.s.Children(q.t.Context(), task.AssignPath)
	q.must(err)
	for _, name := range names {
		paths = append(paths, task.AssignmentsPath(name))
	}
	for _, path := range paths {
		stat, _, err := q.s.Exists(q.t.Context(), path)
		q.must(err)
		last = max(last, stat.Pzxid, stat.Mzxid)
	}
	return last
}

// BenchmarkColdStart measures how long a new master takes to read the specs of 100,000 waiting
// tasks.
func BenchmarkColdStart(b *testing.B) {
	q := newCluster(b)
	const classes, each = 200, 500
	for n := range classes {
		q.submit(each, fmt.Sprintf(`{"shell":"make","on":{"rack":"r%d"},"requires":["needs"]}`, n))
	}
	before := processorTime()
	for b.Loop() {
		m := q.master()
		q.view(m, "all tasks to be read", func(v master.View) bool { return v.Tasks.Waiting == classes*each && v.Tasks.Unexamined == 0 })
		m.stop()
	}
	b.ReportMetric((processorTime()-before).Seconds()/float64(b.N), "cpu-s/op") // meaningful even on a busy machine
}

// processorTime returns the CPU time of this process, which includes the server.
func processorTime() time.Duration {
	var used syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &used)
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}

// BenchmarkAssign measures the assignments per second of one master.
func BenchmarkAssign(b *testing.B) {
	q := newCluster(b)
	q.master()
	n := max(b.N, 1000)
	q.submit(n, "true")
	b.ResetTimer()
	w := q.worker("w1", n)
	w.has(n)
	b.ReportMetric(float64(n)/b.Elapsed().Seconds(), "tasks/s")
}

// BenchmarkSubmitToAssign measures the latency from submission to assignment on an idle cluster.
func BenchmarkSubmitToAssign(b *testing.B) {
	q := newCluster(b)
	q.master()
	w := q.worker("w1", 1)
	lists := q.s.FollowChildren(b.Context(), task.AssignmentsPath(w.name))
	<-lists
	for b.Loop() {
		id := q.submit(1, "true")[0]
		for c := range lists {
			if len(c.Names) == 1 {
				break
			}
		}
		b.StopTimer()
		q.must(w.report(context.Background(), id, task.OutcomeDone, task.StatusDone))
		for c := range lists {
			if len(c.Names) == 0 {
				break
			}
		}
		b.StartTimer()
	}
}
