package taskcmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/urfave/cli/v2"
)

const loggedTask task.ID = "task-0000000042"

// runLogs calls the show function as "mw logs" does with one boolean flag, and returns stdout.
func runLogs(t *testing.T, flagName string, show func(*cli.Context, *logOutput) error) string {
	t.Helper()
	var stdout strings.Builder
	flags := flag.NewFlagSet("logs", flag.ContinueOnError)
	flags.Bool(flagName, true, "")
	c := cli.NewContext(&cli.App{Writer: &stdout}, flags, nil)
	c.Context = t.Context()
	if err := printLogs(c, func(out *logOutput) error { return show(c, out) }); err != nil {
		t.Errorf("mw logs --%s: %v", flagName, err)
	}
	return stdout.String()
}

// An arrayQueue holds an array whose elements finish in batches. Each element prints its position.
type arrayQueue struct {
	ops.Queue
	batches []array.Range // the batches that have not finished
}

func (q *arrayQueue) FollowElements(_ context.Context, s ops.Selection, _ bool, finished func(ops.Selection) error) (submit.Result, error) {
	for len(q.batches) > 0 {
		s.Ranges, q.batches = q.batches[:1], q.batches[1:]
		if err := finished(s); err != nil {
			return submit.Result{}, err
		}
	}
	return submit.Result{Status: task.StatusDone}, nil
}

func (q *arrayQueue) ElementOutputs(_ context.Context, s ops.Selection, read func(ops.ElementOutput, io.Reader, io.Reader) error) ([]array.Range, error) {
	for _, r := range s.Ranges {
		for position := r.First; position <= r.Last; position++ {
			if err := read(ops.ElementOutput{}, strings.NewReader(fmt.Sprintln(position)), strings.NewReader("")); err != nil {
				return nil, err
			}
		}
	}
	return nil, nil
}

func TestLogsFollowsOnlySelectedElements(t *testing.T) {
	q := &arrayQueue{batches: []array.Range{{First: 0, Last: 1}, {First: 6, Last: 8}, {First: 2, Last: 5}, {First: 9, Last: 9}}}
	selected := ops.Selection{Ref: ops.Ref{ID: loggedTask}, Ranges: []array.Range{{First: 3, Last: 4}, {First: 7, Last: 7}}}
	if got, want := runLogs(t, "follow", elementSelection{selected, q}.logs), "7\n3\n4\n"; got != want {
		t.Errorf("stdout = %q, want %q", got, want)
	}
	if len(q.batches) == 0 {
		t.Error("mw logs waited for an element that was not selected")
	}
}

// A fanOutQueue holds a fan-out that the master expands just before the first Lookup.
type fanOutQueue struct {
	arrayQueue
	expanded bool
}

func (q *fanOutQueue) Lookup(context.Context, []task.ID) ([]ops.Task, error) {
	q.expanded = true
	return []ops.Task{{Spec: task.Spec{Array: &task.Array{Count: 2}}}}, nil
}

func (q *fanOutQueue) Select(_ context.Context, id task.ID, _ ...array.Selection) (ops.Selection, error) {
	if !q.expanded {
		return ops.Selection{}, submit.ErrNoArray
	}
	return ops.Selection{Ref: ops.Ref{ID: id}, Ranges: q.batches}, nil
}

func (q *fanOutQueue) Result(context.Context, ops.Ref) (submit.Result, error) {
	return submit.Result{Status: task.StatusDone}, nil
}

func (q *fanOutQueue) Output(context.Context, ops.Ref, submit.Result, submit.Stream, io.Writer) error {
	return nil // An array has no output of its own.
}

func TestLogsFollowsFanOutThatExpandsBetweenReads(t *testing.T) {
	q := &fanOutQueue{arrayQueue: arrayQueue{batches: []array.Range{{First: 0, Last: 1}}}}
	got := runLogs(t, "follow", func(c *cli.Context, out *logOutput) error { return showLogs(c, q, loggedTask, false, out) })
	if want := "0\n1\n"; got != want {
		t.Errorf("stdout = %q, want %q", got, want)
	}
}

// A historyQueue holds an array in the history, which Lookup finds but Select does not.
type historyQueue struct{ fanOutQueue }

func (q *historyQueue) Select(context.Context, task.ID, ...array.Selection) (ops.Selection, error) {
	return ops.Selection{}, submit.ErrNoTask
}

func TestLogsReturnsForArrayInHistory(t *testing.T) {
	got := runLogs(t, "follow", func(c *cli.Context, out *logOutput) error {
		return showLogs(c, &historyQueue{}, loggedTask, false, out)
	})
	if got != "" {
		t.Errorf("stdout = %q, want none", got)
	}
}

// An endingQueue holds a task whose only attempt ends after Peek has written a number of bytes.
type endingQueue struct {
	ops.Queue
	left  int       // the bytes that Peek writes before the attempt ends
	ended time.Time // zero if the task then waits for a retry
}

func (q *endingQueue) Lookup(context.Context, []task.ID) ([]ops.Task, error) {
	return []ops.Task{{}}, nil
}

func (q *endingQueue) Select(context.Context, task.ID, ...array.Selection) (ops.Selection, error) {
	return ops.Selection{}, submit.ErrNoArray
}

func (q *endingQueue) Result(context.Context, ops.Ref) (submit.Result, error) {
	return submit.Result{}, submit.ErrNotEnded
}

func (q *endingQueue) Peek(_ context.Context, _ task.ID, stream submit.Stream, w io.Writer) (bool, error) {
	text := string(stream) + "\n"
	n, err := io.WriteString(w, text[:min(q.left, len(text))])
	q.left -= n
	return n == len(text), err
}

func (q *endingQueue) Describe(context.Context, task.ID, ops.Lookups) (d ops.Details, err error) {
	d.Ended, d.Runs = q.ended, []ops.Run{{Number: 1}}
	return d, nil
}

func (q *endingQueue) AttemptOutput(_ context.Context, _ task.ID, _ int, stream submit.Stream, w io.Writer) error {
	_, err := fmt.Fprintln(w, stream)
	return err
}

func TestLogsPrintsAttemptThatEndsBetweenReads(t *testing.T) {
	const unfinished = "mw: task-0000000042 has not finished; showing the output of attempt 1\n"
	for _, tt := range []struct {
		name       string
		queue      endingQueue
		wantStderr string
	}{
		{"finishes before stdout", endingQueue{ended: time.Unix(1, 0)}, ""},
		{"finishes before stderr", endingQueue{left: len("stdout\n"), ended: time.Unix(1, 0)}, ""},
		{"backs off before stdout", endingQueue{}, unfinished},
		{"backs off before stderr", endingQueue{left: len("stdout\n")}, unfinished},
	} {
		t.Run(tt.name, func(t *testing.T) {
			stderr := captureStderr(t)
			got := runLogs(t, "both", func(c *cli.Context, out *logOutput) error { return showLogs(c, &tt.queue, loggedTask, false, out) })
			if want := "stdout\nstderr\n"; got != want {
				t.Errorf("stdout = %q, want %q", got, want)
			}
			if got := stderr(); got != tt.wantStderr {
				t.Errorf("stderr = %q, want %q", got, tt.wantStderr)
			}
		})
	}
}

// The rest of the stream must not come from a finished attempt, which may be an earlier attempt.
func TestAttemptThatEndsDuringTransferIsPartial(t *testing.T) {
	var got strings.Builder
	latest := ops.LatestOutput{Queue: &endingQueue{left: 3}, ID: loggedTask}
	_, err := latest.Copy(t.Context(), submit.Stdout, &got)
	if _, partial := errors.AsType[*submit.PartialError](err); !partial || got.String() != "std" {
		t.Errorf("Copy wrote %q and returned %v, want a PartialError after 3 bytes", got.String(), err)
	}
}

// captureStderr redirects os.Stderr until the test ends. The read function returns the text so far.
func captureStderr(t *testing.T) (read func() string) {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
	if err != nil {
		t.Fatal(err)
	}
	original := os.Stderr
	os.Stderr = f
	t.Cleanup(func() {
		os.Stderr = original
		f.Close()
	})
	return func() string {
		text, err := os.ReadFile(f.Name())
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
}
