package clustertest_test

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/submit"
)

var floodMemory = flag.Int("floods.memory", 512, "the memory of each server in TestLongFloods, in MiB")

const (
	floodSteps     = 40
	floodValueSize = 3600 // small enough for the servers to hold it
	floodItemSize  = 32 << 10
	floodItems     = 24
	floodLoopSteps = 2000
)

var (
	floodPlain   = mw.Define[string, mw.None]("plain")
	floodJournal = mw.Define[int, mw.None]("journal", mw.Durable()) // records that many steps, and waits for a message
	floodLoop    = mw.Define[int, mw.None]("loop", mw.Durable())    // waits for a message, and then records that many small steps
	floodStream  = mw.Define[string, mw.None]("stream")
)

// Each flood tries to store more than the servers' memory. The floods share a cluster, so that each also meets what the
// earlier floods have left behind. The test takes many minutes, so only "make nightly" runs it.
func TestLongFloods(t *testing.T) {
	f := startFloodCluster(t)
	for _, flood := range []struct {
		name string
		run  func(*floodCluster, *testing.T)
	}{
		{"large tasks", (*floodCluster).floodWithLargeTasks},
		{"small tasks", (*floodCluster).floodWithSmallTasks},
		{"streams", (*floodCluster).floodWithStreams},
		{"streams on full servers", (*floodCluster).floodFullServersWithStreams},
		{"messages", (*floodCluster).floodWithMessages},
		{"journals", (*floodCluster).floodWithJournals},
		{"started functions", (*floodCluster).floodWithStartedFunctions},
		{"keys", (*floodCluster).floodWithKeys},
	} {
		hasPassed := t.Run(flood.name, func(t *testing.T) {
			defer f.checkServers(t)
			f.awaitCleanup(t)
			flood.run(f, t)
			f.awaitRoom(t)
		})
		if !hasPassed {
			return
		}
	}
}

type floodCluster struct {
	*tokenCluster
	clients []*mw.Client // one for each master
	workers *mw.Client
	log     *slog.Logger // of the next worker; nil selects the default

	progress           atomic.Int64 // grows with everything that a handler does
	accepted, finished atomic.Int64 // tasks
	paused             atomic.Int64 // suspensions for the memory budget
}

func startFloodCluster(t *testing.T) *floodCluster {
	f := &floodCluster{tokenCluster: startTokenCluster(t, fmt.Sprintf("GOMEMLIMIT=%dMiB", *floodMemory*3/4))}
	for n := range f.urls {
		f.clients = append(f.clients, f.open(t, n, "--owner", "shop", fmt.Sprint("shop", n)))
	}
	f.workers = f.open(t, 0, "--role", "worker", "workers")
	return f
}

// randomText returns n bytes that do not compress well.
func randomText(n int) string {
	data := make([]byte, n*3/4)
	rand.Read(data)
	return base64.RawURLEncoding.EncodeToString(data)
}

// startWorker runs a worker until the test ends.
func (f *floodCluster) startWorker(t *testing.T) { f.startWorkerWith(t, 64) }

func (f *floodCluster) startWorkerWith(t *testing.T, slots int) {
	finish := func(err error) error {
		if f.progress.Add(1); err == nil {
			f.finished.Add(1)
		}
		return err
	}
	mux := mw.NewMux()
	floodPlain.Do(mux, func(context.Context, string) error { return finish(nil) })
	floodStream.Do(mux, func(ctx context.Context, _ string) (err error) {
		for range floodItems {
			err = errors.Join(err, mw.Emit(ctx, randomText(floodItemSize)))
		}
		return finish(err)
	})
	floodJournal.Do(mux, func(ctx context.Context, steps int) error {
		for n := range steps {
			_, err := mw.Step(ctx, fmt.Sprint("turn-", n), func(context.Context) (string, error) {
				f.progress.Add(1)
				return randomText(floodValueSize), nil
			})
			if err != nil {
				return err
			}
		}
		_, err := mw.Receive[bool](ctx, "last", mw.Forever)
		return finish(err)
	})
	floodLoop.Do(mux, func(ctx context.Context, steps int) error {
		_, err := mw.Receive[bool](ctx, "last", mw.Forever)
		for n := 0; n < steps && err == nil; n++ {
			_, err = mw.Step(ctx, "turn", func(context.Context) (int64, error) { return f.progress.Add(1), nil })
		}
		if err != nil && strings.Contains(err.Error(), "memory budget") {
			f.paused.Add(1)
		}
		return finish(err)
	})
	var running sync.WaitGroup
	log := f.log
	running.Go(func() {
		_ = mw.NewWorker(mw.WorkerConfig{Client: f.workers, Mux: mux, Slots: slots, Log: log}).Run(t.Context())
	})
	t.Cleanup(running.Wait)
}

// untilRefused repeats a request through every master, until each has refused it because the cluster is full.
func (f *floodCluster) untilRefused(t *testing.T, request func(*mw.Client) error) {
	refusals := make([]error, 2*len(f.clients))
	var senders sync.WaitGroup
	for i := range refusals {
		senders.Go(func() {
			for refusals[i] == nil {
				refusals[i] = errors.Join(request(f.clients[i%len(f.clients)]), f.exceededMemory())
			}
		})
	}
	senders.Wait()
	for _, err := range refusals {
		if !errors.Is(err, submit.ErrFull) {
			t.Fatalf("the flood has ended with %v, want ErrFull", err)
		}
	}
	t.Logf("with %d unfinished tasks: %v", f.accepted.Load()-f.finished.Load(), refusals[0])
}

// submitCounted submits n tasks, and returns the IDs of those that the cluster has accepted.
func submitCounted[A any](t *testing.T, f *floodCluster, c *mw.Client, kind *mw.Kind[A, mw.None], n int, args func() A, options ...mw.Option) (ids []string, _ error) {
	all := make([]A, n)
	for i := range all {
		all[i] = args()
	}
	tasks, err := kind.SubmitMany(t.Context(), c, all, options...)
	for _, task := range tasks {
		if task != nil {
			ids = append(ids, task.ID())
		}
	}
	f.accepted.Add(int64(len(ids)))
	return ids, err
}

func (f *floodCluster) submitPlain(t *testing.T, c *mw.Client, n, size int, options ...mw.Option) error {
	_, err := submitCounted(t, f, c, floodPlain, n, func() string { return randomText(size) }, options...)
	return err
}

func (f *floodCluster) floodWithLargeTasks(t *testing.T) {
	f.untilRefused(t, func(c *mw.Client) error { return f.submitPlain(t, c, 50, 60_000) })
	f.startWorker(t)
}

func (f *floodCluster) floodWithSmallTasks(t *testing.T) {
	f.untilRefused(t, func(c *mw.Client) error { return f.submitPlain(t, c, 500, 8) })
	f.startWorker(t)
}

// Only the records of finished tasks can fill the cluster, because each sender waits for its previous tasks.
func (f *floodCluster) floodWithKeys(t *testing.T) {
	f.startWorker(t)
	f.untilRefused(t, func(c *mw.Client) error {
		if err := f.awaitProgress(t, func() bool { return f.accepted.Load()-f.finished.Load() < 2000 }); err != nil {
			return err
		}
		return f.submitPlain(t, c, 200, 8, mw.Key(randomText(200)))
	})
}

// Emitting never fails. The reader receives a gap that names the memory budget.
func (f *floodCluster) floodWithStreams(t *testing.T) {
	first := must(floodStream.Submit(t.Context(), f.clients[0], ""))(t)
	f.accepted.Add(1)
	f.startWorker(t)
	must(first.Wait(t.Context()))(t)
	must(submitCounted(t, f, f.clients[0], floodStream, *floodMemory<<20/(floodItems*floodItemSize), func() string { return "" }))(t)
	f.awaitFinished(t)
	for item, err := range first.Stream(t.Context(), "") {
		if check(t, err); item.Gap && item.Cause == "memory" {
			return
		}
	}
	t.Error("the oldest stream has no gap with the cause memory")
}

// The master makes room for streams by deleting their oldest items. It cannot delete another application's znodes, so
// the producers are then refused.
func (f *floodCluster) floodFullServersWithStreams(t *testing.T) {
	const znodeBytes = 500_000
	must(submitCounted(t, f, f.clients[0], floodStream, 100, func() string { return "" }))(t)
	s := must(coordinator.Connect(t.Context(), coordinator.Config{Servers: strings.Split(f.Servers(), ",")}))(t)
	defer s.Close()
	size := f.memoryUsage(t).Budget * 114 / 100
	for range size / znodeBytes {
		path := must(s.Create(t.Context(), "/other-", make([]byte, znodeBytes), coordinator.Sequential))(t)
		defer func() { check(t, s.Delete(t.Context(), path, coordinator.AnyVersion)) }()
	}
	check(t, f.awaitProgress(t, func() bool { return f.memoryUsage(t).Used >= size-znodeBytes }))

	log := must(os.Create(filepath.Join(t.TempDir(), "log")))(t)
	t.Cleanup(func() { log.Close(); f.log = nil })
	f.log = slog.New(slog.NewTextHandler(log, nil))
	f.startWorker(t)
	f.awaitFinished(t)
	const refusal = "the servers' memory budget is full, so emitted items are dropped"
	if f.awaitProgress(t, func() bool { return strings.Contains(string(must(os.ReadFile(log.Name()))(t)), refusal) }) != nil {
		t.Errorf("the worker has not logged %q", refusal)
	}
}

func (f *floodCluster) floodWithMessages(t *testing.T) {
	ids := must(submitCounted(t, f, f.clients[0], floodJournal, 2**floodMemory, func() int { return 0 }))(t)
	f.startWorker(t)
	var turn atomic.Int64
	f.untilRefused(t, func(c *mw.Client) error {
		return c.Send(t.Context(), ids[int(turn.Add(1))%len(ids)], "unread", randomText(floodValueSize), "")
	})
	f.sendLast(t, ids)
}

// The cluster accepts the functions while their journals are empty. Together, the journals would exceed its memory.
func (f *floodCluster) floodWithJournals(t *testing.T) {
	ids := must(submitCounted(t, f, f.clients[0], floodJournal, *floodMemory<<20/(floodSteps*floodValueSize), func() int { return floodSteps }))(t)
	f.startWorker(t)
	f.awaitRefusal(t)
	f.sendLast(t, ids)
}

// All functions start before their journals grow, and then run concurrently. Their steps need twice the budget.
func (f *floodCluster) floodWithStartedFunctions(t *testing.T) {
	const stepBytes = 450
	n := *floodMemory << 20 * 3 / 8 / (floodLoopSteps * stepBytes)
	ids := must(submitCounted(t, f, f.clients[0], floodLoop, n, func() int { return floodLoopSteps }))(t)
	f.startWorkerWith(t, n)
	f.sendLast(t, ids)
	f.awaitRefusal(t)
	check(t, f.awaitProgress(t, func() bool { return f.paused.Load() > 0 }))
}

func (f *floodCluster) awaitRefusal(t *testing.T) {
	check(t, f.awaitProgress(t, func() bool {
		err := f.submitPlain(t, f.clients[0], 1, 8)
		if err != nil && !errors.Is(err, submit.ErrFull) {
			t.Fatal(err)
		}
		return err != nil
	}))
}

// sendLast sends the message that each function needs to finish. The cluster must accept it, although it is full.
func (f *floodCluster) sendLast(t *testing.T, ids []string) {
	var senders errgroup.Group
	senders.SetLimit(8)
	for i, id := range ids {
		senders.Go(func() error { return f.clients[i%len(f.clients)].Send(t.Context(), id, "last", true, "") })
	}
	check(t, senders.Wait())
}

// awaitProgress waits for a condition, as long as the handlers make progress.
func (f *floodCluster) awaitProgress(t *testing.T, holds func() bool) error {
	const patience = 90 * time.Second
	for seen, since := f.progress.Load(), time.Now(); !holds(); {
		if now := f.progress.Load(); now != seen {
			seen, since = now, time.Now()
		}
		if time.Since(since) > patience {
			return fmt.Errorf("no progress for %s, with %d unfinished tasks", patience, f.accepted.Load()-f.finished.Load())
		}
		if err := errors.Join(f.exceededMemory(), async.Sleep(t.Context(), 100*time.Millisecond)); err != nil {
			return err
		}
	}
	return nil
}

func (f *floodCluster) awaitFinished(t *testing.T) {
	check(t, f.awaitProgress(t, func() bool { return f.finished.Load() >= f.accepted.Load() }))
}

// awaitRoom waits until the accepted work has finished, and the cluster accepts a task again.
func (f *floodCluster) awaitRoom(t *testing.T) {
	f.awaitFinished(t)
	var refusal error
	if f.awaitProgress(t, func() bool { refusal = f.submitPlain(t, f.clients[1], 1, 8); return refusal == nil }) != nil {
		t.Fatalf("after the flood: %v", refusal)
	}
	f.awaitFinished(t)
	if failed := runMW(t, f.Cluster, "ps", "--state", "failed", "-o", "id"); failed != "" {
		t.Errorf("these tasks have failed: %.200s", failed)
	}
}

// awaitCleanup waits until the master has deleted most of the previous flood. The cluster accepts a single task
// long before that.
func (f *floodCluster) awaitCleanup(t *testing.T) {
	var usage limits.MemoryUsage
	if f.awaitProgress(t, func() bool { usage = f.memoryUsage(t); return usage.Used < usage.Budget*3/4 }) != nil {
		t.Fatalf("the servers still hold %v", usage)
	}
}

func (f *floodCluster) memoryUsage(t *testing.T) limits.MemoryUsage {
	var status struct{ Memory limits.MemoryUsage }
	check(t, json.Unmarshal([]byte(runMW(t, f.Cluster, "status", "-o", "json")), &status))
	return status.Memory
}

// peakMemory returns the highest resident memory that a server has had, in MiB.
func (f *floodCluster) peakMemory() (peak int, _ error) {
	for _, server := range f.Members() {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", server.PID()))
		_, value, _ := strings.Cut(string(status), "VmHWM:")
		var kB int
		if _, err := fmt.Sscan(value, &kB); err != nil {
			return 0, fmt.Errorf("%s has exited: see %s", server.Name, server.Log)
		}
		peak = max(peak, kB>>10)
	}
	return peak, nil
}

func (f *floodCluster) exceededMemory() error {
	peak, err := f.peakMemory()
	if err == nil && peak > *floodMemory {
		return fmt.Errorf("a server has used %d MiB, but has only %d MiB", peak, *floodMemory)
	}
	return err
}

func (f *floodCluster) checkServers(t *testing.T) {
	check(t, f.exceededMemory())
	t.Logf("after %d tasks, the servers' peak is %d MiB", f.accepted.Load(), must(f.peakMemory())(t))
}
