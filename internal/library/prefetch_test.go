package library_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/zktest"
)

const shortRun = time.Millisecond

// A nap is the argument of a task that sleeps.
type nap struct {
	Name string
	For  time.Duration
}

type napTask = *mw.Task[nap, string]

var napping = mw.Define[nap, string]("nap")

func naps(prefix string, n int, d time.Duration) []nap {
	all := make([]nap, n)
	for i := range all {
		all[i] = nap{fmt.Sprint(prefix, i), d}
	}
	return all
}

// A prefetchTest records the starts of naps.
type prefetchTest struct {
	bubble

	mu            sync.Mutex
	starts        map[string]int // by name
	running, peak int
}

func testPrefetching(t *testing.T, test func(p *prefetchTest)) {
	inBubble(t, func(b bubble) { test(newPrefetchTest(b)) })
}

func newPrefetchTest(b bubble) *prefetchTest {
	return &prefetchTest{bubble: b, starts: make(map[string]int)}
}

// returnTime returns how long a task may wait for a slot, plus the time for its reassignment.
func (p *prefetchTest) returnTime() time.Duration {
	if p.api == nil {
		return 300 * time.Millisecond
	}
	return 1050 * time.Millisecond
}

// handle returns the name of the worker's instance.
func (p *prefetchTest) handle(ctx context.Context, n nap) (string, error) {
	p.mu.Lock()
	p.starts[n.Name]++
	p.running++
	p.peak = max(p.peak, p.running)
	p.mu.Unlock()
	select {
	case <-time.After(n.For):
	case <-ctx.Done():
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.running--
	return mw.FromContext(ctx).Worker, ctx.Err()
}

func (p *prefetchTest) startWorker(ctx context.Context, cfg mw.WorkerConfig) {
	cfg.Mux = mw.NewMux()
	napping.Handle(cfg.Mux, p.handle)
	p.runWorker(ctx, cfg)
	synctest.Wait()
}

// warmUp runs short tasks, after which the workers prefetch.
func (p *prefetchTest) warmUp(options ...mw.Option) {
	for _, t := range p.submitAll(naps("warm-up", 60, shortRun), options...) {
		orPanic(t.Wait(p.ctx))
	}
}

func (p *prefetchTest) submitAll(all []nap, options ...mw.Option) []napTask {
	return orPanic(napping.SubmitMany(p.ctx, p.client, all, options...))
}

// prefetchBehind submits tasks to a worker with one slot, and checks that the worker prefetches some of them.
func (p *prefetchTest) prefetchBehind(first nap, rest []nap) (napTask, []napTask) {
	p.Helper()
	tasks := p.submitAll(append([]nap{first}, rest...))
	time.Sleep(20 * time.Millisecond)
	if n := p.assigned(); n < 2 {
		p.Fatalf("%d tasks are assigned, want a running task and prefetched tasks", n)
	}
	return tasks[0], tasks[1:]
}

// assigned returns the number of running and prefetched tasks.
func (p *prefetchTest) assigned() (n int) {
	for _, load := range orPanic(clustertest.Loads(p.ctx, p.session)) {
		n += load
	}
	return n
}

func (p *prefetchTest) startsOf(name string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.starts[name]
}

func (p *prefetchTest) record(t napTask) clustertest.Record {
	return orPanic(clustertest.ReadRecords(p.ctx, p.session, []task.ID{task.ID(t.ID())}))[0]
}

// expectOneRun waits for tasks, and checks that each has one start and one attempt.
func (p *prefetchTest) expectOneRun(tasks ...napTask) {
	p.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, time.Minute)
	defer cancel()
	for _, t := range tasks {
		_, err := t.Wait(ctx)
		name := orPanic(t.Args(p.ctx)).Name
		if r := p.record(t); err != nil || p.startsOf(name) != 1 || len(r.Attempts) != 1 {
			p.Fatalf("%s: %v after %d starts, want one successful run: %v", name, err, p.startsOf(name), r)
		}
	}
}

func TestUrgentTaskOvertakesPrefetchedTasks(t *testing.T) {
	const slow = 30 * time.Millisecond
	tests := []struct {
		name    string
		backlog []nap
		rounds  time.Duration // of prefetched tasks, which can run before the urgent task
	}{
		{name: "short tasks", backlog: naps("short", 400, shortRun), rounds: 1},
		{name: "tasks become slow", backlog: naps("slow", 15, slow), rounds: 1},
		{
			// The worker returns the urgent task too, which then waits behind a second round of prefetched tasks.
			name: "many tasks become slow", backlog: naps("slow", 80, slow), rounds: 2,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			testPrefetching(t, func(p *prefetchTest) {
				p.startWorker(p.ctx, mw.WorkerConfig{Slots: 1})
				p.warmUp()
				p.prefetchBehind(tt.backlog[0], tt.backlog[1:])
				began := time.Now()
				p.expectOneRun(p.submitAll(naps("urgent", 1, 0), mw.Priority(10))...)
				if took, want := time.Since(began), tt.rounds*p.returnTime(); took > want {
					p.Errorf("the urgent task took %v, want at most %v", took, want)
				}
			})
		})
	}
}

func TestConcurrencyLimitHoldsWithPrefetching(t *testing.T) {
	testPrefetching(t, func(p *prefetchTest) {
		orPanic(0, p.admin.SetLimit(p.ctx, "db", task.Limit{Most: 3}))
		for range 2 {
			p.startWorker(p.ctx, mw.WorkerConfig{Slots: 4})
		}
		p.warmUp()
		p.mu.Lock()
		p.peak = 0
		p.mu.Unlock()
		p.expectOneRun(p.submitAll(naps("limited", 60, 2*shortRun), mw.Spec(func(s *task.Spec) { s.Needs = task.Amounts{"db": 1} }))...)
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.peak != 3 {
			p.Errorf("up to %d tasks ran concurrently, want 3", p.peak)
		}
	})
}

// An at-most-once task that waited in a worker would be lost with that worker, without having run.
func TestAtMostOnceTasksAreNotPrefetched(t *testing.T) {
	testPrefetching(t, func(p *prefetchTest) {
		lost, link := p.openThroughProxy()
		p.startWorker(p.ctx, mw.WorkerConfig{Client: lost, Slots: 1})
		p.warmUp()
		p.warmUp(mw.AtMostOnce())
		tasks := p.submitAll(append([]nap{{"long", time.Hour}}, naps("short", 10, shortRun)...), mw.AtMostOnce())
		time.Sleep(20 * time.Millisecond)
		link.SetMode(zktest.Silence)
		defer link.SetMode(zktest.Pass)
		p.startWorker(p.ctx, mw.WorkerConfig{Slots: 1})
		p.expectOneRun(tasks[1:]...)
		_, err := tasks[0].Wait(p.ctx)
		if _, hasEnded := errors.AsType[*mw.TaskError](err); !hasEnded || p.startsOf("long") != 1 {
			p.Errorf("the lost worker's task: %v after %d starts, want a failure after one start", err, p.startsOf("long"))
		}
	})
}

func TestShutdownReturnsPrefetchedTasks(t *testing.T) {
	testPrefetching(t, func(p *prefetchTest) {
		ctx, stop := context.WithCancel(p.ctx)
		defer stop()
		p.startWorker(ctx, mw.WorkerConfig{Slots: 1})
		p.warmUp()
		finished := p.submitAll(naps("finished", 5, shortRun))
		running, prefetched := p.prefetchBehind(nap{"running", 100 * time.Millisecond}, naps("prefetched", 10, shortRun))
		stop()
		p.wg.Wait()
		for _, t := range append(finished, running) {
			if r := p.record(t); r.Status != task.StatusDone {
				p.Errorf("got %v after the shutdown, want done", r)
			}
		}
		for i, t := range prefetched {
			if r, starts := p.record(t), p.startsOf(fmt.Sprint("prefetched", i)); len(r.Attempts)+starts > 0 {
				p.Errorf("got %v and %d starts after the shutdown, want no attempt", r, starts)
			}
		}
		p.startWorker(p.ctx, mw.WorkerConfig{Slots: 1})
		p.expectOneRun(slices.Concat(finished, prefetched, []napTask{running})...)
	})
}

func TestCancelledPrefetchedTaskNeverStarts(t *testing.T) {
	testPrefetching(t, func(p *prefetchTest) {
		p.startWorker(p.ctx, mw.WorkerConfig{Slots: 1})
		p.warmUp()
		// The slot becomes free before the worker would return the tasks.
		_, prefetched := p.prefetchBehind(nap{"running", 100 * time.Millisecond}, naps("prefetched", 5, shortRun))
		orPanic(0, prefetched[0].Cancel(p.ctx))
		p.expectOneRun(prefetched[1:]...)
		if r, starts := p.record(prefetched[0]), p.startsOf("prefetched0"); r.Status != task.StatusCancelled || starts > 0 {
			p.Errorf("got %v and %d starts, want a cancelled task without a start", r, starts)
		}
	})
}

func TestTasksBehindALongTaskMoveToAnotherWorker(t *testing.T) {
	testPrefetching(t, func(p *prefetchTest) {
		p.startWorker(p.ctx, mw.WorkerConfig{Slots: 1})
		p.warmUp()
		began := time.Now()
		long, prefetched := p.prefetchBehind(nap{"long", 10 * time.Second}, naps("prefetched", 10, shortRun))
		p.startWorker(p.ctx, mw.WorkerConfig{Slots: 10})
		p.expectOneRun(prefetched...)
		if took := time.Since(began); took > p.returnTime() {
			p.Errorf("the prefetched tasks took %v, want at most %v", took, p.returnTime())
		}
		p.expectOneRun(long)
	})
}

func TestTasksBehindABrieflySlowTaskStayInOrder(t *testing.T) {
	withTokens(t, func(b bubble) {
		p := newPrefetchTest(b)
		p.startWorker(p.ctx, mw.WorkerConfig{Slots: 1})
		p.warmUp()
		slow, rest := p.prefetchBehind(nap{"slow", 300 * time.Millisecond}, naps("short", 200, shortRun))
		p.expectOneRun(slow)
		p.expectOneRun(rest...)
		const firstFar = 10 // The master can swap tasks that it assigns at the same time.
		next := p.record(rest[0]).Attempts[0].Started
		for _, later := range rest[firstFar:] {
			if p.record(later).Attempts[0].Started.Before(next) {
				p.Fatalf("%s overtook %s, which was next", later.ID(), rest[0].ID())
			}
		}
	})
}

// Some elements are slow, so the workers return the elements behind them.
func TestEachPrefetchedElementRunsOnce(t *testing.T) {
	testPrefetching(t, func(p *prefetchTest) {
		for range 2 {
			p.startWorker(p.ctx, mw.WorkerConfig{Slots: 1})
		}
		p.warmUp()
		elements := naps("element", 400, shortRun)
		elements[100].For, elements[250].For = 2*time.Second, 2*time.Second
		results := 0
		for _, err := range orPanic(napping.SubmitArray(p.ctx, p.client, elements)).Results(p.ctx) {
			orPanic(0, err)
			results++
		}
		if results != len(elements) {
			p.Errorf("got %d results, want %d", results, len(elements))
		}
		for _, e := range elements {
			if starts := p.startsOf(e.Name); starts != 1 {
				p.Errorf("%s has %d starts, want 1", e.Name, starts)
			}
		}
	})
}

// The master does not know when a prefetched job starts, so it depends on the worker to report an overdue job.
func TestHandlerThatIgnoresItsTimeoutIsTimedOut(t *testing.T) {
	withTokens(t, func(b bubble) {
		mux, release := mw.NewMux(), make(chan struct{})
		defer close(release)
		napping.Handle(mux, func(_ context.Context, n nap) (string, error) {
			if time.Sleep(n.For); n.Name == "stuck" {
				<-release
			}
			return "", nil
		})
		p, timeout := newPrefetchTest(b), mw.Timeout(time.Second)
		p.runWorker(p.ctx, mw.WorkerConfig{Mux: mux, Slots: 1})
		p.warmUp(timeout)
		tasks := p.submitAll([]nap{{"first", 100 * time.Millisecond}, {"stuck", 0}}, timeout)
		ctx, cancel := context.WithTimeout(p.ctx, 2*time.Minute)
		defer cancel()
		_, err := tasks[1].Wait(ctx)
		if failed, ok := errors.AsType[*mw.TaskError](err); !ok || failed.Status != mw.TimedOut {
			p.Errorf("got %v, want a timeout", err)
		}
	})
}

func TestSteadyLoadKeepsItsConnections(t *testing.T) {
	withTokens(t, func(b bubble) {
		const callers, calls, maxDials = 32, 25, 20
		var dials atomic.Int32
		b.client = b.open(func(ctx context.Context, network, addr string) (net.Conn, error) {
			dials.Add(1)
			return b.api.Dial(ctx, network, addr)
		})
		p := newPrefetchTest(b)
		p.startWorker(p.ctx, mw.WorkerConfig{Slots: 10})
		var wg sync.WaitGroup
		for range callers {
			wg.Go(func() {
				for range calls {
					orPanic(orPanic(napping.Submit(p.ctx, p.client, nap{For: shortRun})).Wait(p.ctx))
				}
			})
		}
		wg.Wait()
		if n := dials.Load(); n > maxDials {
			p.Errorf("the client and the worker opened %d connections for %d tasks, want at most %d", n, callers*calls, maxDials)
		}
	})
}
