package library_test

import (
	"cmp"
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

func TestChildrenOfTheNextAttempt(t *testing.T) {
	t.Run("after a snooze", func(t *testing.T) {
		testNextAttempt(t, mw.Snooze(time.Second), "element", "failing", "failing", "late", "once", "step", "twin", "twin")
	})
	t.Run("after a failure", func(t *testing.T) {
		testNextAttempt(t, errors.New("try again"),
			"element", "element", "failing", "failing", "late", "once", "once", "step", "step", "twin", "twin", "twin", "twin")
	})
}

func testNextAttempt(t *testing.T, ending error, want ...string) {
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
				return cmp.Or(err, ending)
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
		if err != nil || !slices.Equal(ran, want) {
			t.Errorf("ran %q, %v; want %q", ran, err, want)
		}
	})
}

// A childCounter submits equal children, and numbers the distinct tasks that it gets.
type childCounter struct {
	q     testQueue
	child *mw.Kind[string, int]
	ids   []string
	got   []int
}

// submitAndEnd submits a child. It then fails, snoozes, fails, snoozes and succeeds, in successive calls.
func (c *childCounter) submitAndEnd(ctx context.Context, options ...mw.Option) (int, error) {
	id := orPanic(c.child.Submit(ctx, c.q.Client(), "", options...)).ID()
	if !slices.Contains(c.ids, id) {
		c.ids = append(c.ids, id)
	}
	c.got = append(c.got, slices.Index(c.ids, id))
	failure := errors.New("try again")
	return 0, []error{failure, mw.Snooze(time.Millisecond), failure, mw.Snooze(time.Minute), nil}[len(c.got)-1]
}

func TestOnlyAFailureLeadsToNewChildren(t *testing.T) {
	retry := mw.Retry(5, mw.Backoff{})
	plain := func(ctx context.Context, c *childCounter) (int, error) { return c.submitAndEnd(ctx) }
	inStep := func(ctx context.Context, c *childCounter) (int, error) {
		return mw.StepWithRetry(ctx, "submit", 5, mw.Backoff{}, func(ctx context.Context) (int, error) { return c.submitAndEnd(ctx) })
	}
	keyed := func(ctx context.Context, c *childCounter) (int, error) { return c.submitAndEnd(ctx, mw.Key("k")) }
	renewed, kept := []int{0, 1, 1, 2, 2}, []int{0, 0, 0, 0, 0}
	for _, test := range []struct {
		name               string
		run                func(context.Context, *childCounter) (int, error)
		isDurable, isArray bool
		want               []int
	}{
		{name: "task", run: plain, want: renewed},
		{name: "element", run: plain, isArray: true, want: renewed},
		{name: "key", run: keyed, want: kept},
		{name: "durable function", run: plain, isDurable: true, want: kept},
		{name: "step", run: inStep, isDurable: true, want: renewed},
	} {
		t.Run(test.name, func(t *testing.T) {
			withQueue(t, func(t *testing.T, q testQueue) {
				options := []mw.Option{retry}
				if test.isDurable {
					options = append(options, mw.Durable())
				}
				job, mux := mw.Define[int, int]("job", options...), mw.NewMux()
				c := &childCounter{q: q, child: mw.Define[string, int]("child")}
				c.child.Do(mux, func(context.Context, string) error { return nil })
				job.Handle(mux, func(ctx context.Context, _ int) (int, error) { return test.run(ctx, c) })
				q.StartWorker(mux)
				if test.isArray {
					orPanic(job.SubmitArray(t.Context(), q.Client(), []int{0}))
				} else {
					orPanic(job.Submit(t.Context(), q.Client(), 0))
				}
				q.Advance(10 * time.Minute)
				if !slices.Equal(c.got, test.want) {
					t.Errorf("the attempts got the children %v, want %v", c.got, test.want)
				}
			})
		})
	}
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
