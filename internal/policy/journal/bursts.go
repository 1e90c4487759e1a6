package journal

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/mwqueue/mw/task"
)

// A burst is a series of outcomes whose writes overlap, so that a fan-out does not take one round trip per step. The
// writes can be committed in any order. The function receives the outcomes in the order of [Overlap].Ended, and so does
// a replay.

const (
	// burstSpacing is how long the function may react to an outcome of a burst before it receives the next one.
	burstSpacing = time.Millisecond

	// maxSpaced is the number of a burst's first outcomes that get this time. They decide its races.
	maxSpaced = 100
)

// An outcomeWrite is the request that stores one outcome. A write that runs alone allocates nothing.
type outcomeWrite struct {
	number      int             // from 1
	burst       task.Duration   // see [Overlap].Burst; zero if no other write may overlap this one
	position    int             // in the burst
	beforeBurst <-chan struct{} // closed when the writes before the burst have ended; nil if none was unfinished
	previous    <-chan struct{} // closed when the burst's previous write has ended; nil for its first write
}

// outcomeWrites orders the writes of an attempt. It is not safe for concurrent use.
type outcomeWrites struct {
	last    outcomeWrite
	isOpen  bool                  // the last write has not ended
	awaited map[int]chan struct{} // by the number of a write that has a successor
}

// storeInTurn stores the outcome of a try, together with the calls that it has overlapped.
func (f *Function) storeInTurn(ctx context.Context, r Request) (Reply, error) {
	t := &f.turns
	r.Durable = true
	t.mu.Lock()
	t.overlaps.describe(&r, time.Since(t.order.began))
	w := t.writes.begin(r.Ended)
	t.mu.Unlock()
	defer func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.writes.end(w)
	}()

	if w.beforeBurst != nil {
		<-w.beforeBurst
	}
	if w.previous == nil {
		return f.apply(ctx, r)
	}
	r.Burst = w.burst
	reply, err := f.apply(ctx, r)
	<-w.previous
	if w.position < maxSpaced {
		time.Sleep(burstSpacing)
	}
	return reply, err
}

// begin adds the write of an outcome with the given [Overlap].Ended.
func (o *outcomeWrites) begin(ended task.Duration) outcomeWrite {
	w := outcomeWrite{number: o.last.number + 1, burst: ended}
	if o.isOpen {
		lastEnded := make(chan struct{})
		if o.awaited == nil {
			o.awaited = make(map[int]chan struct{})
		}
		o.awaited[o.last.number], w.beforeBurst = lastEnded, lastEnded
		if o.last.burst > 0 && ended > 0 {
			w.burst, w.position = o.last.burst, o.last.position+1
			w.beforeBurst, w.previous = o.last.beforeBurst, lastEnded
		}
	}
	o.last, o.isOpen = w, true
	return w
}

func (o *outcomeWrites) end(w outcomeWrite) {
	if w.number == o.last.number {
		o.isOpen = false
		return
	}
	close(o.awaited[w.number])
	delete(o.awaited, w.number)
}

// sortBursts puts the entries of each burst into the order in which the function has received their outcomes.
// The times of the writes stay in the journal's order.
func sortBursts(entries []Entry) {
	places := make(map[task.Duration][]int)
	for i := range entries {
		if e := &entries[i]; e.IsFinal() && e.Ended > 0 {
			burst := cmp.Or(e.Burst, e.Ended)
			places[burst] = append(places[burst], i)
		}
	}
	for _, indexes := range places {
		members := make([]Entry, len(indexes))
		for n, i := range indexes {
			members[n] = entries[i]
		}
		slices.SortStableFunc(members, func(a, b Entry) int { return cmp.Compare(a.Ended, b.Ended) })
		for n, i := range indexes {
			members[n].At = entries[i].At
			entries[i] = members[n]
		}
	}
}
