package integration

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func TestConcurrentManualRunsStartOnce(t *testing.T) {
	t.Parallel()
	ctx, q, _ := startQueue(t)
	must(q.PutSchedule(ctx, "s", task.Schedule{Cron: "@yearly", Overlap: task.OverlapSkip, Spec: `{"handler":"work","held":true}`}))
	var started atomic.Int32
	var clients sync.WaitGroup
	for range 6 {
		clients.Go(func() {
			_, err := q.RunSchedule(ctx, "s", nil)
			if _, refused := errors.AsType[*submit.RunningError](err); err == nil {
				started.Add(1)
			} else if !refused {
				t.Error(err)
			}
		})
	}
	if clients.Wait(); started.Load() != 1 {
		t.Errorf("%d runs were submitted, want 1", started.Load())
	}
}

// Each round makes a regular run due while a manual run and a retry are submitted. The runs never finish.
func TestRegularRunsExcludeManualRunsAndRetries(t *testing.T) {
	t.Parallel()
	ctx, q, _ := startQueue(t)
	c := ops.Unwrap(q.(ops.Direct))
	for round := range 10 {
		name := string(rune('a' + round))
		must(q.PutSchedule(ctx, name, task.Schedule{Cron: "@yearly", Overlap: task.OverlapSkip, Spec: `{"handler":"work","held":true}`}))
		retry, past := task.Spec{Handler: "work", Held: true, Name: name, Schedule: name}, time.Now().AddDate(-1, 0, -1)
		var clients sync.WaitGroup
		clients.Go(func() { _, _ = c.RunSchedule(ctx, name) })
		clients.Go(func() { _, _ = c.Repairer().Resubmit(ctx, retry, retry, submit.Elements{}) })
		_, _, err := c.SetSchedule(ctx, name, func(s *task.Schedule, _ bool) error { s.Last = past; return nil })
		must(0, err)
		clients.Wait()
		var s submit.Schedule
		for s.Task == "" || !s.Schedule.Last.After(past) {
			s = must(c.Schedule(ctx, name))
		}
		var runs []task.ID
		for run, err := range ops.ScheduleRuns(ctx, q, name, false) {
			runs = append(runs, must(run, err).ID)
		}
		if !slices.Equal(runs, []task.ID{s.Task}) {
			t.Errorf("the runs are %v, want only %s", runs, s.Task)
		}
	}
}

func TestRunWithParamsKeepsItsSeals(t *testing.T) {
	t.Parallel()
	q := startSecretsQueue(t)
	plan := []task.Step{{Name: "use", Spec: useSecret}}
	spec := task.Spec{Workflow: &task.Workflow{Params: map[string]string{"day": "1"}, Plan: plan}, OnSuccess: &useSecret}
	must(q.PutSchedule(q.ann, "s", task.Schedule{Cron: "@yearly", Spec: task.Inline(spec.WithRequires().Encode())}))
	run := must(q.RunSchedule(q.ann, "s", map[string]string{"day": "2"}))
	must(q.Wait(q.direct, run))
	n, _ := run.ID.Seq()
	q.expect("the step and the hook", ops.Ref{ID: (n + 2).TaskID()}, "private-value", "private-value")
	for what, id := range map[string]task.ID{"the step": (n + 1).TaskID(), "the hook": (n + 2).TaskID()} {
		if day := must(q.Specs(q.direct, []task.ID{id}))[0].Spec.Env["day"]; day != "2" {
			t.Errorf("%s has the day %q, want 2", what, day)
		}
	}
}

// concurrently calls f n times at once, and returns the results of the calls that were not refused.
func concurrently(t *testing.T, n int, f func(i int) (ops.Ref, error)) (created []task.ID) {
	var mu sync.Mutex
	var clients sync.WaitGroup
	for i := range n {
		clients.Go(func() {
			ref, err := f(i)
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				created = append(created, ref.ID)
			} else if !errors.Is(err, submit.ErrNotEnded) {
				t.Error(err)
			}
		})
	}
	clients.Wait()
	slices.SortFunc(created, task.CompareIDs)
	return created
}

// expectChain fails unless each task waits for exactly the earlier tasks.
func expectChain(t *testing.T, tasks []submit.Task) {
	t.Helper()
	var earlier []task.ID
	for _, x := range tasks {
		var awaited []task.ID
		for _, a := range x.Spec.Before() {
			awaited = append(awaited, a.Task)
		}
		if slices.SortFunc(awaited, task.CompareIDs); !slices.Equal(awaited, earlier) {
			t.Errorf("%s waits for %v, want %v", x.ID, awaited, earlier)
		}
		earlier = append(earlier, x.ID)
	}
}

func TestConcurrentSingletonsWaitForEachOther(t *testing.T) {
	t.Parallel()
	ctx, q, _ := startQueue(t)
	c := ops.Unwrap(q.(ops.Direct))
	solo := task.Spec{Handler: "work", Name: "solo", Owner: "ann", Singleton: true, Held: true}
	must(q.Wait(ctx, must(q.Submit(ctx, task.Spec{Handler: "work", Name: "solo", Owner: "ann", Singleton: true}))))
	must(q.Submit(ctx, task.Spec{Handler: "work", Name: "other", Owner: "ann", Singleton: true, Held: true}))
	must(q.Submit(ctx, task.Spec{Handler: "work", Name: "solo", Owner: "bob", Singleton: true, Held: true}))

	const n = 16 // A longer backlog is not listed completely.
	submitOne := func(i int) (ops.Ref, error) {
		spec := solo
		if i%2 == 0 {
			spec.Key = fmt.Sprint("key-", i)
		}
		if i%3 == 0 {
			spec.Array = &task.Array{Count: 2}
			a, err := q.SubmitArray(ctx, spec, submit.Elements{})
			return a.Ref, err
		}
		return q.Submit(ctx, spec)
	}
	ids := concurrently(t, n, submitOne)
	if len(ids) != n {
		t.Fatalf("%d tasks were submitted, want %d", len(ids), n)
	}
	expectChain(t, must(c.Specs(ctx, ids)))
	for i := 0; i < n; i += 2 {
		if again := must(submitOne(i)); !slices.Contains(ids, again.ID) {
			t.Errorf("repeating the submit with key-%d created %s", i, again.ID)
		}
	}
}

func TestConcurrentRetriesOfSingletonWaitForEachOther(t *testing.T) {
	t.Parallel()
	ctx, q, _ := startQueue(t)
	originals := make([]ops.Ref, 8)
	for i := range originals {
		originals[i] = must(q.Submit(ctx, task.Spec{Handler: "unserved", Name: "solo", Singleton: true}))
		cancelTask(ctx, t, q, originals[i])
	}
	ids := concurrently(t, 8, func(i int) (ops.Ref, error) { return ops.RetryOne(ctx, q, originals[i].ID) })
	if len(ids) != 8 {
		t.Fatalf("%d retries were submitted, want 8", len(ids))
	}
	expectChain(t, must(q.(ops.Direct).Specs(ctx, ids)))
}

func TestConcurrentRetriesKeepConcurrencyLimitOfArray(t *testing.T) {
	t.Parallel()
	ctx, q, _ := startQueue(t)
	for range 5 {
		first := must(q.SubmitArray(ctx, task.Spec{Handler: "unserved", Array: &task.Array{Count: 4, Together: 1}}, submit.Elements{}))
		cancelTask(ctx, t, q, first.Ref)
		if ids := concurrently(t, 8, func(int) (ops.Ref, error) { return ops.RetryOne(ctx, q, first.ID) }); len(ids) != 1 {
			t.Errorf("the retries are %v, want one", ids)
		}
	}
}

// cancelTask cancels a task whose handler no worker has, and waits until it has ended.
func cancelTask(ctx context.Context, t *testing.T, q ops.Queue, ref ops.Ref) {
	t.Helper()
	if err := ops.Unwrap(q.(ops.Direct)).Handle(ref.ID).Cancel(ctx); err != nil {
		t.Fatal(err)
	}
	must(q.Wait(ctx, ref))
}

// A dependent waits for all retries of its dependency, and a singleton's retry waits for all tasks with its name.
func TestRetryOfSingletonDoesNotWaitForItsDependent(t *testing.T) {
	t.Parallel()
	for _, isDirect := range []bool{true, false} {
		ctx, q, _ := startQueue(t)
		first := must(q.Submit(ctx, task.Spec{Handler: "unserved", Name: "solo", Singleton: true}))
		cancelTask(ctx, t, q, first)
		retry, dependency := must(ops.RetryOne(ctx, q, first.ID)), first
		if !isDirect {
			dependency = must(q.Submit(ctx, task.Spec{Handler: "work", After: []task.After{{Task: first.ID}}}))
		}
		dependent := must(q.Submit(ctx, task.Spec{Handler: "work", Name: "solo", After: []task.After{{Task: dependency.ID}}}))
		if ref, err := ops.RetryOne(ctx, q, first.ID); !errors.Is(err, submit.ErrNotEnded) {
			t.Fatalf("the second retry returned %s, %v, want a refusal", ref.ID, err)
		}
		cancelTask(ctx, t, q, retry)
		must(q.Wait(ctx, dependent))
		must(ops.RetryOne(ctx, q, first.ID))
	}
}

// Like sbatch, each client lists only the tasks that existed before the race.
func TestConcurrentSingletonsExtendChain(t *testing.T) {
	t.Parallel()
	ctx, q, _ := startQueue(t)
	solo := task.Spec{Handler: "unserved", Name: "solo", Singleton: true}
	first := must(q.Submit(ctx, solo))
	solo.After = []task.After{{Task: first.ID, If: task.IfAny}}
	ids := concurrently(t, 8, func(int) (ops.Ref, error) { return q.Submit(ctx, solo) })
	expectChain(t, must(q.(ops.Direct).Specs(ctx, append([]task.ID{first.ID}, ids...))))
}
