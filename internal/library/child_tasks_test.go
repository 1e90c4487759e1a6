package library_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mwqueue/mw"
)

func withOneSlot(c *mw.WorkerConfig) { c.Slots = 1 }

// Children start before other parents, so the number of waiting handlers stays near the depth of the tree.
func TestRecursiveHandlersFinishOnOneSlot(t *testing.T) {
	withQueue(t, func(t *testing.T, q testQueue) {
		leaves, mux := mw.Define[int, int]("leaves"), mw.NewMux()
		var active, tooMany atomic.Int32
		leaves.Handle(mux, func(ctx context.Context, depth int) (sum int, err error) {
			if n := active.Add(1); n > 8 {
				tooMany.Store(n)
			}
			defer active.Add(-1)
			if time.Sleep(time.Second); depth == 0 {
				return 1, nil
			}
			tasks, err := leaves.SubmitMany(ctx, q.Client(), []int{depth - 1, depth - 1, depth - 1})
			for i := 0; i < len(tasks) && err == nil; i++ {
				var n int
				n, err = tasks[i].Wait(ctx)
				sum += n
			}
			return sum, err
		})
		q.StartWorker(mux, withOneSlot)
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		root, err := leaves.Submit(ctx, q.Client(), 3)
		if err != nil {
			t.Fatal(err)
		}
		if sum, err := root.Wait(ctx); sum != 27 || err != nil || tooMany.Load() != 0 {
			t.Errorf("got %d leaves, %v, and an excess of %d handlers; want 27", sum, err, tooMany.Load())
		}
	})
}

func TestRetriedParentFindsItsChildren(t *testing.T) {
	withQueue(t, func(t *testing.T, q testQueue) {
		job, child, mux := mw.Define[int, int]("job"), mw.Define[string, string]("child"), mw.NewMux()
		var ran []string // One slot serializes the children.
		child.Do(mux, func(_ context.Context, name string) error {
			if ran = append(ran, name); name == "failing" || name == "once" {
				return errors.New("broken")
			}
			return nil
		})
		job.Do(mux, func(ctx context.Context, _ int) error {
			c, attempt := q.Client(), mw.FromContext(ctx).Attempt
			tasks, err1 := child.SubmitMany(ctx, c, []string{"twin", "twin", "failing", "late"}[:2+attempt])
			once, err2 := child.Submit(ctx, c, "once", mw.AtMostOnce())
			elements, err3 := child.SubmitArray(ctx, c, []string{"element"})
			w := mw.NewWorkflow("flow")
			child.Step(w, "step", "step")
			run, err4 := w.Submit(ctx, c)
			if err := errors.Join(err1, err2, err3, err4); err != nil {
				return mw.Permanent(err)
			}
			for _, task := range append(tasks, once) {
				_, _ = task.Wait(ctx) // Two children fail on purpose.
			}
			for range elements.Results(ctx) {
			}
			if err := run.Wait(ctx); err != nil || attempt == 1 {
				return errors.Join(err, errors.New("try again"))
			}
			return nil
		})
		q.StartWorker(mux, withOneSlot)
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		task, err := job.Submit(ctx, q.Client(), 0, mw.Retry(1, mw.Backoff{}))
		if err == nil {
			_, err = task.Wait(ctx)
		}
		slices.Sort(ran)
		if want := []string{"element", "failing", "failing", "late", "once", "step", "twin", "twin"}; err != nil || !slices.Equal(ran, want) {
			t.Errorf("ran %q, %v; want %q", ran, err, want)
		}
	})
}

// Parents that wait for a distant event must not fill a worker with processes.
func TestWaitingParentsAreBounded(t *testing.T) {
	withQueue(t, func(t *testing.T, q testQueue) {
		job, mux := mw.Define[bool, int]("job"), mw.NewMux()
		var started atomic.Int32
		job.Do(mux, func(ctx context.Context, isParent bool) error {
			if !isParent {
				return nil
			}
			started.Add(1)
			child, err := job.Submit(ctx, q.Client(), false, mw.In(2*time.Minute))
			if err == nil {
				_, err = child.Wait(ctx)
			}
			return err
		})
		q.StartWorker(mux, withOneSlot)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Hour)
		defer cancel()
		tasks, err := job.SubmitMany(ctx, q.Client(), slices.Repeat([]bool{true}, 30))
		if time.Sleep(time.Minute); started.Load() != 16 {
			t.Errorf("%d parents started, want 16", started.Load())
		}
		for i := 0; i < len(tasks) && err == nil; i++ {
			_, err = tasks[i].Wait(ctx)
		}
		if err != nil {
			t.Error(err)
		}
	})
}

func TestWithoutReuseRunsTheChildInEveryAttempt(t *testing.T) {
	withQueue(t, func(t *testing.T, q testQueue) {
		job, child, mux := mw.Define[int, int]("job"), mw.Define[string, int]("child"), mw.NewMux()
		child.Do(mux, func(context.Context, string) error { return nil })
		job.Do(mux, func(ctx context.Context, _ int) error {
			for name, ctx := range map[string]context.Context{"reused": ctx, "fresh": mw.WithoutReuse(ctx)} {
				task, err := child.Submit(ctx, q.Client(), name)
				if err == nil {
					_, err = task.Wait(ctx)
				}
				if err != nil {
					return mw.Permanent(err)
				}
			}
			if mw.FromContext(ctx).Attempt == 1 {
				return mw.Snooze(time.Minute)
			}
			return nil
		})
		q.StartWorker(mux, withOneSlot)
		// The second submit arrives while the first task sleeps, so it needs a successor. The third submit joins it.
		for range 3 {
			if _, err := job.Submit(t.Context(), q.Client(), 0, mw.Successor("sync")); err != nil {
				t.Fatal(err)
			}
			q.Advance(10 * time.Second)
		}
		q.Advance(3 * time.Minute)
		var got []string
		for task, err := range child.Tasks(t.Context(), q.Client()) {
			got = append(got, orPanic(orPanic(task, err).Args(t.Context())))
		}
		slices.Sort(got)
		if want := []string{"fresh", "fresh", "fresh", "fresh", "reused", "reused"}; !slices.Equal(got, want) {
			t.Errorf("the children are %q, want %q", got, want)
		}
	})
}
