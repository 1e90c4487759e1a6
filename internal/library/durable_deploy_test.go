package library_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/mwqueue/mw"
)

type (
	line struct {
		Item  string
		Count int
	}
	bill struct {
		Customer string
		Paid     bool
		Lines    []line
	}

	newLine struct {
		Item  string
		Note  *string
		Count int
	}
	newBill struct {
		Customer string
		Coupon   string
		Due      time.Time
		Address  struct{ City string }
		Lines    []newLine
	}
)

// billing returns a function that passes a value to every kind of call, sleeps, and then submits it once more. Its
// result lists the children.
func billing[T any](value T) declaredFunc {
	return func(d *declaredTest, ctx context.Context) (string, error) {
		invoice, w := mw.Define[T, mw.None]("invoice"), mw.NewWorkflow("billing")
		invoice.Step(w, "invoice", value)
		single, err1 := invoice.Submit(ctx, d.Client(), value)
		batch, err2 := invoice.SubmitMany(ctx, d.Client(), []T{value, value})
		array, err3 := invoice.SubmitArray(ctx, d.Client(), []T{value, value})
		run, err4 := w.Submit(ctx, d.Client())
		if err := errors.Join(err1, err2, err3, err4, d.Client().Send(ctx, "0", "bill", &value, "")); err != nil {
			return "", err
		}
		d.note(fmt.Sprintln(single.ID(), batch[1].ID(), array.ID(), run.ID()))
		if err := mw.Sleep(ctx, "month", time.Minute); err != nil {
			return "", err
		}
		next, err := invoice.Submit(ctx, d.Client(), value)
		if err != nil || next.ID() == single.ID() {
			return "the same child", err
		}
		return "billed", mw.Sleep(ctx, "month", time.Minute)
	}
}

func TestZeroFieldsCanBeAddedAndRemoved(t *testing.T) {
	testDeclared(t, billing(bill{Customer: "ann", Lines: []line{{Item: "tea"}}}), func(d *declaredTest) {
		children := d.logged()[0]
		d.redeploy(billing(newBill{Customer: "ann", Lines: []newLine{{Item: "tea"}}}))
		d.expect("billed <nil>", children, children, children)
	})
}

func TestOtherChangesOfArgumentsNameTheRemedy(t *testing.T) {
	type counts struct {
		ByName map[string]int
		Limit  *int
	}
	for _, changed := range []counts{{map[string]int{"bob": 0}, nil}, {map[string]int{"ann": 0}, new(0)}} {
		testDeclared(t, billing(counts{ByName: map[string]int{"ann": 0}}), func(d *declaredTest) {
			children := d.logged()[0]
			d.redeploy(billing(changed))
			d.expect("use mw.MatchByOrder, which repeats no work", children)
		})
	}
}

func (d *declaredTest) expectState(want string) {
	d.Helper()
	var got string
	if found := orPanic(d.task.PublishedState(d.Context(), &got)); got != want || found != (want != "") {
		d.Errorf("the state is %q (found: %t), want %q", got, found, want)
	}
}

func TestReplayPublishesNoOlderState(t *testing.T) {
	testDeclared(t, func(d *declaredTest, ctx context.Context) (string, error) {
		if err := mw.Sleep(ctx, "start", time.Minute); err != nil {
			return "", err
		}
		for _, stage := range []string{"new", "paid", "shipped"} {
			_ = mw.PublishState(ctx, stage)
			var seen string
			orPanic(d.task.PublishedState(ctx, &seen))
			d.note(seen)
			if _, err := mw.Receive[any](ctx, "next", mw.Forever); err != nil {
				return "", errors.Join(err, mw.PublishState(ctx, "failed"))
			}
		}
		return "", mw.PublishState(ctx, "closed")
	}, func(d *declaredTest) {
		if d.expectState(""); !orPanic(d.task.Status(d.Context())).Suspended {
			d.Error("the status does not show the suspension")
		}
		d.Advance(time.Minute)
		for _, stage := range []string{"new", "paid", "shipped"} {
			d.expectState(stage)
			orPanic(0, d.Client().Send(d.Context(), d.task.ID(), "next", nil, ""))
			d.Advance(time.Second)
		}
		d.expect("<nil>", "new", "new", "paid", "paid", "paid", "shipped", "shipped", "shipped", "shipped")
		d.expectState("closed")
	})
}

func TestStateFollowsRetriesDeploymentsAndNewRuns(t *testing.T) {
	testDeclared(t, func(d *declaredTest, ctx context.Context) (string, error) {
		if d.note("run") > 2 {
			return "", mw.Sleep(ctx, "nap", time.Minute)
		}
		if err := d.step(ctx, "charge", 1); err != nil {
			return "", errors.Join(err, mw.PublishState(ctx, "declined"))
		}
		_ = mw.PublishState(ctx, "paid")
		return "", d.kind.ContinueAsNew(ctx, "")
	}, func(d *declaredTest) {
		d.expectState("declined")
		d.task = orPanic(d.task.Resume(d.Context()))
		d.Advance(10 * time.Second)
		d.expectState("paid")

		broken := func(_ *declaredTest, ctx context.Context) (string, error) {
			return "", errors.Join(mw.PublishState(ctx, "new"), errOutage)
		}
		d.redeploy(broken)
		d.expect("outage", "run", "charge", "run", "charge", "run")
		d.expectState("paid")

		d.redeploy(func(_ *declaredTest, ctx context.Context) (string, error) { return "", mw.PublishState(ctx, "closed") })
		d.task = orPanic(d.task.Resume(d.Context()))
		orPanic(d.task.Wait(d.Context()))
		d.expectState("closed")
	})
}

func TestInvalidStateFailsTheTask(t *testing.T) {
	for want, publish := range map[string]func(context.Context) error{
		"limit is 64 KiB":  func(ctx context.Context) error { return mw.PublishState(ctx, make([]byte, 64<<10)) },
		"unsupported type": func(ctx context.Context) error { return mw.PublishState(ctx, make(chan int)) },
		"out of the step": func(ctx context.Context) error {
			_, err := mw.Step(ctx, "a", func(ctx context.Context) (int, error) { return 0, mw.PublishState(ctx, 1) })
			return err
		},
	} {
		testDeclared(t, func(_ *declaredTest, ctx context.Context) (string, error) {
			_ = publish(ctx)
			return "", nil
		}, func(d *declaredTest) { d.expect(want) })
	}
}

func TestProgressRenewsTheRetriesOfTheLastAttempt(t *testing.T) {
	testDeclared(t, func(d *declaredTest, ctx context.Context) (string, error) {
		d.note(fmt.Sprint(mw.FromContext(ctx).LastAttempt))
		switch mw.FromContext(ctx).Attempt {
		case 1:
			return "", mw.Snooze(time.Second)
		case 3:
			orPanic(0, d.step(ctx, "step", 0))
			d.note(fmt.Sprint(mw.FromContext(ctx).LastAttempt))
		}
		return "", errOutage
	}, func(d *declaredTest) {
		d.expect("failed after 4 attempts", "false", "false", "true", "step", "false", "true")
	}, mw.Retry(1, mw.Backoff{}))
}
