package submit

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/coordinator"
)

// A serialWriter sends a client's transactions that increment the version of /tasks; see [batch.isSerialized].
// It sends one at a time, because concurrent transactions would invalidate each other. Small batches that are
// waiting for their turn share a transaction.
type serialWriter struct {
	index   *taskIndex
	lock    chan struct{} // holds one element while a transaction is in flight
	singles coalescer[*singleCreate, createResult]

	active    atomic.Int64              // the small submits in progress; their lookups wait behind a transaction in flight
	written   atomic.Int32              // the version of /tasks that the latest transaction wrote; 0 before the first
	contended atomic.Pointer[time.Time] // when a transaction last found that another client had changed that version
}

// Each transaction invalidates the in-flight serialized transactions of other clients, and all in-flight create
// requests from hand-written clients. Pauses give those clients time to succeed.
const (
	// serialGap is the length of a pause. A client pauses only while several tasks are waiting to be submitted.
	serialGap = 10 * time.Millisecond

	// serialBurst is the time between pauses while no other client sends such transactions.
	serialBurst = 200 * time.Millisecond

	// contendedFor is how long a client pauses after every transaction, once another client has sent one.
	contendedFor = 5 * time.Second
)

func newSerialWriter(index *taskIndex) *serialWriter {
	w := &serialWriter{index: index, lock: make(chan struct{}, 1)}
	w.singles.Send, w.singles.Select = w.sendSingles, w.selectSingles
	w.singles.Semaphore, w.singles.MinGap, w.singles.Burst = w.lock, serialGap, w.burst
	w.singles.MaxLinger, w.singles.Callers = sharedLinger, &w.active
	return w
}

func (w *serialWriter) burst() time.Duration {
	if isWithin(&w.contended, contendedFor) {
		return 0
	}
	return serialBurst
}

// isWithin reports whether an event has happened in the given period before now.
func isWithin(event *atomic.Pointer[time.Time], period time.Duration) bool {
	at := event.Load()
	return at != nil && time.Since(*at) < period
}

// committed records a transaction that was conditional on the given snapshot.
func (w *serialWriter) committed(at snapshot, results []coordinator.OpResult) {
	if previous := w.written.Swap(results[0].Stat.Version); previous != 0 && previous != at.version {
		w.contended.Store(new(time.Now()))
	}
	w.index.storeSnapshot(at.after(results))
}

// create sends the transaction of a batch whose idempotency keys were unused at the given snapshot.
// It returns the snapshot that the transaction was conditional on.
func (w *serialWriter) create(ctx context.Context, s *coordinator.Session, b *batch, at snapshot) ([]coordinator.OpResult, snapshot, error) {
	// If none of the keys has a znode, a newer snapshot is safe to use: creating a key's znode
	// fails if another submit has taken the key in the meantime.
	isFree := !b.needsScan && len(b.nodes) == 0
	if isFree && at.allKeyed() && b.canShareTransaction() {
		one := &singleCreate{b, at}
		a, err := w.singles.Do(ctx, at.session, one)
		switch {
		case errors.Is(err, errNotSent):
			return nil, at, context.Cause(ctx)
		case err != nil:
			return nil, one.at, fmt.Errorf("%w: %w", coordinator.ErrUnknownOutcome, err)
		case !errors.Is(a.err, errRetryAlone):
			return a.results, one.at, a.err
		}
	}

	select {
	case w.lock <- struct{}{}:
		defer func() { <-w.lock }()
	case <-ctx.Done():
		return nil, at, context.Cause(ctx)
	}
	if isFree {
		at = w.index.newestKeyed(at)
	}
	results, err := s.Multi(ctx, b.multi(at)...)
	if err == nil {
		w.committed(at, results)
	}
	return results, at, err
}

// selectSingles selects the queued submits for the next transaction. It stores the transaction's snapshot in each
// selected submit, because a submit that is cancelled in flight needs that snapshot to determine its outcome.
func (w *serialWriter) selectSingles(queued []*singleCreate) (selected []int) {
	selected, at := selectFitting(queued, func(*singleCreate) bool { return true }), queued[0].at
	for _, i := range selected {
		if queued[i].at.version-at.version > 0 {
			at = queued[i].at
		}
	}
	at = w.index.newestKeyed(at)
	for _, i := range selected {
		queued[i].at = at
	}
	return selected
}

// sendSingles creates the selected tasks and their key znodes in one transaction.
func (w *serialWriter) sendSingles(_ context.Context, s *coordinator.Session, group []*singleCreate) []createResult {
	answers := sendShared(s.Context(), s, group)
	for _, a := range answers {
		if a.err == nil {
			w.committed(group[0].at, a.results)
			break
		}
	}
	return answers
}
