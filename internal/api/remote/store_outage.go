package remote

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/data/dependency"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
)

const (
	// spoolBytes limits the output of remote workers that a master keeps on disk during an outage.
	spoolBytes = 1 << 30

	// resultStallLimit is how long a request waits for a store that makes no progress with a large result.
	resultStallLimit = 15 * time.Second

	// lastFlushTime is how long a stopping master uploads its spool to a store that works.
	lastFlushTime = 5 * time.Second

	// maxParked is the number of parked jobs at which a worker accepts no more tasks that may need the store.
	maxParked = 256
)

// storeAccess keeps an outage of the blob store from delaying the jobs that do not need the store. It is safe
// for concurrent use.
type storeAccess struct {
	reads *blobstore.ReadBreaker
	spool *blobstore.Spool
	log   zerolog.Logger

	sendFailure, spoolFailure atomic.Pointer[uploadFailure] // of required and other uploads

	starting sync.Once // the first outage starts the goroutines, and Service.Close ends them
	stop     func()
	running  sync.WaitGroup
}

// An uploadFailure makes further uploads fail immediately for a while.
type uploadFailure struct {
	err   error
	until time.Time
}

// newStoreAccess resumes the uploads that a master has left in the directory.
func newStoreAccess(blobs *blobstore.Client, dir string, log zerolog.Logger) *storeAccess {
	s := &storeAccess{reads: blobstore.NewReadBreaker(blobs, func() {}), log: log, stop: func() {}}
	cfg := blobstore.SpoolConfig{Dir: dir, Limit: spoolBytes, Store: blobs.Store(time.Second), Log: log, Scope: s.spoolScope}
	var err error
	if s.spool, err = blobstore.OpenSpool(cfg); err != nil {
		log.Warn().Err(err).Msg("cannot open the spool for the output of remote workers; set MW_DATA to a writable directory")
		s.spool = blobstore.NewSpool(cfg)
	}
	if s.spool.State().Blobs > 0 {
		s.startRecovery()
	}
	return s
}

// spoolScope keeps the output of another cluster's tasks out of this cluster's store.
func (s *storeAccess) spoolScope(ctx context.Context) string {
	for {
		if settings, err := s.reads.Settings(ctx); err == nil && settings.URL == "" {
			return ""
		}
		if scope, err := s.reads.Namespace(ctx, ""); err == nil || async.Sleep(ctx, time.Second) != nil {
			return scope
		}
	}
}

func (s *storeAccess) startRecovery() {
	s.starting.Do(func() {
		ctx, cancel := context.WithCancel(context.Background())
		s.stop = cancel
		s.running.Go(func() { s.reads.Run(ctx) })
		s.running.Go(func() { s.spool.Run(ctx) })
	})
}

// Close stops the uploads in the background.
func (v *Service) Close() {
	s := v.store
	ctx, cancel := context.WithTimeout(context.Background(), lastFlushTime)
	defer cancel()
	left := s.spool.State()
	for left.Blobs > 0 && left.Err == nil && async.Sleep(ctx, 50*time.Millisecond) == nil {
		left = s.spool.State()
	}
	s.starting.Do(func() {})
	s.stop()
	s.running.Wait()
	if left.Blobs > 0 {
		s.log.Warn().Int("count", left.Blobs).Err(left.Err).
			Msg("some output of remote workers is not in the blob store yet; start a master with the same MW_DATA to upload it")
	}
}

// deliver uploads the items. Unless they are required, it may spool them instead.
func (s *storeAccess) deliver(ctx context.Context, items []blobstore.SpoolItem, required bool) (spooled bool, err error) {
	began, failure := time.Now(), &s.spoolFailure
	if required {
		failure = &s.sendFailure
	}
	if f := failure.Load(); f != nil && began.Before(f.until) {
		return false, f.err
	}
	if required {
		err = s.spool.SendPromptly(ctx, items, resultStallLimit)
	} else if spooled, err = s.spool.Deliver(ctx, items); spooled {
		s.startRecovery()
	}
	if err != nil && ctx.Err() == nil {
		failure.Store(&uploadFailure{err, time.Now().Add(min(4*time.Since(began), time.Minute))})
	}
	return spooled, err
}

// noteOutage reports whether the store has kept a job's inputs from loading. An outage stops further downloads.
func (s *storeAccess) noteOutage(err error) bool {
	isOutage := errors.Is(err, blob.ErrUnavailable)
	if isOutage && s.reads.Trip(err) {
		s.log.Warn().Err(err).Msg("cannot download from the blob store; the jobs of remote workers that need it wait")
		s.startRecovery()
	}
	return isOutage || errors.Is(err, dependency.ErrNotUploaded)
}

func (w *Worker) isParked(j *job) bool { return slices.Contains(w.registration.Parked, j.task) }

// updateParked adds and removes parked assignments in the registration; see [task.Registration].Parked.
func (w *Worker) updateParked(ctx context.Context, add, remove []task.ID) error {
	apply := func(parked []task.ID) []task.ID {
		parked = slices.DeleteFunc(slices.Concat(parked, add), func(id task.ID) bool { return slices.Contains(remove, id) })
		slices.Sort(parked)
		return slices.Compact(parked)
	}
	for !slices.Equal(apply(w.registration.Parked), w.registration.Parked) {
		data, stat, err := w.s.Get(ctx, task.WorkerPath(w.instance))
		if err != nil {
			return expiredIfMissing(err)
		}
		r := task.ParseRegistration(data)
		parked := apply(r.Parked)
		r.Lent, r.Parked, r.Suspended = r.Lent-len(r.Parked)+len(parked), parked, nil
		if len(parked) >= maxParked {
			r.Suspended = []string{blobstore.Capability, task.WordArray, "after"}
		}
		if _, err = w.s.Set(ctx, task.WorkerPath(w.instance), r.Encode(), stat.Version); err == nil {
			w.registration = r
		} else if !errors.Is(err, coordinator.ErrBadVersion) {
			return expiredIfMissing(err)
		}
	}
	return nil
}

// forgetParked removes the assignments that are gone from the parked ones.
func (w *Worker) forgetParked(ctx context.Context, jobs []*job) error {
	gone := slices.DeleteFunc(slices.Clone(w.registration.Parked), func(id task.ID) bool {
		return slices.ContainsFunc(jobs, func(j *job) bool { return j.task == id })
	})
	return w.updateParked(ctx, nil, gone)
}

// busySlots returns the number of the worker's slots that the held jobs occupy.
func (w *Worker) busySlots(held []jobID) int {
	r := &w.registration
	busy := len(r.Parked) - r.Lent
	for _, id := range held {
		if !slices.Contains(r.Parked, id.task) {
			busy++
		}
	}
	return busy
}

// parkReports frees the slots of jobs whose reports wait for the store, and returns the error that makes the
// worker repeat the reports.
func (w *Worker) parkReports(ctx context.Context, blocked []*report) error {
	if len(blocked) == 0 {
		return nil
	}
	var names []task.ID
	for _, r := range blocked {
		if r.elements == nil || r.elements.Len() == 1 || !r.hasResources() { // other elements may use the resources
			names = append(names, r.task)
		}
	}
	if err := w.updateParked(ctx, names, nil); err != nil {
		return err
	}
	return unavailable(blocked[0].uploadErr)
}

// hasResources reports whether a loaded job needs more than one slot of its worker.
func (j *job) hasResources() bool { return len(j.spec.Needs) > 0 || j.spec.Exclusive }

// hasHeldElements reports whether the worker has received any unreported element of the job's range.
func (j *job) hasHeldElements() bool {
	return j.elements != nil && slices.ContainsFunc(j.elements.elements, func(e elementInfo) bool { return e.held })
}
