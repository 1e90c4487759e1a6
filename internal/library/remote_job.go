package library

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/launch/parent"
	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/task"
)

// A remoteJob is an attempt that the worker has received.
type remoteJob struct {
	api.Job
	Instance string

	worker      *instance
	received    time.Time
	fetchNumber int // of the response that delivered the job
	mask        *secret.Masker
	progress    atomic.Pointer[task.Progress]

	hasLostItems bool // see [api.JobReport].LostItems; set by the handler's goroutine

	// The instance's lock protects these fields.
	started     time.Time // zero while the job waits for a slot
	cancel      context.CancelCauseFunc
	stopping    bool
	report      api.JobReport // has an ID when the job has finished, and then does not change
	isForgotten bool
}

func newJob(i *instance, description api.Job, now time.Time) *remoteJob {
	return &remoteJob{
		Job: description, Instance: i.name, worker: i, received: now, fetchNumber: i.fetches, cancel: func(error) {},
		mask: secret.NewTaskMasker(description.Secrets),
	}
}

func (j *remoteJob) isRunning() bool { return !j.started.IsZero() && j.report.ID == "" }

// inputBytes returns the size of the job's payload and of its dependencies' results.
func (j *remoteJob) inputBytes() int {
	n := len(j.Payload)
	for _, d := range j.After {
		n += len(d.Result)
		for _, e := range d.Elements {
			n += len(e.Result)
		}
	}
	return n
}

// Report publishes the job's progress with the next heartbeat.
func (j *remoteJob) Report(part float64, text string) {
	j.progress.Store(new(task.NewProgress(part, text)))
}

// Identity implements [parent.Host].
func (j *remoteJob) Identity() (parent.Adoption, string) {
	a := parent.Adoption{Parent: j.displayID(), Depth: min(j.Depth+1, task.MaxDepth), First: j.Attempt == 1 && j.Index == nil}
	a.OrderKey, a.Owner = j.OrderKey, j.Owner
	if j.Generation != nil {
		a.Generation = *j.Generation
	}
	return a, j.IdempotencyKey
}

// Retries implements [parent.Host].
func (j *remoteJob) Retries() (used, total int) {
	if j.RetriesUsed != nil {
		used = *j.RetriesUsed
	}
	return used, j.Job.Retries
}

// CheckLease implements [parent.LeaseHost].
func (j *remoteJob) CheckLease(context.Context) error {
	if j.worker.checkLease() == nil {
		return nil
	}
	j.cancel(ErrLost)
	return ErrLost
}

// SetLending implements [parent.Host].
func (j *remoteJob) SetLending(lending bool) {
	i := j.worker
	i.mu.Lock()
	defer i.mu.Unlock()
	if lending {
		i.returnLocked(i.slots.lend(j))
		i.refetchIfFullLocked()
	} else {
		i.slots.lent -= i.slots.slotsOf(j)
	}
	i.startJobsLocked()
	i.requestHeartbeat()
}

// serve runs a job that has its slots.
func (j *remoteJob) serve(ctx context.Context) {
	i := j.worker
	i.Log.Debug().Str("task", string(j.displayID())).Int("attempt", j.Attempt).Msg("attempt started")
	report := j.run(ctx)
	j.logEnd(report, context.Cause(ctx))
	j.cancel(nil)
	i.mu.Lock()
	defer i.mu.Unlock()
	i.slots.ended(j, time.Duration(report.Took))
	i.finishLocked(j, report)
	i.startJobsLocked()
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
	j.worker.Log.Debug().Str("task", string(j.displayID())).Int("attempt", j.Attempt).
		Str("outcome", r.Outcome).Dur("took", time.Duration(r.Took)).Msg("attempt ended")
	switch {
	case r.Outcome == "done" && errors.Is(cause, ErrLost): // The report has no effect.
		r.Outcome = "interrupted"
	case r.Outcome == "snoozed" && r.Awaits == "" && slices.Contains(j.FinalOutcomes, r.Outcome):
		r.Outcome, r.Permanent = "failed", true
	case r.Outcome == "done", r.Outcome == "snoozed":
		return
	}
	j.logFailure(r, cause)
}

// logFailure writes the entry of an attempt that has not succeeded.
func (j *remoteJob) logFailure(r api.JobReport, cause error) {
	used, total := j.Retries()
	backoff := j.Backoff
	if r.Progressed {
		used, backoff = 0, j.FirstBackoff
	}
	canRetry := (r.Outcome == "failed" || r.Outcome == "timed_out") && !r.Permanent && used < total
	end := attempts.FunctionEnd{
		Worker: j.Instance, Task: j.displayID(), Handler: j.Handler, Attempt: j.Attempt,
		Outcome: task.Outcome(r.Outcome), Error: r.Error, Stack: r.Stderr, Cause: cause,
		Retry: (canRetry || r.Outcome == "interrupted") && !slices.Contains(j.FinalOutcomes, r.Outcome),
		Delay: cmp.Or(time.Duration(r.RetryAfter), seconds(backoff)),
	}
	if j.ExpiresIn != 0 {
		end.Expires = j.received.Add(seconds(j.ExpiresIn))
	}
	j.worker.Failures.ObserveFunction(end)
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
	}
	if cause := context.Cause(ctx); cause != nil && r.Outcome != "done" {
		outcomes := map[error]string{ErrTimedOut: overdue, ErrCancelled: "cancelled", ErrStopping: "interrupted", ErrLost: "interrupted"}
		r.Outcome, r.Permanent, r.RetryAfter, r.Awaits = outcomes[cause], false, 0, ""
	}
	if err := j.mask.Check("the result", r.Result); err != nil { // The master knows only the current values of the secrets.
		r = api.JobReport{Outcome: "failed", Error: err.Error(), Permanent: true}
	}
	r.Warnings, r.Progressed = attempt.Warnings(), state.Progressed
	r.LostItems = j.hasLostItems && !j.worker.Client.HasOldMaster()
	r.NewChildren = j.Generation != nil && (r.Outcome == "failed" || r.Outcome == "timed_out")
	r.Took = api.Duration(time.Since(started))
	r.Stderr, r.Error = j.mask.Bytes(r.Stderr), string(j.mask.Bytes([]byte(r.Error)))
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
	_ = c.job.CheckLease(c.Context) // It cancels the context.
	return c.Context.Err()
}
