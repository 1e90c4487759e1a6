package foreground

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"golang.org/x/sync/errgroup"
)

const (
	// maxAttached is the maximum number of tasks that a Group waits for concurrently. It matches
	// the client's watch limit.
	maxAttached          = 2000
	maxConcurrentCancels = 100
	maxConcurrentFetches = 8 // concurrent output downloads
)

// A Group waits for several tasks in the foreground and prints each task's output when the task
// finishes. Outputs are fetched concurrently but printed one at a time. A signal or a broken pipe
// cancels the unfinished tasks.
type Group struct {
	client ops.Queue
	end    context.CancelCauseFunc // cancels the group's context on a broken pipe
	group  errgroup.Group
	hint   sync.Once

	losses   *lossReporter
	progress *WaitProgress
	hide     func() // hides the progress bar; nil until the bar is shown

	PassesCode bool // exit with the first failed task's code instead of 1

	Tag      bool   // prefix the output lines of array elements with their values
	FetchDir string // receives the files of each finished task; optional

	// Workflow is optional. If it is set, the group also waits for this workflow, whose state decides
	// whether skipped tasks count as failures.
	Workflow ops.Ref

	fetching chan struct{} // semaphore that limits concurrent output downloads

	mu   sync.Mutex // protects the fields below
	open map[ops.Ref]bool
	last chan struct{} // closed when the last task in the print queue has been printed

	// The fields below are owned by the task that is currently printing.
	code           int  // exit code so far
	skipped        bool // a task was skipped because of a dependency
	incomplete     bool // an output was missing or masked
	hinted         bool // the --here hint has been printed
	stdout, stderr *console.PipeWriter
}

// NewGroup returns an empty Group. If the output pipe breaks, the group calls the end function with
// SIGPIPE as the cause.
func NewGroup(client ops.Queue, end context.CancelCauseFunc) *Group {
	c := &Group{
		client: client, end: end, fetching: make(chan struct{}, maxConcurrentFetches),
		open: make(map[ops.Ref]bool), last: make(chan struct{}),
		stdout: &console.PipeWriter{W: console.AboveStatusLine(os.Stdout)}, stderr: &console.PipeWriter{W: console.AboveStatusLine(os.Stderr)},
		progress: NewWaitProgress(client, nil), losses: newLossReporter(client),
	}
	close(c.last)
	c.group.SetLimit(maxAttached)
	return c
}

// Expect registers a task, so that the group cancels it if a signal arrives. Expect can be called
// before [Group.Attach].
func (c *Group) Expect(ref ops.Ref) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.open[ref] = true
}

// Attach starts waiting for a task. The label identifies the task in messages. Attach blocks while
// the group is already waiting for maxAttached tasks.
//
// The returned channel is closed when the task has finished and joined the print queue. To make a
// task print after other tasks, pass the channels of those tasks in the "before" parameter.
func (c *Group) Attach(ctx context.Context, ref ops.Ref, spec task.Spec, label string, before ...<-chan struct{}) (ended <-chan struct{}) {
	// Shorten the label to save memory: commands can be long, and a group can have many tasks.
	label, source := console.Abbreviate(label, 60), spec.Source(task.EachItem)
	spec = task.Spec{Shell: console.Abbreviate(spec.Shell, 60), Dir: spec.Dir, Handler: spec.Handler, Array: spec.Array, Inputs: spec.Inputs, AllowFailure: spec.AllowFailure}
	c.progress.begin(ref.ID, spec.Array != nil)
	c.hint.Do(func() {
		go HintPendingReason(ctx, c.client, ref.ID) // Exits when ctx is cancelled.
		go c.progress.HintStoreOutage(ctx)          // Exits when ctx is cancelled.
		go c.losses.run(ctx)                        // Exits when ctx is cancelled.
		c.hide = console.ShowProgress(ctx, c.progress.read)
	})
	hasTurn := make(chan struct{})
	c.group.Go(func() error {
		c.losses.add(ctx, ref.ID, ref.Joined)
		r, err := c.client.Wait(ctx, ref)
		if err == nil {
			c.progress.End(r)
			c.losses.end(ctx, r)
		}
		for _, one := range before {
			<-one
		}
		// Acquire a download slot before joining the print queue. Otherwise tasks that print later
		// could hold every slot while they wait for this task, which would deadlock.
		c.fetching <- struct{}{}
		defer func() { <-c.fetching }()
		turn, printed := c.takeTurn(ctx, ref)
		close(hasTurn)
		if turn == nil {
			return nil // ctx was cancelled; Group.Wait cancels the task.
		}
		defer close(printed)
		if err == nil {
			err = c.print(ctx, ref, r, turn, spec)
		}
		<-turn
		noteOwnWarning(r)
		if errors.Is(err, ErrIncomplete) { // The task may also have failed.
			c.incomplete, err = true, nil
		}
		switch {
		case ctx.Err() != nil:
		case err != nil:
			console.Notef("%s", cmdline.ErrorText(err))
			c.code = max(c.code, cmdline.ExitCode(err))
		case source != "" && r.Status == task.StatusDone && len(r.Last.Elements) == 0:
			console.Notef("%s: nothing ran, because the result of %s has no items", r.ID, source)
		case spec.Tolerates(r.Status):
			console.Notef("%s: %s (allowed failure)", failureText(r), label)
		case r.ExitCode() != 0:
			console.Notef("%s: %s", failureText(r), label)
			switch {
			case !c.PassesCode:
				c.code = max(c.code, 1)
			// A skipped task sets no exit code here, so that the code of its failed dependency is
			// used.
			case r.Status == task.StatusSkipped:
				c.skipped = true
			default:
				c.code = cmp.Or(c.code, r.ExitCode())
			}
			if text := NotFoundHint(spec, r.ExitCode()); text != "" && !c.hinted {
				c.hinted = true
				console.Notef("%s", text)
			}
		}
		return nil
	})
	return hasTurn
}

// takeTurn appends a finished task to the print queue. The "turn" channel is closed when the task
// may print, and the caller must close the "printed" channel after printing. Both channels are nil
// if ctx is cancelled.
func (c *Group) takeTurn(ctx context.Context, ref ops.Ref) (turn <-chan struct{}, printed chan<- struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if ctx.Err() != nil {
		return nil, nil
	}
	delete(c.open, ref)
	before, mine := c.last, make(chan struct{})
	c.last = mine
	return before, mine
}

// print fetches a task's output, and prints it once the "turn" channel is closed.
func (c *Group) print(ctx context.Context, ref ops.Ref, r submit.Result, turn <-chan struct{}, spec task.Spec) error {
	err := console.WithLineWriters(c.stdout, c.stderr, func(stdout, stderr io.Writer) error {
		early := &orderedOutput{turn: turn}
		stdout, stderr = early.writer(stdout), early.writer(stderr)
		var err error
		if spec.Array != nil || len(r.Last.Elements) > 0 { // a fan-out becomes an array after it is submitted
			p := ElementPrinter{Client: c.client, Elements: ops.Selection{Ref: ref}, Stdout: stdout, Stderr: stderr, Ordered: true, Tag: c.Tag}
			p.StdoutIsData = IsStdoutData()
			_, err = p.Follow(ctx)
			if ref.Joined && errors.Is(err, submit.ErrNoTask) {
				NoteElementsGone(ref.ID)
				err = nil
			}
		} else if err = readOutputs(ctx, c.client, ref, r, stdout, stderr); err == nil && spec.Handler != "" {
			err = printResult(ctx, c.client, r, stdout)
		}
		if unwritten := early.release(); unwritten != nil {
			return unwritten
		}
		return cmp.Or(ReportPartial(err), CheckPrintedStdout(ref.ID, r.Last))
	})
	if c.FetchDir == "" {
		noteFiles(r)
	} else if err == nil || errors.Is(err, ErrIncomplete) {
		download := Canceller{Client: c.client, Task: ref, FetchDir: c.FetchDir}
		err = cmp.Or(download.fetch(ctx, r), err)
	}
	if c.stdout.Broken || c.stderr.Broken {
		c.end(interrupt.Signal(syscall.SIGPIPE))
	}
	return err
}

// NoteElementsGone prints a notice if a repeated submit has found only the final state of its array.
func NoteElementsGone(id task.ID) {
	console.Notef("%s has left the history, so the output of its elements is not available", id)
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return cmdline.ErrorText(err)
}

func failureText(r submit.Result) string {
	return cmp.Or(r.Explain(), fmt.Sprintf("%s exited %d", r.ID, r.ExitCode()))
}

// Wait waits for all tasks and returns the combined exit code. If a signal cancelled ctx, Wait
// cancels the unfinished tasks first.
func (c *Group) Wait(ctx context.Context) int {
	_ = c.group.Wait() // The goroutines always return nil.
	if c.hide != nil {
		c.hide()
	}
	if c.Workflow.ID != "" && ctx.Err() == nil {
		r, err := c.client.Wait(ctx, c.Workflow)
		noteOwnWarning(r)
		if r.Status == task.StatusExpired { // The timeout explains why steps were cancelled.
			console.Notef("%s", failureText(r))
			return r.ExitCode()
		}
		if c.skipped = r.Status != task.StatusDone; c.skipped && c.code == 0 && ctx.Err() == nil {
			console.Notef("%s", cmp.Or(errorText(err), failureText(r)))
		}
		if r.Status == task.StatusFailed {
			console.Notef("hint: %s", view.ResumeHint(r.ID))
		}
	}
	sig, ok := errors.AsType[interrupt.Signal](context.Cause(ctx))
	if !ok && (c.skipped || c.incomplete) {
		return cmp.Or(c.code, cmdline.ExitFailed)
	}
	if !ok {
		return c.code
	}
	if len(c.open) > 0 {
		c.cancel(sig)
	}
	return sig.Code()
}

// cancel cancels the unfinished tasks. It goes from newest to oldest, so that no waiting task
// starts in a worker slot that a cancelled task has freed. It waits for up to ShutdownTimeout.
// After Ctrl-C there is no timeout, because the user can press Ctrl-C again.
func (c *Group) cancel(sig interrupt.Signal) {
	ctx := context.Background()
	if sig == interrupt.Signal(syscall.SIGINT) {
		console.Notef("cancelling %d tasks; press Ctrl-C again to exit without waiting", len(c.open))
	} else {
		console.Notef("cancelling %d tasks, waiting up to %s", len(c.open), ShutdownTimeout)
		var stop context.CancelFunc
		ctx, stop = context.WithTimeout(ctx, ShutdownTimeout)
		defer stop()
	}
	refs := slices.SortedFunc(maps.Keys(c.open), func(a, b ops.Ref) int { return task.CompareIDs(b.ID, a.ID) })
	requests := make([]ops.Ref, len(refs))
	var asking errgroup.Group
	asking.SetLimit(maxConcurrentCancels)
	var left atomic.Int64
	for i, ref := range refs {
		asking.Go(func() (err error) {
			if requests[i], err = c.client.RequestCancel(ctx, ref); err != nil && !errors.Is(err, submit.ErrFinal) {
				left.Add(1)
			}
			return nil
		})
	}
	_ = asking.Wait()
	for i, request := range requests {
		if request.ID != "" && c.client.AwaitCancel(ctx, refs[i], request) != nil && ctx.Err() != nil {
			left.Add(1)
		}
	}
	if c.open[c.Workflow] {
		r, _ := c.client.Result(ctx, c.Workflow) // An unfinished workflow has no warnings.
		noteOwnWarning(r)
	}
	if n := left.Load(); n > 0 {
		console.Notef("%d tasks have not been cancelled yet; \"mw ps\" lists them", n)
	}
}
