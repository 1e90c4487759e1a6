package master_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/sys/memoryreport"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/zktest"
)

const testBudget = 8 << 20

func smallServer(c *zkserver.Config) { c.MemoryLimit = 4 * testBudget }

// largeSpec returns a spec of about 50 kB that the history cannot compress away.
func largeSpec() task.Spec {
	var text strings.Builder
	for text.Len() < 50_000 {
		text.WriteString(rand.Text())
	}
	return task.Spec{Shell: text.String()}
}

// flood submits tasks until one is refused for the given scope, and returns the accepted tasks.
func (q *cluster) flood(scope string, next func(n int) task.Spec, clients ...*submit.Client) (ids []task.ID) {
	q.t.Helper()
	for n := range 1000 {
		h, err := clients[n%len(clients)].Submit(q.t.Context(), next(n))
		if full, ok := errors.AsType[*submit.FullError](err); ok && full.Scope == scope {
			return ids
		}
		q.must(err)
		ids = append(ids, h.ID())
		time.Sleep(20 * time.Millisecond)
	}
	q.t.Fatalf("no submit was refused for %s", scope)
	return nil
}

func (q *cluster) serverMemory() int64 {
	data, _, err := q.s.Get(q.t.Context(), memoryreport.Path)
	q.must(err)
	return memoryreport.Parse(data).Used
}

// occupy creates znodes that the master cannot delete, until the server holds the given percentage of the budget.
func (q *cluster) occupy(percent int64) (release func()) {
	var paths []string
	for q.serverMemory() < testBudget*percent/100 {
		path, err := q.s.Create(q.t.Context(), "/ballast-", make([]byte, 100_000), coordinator.Sequential)
		q.must(err)
		paths = append(paths, path)
	}
	time.Sleep(time.Second)
	return func() {
		for _, path := range paths {
			q.must(q.s.Delete(q.t.Context(), path, coordinator.AnyVersion))
		}
	}
}

func TestFloodIsRefusedUntilItsTasksFinish(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		q.leads(q.master(inMemory))
		clients := []*submit.Client{q.openClient(), q.openClient(), q.openClient()}
		large := func(int) task.Spec { return largeSpec() }
		ids := q.flood(limits.KindMemory, large, clients...)
		if used := q.serverMemory(); used < testBudget*9/10 || used > testBudget*11/10 {
			t.Errorf("the first refusal came at %d bytes, want about %d", used, testBudget)
		}
		q.occupy(105)
		q.wantAccepted(q.openClient(), task.Spec{Shell: "true"}, 1, 0)
		q.submitSpec(clients[0], task.Spec{Shell: "true", Parent: ids[0], Depth: 1})

		w := q.worker("w", 8)
		reports := w.work()
		time.Sleep(time.Minute)
		if got := int(reports.Load()); got != len(ids)+1 {
			t.Errorf("%d of %d accepted tasks have finished", got, len(ids)+1)
		}
		w.die()
		if again := q.flood(limits.KindMemory, large, clients...); len(again) < len(ids)/2 {
			t.Errorf("the finished tasks left room for only %d of %d tasks", len(again), len(ids))
		}
	}, smallServer)
}

func TestFloodOfKeysLeavesRoomForOtherTasks(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		q.leads(q.master(inMemory))
		c := q.openClient()
		q.flood(limits.KindKeys, func(n int) task.Spec {
			spec := largeSpec()
			spec.Key, spec.KeyFor = fmt.Sprint("key-", n), task.Duration(time.Hour)
			return spec
		}, c)
		if used := q.serverMemory(); used > testBudget/3 {
			t.Errorf("the keys of waiting tasks take %d bytes of %d", used, testBudget)
		}
		q.submitSpec(c, largeSpec())
	}, smallServer)
}

func TestOnlyStartedWorkContinuesAboveTheBudget(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		ctx := q.t.Context()
		q.leads(q.master(inMemory))
		w := q.worker("w", 4)
		started := q.submit(1, "true")[0]
		w.hasOnly(started)
		release := q.occupy(160)
		fresh := q.submit(1, "true")[0]
		child := q.submit(1, fmt.Sprintf(`{"shell":"true","parent":%q,"depth":1}`, started))[0]
		w.has(2)
		q.must(w.report(ctx, child, task.OutcomeDone, task.StatusDone))
		q.must(w.report(ctx, started, task.OutcomeFailed, ""))
		time.Sleep(5 * time.Minute)
		w.hasOnly(started)
		q.admits(limits.BacklogTask{IsChild: true}, false)

		release()
		q.must(w.report(ctx, started, task.OutcomeDone, task.StatusDone))
		w.hasOnly(fresh)
	}, smallServer)
}

func TestStartedTaskContinuesBehindAnOlderTask(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		ctx := q.t.Context()
		q.leads(q.master(inMemory))
		w := q.worker("w", 1)
		older, started := q.submit(1, `{"shell":"true","delay":"1m"}`)[0], q.submit(1, "true")[0]
		w.hasOnly(started)
		q.occupy(160)
		newer := q.submit(1, "true")[0]
		time.Sleep(2 * time.Minute)
		q.must(w.report(ctx, started, task.OutcomeFailed, ""))
		w.work()
		time.Sleep(5 * time.Minute)
		c := q.openClient()
		q.wantStates(c, []task.ID{older, newer}, "waiting")
		q.wantStates(c, []task.ID{started}, string(task.StatusDone))
	}, smallServer)
}

func TestStartedArrayFinishesAboveTheCeiling(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		q.leads(q.master(inMemory))
		w := q.elementWorker("w", 1, 10*time.Second)
		q.background(w.work)
		id := q.array(`{"shell":"true","array":{"count":10}}`)
		time.Sleep(15 * time.Second)
		q.occupy(160)
		time.Sleep(5 * time.Minute)
		q.wantStates(q.openClient(), []task.ID{id}, string(task.StatusDone))
	}, smallServer)
}

func TestChildrenHaveRoomIfTheBudgetBeginsExceeded(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		child := limits.BacklogTask{IsChild: true}
		q.occupy(200)
		first := q.master(inMemory)
		q.leads(first)
		time.Sleep(time.Second)
		q.admits(limits.BacklogTask{}, false)
		q.admits(child, true)
		q.occupy(260)
		q.admits(child, false)
		first.stop()
		q.leads(q.master(inMemory))
		time.Sleep(time.Second)
		q.admits(child, false)
	}, smallServer)
}

func TestTasksStartIfWaitingReleasesNoMemory(t *testing.T) {
	for name, fill := range map[string]func(*cluster){
		"below the ceiling": func(q *cluster) { q.occupy(135) },
		"by waiting tasks": func(q *cluster) {
			for range 300 {
				q.submit(1, string(largeSpec().Encode()))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(q *cluster, _ *faultyLink) {
				q.leads(q.master(inMemory))
				fill(q)
				id := q.submit(1, "true")[0]
				reports := q.worker("w", 4).work()
				time.Sleep(10 * time.Second)
				if n := reports.Load(); n > 0 {
					t.Errorf("%d tasks have started above the budget", n)
				}
				time.Sleep(time.Minute)
				q.wantStates(q.openClient(), []task.ID{id}, string(task.StatusDone))
			}, smallServer)
		})
	}
}

func TestWaitingBytesIncludeJournals(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		ctx, id := q.t.Context(), q.submit(1, "true")[0]
		var a task.Attempt
		journal.Suspend("receive:t#1", journal.Indefinite).Record(&a)
		_, err := q.s.Multi(ctx, coordinator.CreateOp(task.AttemptPath(id, 1), a.Encode(), coordinator.Persistent))
		q.must(err)
		for _, dir := range []string{task.GroupsPath, journal.RootPath, journal.JournalsPath} {
			if _, err := q.s.Create(ctx, dir, nil, coordinator.Persistent); !errors.Is(err, coordinator.ErrNodeExists) {
				q.must(err)
			}
		}
		_, err = q.s.Create(ctx, journal.Path(id), []byte(`{"entries":40,"bytes":150000}`), coordinator.Persistent)
		q.must(err)
		q.leads(q.master(inMemory, func(c *master.Config) { c.MaxWaitingBytes = 100_000 }))
		time.Sleep(time.Second)
		q.wantAccepted(q.openClient(), task.Spec{Shell: "true"}, 1, 0)
	})
}

func TestSmallestMemberSetsTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := int64(3 * 4 * testBudget)
		e := zktest.NewEnsemble(t, 3, zktest.InMemory, func(c *zkserver.Config) { c.MemoryLimit, limit = limit, limit-4*testBudget })
		largest, smallest := e.Servers()[0], e.Servers()[2]
		q := &cluster{t: t, cfg: coordinator.Config{Servers: []string{largest.Addr()}, Dial: largest.Dial, SessionTimeout: 20 * time.Second}}
		e.Leader()
		q.s = q.connect(q.cfg)
		q.must(q.s.EnsureTree(t.Context()))
		wantBudget := func(when string) {
			m := q.master(inMemory, func(c *master.Config) { c.Coordinator.SessionTimeout = 20 * time.Second })
			q.leads(m)
			time.Sleep(time.Second)
			data, _, err := q.s.Get(t.Context(), limits.BacklogPath)
			q.must(err)
			if got := limits.ParseBacklog(data).Memory().Budget; got != testBudget {
				t.Errorf("%s, the budget is %d, want %d", when, got, testBudget)
			}
			m.stop()
		}
		time.Sleep(time.Second)
		wantBudget("with all members")
		smallest.Stop()
		for _, s := range e.Servers()[:2] {
			s.Stop()
		}
		for _, s := range e.Servers()[:2] {
			s.Restart()
		}
		time.Sleep(5 * time.Second)
		wantBudget("after a restart without the smallest member")
	})
}

func TestSchedulesStopAtTheCeiling(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		q.leads(q.master(inMemory))
		release := q.occupy(160)
		q.schedule("often", `{"cron":"* * * * *","spec":"true"}`)
		time.Sleep(90 * time.Second)
		if got := q.scheduled("often").Error; !strings.Contains(got, "memory") {
			t.Errorf("the schedule's error is %q, want a lack of memory", got)
		}
		q.children(task.TasksPath, 0)
		release()
		time.Sleep(time.Minute)
		q.children(task.TasksPath, 1)
	}, smallServer)
}

func TestLargeSchedulesAreRefusedAtTheBudget(t *testing.T) {
	inBubble(t, func(q *cluster, _ *faultyLink) {
		q.leads(q.master(inMemory))
		c, large := q.openClient(), largeSpec()
		want := func(want error, name string, spec task.Spec) {
			t.Helper()
			_, _, err := c.SetSchedule(q.t.Context(), name, func(s *task.Schedule, _ bool) error {
				s.Cron, s.Spec = "0 0 1 1 *", task.Inline(spec.Encode())
				return nil
			})
			if !errors.Is(err, want) {
				t.Errorf("setting the schedule %s returns %v, want %v", name, err, want)
			}
		}
		want(nil, "old", large)
		q.occupy(105)
		want(nil, "old", large)
		want(nil, "small", task.Spec{Shell: "true"})
		want(submit.ErrFull, "new", large)
	}, smallServer)
}

// A server without a memory limit has no report, like Apache ZooKeeper.
func TestSettingIsTheBudgetWithoutAReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listener := zktest.NewListener()
		server, err := zkserver.NewMemory(zkserver.Config{Listener: listener})
		q := &cluster{t: t, cfg: coordinator.Config{Servers: []string{listener.Addr().String()}, Dial: listener.Dial, SessionTimeout: virtualTimeout}}
		q.must(err)
		q.background(func(ctx context.Context) { _ = server.Run(ctx) })
		q.s = q.connect(q.cfg)
		q.must(q.s.EnsureTree(t.Context()))
		q.leads(q.master(inMemory, func(c *master.Config) { c.MemoryBudget = testBudget }))
		c := q.openClient()
		ids := q.flood(limits.KindMemory, func(int) task.Spec { return largeSpec() }, c)
		if size := len(ids) * 50_000; size < testBudget*3/4 || size > testBudget {
			t.Errorf("%d bytes of tasks were accepted, want nearly %d", size, testBudget)
		}
		q.control(c.CancelMany, ids, nil)
		time.Sleep(time.Minute)
		q.wantAccepted(c, largeSpec(), 20, 20)
	})
}
