package library_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/task"
)

// work returns a step that takes the given time.
func work(d time.Duration, err error) func(context.Context) (string, error) {
	return func(context.Context) (string, error) {
		time.Sleep(d)
		return "result", err
	}
}

// runFunction runs a handler to its end.
func (b bubble) runFunction(name string, handler func(context.Context) error, options ...mw.Option) task.ID {
	kind, mux := mw.Define[mw.None, mw.None](name, options...), mw.NewMux()
	kind.Handle(mux, func(ctx context.Context, _ mw.None) (mw.None, error) { return mw.None{}, handler(ctx) })
	b.runWorker(b.ctx, mw.WorkerConfig{Mux: mux})
	submitted := orPanic(kind.Submit(b.ctx, b.client, mw.None{}))
	_, _ = submitted.Wait(b.ctx) // Some handlers fail.
	return task.ID(submitted.ID())
}

func TestStepsRecordTheDurationOfTheirLastTry(t *testing.T) {
	inBubble(t, func(b bubble) {
		common := func(ctx context.Context) error {
			_, _ = mw.Step(ctx, "fails", work(2*time.Second, errors.New("no")))
			time.Sleep(time.Minute) // The time between steps belongs to neither.
			_, _ = mw.Step(ctx, "succeeds", work(3*time.Second, nil))
			return mw.Sleep(ctx, "nap", time.Second)
		}
		declared := func(ctx context.Context) error {
			if err := common(ctx); err != nil {
				return err
			}
			tries := []func(context.Context) (string, error){work(time.Minute, errors.New("no")), work(4*time.Second, nil)}
			_, err := mw.StepWithRetry(ctx, "retried", 1, mw.Backoff{}, func(ctx context.Context) (string, error) {
				try := tries[0]
				tries = tries[1:]
				return try(ctx)
			})
			return err
		}
		for id, want := range map[task.ID]string{
			b.runFunction("common", common, mw.Durable()):     "fails=2s succeeds=3s nap=0s",
			b.runFunction("declared", declared, mw.Durable()): "fails=2s succeeds=3s nap=0s retried=4s",
		} {
			var got []string
			for _, e := range orPanic(ops.Wrap(b.admin).Journal(b.ctx, id)).Entries {
				got = append(got, e.Name+"="+time.Duration(e.Took).String())
			}
			if strings.Join(got, " ") != want {
				b.Errorf("got %v, want %s", got, want)
			}
		}
	})
}

func TestStepValuesInTheHistory(t *testing.T) {
	withoutTokens(t, func(b bubble) {
		ending := func(result error) func(context.Context) error {
			return func(ctx context.Context) error {
				_, err := mw.Step(ctx, "model", work(0, nil))
				return errors.Join(err, result)
			}
		}
		failed := b.runFunction("fails", ending(mw.Permanent(errors.New("no"))), mw.Durable())
		done := b.runFunction("succeeds", ending(nil), mw.Durable())
		time.Sleep(90 * time.Minute)

		q, key := ops.Wrap(b.admin), journal.Key{Kind: journal.Step, Name: "model", N: 1}
		if value, err := q.JournalValue(b.ctx, failed, key); string(value) != `"result"` {
			b.Errorf("the failed task has %q, %v; want its step's value", value, err)
		}
		if _, err := ops.FindEntry(b.ctx, q, done, "model"); !errors.Is(err, journal.ErrNoValue) || !strings.Contains(err.Error(), "history") {
			b.Errorf("the successful task has the error %v, want one that names the history", err)
		}
	})
}
