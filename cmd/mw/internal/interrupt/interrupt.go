// Package interrupt turns signals into context cancellation. It distinguishes a deliberate
// second signal from a duplicate delivery of the first. After a command has cleaned up, [Exit] lets
// the process die of SIGINT.
package interrupt

import (
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
)

// DuplicateWindow is the period after a signal in which another signal counts as a duplicate.
// Duplicates are common: timeout(1) signals the process and then its process group, and both a
// shell and the kernel may send SIGHUP.
const DuplicateWindow = 500 * time.Millisecond

// WaitForNext waits for the next signal that is not a duplicate. Call it immediately after
// receiving a signal. It returns nil if ctx is done first.
func WaitForNext(ctx context.Context, signals <-chan os.Signal) os.Signal {
	first := time.Now()
	for {
		sig := Wait(ctx, signals)
		if sig == nil || time.Since(first) >= DuplicateWindow {
			return sig
		}
	}
}

// RestoreDefaultSoon restores the default signal handling once DuplicateWindow has passed. A
// duplicate of the last signal is thus harmless, but a later signal kills the process.
func RestoreDefaultSoon(signals chan<- os.Signal) {
	time.AfterFunc(DuplicateWindow, func() { signal.Stop(signals) })
}

// A Signal is an error that names a signal. It is used as the cause of a context's cancellation.
type Signal syscall.Signal

func (s Signal) Error() string { return syscall.Signal(s).String() + " signal received" }

// Code returns the conventional exit code for the signal: 128 plus its number.
func (s Signal) Code() int { return 128 + int(s) }

// NotifyContext returns a context that is cancelled by the first of the given signals, with a
// [Signal] as its cause. A later signal kills the process. An ignored SIGHUP stays ignored. The caller
// must call stop to release the context.
func NotifyContext(parent context.Context, which ...os.Signal) (ctx context.Context, stop context.CancelFunc) {
	ctx, end := context.WithCancelCause(parent)
	signals := make(chan os.Signal, 1)
	for _, sig := range which {
		if sig == syscall.SIGHUP {
			NotifyHangup(signals)
		} else {
			signal.Notify(signals, sig)
		}
	}
	var waiter sync.WaitGroup
	waiter.Go(func() { // returns when ctx is done
		sig, _ := Wait(ctx, signals).(syscall.Signal)
		if sig != 0 {
			RestoreDefaultSoon(signals)
			end(Signal(sig))
		}
	})
	return ctx, func() {
		signal.Stop(signals)
		end(nil)
		// A command can end before the goroutine sees the signal, because its child has died of the same Ctrl-C.
		waiter.Wait()
		select {
		case sig := <-signals:
			Record(sig)
		default:
		}
	}
}

// Second returns a channel that receives the second signal, which is the first to arrive after ctx
// is cancelled. Commands use the channel to clean up before a forced exit. A third signal kills the
// process.
func Second(ctx context.Context) <-chan syscall.Signal {
	second := make(chan syscall.Signal, 1)
	context.AfterFunc(ctx, func() { // may block until the process exits
		signals := Notify()
		sig, _ := WaitForNext(context.Background(), signals).(syscall.Signal)
		signal.Stop(signals)
		second <- sig
	})
	return second
}

// NotifyHangup adds SIGHUP to the signals that the given channel receives, unless the process
// ignores SIGHUP, as it does under nohup(1).
func NotifyHangup(signals chan os.Signal) chan os.Signal {
	if !signal.Ignored(syscall.SIGHUP) {
		signal.Notify(signals, syscall.SIGHUP)
	}
	return signals
}

// HangupContext returns a child of ctx that is cancelled when the given delay has passed after a
// SIGHUP, unless the process ignores SIGHUP. Further SIGHUPs have no effect, because both a shell
// and the kernel may send one, and the second must not interrupt the shutdown. The caller must call
// the stop function.
func HangupContext(ctx context.Context, delay time.Duration) (_ context.Context, stop context.CancelFunc) {
	ctx, end := context.WithCancelCause(ctx)
	signals := NotifyHangup(make(chan os.Signal, 1))
	go func() { // returns when ctx is done
		if Wait(ctx, signals) != nil && Sleep(ctx, delay) {
			end(Signal(syscall.SIGHUP))
		}
	}()
	return ctx, func() {
		signal.Stop(signals)
		end(nil)
	}
}

// Notify returns a channel that receives SIGINT and SIGTERM. Commands use it to react to each
// signal, because the main context reflects only the first signal. The caller must call
// signal.Stop.
func Notify() chan os.Signal {
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	return signals
}

// Wait returns the next signal, or nil if ctx is done first. It records the signal for [Exit].
func Wait(ctx context.Context, signals <-chan os.Signal) os.Signal {
	select {
	case sig := <-signals:
		Record(sig)
		return sig
	case <-ctx.Done():
		return nil
	}
}

// Await calls a function that can block indefinitely, such as a read from stdin. If ctx is done first,
// Await returns the cause, and the function keeps running until it finishes or the process exits.
func Await[T any](ctx context.Context, read func() (T, error)) (T, error) {
	var value, zero T
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		value, err = read()
	}()
	select {
	case <-done:
		return value, err
	case <-ctx.Done():
		return zero, context.Cause(ctx)
	}
}

// Reader wraps a source that can block indefinitely, such as stdin. Once ctx is done, reads fail with its
// cause. The wrapper reads ahead, so nothing else may read from the source afterwards.
func Reader(ctx context.Context, source io.Reader) io.Reader {
	r, w := io.Pipe()
	stop := context.AfterFunc(ctx, func() { w.CloseWithError(context.Cause(ctx)) })
	go func() { // may block until the process exits
		defer stop()
		_, err := io.Copy(w, source)
		w.CloseWithError(err)
	}()
	return r
}

// ReadAll reads at most limit bytes from a [Reader].
func ReadAll(ctx context.Context, source io.Reader, limit int64) ([]byte, error) {
	return io.ReadAll(Reader(ctx, io.LimitReader(source, limit)))
}

// Sleep waits for d and reports whether ctx is still active.
func Sleep(ctx context.Context, d time.Duration) bool { return async.Sleep(ctx, d) == nil }

// IsCancellation reports whether err was caused by the cancellation of ctx.
func IsCancellation(ctx context.Context, err error) bool {
	return ctx.Err() != nil && (errors.Is(err, ctx.Err()) || errors.Is(err, context.Cause(ctx)))
}

// IgnoreCancellation returns nil if err was caused by the cancellation of ctx, and err otherwise.
// Long-running commands use it so that a requested shutdown exits with 0.
func IgnoreCancellation(ctx context.Context, err error) error {
	if err != nil && IsCancellation(ctx, err) {
		return nil
	}
	return err
}
