package local_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/mwqueue/mw/worker"
	"github.com/mwqueue/mw/zkserver/zktest"
)

var (
	arraySeeds = flag.Int("arrays.seeds", 2, "number of arrays that TestArraysSurviveCrashes runs")
	arraySeed  = flag.Uint64("arrays.seed", 1, "seed of the first array")
)

// Masters and workers crash at random times while a randomly configured array runs. Every element
// must reach its expected state, and no assignment may be left behind.
func TestArraysSurviveCrashes(t *testing.T) {
	for seed := *arraySeed; seed < *arraySeed+uint64(*arraySeeds); seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { newArrayCrashRun(t, seed).run() })
		})
	}
}

// An arrayCrashRun is one array and the crashing processes that run it.
type arrayCrashRun struct {
	*scenario
	rng  *rand.Rand // used only by the test's goroutine
	spec task.Spec

	mu  sync.Mutex  // protects the fields below
	ran map[int]int // the number of starts per element number
}

func newArrayCrashRun(t *testing.T, seed uint64) *arrayCrashRun {
	u := &arrayCrashRun{
		scenario: &scenario{t: t, server: zktest.NewServer(t, zktest.InMemory), writes: make(map[string]bool)},
		rng:      rand.New(rand.NewPCG(seed, 0)), ran: make(map[int]int),
	}
	maybe := func() bool { return u.rng.IntN(3) == 0 }
	u.spec = task.Spec{Handler: "element", Array: &task.Array{Count: 1 + u.rng.IntN(3000), First: u.rng.IntN(2) * 10, Step: 1 + u.rng.IntN(2)}}
	if maybe() {
		u.spec.AtMostOnce = true
	} else {
		u.spec.Retries = u.rng.IntN(4)
	}
	if maybe() {
		u.spec.Array.Together = 1 + u.rng.IntN(4)
	}
	if maybe() {
		u.spec.Timeout = task.Duration(2 * time.Second)
	}
	return u
}

// crashRandomly wraps a process's run function, so that the process crashes at a random time after
// each start.
func (u *arrayCrashRun) crashRandomly(seed uint64, run func(context.Context, coordinator.Config, func()) error) func(context.Context, coordinator.Config, func()) error {
	rng := rand.New(rand.NewPCG(seed, 1))
	return func(ctx context.Context, at coordinator.Config, exit func()) error {
		defer time.AfterFunc(time.Duration(1+rng.IntN(40_000))*time.Millisecond, exit).Stop()
		return run(ctx, at, exit)
	}
}

func (u *arrayCrashRun) run() {
	ctx, shutdown := context.WithCancel(u.t.Context())
	for range 2 {
		u.keepRunning(ctx, "master", u.crashRandomly(u.rng.Uint64(), runMaster))
	}
	dir := u.t.TempDir()
	for _, name := range []string{"w1", "w2", "w3"} {
		u.keepRunning(ctx, "worker", u.crashRandomly(u.rng.Uint64(), func(ctx context.Context, at coordinator.Config, _ func()) error {
			w, err := worker.New(worker.Config{
				Coordinator: at, Listener: zktest.NewListener(), Name: name, Dir: filepath.Join(dir, name), Slots: 2,
				Handlers: map[string]worker.Handler{"element": u.element},
			})
			if err != nil {
				return err
			}
			return w.Run(ctx, nil)
		}))
	}
	u.client(ctx, "an array", u.submitAndCheck)
	shutdown()
	u.wg.Wait()
	time.Sleep(2 * time.Second) // the ZooKeeper client library needs this long to close a disconnected session
}

// element is the array's handler. Depending on its number, an element takes milliseconds or a
// second, and it succeeds, fails once or always fails.
func (u *arrayCrashRun) element(ctx context.Context, t worker.Task) ([]byte, error) {
	u.mu.Lock()
	u.ran[t.Index]++
	u.mu.Unlock()
	takes := time.Duration(t.Index%7) * time.Millisecond
	if t.Index%101 == 5 {
		takes = time.Second
	}
	select {
	case <-time.After(takes):
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if t.Index%17 == 3 || t.Index%13 == 4 && t.Attempt == 1 {
		return nil, errors.New("no")
	}
	return nil, nil
}

func (u *arrayCrashRun) submitAndCheck(ctx context.Context, _ *scenario, c *submit.Client) error {
	began := time.Now()
	a, err := c.SubmitArray(ctx, u.spec, submit.Elements{})
	if err != nil {
		return err
	}
	var cancelled array.Range
	if u.rng.IntN(2) == 0 {
		time.Sleep(time.Duration(u.rng.IntN(5000)) * time.Millisecond)
		cancelled.First = u.rng.IntN(u.spec.Array.Count)
		cancelled.Last = min(cancelled.First+u.rng.IntN(100), u.spec.Array.Count-1)
		if err := a.CancelElements(ctx, cancelled); err != nil && !errors.Is(err, submit.ErrFinal) {
			return fmt.Errorf("cancel %v: %w", cancelled, err)
		}
	} else {
		cancelled = array.Range{First: -1, Last: -1}
	}
	r, err := a.Wait(ctx)
	if err != nil {
		return err
	}
	progress, err := a.Progress(ctx)
	if err != nil {
		return err
	}
	u.t.Logf("%s in %v: %s, %+v, cancelled %v", u.spec.Encode(), time.Since(began), r.Status, progress.Counts(), cancelled)
	u.checkElements(progress, cancelled)
	time.Sleep(time.Minute) // let the master clean up after dead workers
	return u.checkNoAssignments(ctx, a.ID())
}

// checkElements fails the test if an element has the wrong outcome, or ran too often or not at all.
func (u *arrayCrashRun) checkElements(progress *array.Progress, cancelled array.Range) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for i := range u.spec.Array.Count {
		n, l := u.spec.Array.Number(i), progress.At(i)
		want := array.Done
		if n%17 == 3 || n%13 == 4 && u.spec.Retries == 0 {
			want = array.Failed
		}
		isCancelled := l == array.Cancelled && cancelled.First <= i && i <= cancelled.Last
		isLost := l == array.Lost && u.spec.AtMostOnce
		switch {
		case l != want && !isCancelled && !isLost:
			u.t.Errorf("element %d, number %d, is %q, want %q", i, n, l, want)
		case u.ran[n] == 0 && !isCancelled && !isLost:
			u.t.Errorf("element %d has never run", i)
		case u.ran[n] > 1 && u.spec.AtMostOnce:
			u.t.Errorf("element %d ran %d times", i, u.ran[n])
		}
	}
}

// checkNoAssignments fails the test if a worker still has an assignment or a report for the array.
func (u *arrayCrashRun) checkNoAssignments(ctx context.Context, id task.ID) error {
	s, err := coordinator.Connect(ctx, u.coordinator(u.server.Dial))
	if err != nil {
		return err
	}
	defer s.Close()
	instances, _, err := s.Children(ctx, task.AssignPath)
	for _, instance := range instances {
		names, _, err := s.Children(ctx, task.AssignmentsPath(instance))
		if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
			return err
		}
		for _, name := range names {
			if strings.HasPrefix(name, string(id)) {
				u.t.Errorf("%s still has %s", instance, name)
			}
		}
	}
	return err
}
