package rawio

import (
	"os"
	"time"
)

// A Timer is a one-shot kernel timer that the runtime's poller watches like a socket. It wakes one thread when it fires,
// and none when it is postponed. A [time.Timer] also wakes the monitor thread, and a postponed [time.Timer] still wakes
// both threads at its original time.
//
// A process whose processors are all busy polls rarely, and may notice a Timer hundreds of milliseconds late.
//
// A Timer ignores the virtual time of package testing/synctest. It supports one concurrent caller of Wait.
type Timer struct {
	file   *os.File
	stream *Stream
	count  [8]byte // receives the number of expirations
}

// Reset makes the timer fire after d, instead of at the time that was set before. It has no effect on a closed timer.
func (t *Timer) Reset(d time.Duration) {
	_ = t.stream.raw.Control(func(fd uintptr) { setTimer(fd, d) })
}

// Wait blocks until the timer fires. It returns an error once the timer is closed.
func (t *Timer) Wait() error {
	_, err := t.stream.Read(t.count[:])
	return err
}

// Close releases the timer and unblocks Wait.
func (t *Timer) Close() { _ = t.file.Close() }
