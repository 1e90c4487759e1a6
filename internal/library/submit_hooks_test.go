package library_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mwqueue/mw"
)

// newTraces returns a hook that puts each submit into another trace.
func newTraces() mw.SubmitHook {
	var n atomic.Int32
	return func(_ context.Context, s mw.PendingSubmit) error {
		s.Labels["trace/traceparent"] = fmt.Sprint(n.Add(1))
		return nil
	}
}

// submitEachKind submits a task, a batch, an array and a workflow, and returns their IDs.
func submitEachKind(ctx context.Context, c *mw.Client, option func(name string) mw.Option) []string {
	w := mw.NewWorkflow("flow")
	count.Step(w, "step", 5, option("step"))
	return []string{
		orPanic(count.Submit(ctx, c, 1, option("task"))).ID(),
		orPanic(count.SubmitMany(ctx, c, []int{2, 3}, option("batch")))[1].ID(),
		orPanic(count.SubmitArray(ctx, c, []int{4}, option("array"))).ID(),
		orPanic(w.Submit(ctx, c, option("workflow"))).ID(),
	}
}

func TestRepeatedSubmitIgnoresItsTrace(t *testing.T) {
	withQueue(t, func(t *testing.T, q testQueue) {
		ctx, c := t.Context(), q.Client()
		first := make(map[string][]string)
		repeat := func(group string, option func(string) mw.Option) {
			t.Helper()
			ids := submitEachKind(ctx, c, func(name string) mw.Option { return option(group + name) })
			if first[group] == nil {
				first[group] = ids
			} else if !slices.Equal(ids, first[group]) {
				t.Errorf("%s: got %v, want %v", group, ids, first[group])
			}
		}
		repeat("untraced", mw.Key)
		c.BeforeSubmit(newTraces())
		for range 2 {
			repeat("untraced", mw.Key)
			repeat("key", mw.Key)
			repeat("unique", mw.Unique)
			orPanic(0, orPanic(count.Task(c, "key=keytask")).Edit(ctx, mw.Priority(1)))
		}
		q.StartWorker(countMux(func(context.Context, int) (int, error) { return 0, nil }))
		q.Advance(time.Hour) // The tasks move to the history.
		repeat("untraced", mw.Key)
		repeat("key", mw.Key)
		if _, err := count.Submit(ctx, c, 1, mw.Key("keytask"), mw.Label("trace", "x")); !errors.Is(err, mw.ErrKeyUsed) {
			t.Errorf("with another label, Submit = %v", err)
		}
	})
}

func TestSwitchingOnTracesKeepsChildren(t *testing.T) {
	for name, options := range map[string][]mw.Option{"plain": nil, "durable": {mw.Durable()}} {
		t.Run(name, func(t *testing.T) {
			withQueue(t, func(t *testing.T, q testQueue) {
				parent := mw.Define[int, mw.None]("parent", options...)
				mux := countMux(func(context.Context, int) (int, error) { return 0, nil })
				var attempts []string
				parent.Do(mux, func(ctx context.Context, _ int) error {
					ids := submitEachKind(ctx, q.Client(), func(name string) mw.Option { return mw.Label("trace/own", name) })
					attempts = append(attempts, fmt.Sprint(ids))
					q.Client().BeforeSubmit(newTraces())
					if len(attempts) < 3 {
						return mw.Snooze(time.Second)
					}
					return nil
				})
				q.StartWorker(mux)
				orPanic(parent.Submit(t.Context(), q.Client(), 0))
				q.Drain()
				if len(attempts) < 3 || len(slices.Compact(slices.Clone(attempts))) != 1 {
					t.Errorf("children by attempt: %v", attempts)
				}
			})
		})
	}
}

func TestHooksLabelAndPreventSubmits(t *testing.T) {
	inBubble(t, func(b bubble) {
		errNegative := errors.New("negative")
		b.client.BeforeSubmit(func(_ context.Context, s mw.PendingSubmit) error {
			if s.Handler == "count" && string(s.Payload) == "-1" {
				return errNegative
			}
			long := strings.Repeat("x", 300)
			maps.Copy(s.Labels, map[string]string{"tenant": "acme", "trace/baggage": long, "trace/traceparent": long, "trace/bad": "\n"})
			return nil
		})
		if tasks, err := count.SubmitMany(b.ctx, b.client, []int{1, -1}); !errors.Is(err, errNegative) || tasks[0] != nil {
			b.Errorf("SubmitMany = %v, %v", tasks, err)
		}
		names := make(chan string, 1)
		b.runWorker(b.ctx, mw.WorkerConfig{Mux: countMux(func(ctx context.Context, _ int) (int, error) {
			names <- strings.Join(slices.Sorted(maps.Keys(mw.Labels(ctx))), " ")
			return 0, nil
		})})
		for size, want := range map[int]string{
			1:   "own tenant trace/baggage trace/traceparent",
			500: "own tenant trace/traceparent",
			900: "own tenant",
		} {
			own, w := mw.Label("own", strings.Repeat("x", size)), mw.NewWorkflow("flow")
			count.Step(w, "step", 1, own)
			orPanic(w.Submit(b.ctx, b.client))
			b.submit(own)
			if one, other := <-names, <-names; one != want || other != want {
				b.Errorf("beside %d bytes: got %q and %q, want %q", size, one, other, want)
			}
		}
	})
}
