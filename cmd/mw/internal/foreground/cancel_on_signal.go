package foreground

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// These errors stop the wait for a task that may still be running.
var (
	errLeft       = errors.New("left running")
	errUnanswered = errors.New("cancel unanswered")
)

// ShutdownTimeout is how long to wait for the coordination service after a signal. After SIGTERM,
// SIGHUP or a broken pipe, it also limits the wait for the task's cancellation to complete, because
// a process manager would send SIGKILL next. After Ctrl-C, the wait for the cancellation has no
// limit, because the user can end it with a second Ctrl-C.
const ShutdownTimeout = 5 * time.Second

// A Canceller handles signals while a command waits for a task. The first signal cancels the task,
// and a second Ctrl-C stops waiting.
type Canceller struct {
	Client ops.Queue
	Task   ops.Ref
	Joined bool // another submit created the task, so signals must not cancel it

	FetchDir string    // receives the files of the finished task; optional
	Download *Download // the download into FetchDir, if it has already begun

	Result atomic.Pointer[submit.Result] // set by [Attach]; nil if the user has stopped waiting

	losses *lossReporter // set by [AttachWith]

	first    atomic.Pointer[syscall.Signal] // first signal received, or nil
	request  atomic.Pointer[task.ID]        // ID of the cancel request; nil until it is stored
	over     atomic.Bool                    // the task has finished or was cancelled
	answered chan struct{}                  // closed when the cancel request is accepted or rejected
}

// run handles signals until ctx is cancelled. To abandon the wait before the task has finished, it
// calls the leave function.
func (s *Canceller) run(ctx context.Context, signals <-chan os.Signal, leave context.CancelCauseFunc) {
	sig, _ := interrupt.Wait(ctx, signals).(syscall.Signal)
	if sig == 0 {
		return
	}
	s.first.Store(&sig)
	if s.Joined {
		leave(errLeft)
		return
	}
	then := "the cancel request is queued until a master is started"
	switch sig {
	case syscall.SIGPIPE:
		console.Notef("the output pipe was closed; cancelling %s, waiting up to %s", s.Task.ID, ShutdownTimeout)
	case syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT:
		console.Notef("cancelling %s, waiting up to %s", s.Task.ID, ShutdownTimeout)
	default:
		then += "; press Ctrl-C again to exit now"
		console.Notef("cancelling %s; press Ctrl-C again to exit without waiting", s.Task.ID)
	}
	go s.cancel(ctx)                     // Exits when the master responds or ctx ends.
	go HintNoMaster(ctx, s.Client, then) // Exits when the service responds or ctx ends.
	go hintUnresponsive(ctx, s.answered) // Exits when the service responds or ctx ends.
	if cause := waitToGiveUp(ctx, sig, signals, s.answered); cause != nil {
		leave(cause)
	}
}

// waitToGiveUp runs after the first signal. It returns the reason to stop waiting for the task, or
// nil if ctx is cancelled first.
//
// It returns errLeft after a second Ctrl-C, and errUnanswered when ShutdownTimeout expires. If the
// first signal was Ctrl-C, the timeout applies only until the coordination service responds. A
// repeated SIGTERM does not shorten the wait, so that the cancellation has time to complete.
func waitToGiveUp(ctx context.Context, first os.Signal, signals <-chan os.Signal, answered <-chan struct{}) error {
	since, interactive := time.Now(), first == os.Interrupt
	timeout := time.After(ShutdownTimeout)
	for {
		select {
		case sig := <-signals:
			switch {
			case sig != os.Interrupt && interactive:
				interactive, timeout = false, time.After(ShutdownTimeout)
			case sig == os.Interrupt && time.Since(since) >= interrupt.DuplicateWindow:
				return errLeft
			}
		case <-answered:
			answered = nil
			if interactive {
				timeout = nil
			}
		case <-timeout:
			return errUnanswered
		case <-ctx.Done():
			return nil
		}
	}
}

// cancel requests the task's cancellation. The goroutine that waits for the task observes the
// result.
func (s *Canceller) cancel(ctx context.Context) {
	request, err := s.Client.RequestCancel(ctx, s.Task)
	if err == nil {
		s.request.Store(&request.ID)
	}
	close(s.answered)
	if err == nil {
		err = s.Client.AwaitCancel(ctx, s.Task, request)
	}
	s.over.Store(err == nil || errors.Is(err, submit.ErrFinal))
	if err != nil && ctx.Err() == nil && !errors.Is(err, submit.ErrFinal) {
		console.Notef("%s", cmdline.ErrorText(err))
	}
}

// code returns the exit code for the first signal received, or 0 if there was none.
func (s *Canceller) code() int {
	if sig := s.first.Load(); sig != nil {
		return 128 + int(*sig)
	}
	return 0
}

// leftBehind describes the task's state after the wait was abandoned with the given cause.
func (s *Canceller) leftBehind(cause error) string {
	id, request := s.Task.ID, s.request.Load()
	switch {
	case s.Joined:
		return fmt.Sprintf("%s was not cancelled because another submit created it; use \"mw cancel %[1]s\" to cancel it", id)
	case s.over.Load(): // The task has finished, so the wait was stuck on writing its output.
		return fmt.Sprintf("%s has finished, but its output was not fully read; \"mw logs --both %[1]s\" prints it", id)
	case errors.Is(cause, errLeft) && request != nil:
		return fmt.Sprintf("%s continues until the cancel request %s is processed; use \"mw wait %[1]s\" to wait for it", id, *request)
	case errors.Is(cause, errLeft):
		return fmt.Sprintf("%s was not cancelled; use \"mw wait %[1]s\" to wait for it, or \"mw logs --both %[1]s\" to see its output", id)
	case request != nil:
		return fmt.Sprintf("%s was not cancelled within %s; it continues until the cancel request %s is processed", id, ShutdownTimeout, *request)
	}
	return fmt.Sprintf("%s was not cancelled because the coordination service is not responding; try again with \"mw cancel %[1]s\"", id)
}

// NotifySignals prepares signal handling for a submit. It replaces c.Context with a context that is
// cancelled by a signal, and returns a signal channel to pass to [Attach] after the submit. The
// caller must call the stop function.
func NotifySignals(c *cli.Context) (signals chan os.Signal, stop func()) {
	var timeout time.Duration
	if c.Bool("detach") { // Try to complete the submit even if the terminal closes.
		timeout = ShutdownTimeout
	}
	ctx, stopHangup := interrupt.HangupContext(c.Context, timeout)
	ctx, stopQuit := interrupt.NotifyContext(ctx, syscall.SIGQUIT)
	c.Context = ctx
	signals = interrupt.Notify() // Register before submitting, so that no signal is missed.
	interrupt.NotifyHangup(signals)
	signal.Notify(signals, syscall.SIGQUIT)
	return signals, func() {
		signal.Stop(signals)
		stopQuit()
		stopHangup()
	}
}
