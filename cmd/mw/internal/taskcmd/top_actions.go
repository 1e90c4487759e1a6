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
	"github.com/mwqueue/mw/internal/tools/top"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// taskActions returns the actions of the tables of running, waiting and finished tasks.
func (w *dashboard) taskActions() (running, waiting, finished []top.Action) {
	output := top.Action{Key: top.KeyEnter, Help: "output", Page: true, Do: w.output, Open: w.open, To: topOpened}
	why := top.Action{Key: top.KeyEnter, Help: "explain", Page: true, Do: w.why, Open: w.open, To: topOpened}
	details := top.Action{Key: "i", Help: "details", Page: true, Do: w.status}
	cancel := top.Action{Key: "c", Help: "cancel", Ask: "Cancel %s?", Do: w.cancel}
	retry := top.Action{Key: "r", Help: "retry", Ask: "Retry %s?", Do: w.retry}
	return []top.Action{output, details, cancel}, []top.Action{why, details, cancel}, []top.Action{output, details, retry}
}

func (w *dashboard) workerActions() []top.Action {
	return []top.Action{
		{Key: top.KeyEnter, Help: "show tasks", To: topRunning},
		{Key: "d", Help: "drain", Ask: "Drain %s?", Do: w.drain(true)},
		{Key: "u", Help: "undrain", Ask: "Undrain %s?", Do: w.drain(false)},
	}
}

func (w *dashboard) queueActions() []top.Action {
	return []top.Action{
		{Key: top.KeyEnter, Help: "show waiting", To: topWaiting},
		{Key: "p", Help: "pause", Ask: "Pause %s?", Do: w.pause(true)},
		{Key: "u", Help: "resume", Ask: "Resume %s?", Do: w.pause(false)},
	}
}

// output streams the task's output until the task finishes.
func (w *dashboard) output(ctx context.Context, row top.Row, to io.Writer) error {
	if array.IsSelection(row.ID) {
		return w.elementOutput(ctx, row.ID, to)
	}
	id := task.ID(row.ID)
	// Stdout and stderr share one view, so write whole lines only.
	stdout, stderr := &console.LineWriter{W: to}, &console.LineWriter{W: to}
	r, err := w.client.Follow(ctx, ops.Ref{ID: id}, submit.Follower{
		Stdout: stdout, Stderr: stderr,
		Gap: func(gap submit.OutputGap) { fmt.Fprintf(to, "--- %s\n", gap) },
		Attempt: func(n int, worker string) {
			if n > 1 {
				fmt.Fprintf(to, "--- attempt %d, on %s\n", n, worker)
			}
		},
	})
	if err = errors.Join(err, stdout.Flush(), stderr.Flush()); err != nil {
		return fmt.Errorf("%s", cmdline.ErrorText(err))
	}
	_, err = fmt.Fprintf(to, "--- %s\n", attemptText(r.Last))
	return err
}

// why prints the reasons why the task is waiting, like "mw explain".
func (w *dashboard) why(ctx context.Context, row top.Row, to io.Writer) error {
	o, err := w.client.Explain(ctx, task.ID(row.ID))
	if err != nil {
		return err
	}
	return explain(o, time.Now()).print(to)
}

// status prints the task's details, like "mw status".
func (w *dashboard) status(ctx context.Context, row top.Row, to io.Writer) error {
	t, err := w.client.Describe(ctx, task.ID(row.ID), ops.Lookups{Retry: true, Pending: true})
	if err != nil {
		return err
	}
	published, err := publishedStateOf(ctx, w.client, t.Task)
	if err != nil {
		return err
	}
	return printStatus(ctx, to, t, published, false)
}

func (w *dashboard) cancel(ctx context.Context, row top.Row, to io.Writer) error {
	err := ops.ControlOne(ctx, w.client, ops.Cancel, task.ID(row.ID))
	if errors.Is(err, submit.ErrFinal) {
		return fmt.Errorf("%s has already finished", row.Name)
	}
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(to, "%s is cancelled", row.Name)
	return err
}

// retry continues an unsuccessful task, or runs a successful task again, like "mw retry".
func (w *dashboard) retry(ctx context.Context, row top.Row, to io.Writer) error {
	retry, err := ops.RetryOne(ctx, w.client, task.ID(row.ID))
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(to, "%s was retried as task %s", row.Name, retry.ID.Short())
	return err
}

func (w *dashboard) drain(on bool) func(context.Context, top.Row, io.Writer) error {
	return func(ctx context.Context, row top.Row, to io.Writer) error {
		workers, err := w.client.Drain(ctx, row.ID, task.Drain{Draining: on})
		if err != nil {
			return err
		}
		text := "accepts tasks again"
		if on {
			text = fmt.Sprintf("accepts no new tasks; tasks left: %d", workers[0].Tasks)
		}
		_, err = fmt.Fprintf(to, "%s %s", row.Name, text)
		return err
	}
}

func (w *dashboard) pause(on bool) func(context.Context, top.Row, io.Writer) error {
	return func(ctx context.Context, row top.Row, to io.Writer) error {
		q, err := w.client.UpdateQueue(ctx, row.ID, ops.QueueUpdate{Paused: &on})
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(to, "%s is %s", row.Name, q.State)
		return err
	}
}
