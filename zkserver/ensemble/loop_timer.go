package ensemble

import (
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/rawio"
)

// A loopTimer starts a turn of the Raft loop at the time that [loop.nextWakeUp] has chosen.
//
// It combines two timers. The kernel's timer takes less CPU time in an idle process, but an overloaded
// process notices it late. The runtime's timer is prompt in both cases.
type loopTimer struct {
	runtime   *time.Timer
	runtimeAt time.Duration // when the runtime's timer fires, relative to the start of the loop; 0 if it is stopped

	kernel *rawio.Timer // nil if it is disabled or unavailable
	waiter sync.WaitGroup
}

// A lateness is how late an overloaded process may start a turn.
type lateness int

const (
	notLate       lateness = iota
	oneBeatLate            // by one heartbeat interval at rest, which leaves time before the followers campaign
	unboundedLate          // an overloaded follower should read its messages before it campaigns
)

// newLoopTimer returns a timer whose runtime channel fires immediately. The kernel's timer calls fired on
// its own goroutine.
func newLoopTimer(useKernel bool, fired func()) *loopTimer {
	t := &loopTimer{runtime: time.NewTimer(0)}
	if !useKernel {
		return t
	}
	if t.kernel, _ = rawio.NewTimer(); t.kernel != nil { // on an error, the runtime's timer suffices
		t.waiter.Go(func() {
			for t.kernel.Wait() == nil {
				fired()
			}
		})
	}
	return t
}

// set schedules the next turn. An earlier call may still cause an extra turn, which is harmless.
func (t *loopTimer) set(now, at time.Duration, allowed lateness) {
	switch {
	case t.kernel == nil || allowed == notLate:
		t.setRuntime(now, at)
	case allowed == unboundedLate:
		t.kernel.Reset(at - now)
		t.runtime.Stop()
		t.runtimeAt = 0
	case at != t.runtimeAt: // the timers take turns, so the runtime's timer covers for the kernel's
		t.kernel.Reset(at - now)
		t.setRuntime(now, at+restTicks*tick)
	}
}

func (t *loopTimer) setRuntime(now, at time.Duration) {
	t.runtime.Reset(at - now)
	t.runtimeAt = at
}

// close releases the timers, and waits for the goroutine. The caller must not hold loop.mu.
func (t *loopTimer) close() {
	if t.runtime.Stop(); t.kernel != nil {
		t.kernel.Close()
	}
	t.waiter.Wait()
}

// allowedLateness returns how late the next turn may start.
func (l *loop) allowedLateness() lateness {
	switch {
	case !l.atRest() || l.pacer.due == l.clock+1:
		return notLate
	case l.leading:
		return oneBeatLate
	}
	return unboundedLate
}
