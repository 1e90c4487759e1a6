// Package diskhang is a watchdog that lets a process exit when its disk hangs. A blocked write or
// sync cannot be interrupted, so a [Watch] detects it and abandons its goroutine.
package diskhang

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
)

const (
	pollInterval = 500 * time.Millisecond

	// limit is the timeout for a write. A disk that hangs for longer is not expected to recover.
	// The next start of the process recovers the log.
	limit = 30 * time.Second

	// grace is how long [Watch.Wait] waits for the remaining goroutines to exit after a timeout.
	grace = time.Second
)

var (
	// ErrDisk means that a write or sync failed or timed out.
	ErrDisk = errors.New("ensemble: disk failed")

	// ErrHangs means that a goroutine did not exit, for an unknown reason.
	ErrHangs = errors.New("ensemble: a goroutine did not exit")
)

// A Watch measures the duration of the write in progress. It counts polls instead of reading the
// clock, so that a pause of the whole process is not mistaken for a hung disk.
type Watch struct {
	// Behind reports whether the commit index is ahead of the applied index. It must be set before
	// the first write.
	Behind func() bool

	// Full is true while the log waits for disk space. That wait does not count as a hang.
	Full atomic.Bool

	writes    atomic.Int64 // incremented before and after each write, so it is odd during a write
	age       atomic.Int64 // see Age
	abandoned atomic.Bool  // a goroutine was abandoned

	// Only the Wait method uses the fields below.
	seen    int64         // the value of writes at the last poll
	took    time.Duration // duration of the write in progress
	starved time.Duration // how long a full disk has kept committed entries from being applied
	ending  time.Duration // time since the goroutines were cancelled
}

// Write calls the write function and monitors how long it takes.
func (w *Watch) Write(write func() error) error {
	w.writes.Add(1)
	defer w.writes.Add(1)
	return write()
}

// Age returns how long the disk has been blocking this process. The disk blocks it during a write,
// or while the disk is full and the other members commit entries. The result is usually 0.
func (w *Watch) Age() time.Duration { return time.Duration(w.age.Load()) }

// Wait calls the group function, which waits for a set of goroutines, and returns that function's
// error. The goroutines parameter is their context, which must be cancelled when any of them fails.
// If a write times out or a goroutine does not exit in time, Wait calls cancel and waits for a
// short grace period. It then returns, even if the group function is still blocked.
func (w *Watch) Wait(goroutines context.Context, cancel context.CancelCauseFunc, group func() error) error {
	ended := make(chan error, 1)
	go func() { ended <- group() }()
	ticker := async.NewAlignedTicker(pollInterval)
	defer ticker.Stop()
	for w.poll(goroutines.Err() != nil) < limit {
		select {
		case err := <-ended:
			return err
		case <-ticker.C:
		}
	}
	err := w.reason(goroutines)
	cancel(err)
	late := time.NewTimer(grace)
	defer late.Stop()
	select {
	case own := <-ended:
		if w.took < limit {
			return own // the goroutines exited late, but no write timed out
		}
	case <-late.C:
		w.abandoned.Store(true)
	}
	return err
}

// poll updates the measurements. It returns the duration of the current write or of the shutdown,
// whichever is longer.
func (w *Watch) poll(ending bool) time.Duration {
	w.took += pollInterval
	if now := w.writes.Load(); now%2 == 0 || now != w.seen {
		w.seen, w.took = now, 0
	}
	w.starved += pollInterval
	if !w.Full.Load() || !w.Behind() {
		w.starved = 0
	}
	w.age.Store(int64(max(w.took, w.starved)))
	if ending {
		w.ending += pollInterval
	}
	return max(w.took, w.ending)
}

// reason returns the timeout error, which wraps the cause of the goroutines' cancellation, if any.
func (w *Watch) reason(goroutines context.Context) error {
	err := fmt.Errorf("%w after %v", ErrHangs, limit)
	if w.took >= limit {
		err = fmt.Errorf("%w: a write did not complete within %v", ErrDisk, limit)
	}
	if goroutines.Err() != nil {
		err = fmt.Errorf("%w: %w", err, context.Cause(goroutines))
	}
	return err
}

// Close calls closeLog, unless an abandoned goroutine may still write. In that case, or if closeLog
// hangs, the log stays open and its directory stays locked until the process exits.
func (w *Watch) Close(closeLog func() error) error {
	err := fmt.Errorf("%w: the log is left open", ErrDisk)
	if w.abandoned.Load() {
		return err
	}
	closed := make(chan error, 1)
	go func() { closed <- closeLog() }()
	late := time.NewTimer(limit)
	defer late.Stop()
	select {
	case err := <-closed:
		return err
	case <-late.C:
		return err
	}
}
