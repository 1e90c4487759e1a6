package integration

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// A change is an ordinary event in the life of a task.
type change struct {
	name     string
	held     bool // The task is submitted on hold.
	finished bool // The task finishes before the reads begin.
	apply    func(c *steppedCluster, id task.ID)
}

var changes = []change{
	{name: "starts", held: true, apply: func(c *steppedCluster, id task.ID) { c.control(ops.Release, id) }},
	{name: "succeeds", apply: func(c *steppedCluster, _ task.ID) { c.finishAttempts(nil) }},
	{name: "fails and is retried", apply: func(c *steppedCluster, _ task.ID) { c.finishAttempts(errors.New("broken")) }},
	{name: "is cancelled", apply: func(c *steppedCluster, id task.ID) { c.control(ops.Cancel, id) }},
	{name: "succeeds and its worker exits", apply: func(c *steppedCluster, _ task.ID) {
		close(c.drain)
		c.finishAttempts(nil)
		if workers := must(c.queue.Workers(c.t.Context())); len(workers) > 0 {
			c.t.Errorf("the worker has not exited: %+v", workers)
		}
	}},
	{name: "moves to the history", finished: true, apply: func(c *steppedCluster, id task.ID) {
		time.Sleep(2 * retention)
		if _, err := c.queue.Select(c.t.Context(), id); !errors.Is(err, submit.ErrNoTask) { // Select reads only /tasks.
			c.t.Errorf("the task has not moved: %v", err)
		}
	}},
	{name: "is removed", finished: true, apply: func(c *steppedCluster, id task.ID) { c.control(ops.Remove, id) }},
}

const released = "0 waiting finished=false attempts=0 last= counts=<nil>"

// between holds the results that are correct in the middle of a change, by change and by read.
var between = map[string]map[string]string{
	"starts": {"List": released, "All": released, "Monitor": released},

	// The handler has returned its output, and the worker has not reported the attempt yet.
	"succeeds":             {"Peek": `true"ok"`},
	"fails and is retried": {"Peek": `true"ok"`},

	// Steps are removed before their workflow, and a removal interrupts the transfer of files.
	"is removed": {
		"Steps":        "2 steps: 1 deleted finished=false attempts=0 last= counts=<nil>",
		"FindSteps":    "2 steps: 1 deleted finished=false attempts=0 last= counts=<nil>",
		"ElementFiles": submit.ErrFilesIncomplete.Error(),
	},
}

// maxRequests is more than any of the reads sends.
const maxRequests = 100

// Most operations send several requests. If the task changes between any two of them, the operation
// must return what it returns before, during or after the change.
func TestLongReadsDuringChange(t *testing.T) {
	if testing.Short() {
		t.Skip("starts about 700 clusters; not tested: reads that overlap a change")
	}
	one := task.Spec{Handler: "step", Retries: 1, Backoff: task.Backoff{First: task.Duration(time.Millisecond)}}
	many := one
	many.Array = &task.Array{Count: 2}
	workflow := task.Spec{Workflow: &task.Workflow{Plan: []task.Step{{Name: "a", Spec: one}, {Name: "b", Spec: many}}}}
	for kind, spec := range map[string]task.Spec{"task": one, "array": many, "workflow": workflow} {
		for _, change := range changes {
			if spec.Array != nil && change.name == "moves to the history" {
				continue // An array stays in /tasks for the history's whole age limit.
			}
			t.Run(kind+" "+change.name, func(t *testing.T) {
				t.Parallel()
				var before, after map[string]string
				synctest.Test(t, func(t *testing.T) { after, _ = readDuring(t, spec, change, 0, reads) })
				synctest.Test(t, func(t *testing.T) { before, _ = readDuring(t, spec, change, unlimited, reads) })
				for requests, unfinished := 1, reads; len(unfinished) > 0; requests++ {
					if requests > maxRequests {
						t.Fatalf("these reads do not finish: %v", slices.Sorted(maps.Keys(unfinished)))
					}
					var during map[string]string
					synctest.Test(t, func(t *testing.T) { during, unfinished = readDuring(t, spec, change, requests, unfinished) })
					for name, got := range during {
						if strings.HasPrefix(got, unexpected) || got != before[name] && got != after[name] && got != between[change.name][name] {
							t.Errorf("%s, change after %d requests: %q, want %q or %q", name, requests, got, before[name], after[name])
						}
					}
				}
			})
		}
	}
}

// readDuring submits a task to a new cluster and starts the reads. It applies the change when each
// read has sent the given number of requests. It returns the results, and the reads that needed more
// requests.
func readDuring(t *testing.T, spec task.Spec, change change, requests int, reads map[string]read) (results map[string]string, interrupted map[string]read) {
	c := startSteppedCluster(t)
	spec.Held, spec.Key = change.held, taskKey
	id := c.submit(spec)
	if change.finished {
		c.finishAttempts(nil)
	}
	ctx, stopWaiting := context.WithCancel(t.Context())
	resume := make(chan struct{})
	var running sync.WaitGroup
	var mu sync.Mutex // protects the two maps
	results, interrupted = make(map[string]string), make(map[string]read)
	for name, read := range reads {
		q := c.open(requests, func() {
			select {
			case <-resume:
				return
			default:
			}
			mu.Lock()
			interrupted[name] = read
			mu.Unlock()
			<-resume
		})
		running.Go(func() {
			result := summarize(read(ctx, q, id))
			mu.Lock()
			defer mu.Unlock()
			results[name] = result
		})
	}
	synctest.Wait()
	change.apply(c, id)
	close(resume)
	time.Sleep(5 * time.Second)
	stopWaiting()
	running.Wait()
	return results, interrupted
}

// unexpected starts the summary of an error that no read may return.
const unexpected = "unexpected error: "

// summarize formats the result of a read. It reduces an error to the sentinel error that it wraps.
func summarize(value any, err error) string {
	if err == nil {
		return fmt.Sprint(value)
	}
	for _, sentinel := range []error{
		context.Canceled, submit.ErrNoProgress, submit.ErrNoFiles, submit.ErrFilesIncomplete,
		submit.ErrNoTask, submit.ErrNotEnded, submit.ErrNoAttempt, submit.ErrNoArray, submit.ErrNoWorkflow, ops.ErrElementsGone,
	} {
		if errors.Is(err, sentinel) {
			return sentinel.Error()
		}
	}
	if invalid, ok := errors.AsType[ops.InvalidError](err); ok {
		return invalid.Error()
	}
	return unexpected + err.Error()
}
