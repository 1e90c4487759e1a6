package worker

import (
	"context"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/sys/metrics"
	"github.com/mwqueue/mw/worker/output"
)

// spoolDir is the subdirectory of the data directory that holds the uploads that wait for the store.
const spoolDir = "spool"

// uploadPatience is how long an upload is retried before it counts as failed.
const uploadPatience = time.Second

// blobAccess holds a worker's connection to the blob store, its caches, and the work that waits for the store.
type blobAccess struct {
	*blobstore.ReadBreaker
	session atomic.Pointer[coordinator.Session] // of the current or latest instance
	tree    string                              // of that instance; owned by serve
	cache   *blob.Cache
	log     zerolog.Logger

	manifests memo[blob.Manifest]
	arguments memo[blobstore.Arguments]
	inherited memo[*fileList]

	silent   silentElements
	spool    *blobstore.Spool
	parked   parkedTable
	changed  chan struct{} // wakes the event loop; capacity 1
	draining atomic.Bool   // the instance starts no more tasks

	droppingRecords atomic.Bool // the latest segment of element records could not be spooled
}

// newBlobAccess opens the cache and the spool. The spool may use half of the quota for output.
func newBlobAccess(cfg *Config, outputs *output.Store) (_ *blobAccess, err error) {
	b := &blobAccess{cache: blob.NewCache(filepath.Join(cfg.Dir, cacheDir), cfg.InputCache), log: cfg.Log}
	b.changed, b.silent.added = make(chan struct{}, 1), make(chan struct{}, 1)
	b.parked = parkedTable{quota: cfg.OutputTotal, changed: b.notify, attempts: make(map[*assignment]parkedAttempt)}
	client := blobstore.NewClient(func(context.Context) (*coordinator.Session, error) {
		if s := b.session.Load(); s != nil {
			return s, nil
		}
		return nil, coordinator.ErrNoServer
	}, cfg.Coordinator.Servers)
	b.ReadBreaker = blobstore.NewReadBreaker(client, b.notify)
	var reserving sync.Mutex // keeps an older size from replacing a newer one
	spoolChanged := func() {
		defer b.notify()
		reserving.Lock()
		defer reserving.Unlock()
		outputs.Reserve(b.spooledBytes(cfg))
	}
	b.spool, err = blobstore.OpenSpool(blobstore.SpoolConfig{
		Dir: filepath.Join(cfg.Dir, spoolDir), Limit: cfg.OutputTotal / 2, Store: client.Store(uploadPatience),
		Log: cfg.Log, Scope: b.spoolScope, Changed: spoolChanged,
	})
	if err != nil {
		return nil, err
	}
	spoolChanged()
	return b, nil
}

// spooledBytes returns the part of the output quota that the spool uses. The spool itself is larger if an
// earlier worker had a larger quota.
func (b *blobAccess) spooledBytes(cfg *Config) int64 {
	return min(b.spool.State().Bytes, cfg.OutputTotal/2)
}

func (b *blobAccess) notify() {
	async.Wake(b.changed)
}

// spoolScope keeps the output of another cluster's tasks out of this cluster's store.
func (b *blobAccess) spoolScope(ctx context.Context) string {
	if settings, err := b.Settings(ctx); err == nil && settings.URL == "" {
		return ""
	}
	return blobstore.TaskNamespace(b.tree, "")
}

// serve connects the worker to the store through a session, until ctx is done. It then uploads or spools the
// pending records of elements.
func (b *blobAccess) serve(ctx context.Context, s *coordinator.Session, tree string) {
	b.tree = tree
	var wg sync.WaitGroup
	wg.Go(func() { b.Watch(ctx, s) })
	wg.Go(func() { b.Run(ctx) })
	wg.Go(func() { b.spool.Run(ctx) })
	b.uploadSilentElements(ctx)
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	b.flushSilentElements(last)
	wg.Wait()
	b.Close()
}

func (b *blobAccess) writeMetrics(p *metrics.Page) {
	backlog := b.spool.State()
	parked, _, _ := b.parked.snapshot()
	p.Metric("mw_worker_spool_blobs", metrics.Gauge, "Blobs on the worker's disk that wait for their upload to the blob store.")
	p.Value(float64(backlog.Blobs))
	p.Metric("mw_worker_spool_bytes", metrics.Gauge, "Disk space of the worker's spool. The limit is half of --output-total.")
	p.Value(float64(backlog.Bytes))
	p.Metric("mw_worker_parked_tasks", metrics.Gauge, "Tasks and array elements that wait for the blob store without holding a slot.")
	p.Value(float64(len(parked)))
}
