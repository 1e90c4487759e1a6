package journal

import (
	"slices"
	"sort"
	"time"
)

const (
	// holdSlack is how much later than in the recorded attempt a replay may make a call.
	holdSlack = time.Second

	// promptness is the time within which a call has followed another call without waiting for anything.
	promptness = 100 * time.Millisecond

	// firstPatience is how long a replay may stand still before it considers that a call will not come. The time is
	// halved whenever an outcome then leaves its order, so that a pool whose order varies loses about a second in all.
	firstPatience = 500 * time.Millisecond

	// reactionTime is how long the function may react to an outcome if the reaction cannot be watched. The time shrinks
	// with every pause, so that a replay of thousands of steps takes only seconds.
	reactionTime    = 50 * time.Millisecond
	minReactionTime = 5 * time.Millisecond

	// clockStep is the resolution of the servers' times.
	clockStep = time.Millisecond

	// maxWatched is the number of a fan-out's first outcomes whose reactions are watched. They decide its races.
	maxWatched = 32

	// watchBudget limits a replay's total wait for watched reactions, because a goroutine that polls always looks busy.
	watchBudget = 10 * time.Second
)

// A stepOrder decides when a replay may deliver each outcome. docs/reference/remote-workers.md states the rules, and the
// Python package has them in step_order.py. It holds no clock, and is not safe for concurrent use.
type stepOrder struct {
	began  time.Time
	turns  []*turn // the stored outcomes in the journal's order, and then the new outcomes that had to wait
	next   int     // the index of the first turn that is not over
	byKey  map[Key]*turn
	called map[Key]bool

	waiting  map[*turn]bool
	progress time.Time // the last call or delivery
	patience time.Duration

	reacting  *turn // the last delivered outcome, until the function has reacted to it
	delivered time.Time
	pauses    int // in the whole replay
	burst     int // the pauses since the handler's last sequential call

	watchTime  time.Duration // the used part of watchBudget
	watchStart time.Time     // when the last decision has begun to watch a reaction; otherwise zero

	maxPace time.Duration // if positive, no paced outcome waits beyond this time since the start of the attempt
}

// A turn is the delivery of one call's outcome.
type turn struct {
	key      Key
	entry    *Entry // nil unless the outcome is stored
	position int
	awaits   []Key     // the calls that started before the outcome
	started  time.Time // when the call first started, in server time; zero if unknown
	isPaced  bool      // the outcome takes as long as it did in the recorded attempt

	calledAt     time.Time
	caller       Caller
	isConcurrent bool
	released     chan struct{} // set while the call waits
	isOver       bool
}

// A Caller is the goroutine that makes a call. It is zero in a script.
type Caller struct {
	ID           uint64
	IsBackground bool // the handler runs on another goroutine
}

func newStepOrder(entries []Entry, now time.Time) *stepOrder {
	o := &stepOrder{began: now, progress: now, patience: firstPatience}
	o.byKey, o.called, o.waiting = make(map[Key]*turn), make(map[Key]bool), make(map[*turn]bool)
	for i := range entries {
		e := &entries[i]
		if !e.IsFinal() || e.Key == Input {
			continue
		}
		t, started := o.turnOf(e.Key), e.At.Add(-e.duration())
		t.entry, t.position = e, len(o.turns)
		t.noteStartedBy(started)
		o.turns = append(o.turns, t)
		if after, ok := ParseKey(e.After); ok {
			t.awaits = append(t.awaits, after)
		}
		for _, text := range e.During {
			step, _ := ParseKey(text)
			older := o.turnOf(step)
			older.awaits = append(older.awaits, e.Key)
			older.noteStartedBy(started)
		}
	}
	return o
}

// duration returns the recorded time from a call to its outcome.
func (e *Entry) duration() time.Duration { return time.Duration(max(e.Took, e.Ended-e.Began)) }

func (o *stepOrder) turnOf(key Key) *turn {
	if o.byKey[key] == nil {
		o.byKey[key] = &turn{key: key}
	}
	return o.byKey[key]
}

func (t *turn) noteStartedBy(at time.Time) {
	if t.started.IsZero() || at.Before(t.started) {
		t.started = at
	}
}

// follows reports whether the call first started after another call's outcome was stored. The call then did not race
// with that outcome.
func (t *turn) follows(other *turn) bool {
	if other.entry == nil || slices.Contains(other.entry.During, t.key.String()) {
		return false
	}
	return t.started.IsZero() || other.entry.At.Before(t.started.Add(clockStep))
}

// call notes that the function makes a call.
func (o *stepOrder) call(key Key, caller Caller, now time.Time) {
	t := o.turnOf(key)
	t.calledAt, t.caller = now, caller
	hasOverlapped := len(t.awaits) > 0 || t.entry != nil && len(t.entry.During) > 0
	t.isConcurrent = caller.IsBackground || hasOverlapped || len(o.waiting) > 0
	o.called[key], o.progress = true, now
	if !t.isConcurrent {
		o.burst, o.patience = 0, max(o.patience, reactionTime)
	}
	o.noteReaction(caller.ID)
}

// noteReaction notes that a goroutine has acted on the outcomes that it has received.
func (o *stepOrder) noteReaction(goroutine uint64) {
	if o.reacting != nil && goroutine != 0 && o.reacting.caller.ID == goroutine {
		o.reacting = nil
	}
}

// arrive notes that a call has its outcome. Unless the result is nil, the call must wait until that channel is closed.
func (o *stepOrder) arrive(key Key, now time.Time) <-chan struct{} {
	t := o.turnOf(key)
	isNew := t.entry == nil
	isAlone := !t.isConcurrent || isNew && o.next == len(o.turns) && o.hasMadeAll(t) && !o.hasPause(now)
	if t.isOver || isAlone && !t.isPaced {
		o.deliver(t, now)
		return nil
	}
	if isNew {
		t.position, o.turns = len(o.turns), append(o.turns, t)
	}
	t.released, o.waiting[t] = make(chan struct{}), true
	return t.released
}

// hasPause reports whether the function may still be reacting to a stored outcome.
func (o *stepOrder) hasPause(now time.Time) bool {
	return o.reacting != nil && now.Before(o.delivered.Add(reactionTime))
}

// advance delivers the outcomes that are due. If calls are still waiting, it returns the time of the next decision, and
// a goroutine whose reaction would bring that decision forward.
func (o *stepOrder) advance(now time.Time) (due time.Time, watched uint64) {
	if !o.watchStart.IsZero() {
		o.watchTime, o.watchStart = o.watchTime+now.Sub(o.watchStart), time.Time{}
	}
	for len(o.waiting) > 0 {
		head := o.turns[o.next]
		switch {
		case o.waiting[head] && o.hasMadeAll(head):
			if due, watched = o.dueTime(head, now); now.Before(due) {
				if watched != 0 {
					o.watchStart = now
				}
				return due, watched
			}
			if o.reacting != nil {
				o.pauses++
			}
			o.burst++
			o.deliver(head, now)
		case !o.waiting[head] && !head.calledAt.IsZero(): // The call is fetching its value.
			return now.Add(firstPatience), 0
		default:
			if due = o.unblock(head, now); now.Before(due) {
				return due, 0
			}
		}
	}
	return time.Time{}, 0
}

// hasMadeAll reports whether the function has made the calls that an outcome awaits.
func (o *stepOrder) hasMadeAll(t *turn) bool {
	for len(t.awaits) > 0 && o.called[t.awaits[0]] {
		t.awaits = t.awaits[1:]
	}
	return len(t.awaits) == 0
}

// dueTime returns when the function has had its time to react to the previous outcome. That time is at most what it had
// in the recorded attempt, or else a replay would miss deadlines that the attempt has met.
func (o *stepOrder) dueTime(t *turn, now time.Time) (due time.Time, watched uint64) {
	if t.isPaced {
		due = t.calledAt.Add(t.entry.duration())
		if t.isConcurrent { // A timer that has won by microseconds must win again.
			due = due.Add(reactionTime)
		}
		if o.maxPace > 0 {
			due = o.began.Add(min(due.Sub(o.began), o.maxPace))
		}
	}
	if o.reacting == nil {
		return due, 0
	}
	pause := reactionTime / time.Duration(1+o.pauses/10)
	if t.entry != nil {
		gap := min(t.entry.At.Sub(o.reacting.entry.At), t.calledAt.Add(t.entry.duration()).Sub(o.delivered))
		if watched = o.reacting.caller.ID; watched != 0 && o.burst < maxWatched {
			pause = max(pause, min(gap, now.Sub(o.delivered)+watchBudget-o.watchTime))
		} else {
			pause, watched = min(pause, max(gap, minReactionTime)), 0
		}
	}
	return latest(due, o.delivered.Add(pause)), watched
}

// unblock handles a replay that waits for a call. A timer may yet cause the call. It never comes if a deployment has
// removed it, or if the waiting steps fill a pool that has taken its items in another order.
//
// It either returns the time of its next decision, or has removed an obstacle.
func (o *stepOrder) unblock(head *turn, now time.Time) time.Time {
	if due := o.progress.Add(o.patience); now.Before(due) {
		return due
	}
	var first, early *turn
	for t := range o.waiting {
		if first == nil || t.position < first.position {
			first = t
		}
		if t.follows(head) && t != head && (early == nil || t.position < early.position) {
			early = t
		}
	}
	switch {
	case first == early:
		for t := head; t.calledAt.IsZero() && first.follows(t); t = o.turns[o.next] {
			o.end(t)
		}
	case early != nil:
		o.deliver(early, now)
	default:
		if due := o.holdLimit(first); now.Before(due) {
			return due
		}
		first.awaits = nil
		for _, t := range o.turns[o.next:first.position] {
			o.end(t)
		}
	}
	o.patience /= 2
	return now
}

// holdLimit returns the time by which the recorded attempt had made the calls that an outcome is waiting for.
func (o *stepOrder) holdLimit(t *turn) time.Time {
	missing := slices.Clone(o.turns[o.next:t.position])
	for _, key := range t.awaits {
		if !o.called[key] {
			missing = append(missing, o.turnOf(key))
		}
	}
	began, limit := t.calledAt.Sub(o.began), t.calledAt
	if t.entry != nil && t.entry.Ended > 0 {
		began = time.Duration(t.entry.Began)
	}
	for _, call := range missing {
		var at time.Duration
		switch {
		case call.entry != nil && o.isReaction(call):
		case call.entry != nil && call.entry.Ended > 0:
			at = time.Duration(call.entry.Began)
		case t.entry != nil:
			at, limit = time.Duration(t.entry.Ended), latest(limit, t.calledAt.Add(t.entry.duration()))
		}
		if at-began > promptness { // The timer may be older than the step.
			limit = latest(limit, latest(t.calledAt.Add(at-began), o.began.Add(at)))
		}
	}
	if limit.Equal(t.calledAt) { // Only a very short timer can be pending. A smaller pool gets here for many items.
		return limit.Add(2 * max(o.patience, promptness))
	}
	return limit.Add(holdSlack)
}

// isReaction reports whether a stored call promptly followed a concurrent step's outcome, as in a pool. Waiting for its
// recorded time is then useless. If a timer has caused the call after all, a [pathCheck] finds the missed entry.
func (o *stepOrder) isReaction(call *turn) bool {
	earlier := o.turns[:call.position]
	from := sort.Search(len(earlier), func(i int) bool { return call.started.Sub(earlier[i].entry.At) <= promptness })
	return slices.ContainsFunc(earlier[from:], func(t *turn) bool { return t.entry.Kind == Step && t.entry.Ended > 0 && call.follows(t) })
}

func (o *stepOrder) deliver(t *turn, now time.Time) {
	o.end(t)
	o.progress, o.delivered, o.reacting = now, now, nil
	if t.entry != nil && t.isConcurrent {
		o.reacting = t
	}
}

// end takes a turn out of the order, and releases its call.
func (o *stepOrder) end(t *turn) {
	if o.waiting[t] {
		close(t.released)
		delete(o.waiting, t)
	}
	t.isOver = true
	for o.next < len(o.turns) && o.turns[o.next].isOver {
		o.next++
	}
}

// releaseAll releases the waiting calls of an attempt that has ended.
func (o *stepOrder) releaseAll() {
	for t := range o.waiting {
		o.end(t)
	}
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
