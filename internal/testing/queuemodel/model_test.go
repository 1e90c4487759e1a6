package queuemodel

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
)

var seeds = flag.Int("seeds", 120, "the number of seeds that TestLongModel runs")

const stepsPerSeed = 16

func TestLongModel(t *testing.T) {
	for seed := range *seeds {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, seed)
				for range stepsPerSeed {
					w.step()
				}
				if !t.Failed() {
					w.checkRecovery()
				}
			})
		})
	}
}

// A job is a piece of work, which any number of runs may attempt. A single task has one element.
type job struct {
	name  string
	spec  task.Spec
	needs []*job    // jobs that must have succeeded before this job starts
	runs  []task.ID // the first run and its retries

	resubmitted bool // a unique job has a second first run, which does not count for the original run

	// The world's mutex protects these fields.
	broken    []bool          // the elements that fail
	succeeded []bool          // the elements that a handler has completed
	running   map[task.ID]int // running elements by run
	hooks     int             // runs of the success hook
}

// missing returns the elements that have never succeeded.
func (j *job) missing() (elements []int) {
	for i, ok := range j.succeeded {
		if !ok {
			elements = append(elements, i)
		}
	}
	return elements
}

// A world is the cluster and the model of one seed.
type world struct {
	*cluster
	t    *testing.T
	ctx  context.Context
	rand *rand.Rand // only for the test's goroutine

	mu    sync.Mutex // protects the fields below against handlers
	jobs  []*job
	trace []string
	began time.Time
}

func newWorld(t *testing.T, seed int) *world {
	ctx, cancel := context.WithTimeout(t.Context(), 12*time.Hour)
	t.Cleanup(cancel)
	w := &world{t: t, ctx: ctx, rand: rand.New(rand.NewPCG(uint64(seed), 0)), began: time.Now()}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log("\n" + strings.Join(w.trace, "\n"))
		}
	})
	w.cluster = startCluster(t, 2+w.rand.IntN(4), map[string]worker.Handler{"work": w.work, "hook": w.hook})
	return w
}

// logf adds a line to the trace.
func (w *world) logf(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.trace = append(w.trace, fmt.Sprintf("%8s ", time.Since(w.began).Round(time.Millisecond))+fmt.Sprintf(format, args...))
}

// violation fails the test, and marks the place in the trace.
func (w *world) violation(format string, args ...any) {
	w.t.Errorf(format, args...)
	w.logf("VIOLATION: "+format, args...)
}

// requireSuccess reports a violation unless all elements of j have succeeded. The "event" parameter
// describes what has claimed so.
func (w *world) requireSuccess(j *job, event string) {
	w.mu.Lock()
	missing := j.missing()
	w.mu.Unlock()
	if len(missing) > 0 {
		w.violation("%s, but the elements %v of %s have never succeeded", event, missing, j.name)
	}
}

// jobOf returns the job whose name is in a task's payload.
func (w *world) jobOf(t worker.Task) *job {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.jobs[slices.IndexFunc(w.jobs, func(j *job) bool { return strconv.Quote(j.name) == string(t.Payload) })]
}

// work is the handler of all jobs. An element takes about a second.
func (w *world) work(ctx context.Context, t worker.Task) ([]byte, error) {
	j := w.jobOf(t)
	for _, needed := range j.needs {
		w.requireSuccess(needed, "a dependent has started")
	}
	defer w.enter(j, t.ID)()
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(time.Second + time.Duration(t.Index)*70*time.Millisecond):
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if j.broken[t.Index] {
		return nil, errors.New("broken")
	}
	j.succeeded[t.Index] = true
	return nil, nil
}

// enter counts a running element, and checks the job's rules against concurrent runs.
func (w *world) enter(j *job, run task.ID) (leave func()) {
	w.mu.Lock()
	j.running[run]++
	runs, elements := len(j.running), 0
	for _, n := range j.running {
		elements += n
	}
	w.mu.Unlock()
	if j.spec.Unique && runs > 1 {
		w.violation("a unique job has %d concurrent runs: %s", runs, j.name)
	}
	if a := j.spec.Array; a != nil && a.Together > 0 && elements > a.Together {
		w.violation("an array exceeds its concurrency limit: %s runs %d elements", j.name, elements)
	}
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if j.running[run]--; j.running[run] == 0 {
			delete(j.running, run)
		}
	}
}

// hook is the handler of all success hooks.
func (w *world) hook(_ context.Context, t worker.Task) ([]byte, error) {
	j := w.jobOf(t)
	w.requireSuccess(j, "a success hook has run")
	w.mu.Lock()
	defer w.mu.Unlock()
	j.hooks++
	return nil, nil
}
