package journal

import (
	"context"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
)

const (
	// reactionTime is how long a function may react to a replayed step before it gets the next concurrent step.
	// The time shrinks with every step, so that a replay of thousands of steps takes only seconds.
	reactionTime = 50 * time.Millisecond

	// orderPatience is how long a replayed step waits for an earlier step, which a deployment may have removed.
	// The time is halved whenever it runs out.
	orderPatience = time.Second
)

// A stepOrder makes the concurrent steps of a replay finish in the order of their entries. A race between them then
// usually has the same winner, but a goroutine does not reveal when it has acted on a step's outcome. The Python package
// has the same rules in step_order.py.
type stepOrder struct {
	turns []turn
	byKey map[Key]*turn

	mu       sync.Mutex
	next     int // the index of the first turn that is not over
	patience time.Duration
	released int       // the number of concurrent steps that have finished
	quietAt  time.Time // when the function has reacted to the last of them
}

// A turn is the place of one loaded step in a [stepOrder].
type turn struct {
	begun             chan struct{} // closed when the earlier turns are over
	isAwaited, isOver bool
}

func newStepOrder(entries []Entry) *stepOrder {
	o := &stepOrder{turns: make([]turn, 0, len(entries)), byKey: make(map[Key]*turn), patience: orderPatience}
	for i := range entries {
		if e := &entries[i]; e.Kind == Step && e.IsFinal() {
			o.turns = append(o.turns, turn{begun: make(chan struct{})})
			o.byKey[e.Key] = &o.turns[len(o.turns)-1]
		}
	}
	if len(o.turns) > 0 {
		close(o.turns[0].begun)
	}
	return o
}

// TakeTurn must precede the return of a step's outcome. If the step is replayed and concurrent with the function,
// TakeTurn waits until the steps that finished before it have returned. It reports whether one of them was concurrent
// too, so that the two may race.
func (f *Function) TakeTurn(step Key, isConcurrent func() bool) (mayRace bool) {
	o, t := f.steps, f.steps.byKey[step]
	if t == nil {
		return false
	}
	mayRace = isConcurrent() && o.await(f.live, t)
	o.mu.Lock()
	defer o.mu.Unlock()
	t.isOver = true
	o.advanceWhile(func(t *turn) bool { return t.isOver })
	return mayRace
}

// await waits for a concurrent step's turn, and reports whether another concurrent step has had its turn.
func (o *stepOrder) await(ctx context.Context, t *turn) bool {
	for hasBegun := false; !hasBegun; {
		o.mu.Lock()
		t.isAwaited = true
		next, patience := o.next, o.patience
		o.mu.Unlock()
		select {
		case <-t.begun:
			hasBegun = true
		case <-ctx.Done():
			return false
		case <-time.After(patience):
			o.skipIfStuckAt(next)
		}
	}
	o.mu.Lock()
	pause := time.Until(o.quietAt)
	o.mu.Unlock()
	_ = async.Sleep(ctx, pause)
	o.mu.Lock()
	defer o.mu.Unlock()
	o.quietAt = time.Now().Add(reactionTime / time.Duration(1+o.released/10))
	o.released++
	return o.released > 1
}

// skipIfStuckAt skips the steps that the function has not called, unless the replay has advanced.
func (o *stepOrder) skipIfStuckAt(next int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.next == next && next < len(o.turns) && !o.turns[next].isAwaited {
		o.patience = max(o.patience/2, reactionTime)
		o.advanceWhile(func(t *turn) bool { return t.isOver || !t.isAwaited })
	}
}

func (o *stepOrder) advanceWhile(isPassed func(*turn) bool) {
	for o.next < len(o.turns) && isPassed(&o.turns[o.next]) {
		o.next++
		if o.next < len(o.turns) {
			close(o.turns[o.next].begun)
		}
	}
}
