package master

import (
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/master/board"
)

// A debouncer delays the next listing of a worker's assignments, so that one listing covers many
// changes. Many of those changes are the master's own assignments, which trigger the watch but
// carry no new information. A listing is delayed while the worker has enough work, while each of its
// tasks has a [completionWatch], while no task is waiting for a slot, and while this master is a standby.
// A completion watch reports only a final status, so a retry or a hand-back of a watched task waits for calmDelay.
//
// The leader's loop updates the debouncer, and the watcher of /assign queries it.
type debouncer struct {
	hurry chan struct{} // signalled when delayed listings may have become urgent; capacity 1

	mu      sync.Mutex           // protects the fields below
	busy    map[string]time.Time // for each worker, the time until which it has enough work
	watched map[string]bool      // the workers whose tasks all have completion watches
	leading bool
	calm    bool // no task is waiting for a slot
	delayed bool // a listing was delayed by calmDelay or standbyDelay since the last signal
}

func newDebouncer() *debouncer {
	return &debouncer{hurry: make(chan struct{}, 1), busy: make(map[string]time.Time), watched: make(map[string]bool)}
}

const (
	// calmDelay is the debounce delay while no task is waiting for a slot. It is much longer than it
	// takes to run a trivial task and read its result, so that the master's listing does not slow down
	// such a task.
	calmDelay = 10 * time.Millisecond

	// standbyDelay is a standby's debounce delay. It does not affect a takeover, which lists all
	// assignments again.
	standbyDelay = 250 * time.Millisecond
)

// assigned records, for each worker that the moves assign tasks to, how long the worker has enough
// work.
func (l *debouncer) assigned(b *board.Board, moves []board.Move) {
	l.mu.Lock()
	defer l.mu.Unlock()
	last := ""
	for i := range moves {
		to := moves[i].To
		if to == "" || to == last {
			continue
		}
		last = to
		if d := b.BusyFor(to); d > 0 {
			l.busy[to] = time.Now().Add(d)
		}
	}
}

// setCalm records that this master leads, and whether the scheduler is calm, which means that no
// task is waiting for a slot. Passing false ends the delays that only calm allows.
func (l *debouncer) setCalm(calm bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.delayed && (!calm || !l.leading) {
		l.delayed = calm
		async.Wake(l.hurry)
	}
	l.leading, l.calm = true, calm
}

// setWatched records the workers whose tasks all have completion watches; they are the keys of the map. It ends
// the delay of any worker that is no longer among them.
func (l *debouncer) setWatched(workers map[string]int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name := range l.watched {
		if _, ok := workers[name]; !ok {
			delete(l.watched, name)
			async.Wake(l.hurry)
		}
	}
	for name := range workers {
		l.watched[name] = true
	}
}

// standBy records that the term has ended.
func (l *debouncer) standBy() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.busy)
	clear(l.watched)
	l.leading = false
}

// forget removes the workers whose assignment lists have been deleted.
func (l *debouncer) forget(workers []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, name := range workers {
		delete(l.busy, name)
	}
}

// due returns when to list a worker's changed assignments. A worker that has enough work gets its delay
// even if tasks are waiting.
func (l *debouncer) due(worker string) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	now, delay := time.Now(), standbyDelay
	if l.leading {
		if until := l.busy[worker]; until.After(now) {
			return until
		}
		delete(l.busy, worker)
		if !l.calm && !l.watched[worker] {
			return now
		}
		delay = calmDelay
	}
	l.delayed = l.delayed || l.calm || !l.leading
	// Align the deadlines, so that the listings of many workers share a batch. Adding a duration to now
	// preserves the monotonic clock reading.
	return now.Add(now.Add(delay).Truncate(delay / 2).Sub(now))
}
