package submit

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"

	"github.com/mwqueue/mw/coordinator"
)

// A gathering lets what goroutines ask for at the same time travel together. Who comes when nothing is
// under way goes at once. Meanwhile others gather, and go together next.
type gathering[Q, A any] struct {
	// carry asks for all, and returns the answers in their order. It is called by one goroutine at a time.
	carry func(ctx context.Context, s *coordinator.Session, all []Q) []A

	// fitting returns how many of the first go together, one at least. nil: all.
	fitting func(all []Q) int

	mu      sync.Mutex // protects the fields below
	busy    bool       // somebody carries, and then looks for those that wait
	waiting []*waiter[Q, A]
	company bool // the last to ask was not alone
}

type waiter[Q, A any] struct {
	s        *coordinator.Session // those of different ones do not go together
	question Q
	answer   chan A // has room for the one answer
}

// errNotAsked: the context has ended before it was one's turn.
var errNotAsked = errors.New("submit: the service was not asked")

// ask returns the answer to q. If ctx ends before there is one, it returns the cause, with [errNotAsked] if
// there will be none.
func (g *gathering[Q, A]) ask(ctx context.Context, s *coordinator.Session, q Q) (answer A, err error) {
	g.mu.Lock()
	first := !g.busy
	if first {
		g.busy = true
		if g.company { // else it would only wake an idle processor
			g.mu.Unlock()
			runtime.Gosched() // others may be about to ask, too: often they have got their last answers together
			g.mu.Lock()
		}
		if g.company = len(g.waiting) > 0; !g.company { // no other goroutine has to be woken
			g.mu.Unlock()
			defer g.carryOn()
			return g.carry(ctx, s, []Q{q})[0], nil
		}
	}
	w := &waiter[Q, A]{s: s, question: q, answer: make(chan A, 1)}
	g.waiting, g.company = append(g.waiting, w), true
	g.mu.Unlock()
	if first {
		go g.carryAll()
	}
	select {
	case answer = <-w.answer:
		return answer, nil
	case <-ctx.Done():
	}
	if g.leave(w) {
		return answer, fmt.Errorf("%w: %w", errNotAsked, context.Cause(ctx))
	}
	return answer, context.Cause(ctx)
}

// leave returns false if the question is under way already.
func (g *gathering[Q, A]) leave(w *waiter[Q, A]) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	i := slices.Index(g.waiting, w)
	if i < 0 {
		return false
	}
	g.waiting = slices.Delete(g.waiting, i, i+1)
	return true
}

// carryOn lets those go who have gathered, if there are any.
func (g *gathering[Q, A]) carryOn() {
	g.mu.Lock()
	g.busy = len(g.waiting) > 0
	busy := g.busy
	g.mu.Unlock()
	if busy {
		go g.carryAll()
	}
}

// carryAll carries those who have gathered, until nobody waits. It has a goroutine of its own, since those
// who ask leave with their own answers.
func (g *gathering[Q, A]) carryAll() {
	for {
		waiting, all := g.board()
		if len(all) == 0 {
			return
		}
		// Nobody's context: who leaves must not take the others with him. What is asked ends with its session.
		for i, answer := range g.carry(context.Background(), waiting[0].s, all) {
			waiting[i].answer <- answer
		}
		runtime.Gosched() // as in ask
	}
}

// board returns who goes next, and what they ask.
func (g *gathering[Q, A]) board() ([]*waiter[Q, A], []Q) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.waiting) == 0 {
		g.busy = false
		return nil, nil
	}
	var all []Q
	for _, w := range g.waiting {
		if w.s != g.waiting[0].s {
			break
		}
		all = append(all, w.question)
	}
	n := len(all)
	if g.fitting != nil {
		n = g.fitting(all)
	}
	group := g.waiting[:n:n]
	g.waiting = g.waiting[n:]
	return group, all[:n]
}
