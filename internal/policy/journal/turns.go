package journal

import (
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
)

// haltPoll is how often the waiting calls of a replay check whether the attempt has halted.
const haltPoll = 100 * time.Millisecond

// Goroutines reveals what the goroutines of a handler are doing.
type Goroutines interface {
	Caller() Caller

	// IsReacting reports whether a goroutine or the handler is working, instead of waiting for another goroutine.
	IsReacting(id uint64) bool
}

// turns records the order of an attempt's calls and outcomes, and enforces the order of the earlier attempts.
type turns struct {
	judge chan struct{} // capacity 1; held while a verdict is stored
	wake  chan struct{} // capacity 1; makes deliverTurns decide again

	mu           sync.Mutex // protects the fields below
	order        *stepOrder
	path         *pathCheck
	overlaps     overlapRecorder
	writes       outcomeWrites
	isDelivering bool
}

// loadTurns prepares the order of the loaded entries, and returns the entries that belong to calls.
func (f *Function) loadTurns(l Listing) (calls []Entry) {
	t := &f.turns
	t.judge, t.wake = make(chan struct{}, 1), make(chan struct{}, 1)
	sortBursts(l.Entries)
	t.path, calls = newPathCheck(l.Entries, time.Now())
	t.order = t.path.order
	if l.Cancelling {
		t.order.maxPace = maxCancelledPace
	}
	f.run.mu.Lock()
	defer f.run.mu.Unlock()
	for i := range calls {
		if e := &calls[i]; f.run.isReachedLocked(e) { // The attempt continues after a reload of its worker.
			t.order.called[e.Key], t.path.isOff = true, true
			t.order.end(t.order.turnOf(e.Key))
		}
	}
	return calls
}

// noteStart must precede a call. It halts the attempt if the call is new, and the replay may have lost a race.
func (f *Function) noteStart(key Key) error {
	var caller Caller
	if f.Goroutines != nil {
		caller = f.Goroutines.Caller()
	}
	stored, t := f.run.stored[key], &f.turns
	runs := (key.Kind == Step || key.IsAnnounced()) && (stored == nil || !stored.IsFinal())
	isUnwinding := f.run.Halt() != nil // A replay does not make the calls with which a suspended function unwinds.
	t.mu.Lock()
	isNew := stored == nil && t.order.byKey[key] == nil
	t.order.call(key, caller, time.Now())
	if !isUnwinding {
		t.overlaps.start(key, runs, time.Since(t.order.began))
	}
	t.mu.Unlock()
	t.notify()
	if !isNew {
		return nil
	}
	return f.checkPath(caller)
}

// checkPath gives the other goroutines time to reach their entries, and stores a verdict if an entry is still missed.
func (f *Function) checkPath(caller Caller) error {
	t := &f.turns
	for pause := time.Millisecond; ; pause = min(2*pause, haltPoll) {
		t.mu.Lock()
		var missed Key
		if !t.path.isInPool || !caller.IsBackground {
			missed = t.path.missed()
		}
		isStill := time.Since(t.order.progress) >= firstPatience
		if missed != (Key{}) && isStill && caller.IsBackground && len(t.overlaps.calls) > 1 {
			t.path.isInPool, missed = true, Key{}
		}
		t.mu.Unlock()
		if missed == (Key{}) {
			return nil
		}
		if err := f.check(); err != nil {
			return err
		}
		if isStill {
			return f.judgePath()
		}
		_ = async.Sleep(f.live, pause)
	}
}

// judgePath stores a verdict and halts the attempt if the replay has missed an entry.
func (f *Function) judgePath() error {
	t := &f.turns
	t.judge <- struct{}{}
	defer func() { <-t.judge }()
	if err := f.check(); err != nil {
		return err
	}
	t.mu.Lock()
	missed := t.path.missed()
	if missed == (Key{}) {
		t.mu.Unlock()
		return nil
	}
	request := t.path.verdict(missed)
	t.mu.Unlock()
	_ = f.run.halt(Suspend(request.Key.String(), 0)) // No other goroutine may start a call meanwhile.
	if _, err := f.run.store.Apply(f.live, request); err != nil {
		f.run.failIfRefused(request.Key, err)
		return f.abort(request.Label(), err)
	}
	return f.check()
}

// takeTurn waits until the function may receive the outcome of a call.
func (f *Function) takeTurn(key Key) {
	t := &f.turns
	t.mu.Lock()
	released := t.order.arrive(key, time.Now())
	if released != nil && !t.isDelivering {
		t.isDelivering = true
		go f.deliverTurns()
	}
	t.mu.Unlock()
	t.notify()
	if released != nil {
		<-released
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.overlaps.end(key)
	t.path.isOff = t.path.isOff || t.order.byKey[key].entry == nil
}

func (t *turns) notify() {
	select {
	case t.wake <- struct{}{}:
	default:
	}
}

// deliverTurns releases the waiting calls. The first of them starts it, and it ends with the last.
func (f *Function) deliverTurns() {
	t := &f.turns
	for {
		hasEnded := f.check() != nil
		t.mu.Lock()
		if hasEnded {
			t.order.releaseAll()
		}
		due, watched := t.order.advance(time.Now())
		reacting, reactingFor := t.order.reacting, time.Since(t.order.delivered)
		t.isDelivering = !due.IsZero()
		t.mu.Unlock()
		if due.IsZero() {
			return
		}
		pause := min(time.Until(due), haltPoll)
		if watched != 0 {
			pause = min(time.Until(due), max(reactingFor, time.Millisecond), time.Second)
		}
		select {
		case <-t.wake:
		case <-time.After(pause):
			if watched != 0 && time.Now().Before(due) && !f.Goroutines.IsReacting(watched) {
				t.mu.Lock()
				if t.order.reacting == reacting {
					t.order.noteReaction(watched)
				}
				t.mu.Unlock()
			}
		}
	}
}
