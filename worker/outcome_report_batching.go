package worker

import (
	"context"
	"errors"
	"runtime"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/dependency"
	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

const (
	// maxBatch is the number of plain reports that fit in one transaction.
	maxBatch = coordinator.MaxMultiOps / attempts.PlainOps

	// maxBatchesInFlight limits concurrent report transactions. More than one lets the worker and
	// the server work in parallel.
	maxBatchesInFlight = 4

	// maxUnreported is the number of unwritten reports at which the worker stops starting attempts.
	maxUnreported = 1000

	// minBackoff and maxBackoff bound the delay between retries of ZooKeeper requests.
	minBackoff = 250 * time.Millisecond
	maxBackoff = 30 * time.Second
)

// A report is a [attempts.Report] in the worker's queue.
type report struct {
	attempts.Report
	assignment *assignment      // the assignment's state in the instance that ran the attempt
	assigned   *task.Assignment // nil for a hand-back
	queuedAt   time.Time        // zero for a hand-back
	pause      time.Duration    // the most recent backoff delay
	notBefore  time.Time        // earliest time of the next try
}

// newReport builds the report for a finished attempt. [task.Spec.Conclude] decides whether the
// attempt finishes the task.
func newReport(e *attemptEnd) *report {
	r := &report{assignment: e.assignment, assigned: &e.attempt.assigned, Report: attempts.Report{
		Instance: e.attempt.instance, Task: e.attempt.assignmentName(), Fence: e.attempt.fence, Spec: &e.attempt.spec,
	}}
	switch {
	case e.attempt.exceedsLimit():
		r.Status = task.StatusDead
	case e.notStarted != nil || e.fault != nil: // hand the task back
	default:
		r.Attempt = e.attempt.number
		r.Record, r.Status = e.record, e.status
	}
	if e.assignment.cancelled {
		r.Cancel()
	}
	return r
}

// queueReport queues a report for writing, and logs its failure unless the report is a
// hand-back.
func (w *Worker) queueReport(r *report) {
	w.unreported = append(w.unreported, r)
	if !r.IsHandBack() {
		r.queuedAt = time.Now()
		if !w.isFunction(r.Spec) {
			w.failures.Observe(r.Task, r.Attempt, r.Spec, &r.Record, r.Status)
		}
	}
}

// nextBatch splits the pending reports into the oldest that are due, and the rest.
func nextBatch(pending []*report, now time.Time) (batch, rest []*report) {
	for _, r := range pending {
		if len(batch) == maxBatch || now.Before(r.notBefore) {
			rest = append(rest, r)
		} else {
			batch = append(batch, r)
		}
	}
	return batch, rest
}

// batchDelay is how long a report waits to be batched with other reports. Batching pays off because
// the fixed cost of a transaction exceeds the cost of its content, on the server, the master and
// the worker. Reports wait only while assignments are queued for a slot, so the delay leaves no
// slot idle.
const batchDelay = 20 * time.Millisecond

// siblingDelay is how long after their start the attempts that started together wait for each other, so
// that a batch of very short tasks is reported in one transaction.
const siblingDelay = 2 * time.Millisecond

// batchDeadline returns the time until which queued reports wait to be batched, or zero if they
// should be written immediately.
func (i *instance) batchDeadline() time.Time {
	waiting := i.w.unreported
	switch {
	case len(waiting) == 0 || len(waiting) >= maxBatch:
	case len(i.slots.queue) > 0:
		return waiting[0].queuedAt.Add(batchDelay)
	case i.slots.busy > 0:
		return i.batchStarted.Add(siblingDelay)
	}
	return time.Time{}
}

// A batchResult is the outcome of writing a batch. The done field holds the reports that were
// committed or are obsolete. The rest field holds the reports that must be retried.
type batchResult struct{ done, rest []*report }

// flushReports writes full batches immediately. It writes a partial batch only if no batch is in
// flight and the time from batchDeadline has passed. It returns that time if reports are waiting
// for it, and zero otherwise. It runs on the event loop.
func (i *instance) flushReports(live context.Context, now time.Time) time.Time {
	for i.batchesInFlight < maxBatchesInFlight && hasFullBatch(i.w.unreported, now) {
		i.sendBatch(live, now)
	}
	if i.batchesInFlight > 0 {
		return time.Time{}
	}
	if at := i.batchDeadline(); now.Before(at) {
		return at
	}
	i.sendBatch(live, now)
	return time.Time{}
}

// hasFullBatch reports whether enough reports are due to fill a batch.
func hasFullBatch(pending []*report, now time.Time) bool {
	if len(pending) < maxBatch {
		return false
	}
	due := 0
	for _, r := range pending {
		if !now.Before(r.notBefore) {
			due++
		}
	}
	return due >= maxBatch
}

// sendBatch writes the next batch of due reports in the background. It runs on the event loop.
func (i *instance) sendBatch(live context.Context, now time.Time) {
	batch, rest := nextBatch(i.w.unreported, now)
	if len(batch) == 0 {
		return
	}
	i.w.unreported = rest
	i.batchesInFlight++
	i.w.pool.Go(func() { i.reports <- i.writeBatch(live, batch) })
	if i.slots.busy == 0 {
		runtime.Gosched() // yield, because the write is more urgent than the event loop's remaining work
	}
}

// writeBatch commits a batch, and schedules the reports that failed for a retry with exponential backoff.
func (i *instance) writeBatch(live context.Context, batch []*report) (result batchResult) {
	reports := make([]*attempts.Report, len(batch))
	for n, r := range batch {
		reports[n] = &r.Report
	}
	attempts.Writer{Session: i.s, Log: i.log}.Write(live, reports)
	for _, r := range batch {
		if r.Err == nil {
			if r.IsRecorded() {
				i.w.stats.tasks.CountAttempt(metricsKey(r.Spec), &r.Record, r.Status)
			}
			i.rememberStep(r)
			result.done = append(result.done, r)
			continue
		}
		isFirstFailure := len(result.rest) == 0 && r.pause == 0
		if _, rejected := errors.AsType[*coordinator.MultiError](r.Err); rejected {
			i.log.Error().Str("task", string(placement.DisplayID(r.Task, nil))).Err(r.Err).Msg("report was rejected; retrying")
		} else if isFirstFailure && live.Err() == nil && !errors.Is(r.Err, coordinator.ErrUnknownOutcome) {
			i.log.Warn().Err(r.Err).Msg("cannot write reports; retrying")
		}
		r.pause = min(max(2*r.pause, minBackoff), maxBackoff)
		r.notBefore = time.Now().Add(r.pause)
		result.rest = append(result.rest, r)
	}
	return result
}

// rememberStep keeps the records of a workflow step for its dependents, if the written report has completed it.
func (i *instance) rememberStep(r *report) {
	if r.Stale || r.Instance != i.name || r.Status != task.StatusDone || r.Attempt != 1 || r.Spec.StepOf == "" {
		return
	}
	i.recentSteps.Add(dependency.Step{ID: r.Task, Term: r.assigned.Term, Spec: r.assigned.Spec, Attempt: r.EncodedRecord()})
}

// handleBatchResult processes the outcome of a batch. It runs on the event loop.
func (i *instance) handleBatchResult(r batchResult) {
	i.batchesInFlight--
	i.w.unreported = append(r.rest, i.w.unreported...)
	for _, done := range r.done {
		i.expectReaders(done)
		if !done.Stale && done.Attempt != 0 {
			i.w.lateResults.recorded(done.assignment.attempt)
		}
		if done.Instance == i.name {
			i.read(i.slots.closed(done.assignment, done.Zxid))
		}
	}
}

// expectReaders notes that a client may fetch a finished task's output from this worker. A waiting
// client does that if the attempt record holds only the tail of the output.
func (i *instance) expectReaders(r *report) {
	if r.Status == "" || r.Attempt == 0 {
		return
	}
	of := r.assignment.attempt.output()
	if r.Record.StdoutBytes > int64(len(r.Record.Stdout)) {
		i.w.dir.outputs.Expect(of, "stdout")
	}
	if r.Record.StderrBytes > int64(len(r.Record.Stderr)) {
		i.w.dir.outputs.Expect(of, "stderr")
	}
}

// handBack returns unstarted assignments to the master. If a task was cancelled, handBack records
// its final status instead.
func (i *instance) handBack(list []*assignment) {
	for _, a := range list {
		if u, _, ok := array.ParseUnit(string(a.task)); ok {
			i.handBackUnit(a, u)
			continue
		}
		r := &report{Report: attempts.Report{Instance: i.name, Task: a.task}, assignment: a}
		if a.attempt != nil {
			r.Fence = a.attempt.fence
			if !a.attempt.cancelled { // the spec has been read
				r.Spec = &a.attempt.spec
			}
		}
		if a.cancelled {
			r.Cancel()
		}
		i.w.unreported = append(i.w.unreported, r)
	}
}
