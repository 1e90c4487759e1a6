package inventory

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/mwqueue/mw/coordinator"
)

// HasOlderMaster reports whether a master whose [Endpoint] lacks IndependentKeys serves the API. Such a master relies on
// the other masters to handle idempotency keys as it does.
func HasOlderMaster(ctx context.Context, s *coordinator.Session) (bool, error) {
	records, err := read(ctx, s)
	return slices.ContainsFunc(records, func(r Endpoint) bool { return !r.IndependentKeys }), err
}

// An OlderMasterWatch keeps the result of [HasOlderMaster] current. The zero value is ready to use, and is safe for
// concurrent use.
type OlderMasterWatch struct {
	mu      sync.Mutex // protects current
	current *sessionWatch
}

type sessionWatch struct {
	session *coordinator.Session
	isRead  chan struct{} // is closed after the first read
	isFound atomic.Bool
}

// Found reports whether an older master may be serving the API. Only the first call in a session waits for a read.
func (w *OlderMasterWatch) Found(ctx context.Context, s *coordinator.Session) bool {
	w.mu.Lock()
	if w.current == nil || w.current.session != s {
		w.current = &sessionWatch{session: s, isRead: make(chan struct{})}
		w.current.isFound.Store(true)
		go w.current.run()
	}
	watch := w.current
	w.mu.Unlock()
	select {
	case <-watch.isRead:
	case <-ctx.Done():
	}
	return watch.isFound.Load()
}

// run returns when the session ends.
func (w *sessionWatch) run() {
	ctx, markRead := w.session.Context(), sync.OnceFunc(func() { close(w.isRead) })
	defer markRead()
	for range w.session.FollowChildren(ctx, dir) {
		isFound, err := HasOlderMaster(ctx, w.session)
		w.isFound.Store(isFound || err != nil)
		markRead()
	}
}
