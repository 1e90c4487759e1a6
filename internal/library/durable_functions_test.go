package library_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/internal/security/auth"
)

// A durableTest has one task, which returns the text of its function's results.
type durableTest struct {
	*testing.T
	testQueue
	kind *mw.Kind[mw.None, string]
	task *mw.Task[mw.None, string]
	runs atomic.Int32
}

type durableFunc = func(*durableTest, context.Context) []any

func testDurable(t *testing.T, function durableFunc, test func(*durableTest), options ...mw.Option) {
	withQueue(t, func(t *testing.T, q testQueue) {
		d, mux := &durableTest{T: t, testQueue: q, kind: mw.Define[mw.None, string]("durable", mw.Durable())}, mw.NewMux()
		d.kind.Handle(mux, func(ctx context.Context, _ mw.None) (string, error) { return fmt.Sprint(function(d, ctx)), nil })
		q.StartWorker(mux, withOneSlot)
		d.task = orPanic(d.kind.Submit(t.Context(), d.Client(), mw.None{}, options...))
		d.Advance(time.Second)
		test(d)
	})
}

// step returns the number of steps that had run when this step ran.
func (d *durableTest) step(ctx context.Context, name string) int32 {
	n, _ := mw.Step(ctx, name, func(context.Context) (int32, error) { return d.runs.Add(1), nil })
	return n
}

func (d *durableTest) send(topic string, value any, key string) {
	orPanic(0, d.Client().Send(d.Context(), d.task.ID(), topic, value, key))
}

func (d *durableTest) expect(within time.Duration, want string) {
	d.Helper()
	ctx, cancel := context.WithTimeout(d.Context(), within)
	defer cancel()
	if got := fmt.Sprint(d.task.Wait(ctx)); !strings.Contains(got, want) {
		d.Errorf("got %s, want %s", got, want)
	}
}

func received(ctx context.Context, timeout time.Duration) any {
	v, err := mw.Receive[any](ctx, "t", timeout)
	if errors.Is(err, mw.ErrNoMessage) {
		return "timeout"
	}
	return v
}

func TestDurableMessagesSentBeforeTheWait(t *testing.T) {
	testDurable(t, func(_ *durableTest, ctx context.Context) []any {
		return []any{received(ctx, 0), received(ctx, mw.Forever), received(ctx, 0), mw.FromContext(ctx).Attempt}
	}, func(d *durableTest) {
		d.send("other", "x", "k")
		d.send("t", "a", "k")
		d.send("t", "a", "k")
		d.send("t", "b", "")
		d.expect(time.Hour, "[a b timeout 1]")
	}, mw.In(time.Minute))
}

func TestDurableTimeoutIsReplayedAndDiffersFromNull(t *testing.T) {
	testDurable(t, func(_ *durableTest, ctx context.Context) []any {
		return []any{received(ctx, time.Minute), received(ctx, 5*time.Minute), received(ctx, mw.Forever)}
	}, func(d *durableTest) {
		d.Advance(2 * time.Minute)
		d.send("t", nil, "")
		d.Advance(10 * time.Minute)
		d.send("t", "last", "")
		d.expect(time.Second, "[timeout <nil> last]")
	})
}

func TestDurableTimerRacesMessage(t *testing.T) {
	for _, replayDelay := range []time.Duration{0, time.Minute} {
		for offset, want := range map[time.Duration]string{-1: "[m timeout]", 0: "[timeout m]", 1: "[timeout m]"} {
			began := new(atomic.Pointer[time.Time])
			testDurable(t, func(_ *durableTest, ctx context.Context) []any {
				if !began.CompareAndSwap(nil, new(time.Now())) {
					time.Sleep(replayDelay)
				}
				return []any{received(ctx, time.Minute), received(ctx, time.Minute)}
			}, func(d *durableTest) {
				defer began.Store(nil) // for the next connection
				time.Sleep(time.Until(began.Load().Add(time.Minute + offset*time.Millisecond)))
				d.send("t", "m", "")
				d.expect(time.Hour, want)
			})
		}
	}
}

func TestDurableCodeChangesDuringSleep(t *testing.T) {
	testDurable(t, func(d *durableTest, ctx context.Context) []any {
		if mw.FromContext(ctx).Attempt == 1 {
			return []any{d.step(ctx, "a"), d.step(ctx, "removed"), d.step(ctx, "a"), d.step(ctx, "b"), d.step(ctx, "typed"),
				mw.Sleep(ctx, "nap", time.Hour), d.step(ctx, "after the ignored suspension")}
		}
		_, err := mw.Step(ctx, "typed", func(context.Context) (string, error) { return "", nil })
		return []any{d.step(ctx, "added"), d.step(ctx, "b"), d.step(ctx, "a"), mw.Sleep(ctx, "nap", 9*time.Hour), d.step(ctx, "a"), err}
	}, func(d *durableTest) {
		d.expect(59*time.Minute, "deadline exceeded")
		d.expect(2*time.Minute, `[6 4 1 <nil> 3 mw: step "typed": the stored value does not fit`)
	})
}

func TestDurableRetryLoopDoesNotRepeatItsSuccess(t *testing.T) {
	testDurable(t, func(d *durableTest, ctx context.Context) (all []any) {
		for {
			_, err := mw.Step(ctx, "charge", func(context.Context) (_ mw.None, err error) {
				if d.runs.Add(1) < 3 {
					err = errors.New("busy")
				}
				return mw.None{}, err
			})
			if all = append(all, err); err == nil {
				return append(all, mw.Sleep(ctx, "nap", time.Minute), d.runs.Load())
			}
		}
	}, func(d *durableTest) { d.expect(time.Hour, "[busy busy <nil> <nil> 3]") })
}

func TestDurableMonthIsSkipped(t *testing.T) {
	const month = 30 * 24 * time.Hour
	testDurable(t, func(_ *durableTest, ctx context.Context) []any {
		return []any{mw.Sleep(ctx, "nap", month), received(ctx, month)}
	}, func(d *durableTest) {
		d.SkipSleep(d.task.ID())
		d.SkipSleep(d.task.ID())
		d.expect(time.Second, "[<nil> timeout]")
	})
}

func TestDurableSleeperIsNotReplaced(t *testing.T) {
	debounce := mw.Debounce("k", time.Millisecond, time.Hour)
	testDurable(t, func(d *durableTest, ctx context.Context) []any {
		return []any{d.step(ctx, "a"), mw.Sleep(ctx, "nap", time.Minute)}
	}, func(d *durableTest) {
		orPanic(d.kind.Submit(d.Context(), d.Client(), mw.None{}, debounce))
		d.expect(time.Hour, "[1 <nil>]")
	}, debounce)
}

func TestDurableFunctionOutlivesManyWorkers(t *testing.T) {
	testDurable(t, func(d *durableTest, ctx context.Context) (all []any) {
		if mw.FromContext(ctx).Attempt%2 == 1 {
			<-ctx.Done()
		}
		for range 5 {
			all = append(all, d.step(ctx, "a"))
			_ = mw.Sleep(ctx, "nap", time.Second)
		}
		return all
	}, func(d *durableTest) {
		for range 6 {
			d.KillWorker()
			d.Advance(time.Minute)
		}
		d.expect(time.Minute, "[1 2 3 4 5]")
	})
}

func TestDurableStepsHaveSeparateChildren(t *testing.T) {
	testDurable(t, func(d *durableTest, ctx context.Context) []any {
		submit := func(ctx context.Context) (string, error) {
			return orPanic(d.kind.Submit(ctx, d.Client(), mw.None{}, mw.In(time.Hour))).ID(), nil
		}
		first, _ := mw.Step(ctx, "child", submit)
		_ = mw.Sleep(ctx, "nap", time.Second)
		second, _ := mw.Step(ctx, "child", submit)
		return []any{first != second}
	}, func(d *durableTest) { d.expect(time.Minute, "[true]") })
}

func TestWaitForAChildWithTheSameOrderKeyFails(t *testing.T) {
	waitAll := func(d *durableTest, ctx context.Context) (refused []any) {
		child, flow := mw.Define[mw.None, string]("child"), mw.NewWorkflow("flow")
		child.Step(flow, "step", mw.None{}, mw.OrderKey("k"))
		_, same := orPanic(child.Submit(ctx, d.Client(), mw.None{}, mw.OrderKey("k"))).Wait(ctx)
		_, other := orPanic(child.Submit(ctx, d.Client(), mw.None{}, mw.OrderKey("other"), mw.Expire(time.Second))).Wait(ctx)
		for _, err := range []error{same, orPanic(flow.Submit(ctx, d.Client())).Wait(ctx), other} {
			refused = append(refused, strings.Contains(fmt.Sprint(err), "would deadlock"))
		}
		return refused
	}
	testDurable(t, func(d *durableTest, ctx context.Context) []any { // A step waits like a plain task.
		return orPanic(mw.Step(ctx, "wait", func(ctx context.Context) ([]any, error) { return waitAll(d, ctx), nil }))
	}, func(d *durableTest) { d.expect(time.Minute, "[true true false]") }, mw.OrderKey("k"))
}

func TestLongDurableReplayRepeatsNoMessageOrFailedChild(t *testing.T) {
	c := newAPICluster(t)
	direct := c.open(mw.ClientConfig{Coordinator: c.servers})
	for name, clients := range map[string][2]*mw.Client{"direct": {direct, direct}, "http": {c.login("alice", auth.User), c.login("w", auth.Worker)}} {
		mux, runs := mw.NewMux(), new(atomic.Int32)
		kind, child := mw.Define[mw.None, string](name, mw.Durable()), mw.Define[mw.None, string](name+"-child")
		child.Do(mux, func(context.Context, mw.None) error { return fmt.Errorf("run %d", runs.Add(1)) })
		kind.Handle(mux, func(ctx context.Context, _ mw.None) (string, error) {
			orPanic(0, clients[1].Send(ctx, mw.FromContext(ctx).ID, "t", "m", ""))
			_, err := orPanic(child.Submit(ctx, clients[1], mw.None{})).Wait(ctx)
			return fmt.Sprintln(err, mw.Sleep(ctx, "nap", 100*time.Millisecond), received(ctx, 0), received(ctx, 0)), nil
		})
		c.work(clients[1], mux)
		c.expect("run 1 <nil> m timeout")(orPanic(kind.Submit(ctx, clients[0], mw.None{})).Wait(ctx))
	}
}

func TestDurableRefusalsFailTheTask(t *testing.T) {
	for want, call := range map[string]func(context.Context){
		"at-most-once task cannot sleep": func(ctx context.Context) { _ = mw.Sleep(ctx, "nap", time.Second) },
		"invalid name":                   func(ctx context.Context) { _ = mw.Sleep(ctx, "", time.Second) },
		"a step cannot contain": func(ctx context.Context) {
			_, _ = mw.Step(ctx, "a", func(ctx context.Context) (any, error) { return received(ctx, 0), nil })
		},
	} {
		function := func(_ *durableTest, ctx context.Context) []any { call(ctx); return nil }
		testDurable(t, function, func(d *durableTest) { d.expect(time.Minute, want) }, mw.AtMostOnce())
	}
}

func TestLongDurableLargeValuesOnBothTransports(t *testing.T) {
	c, large := newAPICluster(t), strings.Repeat("x", 200_000)
	direct := c.open(mw.ClientConfig{Coordinator: c.servers})
	for name, clients := range map[string][2]*mw.Client{"direct": {direct, direct}, "http": {c.login("alice", auth.User), c.login("w", auth.Worker)}} {
		mux, kind, runs := mw.NewMux(), mw.Define[mw.None, string](name, mw.Durable()), new(atomic.Int32)
		kind.Handle(mux, func(ctx context.Context, _ mw.None) (string, error) {
			stored, _ := mw.Step(ctx, "a", func(context.Context) (string, error) { runs.Add(1); return large, nil })
			message := received(ctx, mw.Forever)
			_ = mw.Sleep(ctx, "nap", time.Millisecond)
			return fmt.Sprint(stored == large, message == large+"!", runs.Load(), mw.FromContext(ctx).Attempt > 1), nil
		})
		c.work(clients[1], mux)
		submitted := orPanic(kind.Submit(ctx, clients[0], mw.None{}))
		c.expect("<nil>")(clients[0].Send(ctx, submitted.ID(), "t", large+"!", ""))
		c.expect("true true 1 true <nil>")(submitted.Wait(ctx))
		c.expect("true")(errors.Is(clients[0].Send(ctx, submitted.ID(), "t", 1, ""), mw.ErrEnded))
	}
}
