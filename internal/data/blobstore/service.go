package blobstore

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/task"
)

// A Service is a master's part in the blob store for one session. Active and standby masters serve
// the store and collect garbage if they can access it. The active master also creates new stores.
type Service struct {
	// Servers are the addresses of ZooKeeper, which help to reach other masters. Set them before Run.
	Servers []string

	// Passive makes Run probe the store only when its settings change, and collect no garbage. Set it before Run.
	Passive bool

	s   *coordinator.Session
	log zerolog.Logger

	store   atomic.Pointer[openStore] // nil if this master cannot access the store
	collect chan struct{}             // capacity 1; requests a garbage collection

	failures chan struct{} // capacity 1; requests a probe after a client's request has failed
}

type openStore struct {
	blob.Backend
	root    Location
	handler http.Handler
	refusal func() error // see servedBackend.refusal
}

// NewService returns a service that is not running yet.
func NewService(s *coordinator.Session, log zerolog.Logger) *Service {
	return &Service{s: s, log: log, collect: make(chan struct{}, 1), failures: make(chan struct{}, 1)}
}

// ServeHTTP serves the store below [blob.URLPrefix].
func (v *Service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if store := v.store.Load(); store != nil {
		store.handler.ServeHTTP(w, r)
		return
	}
	w.WriteHeader(http.StatusServiceUnavailable)
}

// Run follows the settings until ctx or the session ends. The master serves v at the given endpoint.
func (v *Service) Run(ctx context.Context, at task.Direct) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	startCollector := sync.OnceFunc(func() { wg.Go(func() { v.runCollector(ctx) }) })
	changes := v.s.FollowData(ctx, Path)
	var settings Settings
	var retry <-chan time.Time
	for m := newMonitor(v, at); ; {
		select {
		case data, ok := <-changes:
			if !ok {
				return
			}
			earlier, old := settings, v.store.Load()
			settings = parseSettings(data.Bytes)
			if old != nil && settings.isMoveOf(earlier) {
				wg.Go(func() { v.finishMove(ctx, old) })
			}
		case <-retry:
		case <-v.failures:
			if !m.hurry() {
				continue
			}
		}
		retry = nil
		if wait := m.step(ctx, settings); wait > 0 && !v.Passive {
			retry = time.After(wait)
		}
		if v.store.Load() != nil && !v.Passive {
			if startCollector(); settings.Collect > settings.Collected {
				v.requestCollection()
			}
		}
		if settings.Requested.URL != "" {
			v.answer(ctx, settings)
			retry = time.After(time.Second) // this master may be elected in the meantime
		}
	}
}
