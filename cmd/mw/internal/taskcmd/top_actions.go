package taskcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/top"
)

func (w *watched) runningActions() []top.Action {
	return []top.Action{
		{Key: top.KeyEnter, Help: "output", Page: true, Do: w.output},
		{Key: "i", Help: "all about it", Page: true, Do: w.status},
		{Key: "c", Help: "cancel", Ask: "Cancel %s?", Do: w.cancel},
	}
}

func (w *watched) waitingActions() []top.Action {
	return []top.Action{
		{Key: top.KeyEnter, Help: "why it waits", Page: true, Do: w.why},
		{Key: "i", Help: "all about it", Page: true, Do: w.status},
		{Key: "c", Help: "cancel", Ask: "Cancel %s?", Do: w.cancel},
	}
}

func (w *watched) endedActions() []top.Action {
	return []top.Action{
		{Key: top.KeyEnter, Help: "output", Page: true, Do: w.output},
		{Key: "i", Help: "all about it", Page: true, Do: w.status},
		{Key: "r", Help: "retry", Ask: "Submit the command of %s again?", Do: w.retry},
	}
}

func (w *watched) workerActions() []top.Action {
	return []top.Action{
		{Key: top.KeyEnter, Help: "its tasks", To: topRunning},
		{Key: "d", Help: "drain", Ask: "Give %s no more tasks?", Do: w.drain(true)},
		{Key: "u", Help: "undrain", Ask: "Give %s tasks again?", Do: w.drain(false)},
	}
}

func (w *watched) queueActions() []top.Action {
	return []top.Action{
		{Key: top.KeyEnter, Help: "what waits", To: topWaiting},
		{Key: "p", Help: "pause", Ask: "Start nothing more of %s?", Do: w.pause(true)},
		{Key: "u", Help: "resume", Ask: "Start tasks of %s again?", Do: w.pause(false)},
	}
}

// output copies what the task prints, until it has ended.
func (w *watched) output(ctx context.Context, row top.Row, to io.Writer) error {
	id := task.ID(row.ID)
	t, err := w.client.Describe(ctx, id, ops.Lookups{})
	if err != nil {
		return err
	}
	if t.Spec.Array != nil || t.Elements != nil {
		_, err = fmt.Fprintf(to, "It has many elements: \"mw logs %s\" prints what all have printed, \"mw status %[1]s\" how they ended.\n", id.Short())
		return err
	}
	stdout, stderr := &console.LineWriter{W: to}, &console.LineWriter{W: to} // they meet on one page
	r, err := w.client.Follow(ctx, ops.Ref{ID: id}, submit.Follower{Stdout: stdout, Stderr: stderr, Attempt: func(n int, worker string) {
		if n > 1 {
			fmt.Fprintf(to, "--- attempt %d, on %s\n", n, worker)
		}
	}})
	if err = errors.Join(err, stdout.Flush(), stderr.Flush()); err != nil {
		return fmt.Errorf("%s", cmdline.ErrorText(err))
	}
	_, err = fmt.Fprintf(to, "--- %s\n", attemptText(r.Last))
	return err
}

// why says what keeps the task waiting.
func (w *watched) why(ctx context.Context, row top.Row, to io.Writer) error {
	o, err := w.client.Explain(ctx, task.ID(row.ID))
	if err != nil {
		return err
	}
	return explain(o, time.Now()).print(to)
}

// status tells all about the task, as "mw status" does.
func (w *watched) status(ctx context.Context, row top.Row, to io.Writer) error {
	t, err := w.client.Describe(ctx, task.ID(row.ID), ops.Lookups{Retry: true, Pending: true})
	if err != nil {
		return err
	}
	return printStatus(to, t, false)
}

func (w *watched) cancel(ctx context.Context, row top.Row, to io.Writer) error {
	err := ops.ControlOne(ctx, w.client, ops.Cancel, task.ID(row.ID))
	if errors.Is(err, submit.ErrFinal) {
		return fmt.Errorf("%s has ended already", row.Name)
	}
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(to, "%s is cancelled", row.Name)
	return err
}

// retry submits the command again, as a new task.
func (w *watched) retry(ctx context.Context, row top.Row, to io.Writer) error {
	retry, err := ops.RetryOne(ctx, w.client, task.ID(row.ID))
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(to, "%s runs again as task %s", row.Name, retry.ID.Short())
	return err
}

func (w *watched) drain(on bool) func(context.Context, top.Row, io.Writer) error {
	return func(ctx context.Context, row top.Row, to io.Writer) error {
		workers, err := w.client.Drain(ctx, row.ID, task.Drain{Draining: on})
		if err != nil {
			return err
		}
		text := "gets tasks again"
		if on {
			text = fmt.Sprintf("gets no more tasks; tasks left: %d", workers[0].Tasks)
		}
		_, err = fmt.Fprintf(to, "%s %s", row.Name, text)
		return err
	}
}

func (w *watched) pause(on bool) func(context.Context, top.Row, io.Writer) error {
	return func(ctx context.Context, row top.Row, to io.Writer) error {
		q, err := w.client.UpdateQueue(ctx, row.ID, ops.QueueUpdate{Paused: &on})
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(to, "%s is %s", row.Name, q.State)
		return err
	}
}
