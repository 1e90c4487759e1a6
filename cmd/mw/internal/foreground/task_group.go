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
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"golang.org/x/sync/errgroup"
)

const (
	maxAttended   = 2000 // tasks that a crowd attends at once: as many as a client watches
	cancelsAtOnce = 100
	outputsAtOnce = 8 // that are fetched
)

// A group is tasks that are attended together: as each ends, its output becomes ours. A few
// outputs are fetched at a time, and printed one after the other. A signal, or that nobody reads
// us, cancels those that have not ended.
type group struct {
	client ops.Queue
	end    context.CancelCauseFunc // ends the context of all when nobody reads us
	group  errgroup.Group
	hint   sync.Once

	left *WaitProgress
	hide func() // the bar that shows it; nil: there is none yet

	PassesCode bool // the exit code is that of the first task that failed, not 1

	fetching chan struct{} // one token for each task whose output is fetched

	mu   sync.Mutex // protects the fields below
	open map[ops.Ref]bool
	last chan struct{} // closed when the last task that has a turn was printed

	// These belong to the task whose turn it is.
	code           int  // 1 if a task is not done, or that of what mw could not do
	skipped        bool // a task was, because of another
	hinted         bool // at --here
	stdout, stderr *console.PipeWriter
}

func NewGroup(client ops.Queue, end context.CancelCauseFunc) *group {
	c := &group{
		client: client, end: end, fetching: make(chan struct{}, outputsAtOnce),
		open: make(map[ops.Ref]bool), last: make(chan struct{}),
		stdout: &console.PipeWriter{W: console.AboveStatusLine(os.Stdout)}, stderr: &console.PipeWriter{W: console.AboveStatusLine(os.Stderr)},
		left: NewWaitProgress(client, nil),
	}
	close(c.last)
	c.group.SetLimit(maxAttended)
	return c
}

// Expect has a task cancelled with the others also before it is attended.
func (c *group) Expect(ref ops.Ref) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.open[ref] = true
}

// Attach begins to wait for a task, which people know by what it is called. When there are too many, it
// first waits until one has ended. The task's turn to print comes after those before it, for which earlier
// calls have returned these channels.
func (c *group) Attach(ctx context.Context, ref ops.Ref, spec task.Spec, called string, before ...<-chan struct{}) (ended <-chan struct{}) {
	called = console.Abbreviate(called, 60) // all of it may be long, and there are many
	spec = task.Spec{Shell: console.Abbreviate(spec.Shell, 60), Dir: spec.Dir, Handler: spec.Handler, Array: spec.Array}
	c.left.begin(ref.ID, spec.Array != nil)
	c.hint.Do(func() {
		go HintPendingReason(ctx, c.client, ref.ID) // ends with ctx
		c.hide = console.ShowProgress(ctx, c.left.read)
	})
	hasTurn := make(chan struct{})
	c.group.Go(func() error {
		r, err := c.client.Wait(ctx, ref)
		if err == nil {
			c.left.End(r)
		}
		for _, one := range before {
			<-one
		}
		c.fetching <- struct{}{} // before its turn is given, or those after it could take all
		defer func() { <-c.fetching }()
		turn, printed := c.takeTurn(ctx, ref)
		close(hasTurn)
		if turn == nil {
			return nil // wait cancels it
		}
		defer close(printed)
		if err == nil {
			err = c.print(ctx, ref, r, turn, spec)
		}
		<-turn
		switch {
		case ctx.Err() != nil:
		case errors.Is(err, ErrIncomplete):
			c.code = max(c.code, cmdline.ExitCode(err))
		case err != nil:
			console.Notef("%s", cmdline.ErrorText(err))
			c.code = max(c.code, cmdline.ExitCode(err))
		case r.ExitCode() != 0:
			console.Notef("%s: %s", howItEnded(r), called)
			switch {
			case !c.PassesCode:
				c.code = max(c.code, 1)
			case r.Status == task.StatusSkipped: // what it came after says more
				c.skipped = true
			default:
				c.code = cmp.Or(c.code, r.ExitCode())
			}
			if text := WorkdirHint(spec, r.ExitCode()); text != "" && !c.hinted {
				c.hinted = true
				console.Notef("%s", text)
			}
		}
		return nil
	})
	return hasTurn
}

// takeTurn gives a task that has ended its turn to print, after those that have one. turn is
// closed when it has come; the caller closes printed. Both are nil if ctx has ended.
func (c *group) takeTurn(ctx context.Context, ref ops.Ref) (turn <-chan struct{}, printed chan<- struct{}) {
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

// print fetches what a task has printed, and prints it when it is its turn.
func (c *group) print(ctx context.Context, ref ops.Ref, r submit.Result, turn <-chan struct{}, spec task.Spec) error {
	err := console.WithLineWriters(c.stdout, c.stderr, func(stdout, stderr io.Writer) error {
		early := &ahead{turn: turn}
		stdout, stderr = early.writer(stdout), early.writer(stderr)
		var err error
		if spec.Array != nil {
			p := ElementPrinter{Client: c.client, Elements: ops.Selection{Ref: ref}, Stdout: stdout, Stderr: stderr, Ordered: true}
			_, err = p.Follow(ctx)
		} else if err = readOutputs(ctx, c.client, ref, r, stdout, stderr); err == nil && spec.Handler != "" {
			err = printResult(r, stdout)
		}
		if unwritten := early.release(); unwritten != nil {
			return unwritten
		}
		return ReportPartial(err)
	})
	noteFiles(r)
	if c.stdout.Broken || c.stderr.Broken {
		c.end(interrupt.Signal(syscall.SIGPIPE))
	}
	return err
}

func howItEnded(r submit.Result) string {
	if text := r.Explain(); text != "" {
		return text
	}
	return fmt.Sprintf("%s exited %d", r.ID, r.ExitCode())
}

// Wait returns the exit code of all when they have ended, or when ctx has and they are
// cancelled.
func (c *group) Wait(ctx context.Context) int {
	_ = c.group.Wait() // the functions return none
	if c.hide != nil {
		c.hide()
	}
	sig, ok := errors.AsType[interrupt.Signal](context.Cause(ctx))
	if !ok && c.skipped {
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

// cancel ends the tasks that have not ended, the newest first, so that none starts in the
// place of another. Only a person, who can press Ctrl-C again, has to be patient.
func (c *group) cancel(sig interrupt.Signal) {
	ctx := context.Background()
	if sig == interrupt.Signal(syscall.SIGINT) {
		console.Notef("cancelling %d tasks; Ctrl-C again leaves them as they are", len(c.open))
	} else {
		console.Notef("cancelling %d tasks, for %s at most", len(c.open), ShutdownTimeout)
		var stop context.CancelFunc
		ctx, stop = context.WithTimeout(ctx, ShutdownTimeout)
		defer stop()
	}
	refs := slices.SortedFunc(maps.Keys(c.open), func(a, b ops.Ref) int { return cmp.Compare(b.ID, a.ID) })
	requests := make([]ops.Ref, len(refs))
	var asking errgroup.Group
	asking.SetLimit(cancelsAtOnce)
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
	if n := left.Load(); n > 0 {
		console.Notef("%d tasks are not cancelled yet: \"mw ps\" shows them", n)
	}
}
