package master_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// leave deregisters the worker as a clean stop does.
func (w *fakeWorker) leave() {
	_, err := w.s.Multi(w.q.t.Context(),
		coordinator.DeleteOp(task.WorkerPath(w.name), coordinator.AnyVersion),
		coordinator.DeleteOp(task.AssignmentsPath(w.name), coordinator.AnyVersion))
	w.q.must(err)
}

// configure makes a master log to l.
func (l logLines) configure(c *master.Config) { c.Log = zerolog.New(l).Level(zerolog.InfoLevel) }

// expectDepartures lets a second of virtual time pass, and checks the log lines about workers that
// left or died since the previous call.
func (q *cluster) expectDepartures(log logLines, want ...string) {
	q.t.Helper()
	time.Sleep(time.Second)
	var got []string
	for len(log) > 0 {
		var line struct {
			Level, Message string
			records.Death
		}
		q.must(json.Unmarshal([]byte(<-log), &line))
		if line.Message == "worker left" || line.Message == "worker died" {
			line.Worker = task.InstanceName(line.Worker)
			got = append(got, fmt.Sprintf("%s %s {%s %s %d %s}", line.Level, line.Message, line.Worker, line.Cause, line.Tasks, line.FirstTasks))
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		q.t.Errorf("logged %q, want %q", got, want)
	}
}

// leftEvents returns the "left" events after a cursor.
func (q *cluster) leftEvents(ctx context.Context, since submit.Cursor, follow bool) (left []submit.Event) {
	c, err := submit.Open(submit.Config{Coordinator: q.cfg})
	if err != nil {
		q.t.Error(err)
		return nil
	}
	defer c.Close()
	for e, err := range c.Events(ctx, since, follow) {
		if err != nil && ctx.Err() == nil {
			q.t.Error(err)
		}
		if e.Event == submit.EventLeft {
			left = append(left, e)
		}
	}
	return left
}

func TestDeathsAreWarningsAndCleanStopsAreNot(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		log := make(logLines, 100)
		q.master(inMemory, log.configure)
		clean, idle := q.worker("clean", 1), q.worker("idle", 1)
		q.expectDepartures(log)
		clean.leave()
		q.expectDepartures(log, "info worker left {clean  0 }")
		idle.die()
		q.expectDepartures(log, "warn worker died {idle session expired 0 }")

		busy := q.worker("busy", 7)
		ids := q.submit(7, "true")
		busy.has(7)
		busy.die()
		q.expectDepartures(log, fmt.Sprintf("warn worker died {busy session expired 7 %s,%s,%s,%s,%s}", ids[0], ids[1], ids[2], ids[3], ids[4]))
	})
}

func TestDeathNamesArrayRanges(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		log := make(logLines, 100)
		q.master(inMemory, log.configure)
		w := q.registered("w", string(task.Registration{Name: "w", Slots: 1, Knows: task.Words()}.Encode()))
		q.submit(1, `{"shell":"true","array":{"count":100,"first":7},"requires":["array"]}`)
		unit := w.has(1)[0]
		w.die()
		q.expectDepartures(log, "warn worker died {w session expired 1 0.7}")
		if left := q.leftEvents(q.t.Context(), submit.Cursor{}, false); len(left) != 1 || left[0].FirstTasks != unit || left[0].FirstNames != "0.7" {
			q.t.Errorf("got the events %+v, want the range %s and the element 0.7", left, unit)
		}
	})
}

func TestDeathsAreReportedOnceAcrossFailover(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		start := submit.CursorAt(time.Now())
		first := q.master(inMemory)
		busy := q.worker("busy", 1)
		id := q.submit(1, "true")[0]
		busy.has(1)
		early, clean, idle1, idle2 := q.worker("early", 1), q.worker("clean", 1), q.worker("idle1", 1), q.worker("idle2", 1)
		following, stop := context.WithCancel(q.t.Context())
		followed := make(chan []submit.Event)
		go func() { followed <- q.leftEvents(following, start, true) }()
		time.Sleep(time.Second)
		early.die()
		clean.leave()
		time.Sleep(time.Second)

		// The next master starts after these deaths. It may record them in any order, and several in one transaction.
		first.stop()
		for _, w := range []*fakeWorker{busy, idle1, idle2} {
			w.die()
		}
		time.Sleep(2 * time.Second)
		log := make(logLines, 100)
		q.master(inMemory, log.configure)
		q.expectDepartures(log,
			"warn worker died {busy session expired 1 "+string(id)+"}",
			"warn worker died {idle1 session expired 0 }",
			"warn worker died {idle2 session expired 0 }")
		time.Sleep(time.Second)
		stop()

		live := <-followed
		isClean := func(e submit.Event) bool { return e.Worker == clean.name && e.Cause == "" }
		died := slices.DeleteFunc(slices.Clone(live), isClean)
		hadTask := func(e submit.Event) bool { return e.Worker == busy.name && e.FirstTasks == string(id) }
		if len(live) != 5 || len(died) != 4 || !slices.ContainsFunc(died, hadTask) {
			q.t.Fatalf("followed %+v, want one clean stop and four deaths", live)
		}
		for i, since := range []submit.Cursor{start, died[0].Cursor, died[1].Cursor, died[2].Cursor, died[3].Cursor} {
			if got := q.leftEvents(q.t.Context(), since, false); !slices.Equal(got, died[i:]) {
				q.t.Errorf("resumed after %d deaths: got %+v, want %+v", i, got, died[i:])
			}
		}
	})
}

// This test runs in real time, so that MW_TEST_ZK can point it at Apache ZooKeeper.
func TestOnlyTheLatestDeathsAreKept(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	for range records.KeepDeaths + 10 { // the assignment lists of workers that died before the master started
		_, err := q.s.Create(t.Context(), task.AssignmentsPath(task.NewInstance("w")), nil, coordinator.Persistent)
		q.must(err)
	}
	q.master()
	q.children(task.AssignPath, 0)
	q.children(records.DeathsPath, records.KeepDeaths)
	if got := len(q.leftEvents(t.Context(), submit.CursorAt(time.Now().Add(-time.Hour)), false)); got != records.KeepDeaths {
		t.Errorf("got %d events, want %d", got, records.KeepDeaths)
	}
}

func TestDeadWorkerIsRemovedIfItsRecordIsRejected(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		_, err := q.s.Create(q.t.Context(), records.DeathsPath, nil, coordinator.Ephemeral) // cannot have children
		q.must(err)
		log := make(logLines, 100)
		q.master(inMemory, log.configure)
		w := q.worker("w", 1)
		q.expectDepartures(log)
		w.die()
		q.expectDepartures(log, "warn worker died {w session expired 0 }")
		q.children(task.AssignPath, 0)
	})
}

// The master can see that a registration is gone before it sees that the worker's last tasks have left too.
func TestCleanStopOfABusyWorkerIsNotCountedAsADeath(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	m := q.master()
	q.leads(m)
	id := q.submit(1, "true")[0]
	for i := range 20 {
		w := q.worker(fmt.Sprint("w", i), 1)
		w.hasOnly(id)
		_, err := w.s.Multi(t.Context(),
			coordinator.DeleteOp(task.WorkerPath(w.name), coordinator.AnyVersion),
			coordinator.DeleteOp(task.AssignmentPath(w.name, id), coordinator.AnyVersion),
			coordinator.DeleteOp(task.AssignmentsPath(w.name), coordinator.AnyVersion))
		q.must(err)
	}
	last := q.worker("last", 1)
	last.hasOnly(id)
	last.die()
	q.metrics(m, `mw_tasks_lost_total{then="queued"} 1`, "mw_worker_deaths_total 1")
}

func TestDisconnectedWorkerIsCountedBeforeItsToleranceEnds(t *testing.T) {
	t.Parallel()
	q := newCluster(t)
	m := q.master()
	q.leads(m)
	w := q.registered("w", string(task.Registration{Name: "w", Slots: 1, Knows: task.Words()}.Encode()))
	id := q.submit(1, `{"shell":"true","lost_after":"1h","requires":["lost_after"]}`)[0]
	w.hasOnly(id)
	path := task.AssignmentPath(w.name, id)
	data, stat, err := w.s.Get(t.Context(), path)
	q.must(err)
	started := task.ParseAssignment(data)
	started.Started = time.Now().UnixMilli()
	_, err = w.s.Set(t.Context(), path, started.Encode(), stat.Version)
	q.must(err)
	w.die()
	q.metrics(m, "mw_tasks_disconnected 1", "mw_worker_deaths_total 1")
}
