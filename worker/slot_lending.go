package worker

import (
	"sync"

	"github.com/mwqueue/mw/internal/launch/parent"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
)

// A loanTable counts the attempts that have lent their slots while they wait for other tasks. It is safe
// for concurrent use.
type loanTable struct {
	changed chan struct{} // wakes the event loop; buffered for one signal

	mu       sync.Mutex
	attempts int
	slots    int // the slots that these attempts have reserved
}

func (t *loanTable) add(attempts, slots int) {
	t.mu.Lock()
	t.attempts, t.slots = t.attempts+attempts, t.slots+slots
	t.mu.Unlock()
	async.Wake(t.changed)
}

func (t *loanTable) count() (attempts, slots int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.attempts, t.slots
}

// A parentHost implements [parent.Host] for an attempt.
type parentHost struct {
	attempt *attempt
	w       *Worker
}

func (h parentHost) Identity() (parent.Adoption, string) {
	a := h.attempt
	generation := a.generation
	if a.unit != nil { // An element has no record per attempt, and no journal that could renew its retries.
		generation = a.charged
	}
	return parent.Adoption{
		Parent: a.displayID(), Depth: min(max(0, a.spec.Depth)+1, task.MaxDepth), Sealed: a.spec.Seal != "",
		OrderKey: a.spec.OrderKey, Owner: a.spec.Owner, Generation: generation,
		First: a.unit == nil && a.number == 1, // An element's number does not count its lost attempts.
	}, a.idempotencyKey()
}

func (h parentHost) Retries() (used, total int) { return h.attempt.charged, h.attempt.spec.Retries }

func (h parentHost) SetLending(lending bool) {
	if h.attempt.spec.Exclusive { // The task has reserved its whole worker.
		return
	}
	if slots := h.attempt.spec.Demand().Slots(); lending {
		h.w.loans.add(1, slots)
	} else {
		h.w.loans.add(-1, -slots)
	}
}
