package blobstore

import (
	"context"
	"crypto/subtle"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/blob"
	"github.com/mwqueue/mw/task"
)

// A Service is a master's part in the blob store for one session. Active and standby masters serve
// the store and collect garbage if they can access it. The active master also creates new stores.
type Service struct {
	s   *coordinator.Session
	log zerolog.Logger

	store   atomic.Pointer[openStore] // nil if this master cannot access the store
	collect chan struct{}             // capacity 1; requests a garbage collection
}

type openStore struct {
	blob.Backend
	root    Location
	handler http.Handler
}

// NewService returns a service that is not running yet.
func NewService(s *coordinator.Session, log zerolog.Logger) *Service {
	return &Service{s: s, log: log, collect: make(chan struct{}, 1)}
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
	for failing := false; ; {
		select {
		case data, ok := <-changes:
			if !ok {
				return
			}
			settings = parseSettings(data.Bytes)
		case <-retry:
		}
		retry = nil
		err := v.open(ctx, settings, at)
		if err != nil {
			if retry = time.After(5 * time.Second); !failing && ctx.Err() == nil {
				v.log.Warn().Str("store", settings.URL).Err(err).Msg("this master cannot access the blob store")
			}
		}
		if failing = err != nil; v.store.Load() != nil {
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

// open opens the configured store, and publishes that this master serves it.
func (v *Service) open(ctx context.Context, settings Settings, at task.Direct) error {
	root, record := settings.root(), serversPath+"/"+v.s.Name()
	if store := v.store.Load(); store != nil && store.root == root {
		return nil
	}
	if v.store.Swap(nil) != nil {
		_ = v.s.Delete(ctx, record, coordinator.AnyVersion) // clients ignore the record of another store
	}
	if settings.URL == "" {
		return nil
	}
	backend, err := openCurrent(ctx, v.s, root)
	if err != nil {
		return err
	}
	key, _, err := v.s.Get(ctx, uploadKeyPath)
	if err != nil {
		return err
	}
	v.store.Store(&openStore{backend, root, blob.Handler(backend, func(given string) bool {
		return subtle.ConstantTimeCompare([]byte(given), key) == 1
	})})
	if at == (task.Direct{}) {
		return nil
	}
	data := encode(serverRecord{root.URL, at})
	if _, err = v.s.Create(ctx, record, data, coordinator.Ephemeral); errors.Is(err, coordinator.ErrNodeExists) {
		_, err = v.s.Set(ctx, record, data, coordinator.AnyVersion)
	}
	if err != nil {
		v.store.Store(nil)
	}
	return err
}
