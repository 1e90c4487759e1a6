package library

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/api/client"
	"github.com/mwqueue/mw/internal/launch/parent"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/task"
)

// slotWait is how long a job waits for a slot before it is returned to the master.
const slotWait = time.Second

// A remoteJob is an attempt that the worker has received.
type remoteJob struct {
	api.Job
	Instance string

	worker   *instance
	received time.Time
	mask     *secret.Masker
	cancel   context.CancelCauseFunc
	start    chan struct{} // closed when the job gets its slots
	progress atomic.Pointer[task.Progress]

	// The instance's lock protects these fields.
	waiting  bool
	stopping bool
	finished bool
}

func newJob(i *instance, description api.Job, cancel context.CancelCauseFunc) *remoteJob {
	return &remoteJob{
		Job: description, Instance: i.name, worker: i, received: time.Now(), cancel: cancel, waiting: true,
		mask: secret.NewMasker(slices.Collect(maps.Values(description.Secrets))), start: make(chan struct{}),
	}
}

// Report publishes the job's progress with the next heartbeat.
func (j *remoteJob) Report(part float64, text string) {
	j.progress.Store(new(task.NewProgress(part, text)))
}

// Identity implements [parent.Host].
func (j *remoteJob) Identity() (parent.Adoption, string) {
	a := parent.Adoption{Parent: j.displayID(), Depth: min(j.Depth+1, task.MaxDepth), First: j.Attempt == 1 && j.Index == nil}
	a.OrderKey, a.Owner = j.OrderKey, j.Owner
	return a, j.IdempotencyKey
}

// Retries implements [parent.Host].
func (j *remoteJob) Retries() (used, total int) {
	if j.RetriesUsed != nil {
		used = *j.RetriesUsed
	}
	return used, j.Job.Retries
}

// SetLending implements [parent.Host].
func (j *remoteJob) SetLending(lending bool) {
	i := j.worker
	i.mu.Lock()
	defer i.mu.Unlock()
	if lending {
		i.lent += j.slots()
		i.refetch()
	} else {
		i.lent -= j.slots()
	}
	i.assignSlotsLocked()
	i.requestHeartbeat()
}

func (j *remoteJob) slots() int { return min(max(1, j.CPUs), j.worker.Registration.Slots) }

func (j *remoteJob) stopLocked(cause error) {
	j.stopping = true
	j.cancel(cause)
}

// serve runs the job when it has a slot, and reports it.
func (j *remoteJob) serve(ctx context.Context) {
	defer j.cancel(nil)
	i, report := j.worker, api.JobReport{Outcome: "returned"}
	select {
	case <-j.start:
		i.Log.Debug().Str("task", string(j.displayID())).Int("attempt", j.Attempt).Msg("attempt started")
		report = j.run(ctx)
		j.logEnd(report, context.Cause(ctx))
	case <-ctx.Done():
	case <-time.After(slotWait):
	}
	i.mu.Lock()
	if !j.waiting {
		i.busy -= j.slots()
	}
	j.waiting, j.finished = false, true
	i.assignSlotsLocked()
	i.mu.Unlock()

	i.retry(i.live, func() error {
		report.ID = j.ID
		err := i.Client.ReportJob(i.live, i.name, report)
		if errors.Is(err, client.ErrProxyLimit) {
			report = api.JobReport{Outcome: "failed", Permanent: true, Error: "cannot report the outcome: " + err.Error()}
		}
		return err
	})
	i.mu.Lock()
	defer i.mu.Unlock()
	i.jobs = slices.DeleteFunc(i.jobs, func(other *remoteJob) bool { return other == j })
	if j.stopping { // The report of such a job does not end the fetch in flight.
		i.refetch()
	}
}

// displayID returns the ID of the job's task, with the number of its element.
func (j *remoteJob) displayID() task.ID {
	if j.Index == nil {
		return j.Task
	}
	return j.Task + task.ID("."+strconv.Itoa(*j.Index))
}

// logEnd logs a finished attempt. The cause is nil unless the job's context was cancelled.
func (j *remoteJob) logEnd(r api.JobReport, cause error) {
	i, id := j.worker, j.displayID()
	switch {
	case errors.Is(cause, ErrCancelled):
		i.Log.Info().Str("task", string(id)).Msg("task cancelled")
	case errors.Is(cause, ErrLost):
		i.Log.Info().Str("task", string(id)).Msg("assignment revoked")
	}
	i.Log.Debug().Str("task", string(id)).Int("attempt", j.Attempt).
		Str("outcome", r.Outcome).Dur("took", time.Duration(r.Took)).Msg("attempt ended")
	i.failures.ObserveRemote(id, j.Attempt, j.Handler, &task.Attempt{Outcome: task.Outcome(r.Outcome), Error: r.Error})
}

// run calls the handler.
func (j *remoteJob) run(ctx context.Context) api.JobReport {
	started := time.Now()
	deadline, overdue := j.deadline(started)
	if !deadline.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadlineCause(ctx, deadline, ErrTimedOut)
		defer cancel()
	}
	attempt := parent.NewAttempt(j)
	defer attempt.End()
	r, done := api.JobReport{Outcome: "failed", Error: "the handler called runtime.Goexit"}, make(chan struct{})
	go func() {
		defer close(done)
		r = j.worker.Handle(leaseContext{parent.With(ctx, attempt), j}, j)
	}()
	<-done
	state := attempt.JournalState()
	if state.Halt != nil {
		r = haltReport(state.Halt)
	} else if r.Outcome != "done" {
		attempt.ReopenSteps(journal.Ending{Error: r.Error, Stopped: ctx.Err() != nil})
	}
	if cause := context.Cause(ctx); cause != nil && r.Outcome != "done" {
		outcomes := map[error]string{ErrTimedOut: overdue, ErrCancelled: "cancelled", ErrStopping: "interrupted", ErrLost: "interrupted"}
		r.Outcome, r.Permanent, r.RetryAfter, r.Awaits = outcomes[cause], false, 0, ""
	}
	warnings := attempt.Warnings()
	if j.Durable {
		r.Warnings = warnings
	} else if len(warnings) > 0 { // A master before 1.3.0 has no field for warnings.
		r.Stderr = append(r.Stderr, "mw: warning: "+warning.Text(warnings)+"\n"...)
	}
	r.Progressed = state.Progressed
	r.Took = api.Duration(time.Since(started))
	r.Result, r.Stderr, r.Error = j.mask.Bytes(r.Result), j.mask.Bytes(r.Stderr), string(j.mask.Bytes([]byte(r.Error)))
	return r
}

// deadline returns the time at which the job must stop, if there is one, and the outcome in that case.
func (j *remoteJob) deadline(started time.Time) (_ time.Time, outcome string) {
	timeout, expiry := started.Add(seconds(j.Timeout)), j.received.Add(seconds(j.ExpiresIn))
	switch {
	case j.ExpiresIn != 0 && (j.Timeout == 0 || expiry.Before(timeout)):
		return expiry, "expired"
	case j.Timeout != 0:
		return timeout, "timed_out"
	}
	return time.Time{}, ""
}

// A leaseContext checks the lease against the clock, because the timers of a paused process fire late.
type leaseContext struct {
	context.Context
	job *remoteJob
}

func (c leaseContext) Err() error {
	if time.Now().After(*c.job.worker.expires.Load()) {
		c.job.cancel(ErrLost)
	}
	return c.Context.Err()
}
