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

// These errors end the waiting for a task that goes on without us.
var (
	errLeft       = errors.New("left running")
	errUnanswered = errors.New("cancel unanswered")
)

// ShutdownTimeout is how long after a signal we wait for the service. After SIGTERM, or
// the end of the terminal or of who reads us, it is also how long we wait for a cancel to
// be recorded: a supervisor would send SIGKILL next. A person at a terminal is told what
// to press instead.
const ShutdownTimeout = 5 * time.Second

// Canceller is what signals do to a command that attends a task: the first
// cancels the task, a second Ctrl-C leaves it.
type Canceller struct {
	Client ops.Queue
	Task   ops.Ref
	Joined bool // another submit created the task, so our signals are not for it

	first    atomic.Pointer[syscall.Signal] // that came; nil: none did
	request  atomic.Pointer[task.ID]        // the cancel in the queue; nil: not known to be there
	over     atomic.Bool                    // the task has ended, by the cancel or before it
	answered chan struct{}                  // closed when the service has taken the cancel, or refused it
}

// run waits for signals until ctx ends, and calls leave when the waiting for
// the task is to end before the task has.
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
	then := "the cancel is queued until one does"
	switch sig {
	case syscall.SIGPIPE:
		console.Notef("nobody reads the output any more: cancelling %s, for %s at most", s.Task.ID, ShutdownTimeout)
	case syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT:
		console.Notef("cancelling %s, for %s at most", s.Task.ID, ShutdownTimeout)
	default:
		then += "; Ctrl-C again leaves now"
		console.Notef("cancelling %s; Ctrl-C again leaves it as it is", s.Task.ID)
	}
	go s.cancel(ctx)                     // ends with ctx or the master's answer
	go HintNoMaster(ctx, s.Client, then) // ends with ctx or the service's answer
	go hintAtSilence(ctx, s.answered)    // ends with ctx or the service's answer
	if cause := impatience(ctx, sig, signals, s.answered); cause != nil {
		leave(cause)
	}
}

// impatience waits after the first signal for what ends the waiting before the
// task has ended, and returns nil when ctx ended first. Nobody waits long for a
// service that does not answer. Once it has, a person leaves with another Ctrl-C,
// a supervisor does not: its SIGTERM, however often, gives the cancel its time.
func impatience(ctx context.Context, first os.Signal, signals <-chan os.Signal, answered <-chan struct{}) error {
	since, person := time.Now(), first == os.Interrupt
	patience := time.After(ShutdownTimeout)
	for {
		select {
		case sig := <-signals:
			switch {
			case sig != os.Interrupt && person:
				person, patience = false, time.After(ShutdownTimeout)
			case sig == os.Interrupt && time.Since(since) >= interrupt.DuplicateWindow:
				return errLeft
			}
		case <-answered:
			answered = nil
			if person {
				patience = nil
			}
		case <-patience:
			return errUnanswered
		case <-ctx.Done():
			return nil
		}
	}
}

// cancel asks for the task's end. That it has come is seen by who waits for it.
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

// code is the exit code of a command that the first signal ended, 0 if none came.
func (s *Canceller) code() int {
	if sig := s.first.Load(); sig != nil {
		return 128 + int(*sig)
	}
	return 0
}

// leftBehind says what becomes of the task when the waiting ended with cause.
func (s *Canceller) leftBehind(cause error) string {
	id, request := s.Task.ID, s.request.Load()
	switch {
	case s.Joined:
		return fmt.Sprintf("%s goes on, as another submit created it: \"mw cancel %[1]s\" ends it", id)
	case s.over.Load(): // but somebody does not read what we write
		return fmt.Sprintf("%s has ended, and its output was not read to the end: \"mw logs %[1]s\" shows it", id)
	case errors.Is(cause, errLeft) && request != nil:
		return fmt.Sprintf("%s goes on until %s is carried out, which cancels it: \"mw wait %[1]s\" waits for that", id, *request)
	case errors.Is(cause, errLeft):
		return fmt.Sprintf("%s goes on: \"mw wait %[1]s\" waits for it, \"mw logs %[1]s\" shows its output", id)
	case request != nil:
		return fmt.Sprintf("%s was not cancelled within %s: it goes on until %s is carried out, which cancels it", id, ShutdownTimeout, *request)
	}
	return fmt.Sprintf("%s was not cancelled, as the service does not answer: it goes on, \"mw cancel %[1]s\" ends it", id)
}

// NotifySignals makes c.Context end with a signal while a task is submitted, and returns the signals for who attends
// it then. The caller calls stop.
func NotifySignals(c *cli.Context) (signals chan os.Signal, stop func()) {
	var patience time.Duration
	if c.Bool("detach") { // a closed terminal is no reason not to submit
		patience = ShutdownTimeout
	}
	ctx, stopHangup := interrupt.HangupContext(c.Context, patience)
	ctx, stopQuit := interrupt.NotifyContext(ctx, syscall.SIGQUIT)
	c.Context = ctx
	signals = interrupt.Notify() // before the task is there, so that none is missed
	interrupt.NotifyHangup(signals)
	signal.Notify(signals, syscall.SIGQUIT)
	return signals, func() {
		signal.Stop(signals)
		stopQuit()
		stopHangup()
	}
}
