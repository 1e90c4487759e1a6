package master

import (
	"context"
	"sync"
	"time"

	"github.com/mwqueue/mw/master/board"
)

// A debouncer delays the next listing of a worker's assignments, so that one listing covers many
// changes. Many of those changes are the master's own assignments, which trigger the watch but
// carry no new information. A listing is delayed while the worker has enough work, or while no task
// is waiting for a slot.
//
// The leader's loop updates the debouncer, and the watch goroutines wait on it. The zero value,
// which a standby uses, never delays.
type debouncer struct {
	mu    sync.Mutex           // protects the fields below
	busy  map[string]time.Time // for each worker, the time until which it has enough work
	calm  bool                 // no task is waiting for a slot
	alert chan struct{}        // closed when the calm field becomes false; nil if there are no waiters
}

// calmDelay is the debounce delay while no task is waiting for a slot. It is much longer than it
// takes to run a trivial task and read its result, so that the master's listing does not slow down
// such a task.
const calmDelay = 10 * time.Millisecond

// assigned records, for each worker that the moves assign tasks to, how long the worker has enough
// work.
func (l *debouncer) assigned(b *board.Board, moves []board.Move) {
	l.mu.Lock()
	defer l.mu.Unlock()
	last := ""
	for _, m := range moves {
		if m.To == "" || m.To == last {
			continue
		}
		last = m.To
		if d := b.BusyFor(m.To); d > 0 {
			if l.busy == nil {
				l.busy = make(map[string]time.Time)
			}
			l.busy[m.To] = time.Now().Add(d)
		}
	}
}

// setCalm records whether the scheduler is calm, which means that no task is waiting for a slot.
// Passing false wakes the watches that are waiting for calmDelay to pass.
func (l *debouncer) setCalm(calm bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.calm = calm
	if !l.calm && l.alert != nil {
		close(l.alert)
		l.alert = nil
	}
}

// reset disables all future delays.
func (l *debouncer) reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.busy, l.calm = nil, false
}

// forget removes a worker whose assignment list has been deleted.
func (l *debouncer) forget(worker string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.busy, worker)
}

// wait blocks for the worker's current delay, or until ctx is done.
func (l *debouncer) wait(ctx context.Context, worker string) {
	d, alert := l.delay(worker)
	if d <= 0 {
		return
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-alert:
	case <-ctx.Done():
	}
}

// delay returns the worker's current delay, and a channel that is closed to end the delay early. A
// worker that has enough work gets its delay even if tasks are waiting.
func (l *debouncer) delay(worker string) (time.Duration, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if d := time.Until(l.busy[worker]); d > 0 {
		return d, nil
	}
	delete(l.busy, worker)
	if !l.calm {
		return 0, nil
	}
	if l.alert == nil {
		l.alert = make(chan struct{})
	}
	now := time.Now() // Align the deadlines, so that the listings of many workers are batched into fewer system calls.
	return now.Add(calmDelay).Truncate(calmDelay / 2).Sub(now), l.alert
}
