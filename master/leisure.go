package master

import (
	"context"
	"sync"
	"time"

	"github.com/mwqueue/mw/master/board"
)

// leisure says for how long the changed list of a worker need not be read: the worker has enough to
// do, or no task waits for a slot. Until then more changes gather, which one list tells together. That
// the master has assigned something is such a change, too, and tells it nothing.
//
// The leader's loop sets it; the followers of the lists ask it. The zero leisure is that of a standby.
type leisure struct {
	mu    sync.Mutex           // protects the fields below
	busy  map[string]time.Time // until when workers have enough to do
	calm  bool                 // no task waits for a slot
	alert chan struct{}        // closed when that ends; nil: nobody asks
}

// calmTime is for how long changes gather while no task waits for a slot: much longer than it takes to run
// a task of no length and to read its result, which the master would only hold up.
const calmTime = 10 * time.Millisecond

// assigned takes from the board for how long the workers that get those moves have enough to do.
func (l *leisure) assigned(b *board.Board, moves []board.Move) {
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

// setCalm says whether no task waits for a slot.
func (l *leisure) setCalm(calm bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.calm = calm
	if !l.calm && l.alert != nil {
		close(l.alert)
		l.alert = nil
	}
}

// end ends all of it.
func (l *leisure) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.busy, l.calm = nil, false
}

// forget is for a worker whose list is gone.
func (l *leisure) forget(worker string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.busy, worker)
}

// enjoy blocks as long as the list of the worker need not be read, or until ctx ends.
func (l *leisure) enjoy(ctx context.Context, worker string) {
	d, alert := l.of(worker)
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

// of returns for how long, and what ends it before. A worker that has enough to do has it however many
// tasks wait.
func (l *leisure) of(worker string) (time.Duration, <-chan struct{}) {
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
	now := time.Now() // the lists of many workers are read at the same time: that takes fewer system calls
	return now.Add(calmTime).Truncate(calmTime / 2).Sub(now), l.alert
}
