package library_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw"
)

func TestKeyNamesATask(t *testing.T) {
	withQueue(t, func(t *testing.T, q testQueue) {
		ctx, c, mux := t.Context(), q.Client(), mw.NewMux()
		order, isBroken := mw.Define[int, string]("order", mw.Durable()), true
		order.Handle(mux, func(ctx context.Context, n int) (string, error) {
			if err := mw.PublishState(ctx, n); err != nil {
				return "", err
			}
			approver, err := mw.Receive[string](ctx, "approval", mw.Forever)
			if err == nil && isBroken {
				isBroken = false
				return "", errors.New("broken")
			}
			return approver, err
		})
		q.StartWorker(mux)
		const key = "orders/7 ü&x=1"
		byKey := orPanic(order.Task(c, "key="+key))
		if _, err := byKey.Wait(ctx); !errors.Is(err, mw.ErrNoTask) {
			t.Errorf("before the submit, Wait = %v", err)
		}

		first := orPanic(order.Submit(ctx, c, 7, mw.Key(key)))
		q.Advance(time.Second)
		var state int
		orPanic(byKey.PublishedState(ctx, &state))
		if s := orPanic(byKey.Status(ctx)); s.ID != first.ID() || !s.Suspended || state != 7 || orPanic(byKey.Args(ctx)) != 7 {
			t.Errorf("status = %+v, state = %d", s, state)
		}
		if err := orPanic(count.Task(c, byKey.ID())).Cancel(ctx); !errors.Is(err, mw.ErrNoTask) {
			t.Errorf("with another kind, Cancel = %v", err)
		}
		orPanic(0, c.Send(ctx, byKey.ID(), "approval", "alice", ""))
		_, err := byKey.Wait(ctx)
		if failure, ok := errors.AsType[*mw.TaskError](err); !ok || failure.ID != first.ID() {
			t.Errorf("Wait = %v, want the failure of %s", err, first.ID())
		}
		orPanic(byKey.Resume(ctx))
		for _, when := range []string{"after the resume", "in the history"} {
			if got, err := byKey.Wait(ctx); got != "alice" || err != nil {
				t.Errorf("%s, Wait = %q, %v", when, got, err)
			}
			q.Advance(time.Hour)
		}
	})
}

func TestKeyNamesEveryKindOfSubmit(t *testing.T) {
	inBubble(t, func(b bubble) {
		const uuid = "7c9e6679-7425-40de-944b-e07fc1f90ae7"
		single, byKey := b.submit(mw.Key(uuid)), orPanic(count.Task(b.client, "key="+uuid))
		orPanic(0, errors.Join(byKey.Edit(b.ctx, mw.Priority(3)), byKey.Cancel(b.ctx)))
		if s := orPanic(single.Status(b.ctx)); s.State != mw.Cancelled {
			b.Errorf("state = %s, want cancelled", s.State)
		}
		array := orPanic(count.SubmitArray(b.ctx, b.client, []int{1, 2}, mw.Unique("array")))
		if got := orPanic(count.Array(b.ctx, b.client, "key=array")).ID(); got != array.ID() {
			b.Errorf("array = %s, want %s", got, array.ID())
		}
		w := mw.NewWorkflow("flow")
		count.Step(w, "step", 1)
		run := orPanic(w.Submit(b.ctx, b.client, mw.Key("flow")))
		if got := orPanic(b.client.WorkflowRun(b.ctx, "key=flow")).ID(); got != run.ID() {
			b.Errorf("workflow = %s, want %s", got, run.ID())
		}
		if _, err := count.Task(b.client, "key="); err == nil {
			b.Error("an empty key was accepted")
		}
	})
}

func TestKeyFollowsAResumedArray(t *testing.T) {
	inBubble(t, func(b bubble) {
		first := orPanic(count.SubmitArray(b.ctx, b.client, []int{1, 2}, mw.Key("array")))
		b.runWorker(b.ctx, mw.WorkerConfig{Mux: countMux(func(ctx context.Context, n int) (int, error) {
			if n == 2 && strings.HasPrefix(mw.FromContext(ctx).ID, first.ID()) {
				return 0, errors.New("broken")
			}
			return n, nil
		})})
		time.Sleep(time.Second)
		orPanic(orPanic(count.Task(b.client, "key=array")).Resume(b.ctx))
		for range 2 { // during and after the second run
			sum := 0
			for n, err := range orPanic(count.Array(b.ctx, b.client, "key=array")).Results(b.ctx) {
				sum += orPanic(n, err)
			}
			if sum != 3 {
				b.Errorf("sum = %d, want 3", sum)
			}
		}
	})
}

func TestReplayKeepsTheTaskOfAKey(t *testing.T) {
	withQueue(t, func(t *testing.T, q testQueue) {
		ctx, c, mux := t.Context(), q.Client(), mw.NewMux()
		caller, adder := mw.Define[string, int]("caller", mw.Durable()), mw.Define[int, int]("adder", mw.Durable())
		adder.Handle(mux, func(ctx context.Context, n int) (int, error) {
			m, err := mw.Receive[int](ctx, "add", mw.Forever)
			return n + m, err
		})
		caller.Handle(mux, func(ctx context.Context, id string) (int, error) {
			other := orPanic(adder.Task(c, id))
			if _, err := orPanic(adder.Task(c, "key=later")).Wait(ctx); !errors.Is(err, mw.ErrNoTask) {
				return 0, errors.New("the replay has found a later task")
			}
			if err := c.Send(ctx, id, "add", 1, ""); err != nil {
				return 0, err
			}
			if _, err := mw.Select(ctx, "end", mw.OnEnd(other)); err != nil {
				return 0, err
			}
			sum, err := other.Wait(ctx)
			if err != nil {
				return 0, err
			}
			return sum, mw.Sleep(ctx, "pause", time.Hour)
		})
		q.StartWorker(mux)
		key := strings.Repeat("long", 70)
		orPanic(adder.Submit(ctx, c, 10, mw.Unique(key)))
		task := orPanic(caller.Submit(ctx, c, "key="+key))
		q.Advance(time.Minute)
		second := orPanic(adder.Submit(ctx, c, 20, mw.Unique(key)))
		orPanic(adder.Submit(ctx, c, 30, mw.Key("later")))
		if sum, err := task.Wait(ctx); sum != 11 || err != nil || !orPanic(second.Status(ctx)).Suspended {
			t.Errorf("got %d, %v; want 11, and no message for the key's second task", sum, err)
		}
	})
}
