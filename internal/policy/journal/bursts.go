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

// An outcomeWrite is the request that stores one outcome.
type outcomeWrite struct {
	burst    task.Duration // see [Overlap].Burst; zero if no other write may overlap this one
	position int           // in the burst
	begun    chan struct{} // closed when the writes before the burst have finished
	done     chan struct{} // closed when the outcome is passed on
}

// storeInTurn stores the outcome of a try, together with the calls that it has overlapped.
func (f *Function) storeInTurn(ctx context.Context, r Request) (Reply, error) {
	r.Durable = true
	own, previous := f.turns.beginWrite(&r)
	defer f.turns.endWrite(own)
	if own.position == 0 {
		if previous != nil {
			<-previous.done
		}
		close(own.begun)
		return f.apply(ctx, r)
	}
	<-own.begun
	reply, err := f.apply(ctx, r)
	<-previous.done
	if own.position < maxSpaced {
		time.Sleep(burstSpacing)
	}
	return reply, err
}

// beginWrite completes a request, and returns its write and the latest unfinished write, if any.
func (t *turns) beginWrite(r *Request) (own, previous *outcomeWrite) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.overlaps.describe(r, time.Since(t.order.began))
	previous = t.lastWrite
	own = &outcomeWrite{burst: r.Ended, begun: make(chan struct{}), done: make(chan struct{})}
	if previous != nil && previous.burst > 0 && r.Ended > 0 {
		own.burst, own.position, own.begun = previous.burst, previous.position+1, previous.begun
		r.Burst = own.burst
	}
	t.lastWrite = own
	return own, previous
}

func (t *turns) endWrite(w *outcomeWrite) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.lastWrite == w {
		t.lastWrite = nil
	}
	close(w.done)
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
