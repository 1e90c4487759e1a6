package local_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mwqueue/mw/internal/launch/parent"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
)

// durableHandler stores a step, and succeeds only if it then receives exactly one message.
func durableHandler(ctx context.Context, _ worker.Task) ([]byte, error) {
	f, err := parent.From(ctx).(*parent.Attempt).Journal().Declare(ctx)
	if err != nil {
		return nil, err
	}
	charge := func(journal.Key, int) journal.Outcome { return journal.Outcome{Value: []byte("paid")} }
	step, _ := f.Do(ctx, journal.Step, "charge", charge) // The next call repeats the error.
	first, _ := f.Wait(journal.Receive, "approval", nil, nil)
	second, err := f.Wait(journal.Receive, "approval", new(30.0), nil)
	if got := fmt.Sprintf("%s %s %t", step.Value, first.Value, second.TimedOut); got != "paid yes true" {
		return nil, cmp.Or(err, errors.New(got))
	}
	return nil, nil
}

func runDurableFunction(ctx context.Context, d *scenario, c *submit.Client) error {
	h, err := c.Submit(ctx, task.Spec{Key: "durable", Handler: "durable"})
	if err != nil {
		return err
	}
	time.Sleep(3 * time.Second) // lets the standby read the suspended task
	q := ops.Wrap(c)
	if err := q.Send(ctx, h.ID(), durable.Message{Topic: "approval", Key: "k", Value: []byte("yes")}); err != nil {
		return err
	}
	return cmp.Or(expectStatus(ctx, h, task.StatusDone), ops.ControlOne(ctx, q, ops.Remove, h.ID()),
		d.shell.AwaitGone(ctx, journal.Path(h.ID())), d.shell.AwaitGone(ctx, journal.SentPath+"/"+string(h.ID())))
}
