package integration

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/local"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/mwqueue/mw/worker"
)

// startQueue runs a cluster in this process. The cluster's "work" handler fails while the returned
// flag is true.
func startQueue(t *testing.T) (ctx context.Context, q ops.Queue, broken *atomic.Bool) {
	broken = new(atomic.Bool)
	cluster := must(local.Open(local.Config{Dir: t.TempDir(), Workers: 1, SessionTimeout: time.Minute, Handlers: map[string]worker.Handler{
		"work": func(context.Context, worker.Task) ([]byte, error) {
			if broken.Load() {
				return nil, errors.New("broken")
			}
			return []byte("ok"), nil
		},
	}}))
	ctx, stop := context.WithTimeout(context.Background(), time.Minute)
	done := make(chan error, 1)
	go func() { done <- cluster.Run(ctx) }()
	q = must(ops.Open(submit.Config{Coordinator: cluster.Coordinator()}))
	t.Cleanup(func() { q.Close(); stop(); <-done })
	return ctx, q, broken
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// viaJSON returns v as a remote client would receive it.
func viaJSON[T any](t *testing.T, v T) (decoded T) {
	t.Helper()
	if err := json.Unmarshal(must(json.Marshal(v)), &decoded); err != nil {
		t.Fatal(err)
	}
	return decoded
}

func TestRetryRedirectsDependencies(t *testing.T) {
	t.Parallel()
	ctx, q, broken := startQueue(t)
	broken.Store(true)
	first := must(q.Submit(ctx, task.Spec{Handler: "work"}))
	second := must(q.SubmitArray(ctx, task.Spec{Handler: "work", Array: &task.Array{Count: 3}, After: []task.After{{Task: first.ID}}}, submit.Elements{}))
	third := must(q.Submit(ctx, task.Spec{Handler: "work", After: []task.After{{Task: second.ID}}}))
	must(q.Wait(ctx, third))
	broken.Store(false)

	if _, err := ops.RetryOne(ctx, q, second.ID); !errors.Is(err, ops.ErrWouldSkip) {
		t.Errorf("retry of an array whose dependency failed: got %v, want ErrWouldSkip", err)
	}
	var reruns []ops.Ref
	err := q.Repair(ctx, []task.ID{third.ID, second.ID, first.ID}, retries.PlanRequest{Matched: true}, func(r ops.Rerun, err error) {
		reruns = append(reruns, must(r, err).As)
	})
	if err != nil || len(reruns) != 3 {
		t.Fatalf("got reruns %v, %v, want 3", reruns, err)
	}
	must(q.Wait(ctx, reruns[2]))
	for i, ref := range reruns {
		d := viaJSON(t, must(q.Describe(ctx, ref.ID, ops.Lookups{})))
		if d.Group != ops.GroupDone || i > 0 && d.Spec.After[0].Task != reruns[i-1].ID {
			t.Errorf("retry %d is %s after %v, want done after the previous retry", i, d.Label, d.Spec.After)
		}
	}
	if d := must(q.Describe(ctx, first.ID, ops.Lookups{Retry: true})); d.Group != ops.GroupRetried || d.RetriedAs != reruns[0].ID {
		t.Errorf("the failed task is %q, want retried as %s", d.Label, reruns[0].ID)
	}
}

func TestSelectionWorksAfterJSONRoundTrip(t *testing.T) {
	t.Parallel()
	ctx, q, broken := startQueue(t)
	broken.Store(true)
	a := must(q.SubmitArray(ctx, task.Spec{Handler: "work", Array: &task.Array{Count: 9}}, submit.Elements{}))
	some := viaJSON(t, must(q.Select(ctx, a.ID, array.Selection{First: 1, Last: 2}, array.Selection{First: 7, Last: 7})))
	var finished []array.Range
	err := q.WaitElements(ctx, some, func(spans []ops.Span) error {
		for _, s := range spans {
			finished = append(finished, s.Range)
		}
		return nil
	})
	if finished = ops.MergeRanges(finished); err != nil || !slices.Equal(finished, some.Ranges) {
		t.Errorf("WaitElements reported %v, %v, want %v", finished, err, some.Ranges)
	}
	must(q.Wait(ctx, a.Ref))
	if l := must(q.Elements(ctx, some)); len(l.Elements) != 3 || l.Elements[2].ID != a.ID.Short()+".7" || l.Elements[2].State != "failed" {
		t.Errorf("Elements = %+v, want 3 failed elements ending with number 7", l)
	}
	failed := viaJSON(t, must(q.Select(ctx, a.ID, array.Selection{State: "failed"})))
	retry := must(q.RetryElements(ctx, failed, retries.PlanRequest{}))
	_, err = q.RetryElements(ctx, failed, retries.PlanRequest{})
	if e, ok := errors.AsType[*ops.RetriedError](err); !ok || e.As != retry.ID {
		t.Errorf("second retry: got %v, want a RetriedError that names %s", err, retry.ID)
	}
}

func TestControlReportsFinishedTasksOnlyIfNamed(t *testing.T) {
	t.Parallel()
	ctx, q, _ := startQueue(t)
	ref := must(q.Submit(ctx, task.Spec{Handler: "work", Held: true}))
	if _, err := ops.RetryOne(ctx, q, ref.ID); !errors.Is(err, submit.ErrNotEnded) {
		t.Errorf("retry of a held task: got %v, want ErrNotEnded", err)
	}
	if err := ops.ControlOne(ctx, q, ops.Release, ref.ID); err != nil {
		t.Fatal(err)
	}
	must(q.Wait(ctx, ref))
	if err := ops.ControlOne(ctx, q, ops.Cancel, ref.ID); !errors.Is(err, submit.ErrFinal) {
		t.Errorf("cancel by ID: got %v, want ErrFinal", err)
	}
	err := q.Control(ctx, ops.Cancel, ops.Targets{IDs: []task.ID{ref.ID}, Matched: true}, func(_ task.ID, err error) {
		t.Errorf("cancel by filter reported %v, want no report", err)
	})
	if err != nil {
		t.Error(err)
	}
}

func TestTimedPauseSurvivesReplacement(t *testing.T) {
	t.Parallel()
	ctx, q, _ := startQueue(t)
	nightly := task.Schedule{Cron: "0 3 * * *", Zone: "UTC", Spec: "true"}
	must(q.PutSchedule(ctx, "backup", nightly))
	if err := q.PauseSchedule(ctx, "backup", 72*time.Hour); err != nil {
		t.Fatal(err)
	}
	nightly.Cron = "0 4 * * *"
	if old := must(q.PutSchedule(ctx, "backup", nightly)); old == nil || old.Cron != "0 3 * * *" {
		t.Errorf("PutSchedule returned %+v, want the previous schedule", old)
	}
	if s := must(q.Schedule(ctx, "backup")); s.State != ops.SchedulePaused || s.PausedUntil.IsZero() {
		t.Errorf("got state %s until %v, want a timed pause", s.State, s.PausedUntil)
	}
	if err := q.ResumeSchedule(ctx, "backup"); err != nil {
		t.Fatal(err)
	}
	if s := must(q.Schedule(ctx, "backup")); s.State != ops.ScheduleActive {
		t.Errorf("got state %s after resuming, want active", s.State)
	}
}

func TestElementCountsNeedsOnlyTheShape(t *testing.T) {
	t.Parallel()
	ctx, q, _ := startQueue(t)
	a := must(q.SubmitArray(ctx, task.Spec{Handler: "work", Held: true, Array: &task.Array{Count: 9}}, submit.Elements{}))
	s := ops.Selection{Ref: ops.Ref{ID: a.ID}, Shape: a.Shape}
	if got := must(q.ElementCounts(ctx, s)); got.Left != 9 {
		t.Errorf("held array: got %+v, want 9 left", got)
	}
	if err := ops.ControlOne(ctx, q, ops.Release, a.ID); err != nil {
		t.Fatal(err)
	}
	must(q.Wait(ctx, a.Ref))
	if got := must(q.ElementCounts(ctx, s)); got.Done != 9 {
		t.Errorf("finished array: got %+v, want 9 done", got)
	}
}
