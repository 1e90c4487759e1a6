package ops_test

import (
	"context"
	"errors"
	"fmt"
	"io"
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

// A read performs one operation on a task, and summarizes the part of the result that must be
// consistent.
type read func(ctx context.Context, q ops.Queue, id task.ID) (any, error)

func describeTask(t ops.Task) string {
	return fmt.Sprint(t.ID.Short(), " finished=", !t.Ended.IsZero(), " attempts=", t.Attempts, " ")
}

func describeTasks(tasks []ops.Task, id task.ID) (s string) {
	for _, t := range tasks {
		if t.ID == id {
			s += describeTask(t)
		}
	}
	return s
}

// selecting returns a read that selects all elements of an array and then calls f.
func selecting(f func(ctx context.Context, q ops.Queue, s ops.Selection) (any, error)) read {
	return func(ctx context.Context, q ops.Queue, id task.ID) (any, error) {
		s, err := q.Select(ctx, id)
		if err != nil {
			return nil, err
		}
		return f(ctx, q, s)
	}
}

var reads = map[string]read{
	"List": func(ctx context.Context, q ops.Queue, id task.ID) (any, error) {
		l, err := q.List(ctx, submit.Query{})
		return describeTasks(l.Tasks, id), err
	},
	"Lookup": func(ctx context.Context, q ops.Queue, id task.ID) (any, error) {
		tasks, err := q.Lookup(ctx, []task.ID{id})
		return describeTasks(tasks, id), err
	},
	"Describe": func(ctx context.Context, q ops.Queue, id task.ID) (any, error) {
		d, err := q.Describe(ctx, id, ops.Lookups{Retry: true, Pending: true})
		if d.Current != nil {
			return fmt.Sprint(describeTask(d.Task), len(d.Runs), " running ", d.Current.Number), err
		}
		return fmt.Sprint(describeTask(d.Task), len(d.Runs)), err
	},
	"Outcome": func(ctx context.Context, q ops.Queue, id task.ID) (any, error) {
		o, err := q.Outcome(ctx, id)
		return o.Status, err
	},
	"Explain": func(ctx context.Context, q ops.Queue, id task.ID) (any, error) {
		_, err := q.Explain(ctx, id)
		return nil, err
	},
	"PendingReason": func(ctx context.Context, q ops.Queue, id task.ID) (any, error) {
		_, err := q.PendingReason(ctx, id)
		return nil, err
	},
	"Running": func(ctx context.Context, q ops.Queue, id task.ID) (any, error) {
		_, err := q.Running(ctx, []task.ID{id})
		return nil, err
	},
	"Result": func(ctx context.Context, q ops.Queue, id task.ID) (any, error) {
		r, err := q.Result(ctx, ops.Ref{ID: id})
		return fmt.Sprint(r.Status, r.Attempts, r.Last.Outcome), err
	},
	"ResultValue": func(ctx context.Context, q ops.Queue, id task.ID) (any, error) {
		value, err := q.ResultValue(ctx, id)
		return string(value), err
	},
	"Progress": func(ctx context.Context, q ops.Queue, id task.ID) (any, error) {
		_, err := q.Progress(ctx, ops.Ref{ID: id})
		if errors.Is(err, submit.ErrNoProgress) {
			err = nil
		}
		return nil, err
	},
	"Peek": func(ctx context.Context, q ops.Queue, id task.ID) (any, error) {
		_, err := q.Peek(ctx, id, submit.Stdout, io.Discard)
		return nil, err
	},
	"AttemptOutput": func(ctx context.Context, q ops.Queue, id task.ID) (any, error) {
		var out strings.Builder
		err := q.AttemptOutput(ctx, id, 1, submit.Stdout, &out)
		return out.String(), err
	},
	"Steps": func(ctx context.Context, q ops.Queue, id task.ID) (any, error) {
		steps, err := q.Steps(ctx, id)
		return len(steps), err
	},
	"Elements": selecting(func(ctx context.Context, q ops.Queue, s ops.Selection) (any, error) {
		l, err := q.Elements(ctx, s)
		return len(l.Elements), err
	}),
	"ElementCounts": selecting(func(ctx context.Context, q ops.Queue, s ops.Selection) (any, error) {
		c, err := q.ElementCounts(ctx, s)
		return fmt.Sprint(c.Left, c.Done, c.Failed, c.Cancelled), err
	}),
	"ElementResults": selecting(func(ctx context.Context, q ops.Queue, s ops.Selection) (any, error) {
		n := 0
		err := q.ElementResults(ctx, s, func(ops.ElementResult) error { n++; return nil })
		return n, err
	}),
	"ElementFailures": func(ctx context.Context, q ops.Queue, id task.ID) (any, error) {
		_, err := q.ElementFailures(ctx, id)
		return nil, err
	},
	"Monitor": func(ctx context.Context, q ops.Queue, _ task.ID) (any, error) {
		_, err := q.Monitor()(ctx)
		return nil, err
	},
	"Workers": func(ctx context.Context, q ops.Queue, _ task.ID) (any, error) {
		_, err := q.Workers(ctx)
		return nil, err
	},
	"Queues": func(ctx context.Context, q ops.Queue, _ task.ID) (any, error) {
		_, _, err := q.Queues(ctx)
		return nil, err
	},
}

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

// maxRequests is more than any of the reads sends.
const maxRequests = 100

// Most operations send several requests. If the task changes between any two of them, the operation
// must return what it returns before the change or after the change.
func TestLongReadsDuringChange(t *testing.T) {
	one := task.Spec{Handler: "step", Retries: 1, Backoff: task.Backoff{First: task.Duration(time.Millisecond)}}
	array := one
	array.Array = &task.Array{Count: 2}
	workflow := task.Spec{Workflow: &task.Workflow{Plan: []task.Step{{Name: "a", Spec: one}, {Name: "b", Spec: array}}}}
	for kind, spec := range map[string]task.Spec{"task": one, "array": array, "workflow": workflow} {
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
						if strings.HasPrefix(got, unexpected) || got != before[name] && got != after[name] {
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
	spec.Held = change.held
	id := c.submit(spec)
	if change.finished {
		c.finishAttempts(nil)
	}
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
			result := summarize(read(t.Context(), q, id))
			mu.Lock()
			defer mu.Unlock()
			results[name] = result
		})
	}
	synctest.Wait()
	change.apply(c, id)
	close(resume)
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
	for _, sentinel := range []error{submit.ErrNoTask, submit.ErrNotEnded, submit.ErrNoAttempt, submit.ErrNoArray, submit.ErrNoWorkflow, ops.ErrElementsGone} {
		if errors.Is(err, sentinel) {
			return sentinel.Error()
		}
	}
	if invalid, ok := errors.AsType[ops.InvalidError](err); ok {
		return invalid.Error()
	}
	return unexpected + err.Error()
}
