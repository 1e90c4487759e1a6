package clustertest_test

import (
	"context"
	"errors"
	"flag"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/worker"
)

var durableSleepers = flag.Int("durable.sleepers", 1000, "number of tasks in TestLongSleepingTasksAreCheap and TestLongWaitingParentsOccupyNoProcess")

// A task that has run one step and then sleeps or waits for a message occupies no slot, and less than
// 4 KiB of the server's memory.
func TestLongSleepingTasksAreCheap(t *testing.T) {
	const month, budget = 30 * 24 * time.Hour, 4096
	n := int64(*durableSleepers)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute+time.Duration(n)*10*time.Millisecond)
	defer cancel()
	var suspended atomic.Int64
	sleeper, mux := mw.Define[int64, mw.None]("sleeper", mw.Durable()), mw.NewMux()
	sleeper.Do(mux, func(ctx context.Context, i int64) error {
		_, err := mw.Step(ctx, "charge", func(ctx context.Context) (string, error) { return mw.FromContext(ctx).IdempotencyKey, nil })
		if err != nil {
			return err
		}
		if i%2 == 0 {
			err = mw.Sleep(ctx, "trial", month)
		} else {
			_, err = mw.Receive[bool](ctx, "approval", month)
		}
		if errors.Is(err, mw.ErrSuspended) {
			suspended.Add(1)
		}
		return err
	})
	c, client := startLibraryCluster(t, mux)
	session := openSession(t, c)
	before, idle := serverCounters(t, c), peakMemory(t, c.Server().PID())

	args := make([]int64, n)
	for i := range args {
		args[i] = int64(i)
	}
	tasks := must(sleeper.SubmitMany(ctx, client, args))(t)
	await(t, ctx, "all tasks to sleep", func() bool { return suspended.Load() >= n })
	await(t, ctx, "all slots to be free", func() bool {
		assigned, ok := must(clustertest.Loads(ctx, session))(t)["library"]
		return ok && assigned == 0
	})

	after := serverCounters(t, c)
	each := func(name string) float64 { return float64(after[name]-before[name]) / float64(n) }
	resident := (peakMemory(t, c.Server().PID()) - idle) / n
	t.Logf("each of %d tasks: %.1f znodes, %.0f bytes of data, %.1f watches, %d bytes of peak resident memory",
		n, each("znode_count"), each("approximate_data_size"), each("watch_count"), resident)
	if each("znode_count") > 8 || each("approximate_data_size") > budget/2 {
		t.Errorf("want at most 8 znodes and %d bytes of data", budget/2)
	}
	// With fewer tasks, the garbage collector's fixed headroom dominates the resident memory.
	if n >= 100_000 && resident >= budget {
		t.Errorf("want less than %d bytes of resident memory", budget)
	}

	must(0, client.Send(ctx, tasks[1].ID(), "approval", true, ""))(t)
	must(tasks[1].Wait(ctx))(t)
	if got := suspended.Load(); got != n {
		t.Errorf("%d tasks were suspended %d times", n, got)
	}
}

// Parents that wait for sleeping children occupy no slot, and continue when their children finish.
func TestLongWaitingParentsOccupyNoProcess(t *testing.T) {
	n := int64(*durableSleepers)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute+time.Duration(n)*30*time.Millisecond)
	defer cancel()
	var suspended, running atomic.Int64
	var client atomic.Pointer[mw.Client]
	parent, child := mw.Define[mw.None, string]("parent", mw.Durable()), mw.Define[mw.None, string]("child", mw.Durable())
	mux := mw.NewMux()
	mux.Use(func(ctx context.Context, _ mw.Info, next mw.Next) error {
		running.Add(1)
		defer running.Add(-1)
		err := next(ctx)
		if errors.Is(err, mw.ErrSuspended) {
			suspended.Add(1)
		}
		return err
	})
	child.Handle(mux, func(ctx context.Context, _ mw.None) (string, error) {
		return mw.Receive[string](ctx, "approval", 30*24*time.Hour)
	})
	parent.Handle(mux, func(ctx context.Context, _ mw.None) (string, error) {
		submitted, err := child.Submit(ctx, client.Load(), mw.None{}, mw.Key("child of "+mw.FromContext(ctx).ID))
		if err != nil {
			return "", err
		}
		return submitted.Wait(ctx)
	})
	c, opened := startLibraryCluster(t, mux)
	client.Store(opened)
	session := openSession(t, c)
	parents := must(parent.SubmitMany(ctx, opened, make([]mw.None, n)))(t)
	await(t, ctx, "all parents and children to be suspended", func() bool { return suspended.Load() >= 2*n })
	await(t, ctx, "all slots to be free", func() bool {
		assigned, ok := must(clustertest.Loads(ctx, session))(t)["library"]
		return ok && assigned == 0 && running.Load() == 0
	})

	last := must(child.Submit(ctx, opened, mw.None{}, mw.Key("child of "+parents[n-1].ID())))(t)
	must(0, opened.Send(ctx, last.ID(), "approval", "approved", ""))(t)
	if got := must(parents[n-1].Wait(ctx))(t); got != "approved" || suspended.Load() != 2*n {
		t.Errorf("the parent returned %q after %d suspensions of %d tasks", got, suspended.Load(), 2*n)
	}
}

// A task with 1,000 steps and one replay costs at most 12 times as much as a task with 100 steps.
func TestLongStepsHaveLinearCost(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	stepper, mux := mw.Define[int, mw.None]("stepper", mw.Durable()), mw.NewMux()
	stepper.Do(mux, func(ctx context.Context, steps int) error {
		for i := range steps {
			if _, err := mw.Step(ctx, "page", func(context.Context) (int, error) { return i, nil }); err != nil {
				return err
			}
		}
		if mw.FromContext(ctx).Attempt == 1 {
			return mw.Snooze(time.Millisecond)
		}
		return nil
	})
	c, client := startLibraryCluster(t, mux)
	run := func(steps int) map[string]int64 {
		must(must(stepper.Submit(ctx, client, steps))(t).Wait(ctx))(t)
		return serverCounters(t, c)
	}
	warm, short, long := run(1), run(100), run(1000)
	for _, name := range []string{"packets_received", "bytes_received_count", "response_bytes", "znode_count"} {
		few, many := short[name]-warm[name], long[name]-short[name]
		t.Logf("%s: %d for 100 steps, %d for 1,000 steps", name, few, many)
		if few <= 0 || many > 12*few {
			t.Errorf("%s: want a ratio of at most 12", name)
		}
	}
}

// startLibraryCluster starts a server, a master, and a worker named "library" that runs in the test's process.
func startLibraryCluster(t *testing.T, mux *mw.Mux) (*clustertest.Cluster, *mw.Client) {
	c := startCluster(t, clustertest.Config{SessionTimeout: 40 * time.Second, ServerFlags: []string{"--set", "4lw.commands.whitelist=mntr"}})
	must(c.StartMaster("m1"))(t)
	client := openLibraryClient(t, c)
	w := mw.NewWorker(mw.WorkerConfig{Client: client, Mux: mux, Slots: 128, Worker: worker.Config{Name: "library", Dir: t.TempDir()}})
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := w.Run(t.Context()); t.Context().Err() == nil {
			t.Errorf("the worker stopped: %v", err)
		}
	})
	t.Cleanup(wg.Wait)
	return c, client
}

// serverCounters returns the integers that the server's command "mntr" prints, without the prefix "zk_".
func serverCounters(t *testing.T, c *clustertest.Cluster) map[string]int64 {
	conn := must(net.Dial("tcp", c.Server().Addr))(t)
	defer conn.Close()
	must(io.WriteString(conn, "mntr"))(t)
	text := string(must(io.ReadAll(conn))(t))
	counters := make(map[string]int64)
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "\t")
		if n, err := strconv.ParseInt(value, 10, 64); err == nil {
			counters[strings.TrimPrefix(name, "zk_")] = n
		}
	}
	if counters["znode_count"] == 0 {
		t.Fatalf("mntr printed %q", text)
	}
	return counters
}
