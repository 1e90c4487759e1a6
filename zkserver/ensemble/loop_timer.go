package ensemble

import (
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/rawio"
)

// A loopTimer starts a turn of the Raft loop at the time that [loop.nextWakeUp] has chosen.
type loopTimer interface {
	// Reset makes the timer fire once, after d.
	Reset(d time.Duration)
	// Close releases the timer. The caller must not hold loop.mu.
	Close()
}

// newTimer returns a stopped timer. It falls back to the runtime's timer if the kernel's timer is
// disabled or unavailable.
func (l *loop) newTimer() loopTimer {
	if l.useKernelTimer {
		if timer, err := rawio.NewTimer(); err == nil {
			t := &kernelTimer{Timer: timer}
			t.waiter.Go(func() {
				for timer.Wait() == nil {
					l.runOrWake()
				}
			})
			return t
		}
	}
	timer := time.AfterFunc(time.Hour, func() { signal(l.net.wake) })
	timer.Stop()
	return runtimeTimer{timer}
}

// A kernelTimer runs the loop's turns on its own goroutine. See Config.KernelTimer.
type kernelTimer struct {
	*rawio.Timer
	waiter sync.WaitGroup
}

func (t *kernelTimer) Close() {
	t.Timer.Close()
	t.waiter.Wait()
}

// A runtimeTimer wakes the loop's goroutine.
type runtimeTimer struct{ timer *time.Timer }

func (t runtimeTimer) Reset(d time.Duration) { t.timer.Reset(d) }
func (t runtimeTimer) Close()                { t.timer.Stop() }
