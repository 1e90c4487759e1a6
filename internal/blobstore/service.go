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
	"github.com/mwqueue/mw/internal/bulk"
	"github.com/mwqueue/mw/internal/ctxtime"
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

// UseDefault makes dir the cluster's store, unless an administrator has configured the store.
func (v *Service) UseDefault(ctx context.Context, dir string) error {
	if err := ensureZnodes(ctx, v.s, Settings{Location: Location{URL: dir}, Default: true}); err != nil {
		return err
	}
	settings, err := update(ctx, v.s, func(s *Settings) bool {
		moved := s.Default && s.URL != dir
		if moved {
			s.URL = dir
		}
		return moved
	})
	if err == nil && settings.Default {
		_, err = openBackend(ctx, settings.root(), true)
	}
	return err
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
	backend, err := openBackend(ctx, root, false)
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

// answer accepts or refuses the requested location, if this master is active.
func (v *Service) answer(ctx context.Context, settings Settings) {
	if stat, _, err := v.s.Exists(ctx, task.MasterPath); err != nil || stat.EphemeralOwner != v.s.ID() {
		return
	}
	settings.Location = settings.Requested
	refusal := settings.Check()
	if refusal == nil {
		_, refusal = openBackend(ctx, settings.root(), true)
	}
	uploaded, _, _ := readUploaded(ctx, v.s)
	_, _ = update(ctx, v.s, func(s *Settings) bool { // Run calls answer again after an error
		if s.Requested != settings.Requested {
			return false
		}
		if s.Requested = (Location{}); refusal != nil {
			s.Refused = refusal.Error()
			return true
		}
		if s.Default = false; s.Location != settings.Location {
			s.Location, s.Usage, s.Counted = settings.Location, Usage{}, uploaded
		}
		return true
	})
}

func (v *Service) requestCollection() {
	select {
	case v.collect <- struct{}{}:
	default:
	}
}

// collectInterval is the time between garbage collections.
const collectInterval = 10 * time.Minute

// runCollector collects garbage periodically, on request, and after "mw rm", until ctx is done.
func (v *Service) runCollector(ctx context.Context) {
	c := &collector{s: v.s}
	removals := v.s.FollowChildren(ctx, bulk.RemovalsPath)
	lastRemoval := (<-removals).Stat.Pzxid
	timer := time.NewTimer(time.Minute)
	defer timer.Stop()
	for removed := false; ; {
		select {
		case listing, ok := <-removals:
			if !ok {
				return
			}
			if listing.Stat.Pzxid != lastRemoval && !removed {
				timer.Reset(10 * time.Second) // one collection covers a series of removals
				removed = true
			}
			lastRemoval = listing.Stat.Pzxid
			continue
		case <-v.collect:
		case <-timer.C:
		case <-ctx.Done():
			return
		}
		store := v.store.Load()
		if store == nil {
			timer.Reset(collectInterval)
			continue
		}
		began := time.Now()
		err := c.runIfDue(ctx, store, removed)
		if errors.Is(err, errBusy) {
			timer.Reset(time.Second)
			continue
		}
		if err != nil && ctx.Err() == nil {
			v.log.Warn().Err(err).Msg("garbage collection of the blob store failed")
		}
		removed = false
		timer.Reset(collectInterval)
		_ = ctxtime.Sleep(ctx, min(time.Since(began), time.Minute)) // leaves the servers time for other work
	}
}
