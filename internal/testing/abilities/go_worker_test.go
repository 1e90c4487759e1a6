package abilities

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/mwotel"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
)

// An object is an observation with named parts.
type object = map[string]any

var shortBackoff = mw.Backoff{First: time.Millisecond, Max: time.Millisecond}

var (
	double     = mw.Define[int, int]("double")
	listed     = mw.Define[int, int]("listed")
	total      = mw.Define[mw.None, int]("total")
	readAfter  = mw.Define[mw.None, object]("read_after")
	block      = mw.Define[mw.None, mw.None]("block")
	giveUp     = mw.Define[mw.None, mw.None]("give_up", mw.Retry(5, shortBackoff))
	approve    = mw.Define[string, mw.None]("approve")
	parent     = mw.Define[mw.None, object]("parent", mw.Retry(1, shortBackoff))
	order      = mw.Define[mw.None, string]("order", mw.Durable())
	nap        = mw.Define[mw.None, object]("nap", mw.Durable())
	narrate    = mw.Define[mw.None, mw.None]("narrate", mw.Durable())
	fanOut     = mw.Define[[]int, []int]("fan_out", mw.Durable())
	namedChild = mw.Define[mw.None, int]("named_child", mw.Durable())
	supervise  = mw.Define[mw.None, mw.None]("supervise", mw.Durable())
	failOnce   = mw.Define[mw.None, string]("fail_once", mw.Durable())
	ownName    = mw.Define[mw.None, string]("own_name")
	readNote   = mw.Define[mw.None, string]("read_note")
	readTenant = mw.Define[mw.None, any]("read_tenant")
	traceID    = mw.Define[mw.None, string]("trace_id")
)

// startGoWorker runs the tasks of the Go scenarios.
func startGoWorker(t *testing.T, c *cluster) {
	client := c.workerClient(t)
	client.BeforeSubmit(mwotel.Inject)
	mux := mw.NewMux()
	mux.Use(mwotel.Middleware(sdktrace.NewTracerProvider()), setTenant)

	double.Handle(mux, runDouble)
	listed.Handle(mux, runDouble)
	total.Handle(mux, runTotal)
	readAfter.Handle(mux, runReadAfter)
	block.Do(mux, runBlock)
	giveUp.Do(mux, runGiveUp)
	order.Handle(mux, runOrder)
	nap.Handle(mux, runNap)
	narrate.Do(mux, runNarrate)
	failOnce.Handle(mux, runFailOnce)
	parent.Handle(mux, func(ctx context.Context, _ mw.None) (object, error) {
		return runParent(ctx, client)
	})
	fanOut.Handle(mux, func(ctx context.Context, numbers []int) ([]int, error) {
		return runFanOut(ctx, client, numbers)
	})
	namedChild.Handle(mux, func(ctx context.Context, _ mw.None) (int, error) {
		child, err := double.Submit(ctx, client, mw.FromContext(ctx).Attempt, mw.CallName("child"))
		if err == nil {
			err = mw.Sleep(ctx, "replay", time.Second)
		}
		if err != nil {
			return 0, err
		}
		return child.Wait(ctx)
	})
	supervise.Do(mux, func(ctx context.Context, _ mw.None) error {
		child, err := block.Submit(ctx, client, mw.None{})
		if err == nil {
			_, err = child.Wait(ctx)
		}
		return err
	})
	approve.Do(mux, func(ctx context.Context, id string) error {
		return client.Send(ctx, id, "approval", "the schedule", "once")
	})
	ownName.Handle(mux, func(ctx context.Context, _ mw.None) (string, error) {
		return mw.FromContext(ctx).Kind, nil
	})
	readNote.Handle(mux, func(ctx context.Context, _ mw.None) (string, error) {
		return mw.Labels(ctx)["note"], nil
	})
	readTenant.Handle(mux, func(ctx context.Context, _ mw.None) (any, error) {
		return ctx.Value(tenantKey{}), nil
	})
	traceID.Handle(mux, func(ctx context.Context, _ mw.None) (string, error) {
		return trace.SpanContextFromContext(ctx).TraceID().String(), nil
	})
	background(t, mw.NewWorker(mw.WorkerConfig{Client: client, Mux: mux, Slots: 2}).Run)
}

type tenantKey struct{}

func setTenant(ctx context.Context, _ mw.Info, next mw.Next) error {
	return next(context.WithValue(ctx, tenantKey{}, mw.Labels(ctx)["tenant"]))
}

func runDouble(_ context.Context, n int) (int, error) {
	return 2 * n, nil
}

func runTotal(ctx context.Context, _ mw.None) (sum int, err error) {
	numbers, err := double.StepResults(ctx, "double")
	for _, n := range numbers {
		sum += n
	}
	return sum, err
}

func runReadAfter(ctx context.Context, _ mw.None) (object, error) {
	failed, err := mw.Define[mw.None, *int](giveUp.Name()).StepResult(ctx, "failed")
	return object{"double": must(double.StepResult(ctx, "double")), "failed": failed}, err
}

func runBlock(ctx context.Context, _ mw.None) error {
	mw.Report(ctx, 0.5, "halfway")
	<-ctx.Done()
	return ctx.Err()
}

func runGiveUp(ctx context.Context, _ mw.None) error {
	if mw.FromContext(ctx).Attempt < 3 {
		return errors.New("try again")
	}
	return mw.Permanent(errors.New("give up"))
}

// runParent snoozes and then fails. It reports whether its third attempt has received a child of its first attempt.
func runParent(ctx context.Context, client *mw.Client) (object, error) {
	usual := must(double.Submit(ctx, client, 1))
	fresh := must(double.Submit(mw.WithoutReuse(ctx), client, 2))
	marker := must(double.Submit(ctx, client, 3, mw.Key("end-of-first-attempt")))
	if mw.FromContext(ctx).Attempt == 1 {
		return nil, mw.Snooze(time.Millisecond)
	}
	if mw.FromContext(ctx).Attempt == 2 {
		if usual.ID() > marker.ID() || fresh.ID() < marker.ID() {
			return nil, mw.Permanent(errors.New("a snooze must keep only the usual child"))
		}
		return nil, errors.New("try again")
	}
	return object{"afterFailure": usual.ID() < marker.ID()}, nil
}

func runOrder(ctx context.Context, _ mw.None) (string, error) {
	if err := mw.PublishState(ctx, "pending"); err != nil {
		return "", err
	}
	approver, err := mw.Receive[string](ctx, "approval", mw.Forever)
	if err != nil {
		return "", err
	}
	return "approved by " + approver, mw.PublishState(ctx, "approved")
}

// runNap reports whether its sleep has elapsed since the time that a step has recorded.
func runNap(ctx context.Context, _ mw.None) (object, error) {
	began := must(mw.Step(ctx, "time", func(context.Context) (time.Time, error) { return time.Now(), nil }))
	if err := mw.Sleep(ctx, "nap", time.Second); err != nil {
		return nil, err
	}
	return object{"sleptSinceStep": time.Since(began) > 900*time.Millisecond}, nil
}

// runNarrate emits items before, inside and after a step, and is then replayed.
func runNarrate(ctx context.Context, _ mw.None) error {
	mw.Emit(ctx, "question")
	must(mw.Step(ctx, "answer", func(ctx context.Context) (mw.None, error) {
		mw.Emit(ctx, "token")
		return mw.None{}, nil
	}))
	mw.Emit(ctx, strings.Repeat("x", 64<<10))
	mw.Emit(ctx, "snoozing")
	if mw.FromContext(ctx).Attempt == 1 {
		return mw.Snooze(time.Millisecond)
	}
	mw.Emit(ctx, "end")
	return nil
}

func runFanOut(ctx context.Context, client *mw.Client, numbers []int) ([]int, error) {
	children, err := double.SubmitMany(ctx, client, numbers)
	results := make([]int, len(children))
	for i := 0; i < len(children) && err == nil; i++ {
		results[i], err = children[i].Wait(ctx)
	}
	return results, err
}

// runFailOnce succeeds only with the journal of an earlier task.
func runFailOnce(ctx context.Context, _ mw.None) (string, error) {
	id := mw.FromContext(ctx).ID
	if must(mw.Step(ctx, "id", func(context.Context) (string, error) { return id, nil })) == id {
		return "", errors.New("resume this task")
	}
	return "reused the step", nil
}
