package worker

import (
	"cmp"
	"context"
	"errors"
	"runtime"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/record/webhook"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

const (
	// reportOps is the maximum number of operations in a report without a hook. maxBatch is the
	// number of such reports that fit in one transaction.
	reportOps = 3
	maxBatch  = coordinator.MaxMultiOps / reportOps

	// maxBatchesInFlight limits concurrent report transactions. More than one lets the worker and
	// the server work in parallel.
	maxBatchesInFlight = 4

	// maxUnreported is the number of unwritten reports at which the worker stops starting attempts.
	maxUnreported = 1000

	// minBackoff and maxBackoff bound the delay between retries of ZooKeeper requests.
	minBackoff = 250 * time.Millisecond
	maxBackoff = 30 * time.Second
)

// A report holds the writes that complete one assignment. They form one transaction that first
// deletes the assignment. If the assignment is gone, the task was moved and nothing is written.
//
//	attempt  status   effect
//	n        set      records the attempt and finishes the task
//	n        ""       records the attempt; the task runs again
//	0        ""       hands the task back unstarted
//	0        set      finishes the task without an attempt record
//
// The report of a cancelled task always has a status.
type report struct {
	instance   string
	task       task.ID
	fence      int64
	attempt    int
	record     task.Attempt
	status     task.Status
	cancelled  bool        // the task was cancelled, so its assignment was renamed; see task.CancelPath
	assignment *assignment // the assignment's state in the instance that ran the attempt
	spec       *task.Spec  // used for hooks and webhooks; nil if the spec was not read
	skip       int         // how many sequence numbers to skip before creating the hook task

	queuedAt  time.Time     // when the report was queued; zero for a hand-back
	zxid      int64         // zxid of the commit; 0 if not committed or unknown
	encoded   []byte        // cached encoding of record
	amends    int           // number of adjustments so far; see reportWriter.amend
	pause     time.Duration // the most recent backoff delay
	notBefore time.Time     // earliest time of the next try
}

// newReport builds the report for a finished attempt. [task.Spec.Conclude] decides whether the
// attempt finishes the task.
func newReport(e *attemptEnd) *report {
	r := &report{instance: e.attempt.instance, task: e.attempt.assignmentName(), fence: e.attempt.fence, assignment: e.assignment, spec: &e.attempt.spec}
	switch {
	case e.attempt.exceedsLimit():
		r.status = task.StatusDead
	case e.notStarted != nil || e.fault != nil: // hand the task back
	default:
		r.attempt = e.attempt.number
		r.record, r.status = e.attempt.conclude(e.record)
	}
	if e.assignment.cancelled {
		r.cancel()
	}
	return r
}

// queueReport queues a report for writing, and updates the metrics unless the report is a
// hand-back.
func (w *Worker) queueReport(r *report) {
	w.unreported = append(w.unreported, r)
	if r.attempt != 0 || r.status != "" {
		r.queuedAt = time.Now()
		w.stats.observeEnd(r.spec, &r.record, r.status)
		w.failures.observe(r.task, r.attempt, r.spec, &r.record, r.status)
	}
}

// cancel marks the report's task as cancelled, so that it is not retried. If the report already has
// a final status, that status is kept.
func (r *report) cancel() {
	r.cancelled = true
	r.status = cmp.Or(r.status, task.StatusCancelled)
	r.record.Again, r.encoded = 0, nil
}

// path returns the path of the assignment.
func (r *report) path() string {
	if r.cancelled {
		return task.CancelPath(r.instance, r.task)
	}
	return task.AssignmentPath(r.instance, r.task)
}

// appendOps appends the report's operations to ops.
func (r *report) appendOps(ops []coordinator.Op) []coordinator.Op {
	ops = append(ops, coordinator.DeleteOp(r.path(), coordinator.AnyVersion))
	if r.attempt != 0 {
		ops = append(ops, coordinator.CreateOp(task.AttemptPath(r.task, r.attempt), r.encode(), coordinator.Persistent))
	}
	if r.status != "" {
		ops = append(ops, coordinator.CreateOp(task.StatusPath(r.task), []byte(r.status), coordinator.Persistent))
		ops = append(r.appendDelivery(ops), r.hookOps()...)
	}
	return ops
}

// encode returns the encoded attempt record, and caches it.
func (r *report) encode() []byte {
	if r.encoded == nil {
		r.encoded = r.record.Encode()
	}
	return r.encoded
}

// nextBatch splits the pending reports into a batch and the rest. The batch holds the oldest
// reports that are due and fit in one transaction.
func nextBatch(pending []*report, now time.Time) (batch, rest []*report) {
	const envelope = 1 << 10 // maximum size of a report without its record
	ops, size := 0, 0
	for i, r := range pending {
		if now.Before(r.notBefore) {
			rest = append(rest, r)
			continue
		}
		hookOps, hookBytes := r.hookSize()
		ops += reportOps + hookOps
		size += envelope + len(r.encode()) + hookBytes
		if len(batch) > 0 && (ops > coordinator.MaxMultiOps || size > coordinator.MaxMultiBytes) {
			return batch, append(rest, pending[i:]...)
		}
		batch = append(batch, r)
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
	i.w.pool.Go(func() {
		done, rest := reportWriter{i.s, i.log}.write(live, batch)
		i.reports <- batchResult{done, rest}
	})
	if i.slots.busy == 0 {
		runtime.Gosched() // yield, because the write is more urgent than the event loop's remaining work
	}
}

// handleBatchResult processes the outcome of a batch. It runs on the event loop.
func (i *instance) handleBatchResult(r batchResult) {
	i.batchesInFlight--
	i.w.unreported = append(r.rest, i.w.unreported...)
	for _, done := range r.done {
		i.expectReaders(done)
		if done.instance == i.name {
			i.read(i.slots.closed(done.assignment, done.zxid))
		}
	}
}

// expectReaders notes that a client may fetch a finished task's output from this worker. A waiting
// client does that if the attempt record holds only the tail of the output.
func (i *instance) expectReaders(r *report) {
	if r.status == "" || r.attempt == 0 {
		return
	}
	of := r.assignment.attempt.output()
	if r.record.StdoutBytes > int64(len(r.record.Stdout)) {
		i.w.dir.outputs.Expect(of, "stdout")
	}
	if r.record.StderrBytes > int64(len(r.record.Stderr)) {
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
		r := &report{instance: i.name, task: a.task, assignment: a}
		if a.attempt != nil {
			r.fence = a.attempt.fence
			if !a.attempt.cancelled { // the spec has been read
				r.spec = &a.attempt.spec
			}
		}
		if a.cancelled {
			r.cancel()
		}
		i.w.unreported = append(i.w.unreported, r)
	}
}

// maxSkipNumbers limits how many sequence numbers are skipped to create one hook task.
const maxSkipNumbers = 64

func (r *report) hasHooks() bool {
	return r.spec != nil && (r.spec.OnSuccess != nil || r.spec.OnFailure != nil)
}

// hookOps returns the operations that create the task's on-success or on-failure hook, if one
// applies. See [task.Spec.Hook].
func (r *report) hookOps() []coordinator.Op {
	if !r.hasHooks() {
		return nil
	}
	data := r.spec.Hook(r.task, r.status, r.attempt, r.record)
	if data == nil {
		return nil
	}
	return append(coordinator.PassNumbers(task.TasksPath, r.skip), coordinator.CreateOp(task.PathPrefix, data, coordinator.Sequential))
}

// hookSize returns an upper bound on the operations and bytes that a hook and a webhook add to the report.
func (r *report) hookSize() (ops, bytes int) {
	if r.hasWebhook() {
		ops, bytes = 1, webhook.MaxDeliveryBytes
	}
	if !r.hasHooks() {
		return ops, bytes
	}
	return ops + 1 + 2*r.skip, bytes + 2*task.MaxHook // the hook's spec, plus the details of the finished task
}

// amendHook adjusts a report after the server rejected the creation of its hook task. If a manually
// created znode occupies the next sequence number, the retry skips more sequence numbers. After any
// other error, such as missing permission, the hook is dropped.
func (w reportWriter) amendHook(r *report, err error) {
	if errors.Is(err, coordinator.ErrNodeExists) {
		r.skip = min(max(1, 2*r.skip), maxSkipNumbers)
		return
	}
	w.log.Error().Str("task", string(r.task)).Err(err).Msg("hook task was rejected; finishing the task without it")
	spec := *r.spec
	spec.OnSuccess, spec.OnFailure, r.spec = nil, nil, &spec
}
