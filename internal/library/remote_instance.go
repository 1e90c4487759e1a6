package library

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/internal/sys/async"
)

const (
	fetchWait        = 20 * time.Second
	progressInterval = time.Second

	// leaveTimeout limits the last reports and the deregistration of a worker that shuts down.
	leaveTimeout = 10 * time.Second
)

// An instance is one registration of a worker.
type instance struct {
	remoteWorker
	name     string
	ttl      time.Duration
	failures *attempts.FailureLog

	live    context.Context // is cancelled when the lease ends
	end     context.CancelCauseFunc
	expires atomic.Pointer[time.Time] // the end of the lease
	urgent  chan struct{}             // requests a heartbeat; buffered for one signal
	running sync.WaitGroup            // the goroutines of the jobs

	mu       sync.Mutex   // protects the fields below, and the state of the jobs
	jobs     []*remoteJob // the received jobs whose reports are not acknowledged, oldest first
	busy     int          // the slots of the running jobs
	lent     int
	draining bool
	refetch  func() // aborts the fetch in flight
}

func newInstance(w remoteWorker, lease api.WorkerLease, failures *attempts.FailureLog) *instance {
	w.Log = w.Log.With().Str("worker", lease.Instance).Logger()
	i := &instance{remoteWorker: w, name: lease.Instance, ttl: seconds(lease.TTL), failures: failures, urgent: make(chan struct{}, 1), refetch: func() {}}
	i.live, i.end = context.WithCancelCause(context.Background())
	return i
}

// run returns when all handlers have returned. The error is nil after a shutdown.
func (i *instance) run(ctx, accepting context.Context) error {
	var loops sync.WaitGroup
	// The first heartbeat determines the lease's end, so no job may start earlier.
	loops.Go(func() { i.sendHeartbeats(sync.OnceFunc(func() { loops.Go(func() { i.fetchJobs(ctx) }) })) })
	context.AfterFunc(i.live, func() { i.stopAll(ErrLost) })
	defer context.AfterFunc(ctx, func() {
		i.stopAll(ErrStopping)
		time.AfterFunc(leaveTimeout, func() { i.end(ErrStopping) })
	})()
	select {
	case <-accepting.Done():
	case <-i.live.Done():
	}
	i.mu.Lock()
	i.draining = true
	i.refetch()
	i.mu.Unlock()
	i.requestHeartbeat()
	i.running.Wait()
	err := context.Cause(i.live)
	i.end(nil)
	loops.Wait()
	if err != nil {
		return err
	}
	leaving, cancel := context.WithTimeout(context.Background(), leaveTimeout)
	defer cancel()
	if err := i.Client.DeregisterWorker(leaving, i.name); err != nil {
		i.Log.Warn().Err(err).Msg("cannot deregister the worker; its lease will expire")
		return nil
	}
	i.Log.Info().Msg("worker left")
	return nil
}

// retry repeats a request until it succeeds or ctx is done. It ends the instance if the cluster rejects it.
func (i *instance) retry(ctx context.Context, request func() error) (succeeded bool) {
	for pause := newBackoff(); ctx.Err() == nil; _ = pause.Wait(ctx) {
		switch err := request(); {
		case err == nil:
			return true
		case errors.Is(err, api.ErrLeaseExpired), errors.Is(err, auth.ErrUnauthenticated), errors.Is(err, api.ErrForbidden):
			i.end(err)
		case ctx.Err() == nil:
			i.Log.Warn().Err(err).Msg("a request of the worker failed; retrying")
		}
	}
	return false
}

func (i *instance) requestHeartbeat() {
	async.Wake(i.urgent)
}

// sendHeartbeats renews the lease and calls renewed, until the instance ends.
func (i *instance) sendHeartbeats(renewed func()) {
	expiry := time.AfterFunc(i.ttl, func() { i.end(api.ErrLeaseExpired) })
	defer expiry.Stop()
	var last api.Heartbeat
	var sent time.Time
	var drain api.DrainState
	var wasOverdue bool
	for i.live.Err() == nil {
		// A drain with a deadline is polled, because an operator can undo it.
		if next := i.heartbeat(); time.Since(sent) >= i.ttl/8 || drain.StopIn != nil || !reflect.DeepEqual(next, last) {
			send := func() (err error) {
				sent = time.Now()
				drain, err = i.Client.SendHeartbeat(i.live, i.name, next)
				return err
			}
			if !i.retry(i.live, send) {
				return
			}
			expiry.Reset(i.ttl - time.Since(sent))
			i.expires.Store(new(sent.Add(i.ttl)))
			i.mu.Lock()
			if next.Lent > last.Lent {
				i.refetch()
			}
			i.mu.Unlock()
			isOverdue := drain.StopIn != nil && *drain.StopIn <= 0
			if isOverdue && !wasOverdue {
				i.Log.Info().Msg("drain deadline passed; handing tasks over to other workers")
			}
			if isOverdue {
				i.stopAll(ErrStopping)
			}
			last, wasOverdue = next, isOverdue
			renewed()
		}
		select {
		case <-i.live.Done():
		case <-i.urgent:
		case <-time.After(min(progressInterval, i.ttl/8)):
		}
	}
}

func (i *instance) heartbeat() api.Heartbeat {
	i.mu.Lock()
	defer i.mu.Unlock()
	h := api.Heartbeat{Draining: i.draining, Lent: i.lent}
	for _, j := range i.jobs {
		if p := j.progress.Load(); p != nil {
			h.Progress = append(h.Progress, api.JobProgress{ID: j.ID, Part: p.Part, Text: j.mask.Excerpt(p.Text)})
		}
	}
	return h
}

// fetchJobs keeps one fetch in flight until the instance ends. The report of a held job ends that fetch, so the
// next fetch asks for the freed slot. The contexts of the jobs have the values of the base context.
func (i *instance) fetchJobs(base context.Context) {
	for i.live.Err() == nil {
		ctx, cancel := context.WithCancel(i.live)
		i.retry(ctx, func() error {
			fetched, err := i.Client.FetchJobs(ctx, i.name, i.nextFetch(cancel))
			if err == nil {
				i.receive(base, fetched)
			}
			return err
		})
		cancel()
	}
}

func (i *instance) nextFetch(abort func()) api.Fetch {
	i.mu.Lock()
	defer i.mu.Unlock()
	f, free := api.Fetch{Wait: api.Duration(fetchWait)}, i.Registration.Slots+i.lent-i.busy
	for _, j := range i.jobs {
		if f.Held = append(f.Held, j.ID); j.stopping {
			f.Stopping = append(f.Stopping, j.ID)
		}
		if j.waiting {
			free -= j.slots()
		}
	}
	if i.refetch = abort; !i.draining {
		f.Max = max(0, free)
	}
	return f
}

func (i *instance) receive(base context.Context, fetched api.Fetched) {
	i.mu.Lock()
	defer i.mu.Unlock()
	for _, stop := range fetched.Stop {
		switch k := slices.IndexFunc(i.jobs, func(j *remoteJob) bool { return j.ID == stop.ID }); {
		case k < 0:
		case stop.Reason == "cancelled":
			i.jobs[k].stopLocked(ErrCancelled)
		case i.jobs[k].finished: // The response has overtaken the acknowledgment of the job's report.
			i.jobs = slices.Delete(i.jobs, k, k+1)
		default:
			i.jobs[k].stopLocked(ErrLost)
		}
	}
	if i.draining || i.live.Err() != nil { // The deregistration returns the new jobs.
		return
	}
	for _, description := range fetched.Jobs {
		ctx, cancel := context.WithCancelCause(context.WithoutCancel(base))
		j := newJob(i, description, cancel)
		i.jobs = append(i.jobs, j)
		i.running.Go(func() { j.serve(ctx) })
	}
	i.assignSlotsLocked()
}

// assignSlotsLocked starts the waiting jobs that fit, in order.
func (i *instance) assignSlotsLocked() {
	for _, j := range i.jobs {
		if !j.waiting {
			continue
		}
		if i.busy+j.slots() > i.Registration.Slots+i.lent {
			return
		}
		i.busy, j.waiting = i.busy+j.slots(), false
		close(j.start)
	}
}

func (i *instance) stopAll(cause error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	for _, j := range i.jobs {
		j.cancel(cause)
	}
}
