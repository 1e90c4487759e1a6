package library

import (
	"context"
	"errors"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/policy/stream"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/sys/async"
)

const (
	progressInterval = time.Second

	// leaveTimeout limits the last reports and the deregistration of a worker that shuts down.
	leaveTimeout = 10 * time.Second
)

// An instance is one registration of a worker. [remoteWorker] has an overview of its goroutines.
type instance struct {
	remoteWorker
	name string
	ttl  time.Duration

	values   context.Context // the parent of the jobs' contexts; is never cancelled
	live     context.Context // is cancelled when the lease ends
	end      context.CancelCauseFunc
	expires  atomic.Pointer[time.Time] // the end of the lease
	running  sync.WaitGroup            // the goroutines of the jobs
	requests sync.WaitGroup            // the goroutines that send requests

	// Each of these channels wakes one goroutine, and is buffered for one signal.
	urgent   chan struct{} // a heartbeat is due
	gathered chan struct{} // the jobs of the last fetch have ended
	idle     chan struct{} // all jobs are reported

	journalCalls atomic.Int64 // the calls in progress that could share a request
	journalQueue journalQueue
	streamSender *stream.Sender[*remoteJob]

	mu          sync.Mutex   // protects the fields below, and the state of the jobs
	jobs        []*remoteJob // the received jobs whose reports are not acknowledged, oldest first
	slots       slotQueue
	returnTimer *time.Timer // returns the jobs that wait too long for a slot; nil unless it is running
	draining    bool

	// The master uploads the records of array elements, so their reports must not share a request with other work.
	taskReports, elementReports reportQueue

	fetch         *fetch // nil between two fetches
	fetches       int    // the number of responses
	fresh         int    // the unfinished jobs of the last response
	announcedLent int    // a lower bound of the lent slots that the master has on record
}

func newInstance(w remoteWorker, lease api.WorkerLease) *instance {
	w.Log = w.Log.With().Str("worker", lease.Instance).Logger()
	signal := func() chan struct{} { return make(chan struct{}, 1) }
	i := &instance{
		remoteWorker: w, name: lease.Instance, ttl: seconds(lease.TTL), slots: slotQueue{size: w.Registration.Slots},
		urgent: signal(), gathered: signal(), idle: signal(),
		taskReports: reportQueue{due: signal()}, elementReports: reportQueue{due: signal()},
	}
	i.live, i.end = context.WithCancelCause(context.Background())
	i.streamSender = stream.NewSender(i.sendStreamItems)
	i.journalQueue.send = func(calls []api.JournalCall) []api.JournalResult {
		_ = i.checkLease() // It ends i.live.
		return i.Client.CallJournals(i.live, i.name, calls)
	}
	return i
}

// run returns when all handlers have returned. The error is nil after a shutdown.
func (i *instance) run(ctx, accepting context.Context) error {
	i.values = context.WithoutCancel(ctx)
	// The first heartbeat determines the lease's end, so no job may start earlier.
	i.requests.Go(func() { i.sendHeartbeats(sync.OnceFunc(func() { i.requests.Go(i.fetchJobs) })) })
	i.requests.Go(func() { i.sendReports(&i.taskReports) })
	i.requests.Go(func() { i.sendReports(&i.elementReports) })
	context.AfterFunc(i.live, func() { i.stopAll(ErrLost) })
	defer context.AfterFunc(ctx, func() {
		i.stopAccepting()
		i.stopAll(ErrStopping)
		time.AfterFunc(leaveTimeout, func() { i.end(ErrStopping) })
	})()
	select {
	case <-accepting.Done():
	case <-i.live.Done():
	}
	i.drain()
	err := context.Cause(i.live)
	i.end(nil)
	i.requests.Wait()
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

// stopAccepting returns the jobs that have not started, and fetches no more jobs.
func (i *instance) stopAccepting() {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.draining {
		return
	}
	i.draining = true
	i.returnAllLocked()
	i.requestReportsLocked()
	if i.fetch != nil {
		i.fetch.abort()
	}
	i.requestHeartbeat()
}

// drain returns when all handlers have returned, and their jobs are reported or lost.
func (i *instance) drain() {
	i.stopAccepting()
	i.running.Wait()
	for i.live.Err() == nil && i.hasJobs() {
		select {
		case <-i.idle:
		case <-i.live.Done():
		}
	}
}

func (i *instance) hasJobs() bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return len(i.jobs) > 0
}

// checkLease ends the instance if its lease is over, because the timers of a frozen process fire late.
func (i *instance) checkLease() error {
	if expires := i.expires.Load(); expires != nil && time.Now().After(*expires) {
		i.end(api.ErrLeaseExpired)
		return api.ErrLeaseExpired
	}
	return nil
}

// retry repeats a request until it succeeds, ctx is done or the lease is over.
func (i *instance) retry(ctx context.Context, request func() error) (succeeded bool) {
	for pause := newBackoff(); i.checkLease() == nil && ctx.Err() == nil; _ = pause.Wait(ctx) {
		err := request()
		if err == nil {
			return true
		}
		if ctx.Err() == nil {
			i.noteFailure(err)
		}
	}
	return false
}

// noteFailure logs the error of a request that will be repeated. It ends the instance if the cluster rejects it.
func (i *instance) noteFailure(err error) {
	switch {
	case errors.Is(err, api.ErrLeaseExpired), errors.Is(err, auth.ErrUnauthenticated), errors.Is(err, api.ErrForbidden):
		i.end(err)
	case i.live.Err() == nil:
		i.Log.Warn().Err(err).Msg("a request of the worker failed; retrying")
	}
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
				// If a master's host fails behind a load balancer, the request can hang for longer than the lease.
				ctx, cancel := context.WithTimeout(i.live, i.ttl/2)
				defer cancel()
				sent = time.Now()
				drain, err = i.Client.SendHeartbeat(ctx, i.name, next)
				return err
			}
			if !i.retry(i.live, send) {
				return
			}
			expiry.Reset(i.ttl - time.Since(sent))
			i.expires.Store(new(sent.Add(i.ttl)))
			i.mu.Lock()
			if next.Lent > i.announcedLent {
				i.refetchIfFullLocked()
			}
			i.announcedLent = next.Lent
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
	h := api.Heartbeat{Draining: i.draining, Lent: i.slots.lent}
	i.announcedLent = min(i.announcedLent, h.Lent)
	for _, j := range i.jobs {
		if !j.isRunning() {
			continue
		}
		if p := j.progress.Load(); p != nil {
			h.Progress = append(h.Progress, api.JobProgress{ID: j.ID, Part: p.Part, Text: j.mask.Excerpt(p.Text)})
		}
		if took := time.Since(j.started); j.Timeout > 0 && took > seconds(j.Timeout) {
			h.Overdue = append(h.Overdue, api.OverdueJob{ID: j.ID, Took: api.Duration(took)})
		}
	}
	return h
}

// startJobsLocked starts the waiting jobs that fit, in order.
func (i *instance) startJobsLocked() {
	if i.checkLease() != nil || i.live.Err() != nil {
		return
	}
	now := time.Now()
	i.returnLocked(i.slots.removeOverdue(now)) // The timers of a paused process fire late.
	for j := i.slots.next(); j != nil; j = i.slots.next() {
		if j.ExpiresIn != 0 && now.Sub(j.received) >= seconds(j.ExpiresIn) {
			i.slots.release(j)
			i.finishLocked(j, api.JobReport{Outcome: "returned"}) // The master records the expiry.
			continue
		}
		var ctx context.Context
		ctx, j.cancel = context.WithCancelCause(i.values)
		j.started = now
		i.running.Go(func() { j.serve(ctx) })
	}
	if len(i.slots.waiting) > 0 && i.returnTimer == nil {
		i.returnTimer = time.AfterFunc(i.slots.due().Sub(now), func() {
			i.mu.Lock()
			defer i.mu.Unlock()
			i.returnTimer = nil
			i.startJobsLocked()
		})
	}
}

func (i *instance) returnAllLocked() {
	i.returnLocked(i.slots.remove(func(*remoteJob) bool { return true }))
}

func (i *instance) stopAll(cause error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.returnAllLocked()
	for _, j := range i.jobs {
		j.cancel(cause)
	}
}
