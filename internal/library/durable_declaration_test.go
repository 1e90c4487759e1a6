package library_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/internal/library"
	"github.com/mwqueue/mw/internal/policy/journal"
)

func TestCallsNeedTheDeclaration(t *testing.T) {
	for name, call := range map[string]func(*declaredTest, context.Context) error{
		"step":  func(d *declaredTest, ctx context.Context) error { return d.step(ctx, "ship", 0) },
		"sleep": func(_ *declaredTest, ctx context.Context) error { return mw.Sleep(ctx, "nap", 0) },
		"receive": func(_ *declaredTest, ctx context.Context) error {
			_, err := mw.Receive[string](ctx, "approval", 0)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			withQueue(t, func(t *testing.T, q testQueue) {
				d := &declaredTest{T: t, testQueue: q}
				d.start(func(d *declaredTest, ctx context.Context) (string, error) {
					d.note("attempt")
					if call(d, ctx) != nil { // Neither the compensation nor the result may take effect.
						_, _ = d.child.Submit(ctx, d.Client(), "refund")
					}
					return "ignored", nil
				})
				d.task = orPanic(d.kind.Submit(t.Context(), d.Client(), "", mw.Retry(2, mw.Backoff{})))
				d.Advance(time.Minute)
				d.expect("needs the option mw.Durable() in mw.Define", "attempt")
			})
		})
	}
}

// submitThenSleep has a child before its first entry.
func submitThenSleep(d *declaredTest, ctx context.Context) (string, error) {
	child, err := d.child.Submit(ctx, d.Client(), "a")
	if err != nil {
		return "", err
	}
	result, err := child.Wait(ctx)
	return result, errors.Join(err, d.step(ctx, "charge", 0), mw.Sleep(ctx, "nap", time.Minute))
}

func TestResumeAfterTheDeclarationRepeatsNoChild(t *testing.T) {
	withQueue(t, func(t *testing.T, q testQueue) {
		d := &declaredTest{T: t, testQueue: q}
		d.start(submitThenSleep)
		d.task = orPanic(d.kind.Submit(t.Context(), d.Client(), ""))
		d.expect("mw.Durable()", "child a")
		d.redeploy(submitThenSleep)
		d.task = orPanic(d.task.Resume(t.Context()))
		d.expect("a <nil>", "child a", "charge")
	})
}

func TestRemovedDeclarationFailsASleepingTask(t *testing.T) {
	testDeclared(t, submitThenSleep, func(d *declaredTest) {
		d.stopWorker()
		d.start(submitThenSleep)
		d.expect("lacks the declaration", "child a", "charge")
		d.redeploy(submitThenSleep)
		d.task = orPanic(d.task.Resume(d.Context()))
		d.expect("a <nil>", "child a", "charge")
	})
}

// Release 1.2 stores only the text of a step's error.
func TestFailureWithoutDetailMatchesByText(t *testing.T) {
	failure := library.FailureOf(journal.Entry{Failure: journal.Failure{Failed: true, Error: "bank: declined\noutage"}})
	got := fmt.Sprint(failure.Is(errors.New("declined")), failure.Is(errOutage), failure.Is(errors.New("decline")))
	if want := "true true false"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
