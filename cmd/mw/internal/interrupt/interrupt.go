// Package interrupt turns signals into context cancellation. It distinguishes a deliberate
// second signal from a duplicate delivery of the first.
package interrupt

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// DuplicateWindow is how soon after a signal another one is no second word but the
// same one heard twice: timeout(1) sends its signal to us, and at once again to
// our process group; a shell and the system may both send a hangup.
const DuplicateWindow = 500 * time.Millisecond

// WaitForNext is arrived for the next signal after one that came just now.
func WaitForNext(ctx context.Context, signals <-chan os.Signal) os.Signal {
	first := time.Now()
	for {
		sig := Wait(ctx, signals)
		if sig == nil || time.Since(first) >= DuplicateWindow {
			return sig
		}
	}
}

// RestoreDefaultSoon lets signals kill that were heard so far, but not the one again that
// came just now.
func RestoreDefaultSoon(signals chan<- os.Signal) {
	time.AfterFunc(DuplicateWindow, func() { signal.Stop(signals) })
}

// A Signal is the signal that ended a context, as its cause.
type Signal syscall.Signal

func (s Signal) Error() string { return syscall.Signal(s).String() + " signal received" }

// Code is what a program exits with that the signal ended.
func (s Signal) Code() int { return 128 + int(s) }

// NotifyContext is a context that ends with the first of the signals, of which
// its cause, a [Signal], tells. Soon after that they kill. The caller calls
// stop when it has no more use for the context.
func NotifyContext(parent context.Context, which ...os.Signal) (ctx context.Context, stop context.CancelFunc) {
	ctx, end := context.WithCancelCause(parent)
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, which...)
	go func() { // ends with ctx
		sig, _ := Wait(ctx, signals).(syscall.Signal)
		if sig != 0 {
			RestoreDefaultSoon(signals)
			end(Signal(sig))
		}
	}()
	return ctx, func() {
		signal.Stop(signals)
		end(nil)
	}
}

// Second sends the signal that comes after the one that has ended ctx, for those who have
// something to remove before they end. One more kills.
func Second(ctx context.Context) <-chan syscall.Signal {
	second := make(chan syscall.Signal, 1)
	context.AfterFunc(ctx, func() { // ends with the program
		signals := Notify()
		sig, _ := WaitForNext(context.Background(), signals).(syscall.Signal)
		signal.Stop(signals)
		second <- sig
	})
	return second
}

// NotifyHangup adds SIGHUP, the end of the terminal, to what is heard, unless it
// is ignored: nohup(1) asks for that.
func NotifyHangup(signals chan os.Signal) chan os.Signal {
	if !signal.Ignored(syscall.SIGHUP) {
		signal.Notify(signals, syscall.SIGHUP)
	}
	return signals
}

// HangupContext is ctx, ended also by SIGHUP, after patience, unless that is ignored: what
// ends is not to be killed in the middle of it. Further ones do nothing, as a shell and
// the system may both send one. The caller calls stop at the end.
func HangupContext(ctx context.Context, patience time.Duration) (_ context.Context, stop context.CancelFunc) {
	ctx, end := context.WithCancelCause(ctx)
	signals := NotifyHangup(make(chan os.Signal, 1))
	go func() { // ends with ctx
		if Wait(ctx, signals) != nil && Sleep(ctx, patience) {
			end(Signal(syscall.SIGHUP))
		}
	}()
	return ctx, func() {
		signal.Stop(signals)
		end(nil)
	}
}

// Notify collects signals for a command that does more with them than to end,
// beside the context of main, which ends with the first. The caller calls
// signal.Stop.
func Notify() chan os.Signal {
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	return signals
}

// Wait waits for a signal; it is nil when ctx ended first.
func Wait(ctx context.Context, signals <-chan os.Signal) os.Signal {
	select {
	case sig := <-signals:
		return sig
	case <-ctx.Done():
		return nil
	}
}

// Sleep waits for d; it is false when ctx ended first.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// IsCancellation reports whether err only says that ctx has ended.
func IsCancellation(ctx context.Context, err error) bool {
	return ctx.Err() != nil && (errors.Is(err, ctx.Err()) || errors.Is(err, context.Cause(ctx)))
}

// IgnoreCancellation is what a role's command returns of what its Run returned: being told
// to stop is no failure.
func IgnoreCancellation(ctx context.Context, err error) error {
	if err != nil && IsCancellation(ctx, err) {
		return nil
	}
	return err
}
