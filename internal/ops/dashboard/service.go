// Package dashboard answers the queries of the web UI that span many tasks: search, metrics, the
// timeline and problems. It also condenses large arrays and workflows, so that the size of a response
// does not depend on the size of the queue.
//
//	d := dashboard.New(queue, sessions)
//	defer d.Close()
//	page, err := d.Search(ctx, dashboard.Filter{Text: "render"}, mayRead)
//
// # The index
//
// A [Service] keeps a compact copy of the newest tasks in memory. It builds that index when the first
// query needs it, and discards it after ten minutes without queries. The index is derived from the
// stored tasks, so every master gives the same answers, and a failover loses nothing.
//
//	all tasks, newest first ──────────────┐
//	events, audit log ── IDs to reread ───┼──► index ──► search, metrics, timeline, problems
//	a slow sweep over all IDs ────────────┘      ▲
//	assigned tasks and workers, per query ───────┘
//
// Most queries do not wait for a large queue to load. Their [Coverage] reports that tasks are missing.
// [Service.Search] reads listings instead, so a search in a large queue usually does not start the load.
package dashboard

import (
	"context"
	"sync"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/task"
)

const (
	idleTimeout = 10 * time.Minute       // how long an unused index is kept
	loadWait    = 700 * time.Millisecond // how long the first queries wait for the index
	pollTimeout = 10 * time.Second

	// A poll of the assigned tasks is reused for pollBackoff times its duration, up to maxPollAge.
	pollBackoff = 4
	maxPollAge  = 2 * time.Second
)

// A Service answers dashboard queries. It is safe for concurrent use.
type Service struct {
	queue    ops.Direct
	sessions *coordinator.Client

	ctx  context.Context // ends when the service is closed
	stop context.CancelFunc
	wg   sync.WaitGroup

	mu      sync.Mutex // protects the fields below
	current *follower  // nil while there is no index
	used    time.Time  // when the last query arrived

	servers  cache[struct{}, []ops.Server]
	store    cache[struct{}, blobstore.StoreHealth]
	elements cache[task.ID, []Bar]
	failures cache[task.ID, arrayFailures]
	causes   cache[task.ID, string]
	steps    cache[task.ID, []StepRow]
}

// New returns a service. It reads nothing until the first query.
func New(queue ops.Direct, sessions *coordinator.Client) *Service {
	ctx, stop := context.WithCancel(context.Background())
	return &Service{queue: queue, sessions: sessions, ctx: ctx, stop: stop}
}

// Close discards the index and waits for the service's goroutines.
func (s *Service) Close() {
	s.mu.Lock()
	s.stop()
	s.mu.Unlock()
	s.wg.Wait()
}

// MayRead reports whether the caller may read the private data of a task.
type MayRead func(owner string, submitted time.Time, origin seal.Origin) bool

func nobody(string, time.Time, seal.Origin) bool { return false }

// Coverage states how much of the queue a response covers.
type Coverage struct {
	Indexed   int  `json:"indexed" doc:"The number of tasks that were considered."`
	Loading   bool `json:"loading,omitempty" doc:"The master is still reading older tasks. Repeat the request."`
	Truncated bool `json:"truncated,omitempty" doc:"The queue has more than 250,000 tasks, and older tasks were not considered."`
}

// follow returns the follower of the queue, with a recent poll. It starts a follower if there is none.
func (s *Service) follow(ctx context.Context) (*follower, error) {
	s.mu.Lock()
	if s.ctx.Err() != nil {
		s.mu.Unlock()
		return nil, coordinator.ErrClosed
	}
	if s.used = time.Now(); s.current == nil {
		f := newFollower(s.queue, s.sessions)
		s.current = f
		s.wg.Go(func() {
			f.run(s.ctx, s.isIdle)
			s.mu.Lock()
			defer s.mu.Unlock()
			s.current = nil
			s.elements.clear()
			s.failures.clear()
			s.causes.clear()
			s.steps.clear()
		})
	}
	f := s.current
	s.mu.Unlock()
	if err := f.poll(ctx); err != nil { // The first poll overlaps with the load.
		return nil, err
	}
	select {
	case <-f.loaded:
	case <-ctx.Done():
	case <-time.After(time.Until(f.started.Add(loadWait))):
	}
	return f, nil
}

// hasCompleteIndex reports whether an index is loaded, and holds all tasks.
func (s *Service) hasCompleteIndex() (isComplete bool) {
	s.mu.Lock()
	f := s.current
	s.mu.Unlock()
	if f != nil {
		f.with(func(x *index) { isComplete = !x.loading && x.cutOff == "" })
	}
	return isComplete
}

func (s *Service) isIdle() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.used) > idleTimeout
}

// The size of a cached value is counted in array elements.
const (
	maxValueSize = 5000
	maxCacheSize = 64 * maxValueSize
)

// A cache holds values for a limited time. The zero value is empty.
type cache[K comparable, V any] struct {
	mu      sync.Mutex // protects the fields below
	entries map[K]cached[V]
	size    int // of all entries
}

type cached[V any] struct {
	value   V
	size    int
	expires time.Time
}

// get returns the cached value, or else calls read, which also returns how long its value is valid.
func (c *cache[K, V]) get(key K, read func() (V, time.Duration, error)) (V, error) {
	return c.getSized(key, maxValueSize, read)
}

// getSized is like get, for a value whose size is known.
func (c *cache[K, V]) getSized(key K, size int, read func() (V, time.Duration, error)) (V, error) {
	c.mu.Lock()
	e := c.entries[key]
	c.mu.Unlock()
	if time.Now().Before(e.expires) {
		return e.value, nil
	}
	value, valid, err := read()
	if err != nil || valid <= 0 {
		return value, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil || c.size >= maxCacheSize {
		c.entries, c.size = make(map[K]cached[V]), 0
	}
	c.size += size - c.entries[key].size
	c.entries[key] = cached[V]{value, size, time.Now().Add(valid)}
	return value, nil
}

func (c *cache[K, V]) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entries = nil
}
