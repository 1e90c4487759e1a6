package costs

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/sys/memoryreport"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver"
)

const (
	smallBudget = 2 << 20
	loopSteps   = 200
	loopTasks   = 48 // Their journals need twice the budget.
)

// A smallCluster has a small memory budget, and a worker of the Go library.
type smallCluster struct {
	*cluster
	s     *coordinator.Session
	steps atomic.Int64
	peak  atomic.Int64 // percent of the budget
}

func withSmallCluster(t *testing.T, register func(*smallCluster, *mw.Mux), test func(*smallCluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := new(smallCluster)
		startCluster(t, func(started *cluster, service coordinator.Config) {
			c.cluster = started
			mux := mw.NewMux()
			register(c, mux)
			c.startWithTokens(service, mux, loopTasks)
			var err error
			c.s, err = coordinator.Connect(t.Context(), service)
			c.must(err)
			t.Cleanup(func() { _ = c.s.Close() })
			c.client, err = submit.Open(submit.Config{Coordinator: service})
			c.must(err)
			t.Cleanup(func() { _ = c.client.Close() })
		}, func(cfg *zkserver.Config) { cfg.MemoryLimit = 4 * smallBudget })
		c.background(func(ctx context.Context) error {
			for d := range c.s.FollowData(ctx, memoryreport.Path) {
				c.peak.Store(max(c.peak.Load(), memoryreport.Parse(d.Bytes).Used*100/smallBudget))
			}
			return nil
		})
		test(c)
	})
}

func (c *smallCluster) loop(ctx context.Context, steps int) error {
	for range steps {
		_, err := mw.Step(ctx, "turn", func(ctx context.Context) (int64, error) {
			return c.steps.Add(1), async.Sleep(ctx, 100*time.Millisecond)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// occupy creates znodes that the master cannot delete, until the server holds the given percentage of the budget.
func (c *smallCluster) occupy(percent int64) {
	for c.peak.Load() < percent {
		_, err := c.s.Create(c.t.Context(), "/ballast-", make([]byte, 50_000), coordinator.Sequential)
		c.must(err)
		time.Sleep(200 * time.Millisecond)
	}
}

func (c *smallCluster) submitLoops(n int) []*mw.Task[mw.None, mw.None] {
	tasks, err := durableKind.SubmitMany(c.t.Context(), c.library, make([]mw.None, n))
	c.must(err)
	return tasks
}

func (c *smallCluster) awaitDone(tasks ...*mw.Task[mw.None, mw.None]) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 20*time.Minute)
	defer cancel()
	for _, task := range tasks {
		_, err := task.Wait(ctx)
		c.must(err)
	}
}

func TestStartedFunctionsFinishWithinTheMemoryBudget(t *testing.T) {
	withSmallCluster(t, func(c *smallCluster, mux *mw.Mux) {
		durableKind.Do(mux, func(ctx context.Context, _ mw.None) error { return c.loop(ctx, loopSteps) })
	}, func(c *smallCluster) {
		c.awaitDone(c.submitLoops(loopTasks)...)
		if got := c.steps.Load(); got != loopTasks*loopSteps {
			c.t.Errorf("%d steps have run, want %d", got, loopTasks*loopSteps)
		}
		if peak := c.peak.Load(); peak < 125 || peak > 150 {
			c.t.Errorf("the usage has reached %d%% of the budget, want 125%% to 150%%", peak)
		}
	})
}

func TestFunctionsThatAwaitMessagesStopGrowing(t *testing.T) {
	withSmallCluster(t, func(c *smallCluster, mux *mw.Mux) {
		durableKind.Do(mux, func(ctx context.Context, _ mw.None) error {
			err := c.loop(ctx, loopSteps)
			if err == nil {
				_, err = mw.Receive[bool](ctx, "last", mw.Forever)
			}
			return err
		})
	}, func(c *smallCluster) {
		ctx, tasks := c.t.Context(), c.submitLoops(loopTasks)
		time.Sleep(5 * time.Minute)
		steps := c.steps.Load()
		time.Sleep(2 * time.Minute)
		if now, peak := c.steps.Load(), c.peak.Load(); now != steps || peak > 165 {
			c.t.Errorf("the steps have grown from %d to %d, and the usage to %d%%", steps, now, peak)
		}
		// The first functions to pause get the turns, and their order is arbitrary.
		i := slices.IndexFunc(tasks, func(each *mw.Task[mw.None, mw.None]) bool {
			outlook, err := c.client.Outlook(ctx, task.ID(each.ID()))
			c.must(err)
			return strings.Contains(fmt.Sprint(outlook.Reasons(time.Now())), "memory budget")
		})
		if i < 0 {
			c.t.Fatal("no function waits for the memory budget")
		}

		paused := tasks[i]
		for _, task := range slices.Delete(tasks, i, i+1) {
			c.must(task.Cancel(ctx))
		}
		time.Sleep(2 * time.Minute)
		c.must(c.library.Send(ctx, paused.ID(), "last", true, ""))
		c.awaitDone(paused)
		c.submitLoops(1)
	})
}

// Each function waits for a chain of children, and for an independent task behind others that must not start.
func TestAwaitedTasksRunAboveTheCeiling(t *testing.T) {
	nested := mw.Define[int, mw.None]("nested", mw.Durable())
	independent := mw.Define[mw.None, mw.None]("independent")
	var awaited *mw.Task[mw.None, mw.None]
	var started atomic.Int64
	withSmallCluster(t, func(c *smallCluster, mux *mw.Mux) {
		descend := func(ctx context.Context, depth int) error {
			if err := c.loop(ctx, 3); err != nil || depth == 0 {
				return err
			}
			child, err := nested.Submit(ctx, c.library, depth-1)
			if err == nil {
				_, err = child.Wait(ctx)
			}
			return err
		}
		nested.Do(mux, descend)
		independent.Do(mux, func(context.Context, mw.None) error { started.Add(1); return nil })
		durableKind.Do(mux, func(ctx context.Context, _ mw.None) error {
			if err := mw.Sleep(ctx, "until full", 2*time.Minute); err != nil {
				return err
			}
			if _, err := awaited.Wait(ctx); err != nil {
				return err
			}
			return descend(ctx, 5)
		})
	}, func(c *smallCluster) {
		others, err := independent.SubmitMany(c.t.Context(), c.library, make([]mw.None, 5), mw.In(time.Minute))
		c.must(err)
		awaited = others[4]
		tasks := c.submitLoops(6)
		c.occupy(165)
		c.awaitDone(tasks...)
		if n := started.Load(); n != 1 {
			c.t.Errorf("%d independent tasks have started, want only the awaited task", n)
		}
	})
}

func TestChildRunsWhileItsParentAwaitsAMessage(t *testing.T) {
	sender := mw.Define[string, mw.None]("sender", mw.Durable())
	withSmallCluster(t, func(c *smallCluster, mux *mw.Mux) {
		sender.Do(mux, func(ctx context.Context, parent string) error {
			if err := c.loop(ctx, 3); err != nil {
				return err
			}
			return c.library.Send(ctx, parent, "last", true, "")
		})
		durableKind.Do(mux, func(ctx context.Context, _ mw.None) error {
			if err := mw.Sleep(ctx, "until full", time.Minute); err != nil {
				return err
			}
			if _, err := sender.Submit(ctx, c.library, mw.FromContext(ctx).ID); err != nil {
				return err
			}
			_, err := mw.Receive[bool](ctx, "last", mw.Forever)
			return err
		})
	}, func(c *smallCluster) {
		tasks := c.submitLoops(6)
		c.occupy(165)
		c.awaitDone(tasks...)
	})
}

func TestRefusedItemsDoNotFailTheirTask(t *testing.T) {
	withSmallCluster(t, func(_ *smallCluster, mux *mw.Mux) {
		plainKind.Do(mux, func(ctx context.Context, _ mw.None) error {
			time.Sleep(time.Minute)
			return mw.Emit(ctx, strings.Repeat("x", 20_000))
		})
	}, func(c *smallCluster) {
		emitter, err := plainKind.Submit(c.t.Context(), c.library, mw.None{})
		c.must(err)
		c.occupy(115)
		var items []mw.StreamItem
		for item, err := range emitter.Stream(c.t.Context(), "") {
			c.must(err)
			items = append(items, item)
		}
		if c.awaitDone(emitter); len(items) != 1 || items[0].Cause != "memory" {
			c.t.Errorf("the stream has the items %+.20v, want one gap with the cause memory", items)
		}
	})
}
