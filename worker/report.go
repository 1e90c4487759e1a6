package worker

import (
	"cmp"
	"context"
	"runtime"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

const (
	// reportOps is how many operations a report takes at most without its hook, and maxBatch how
	// many such reports go into one transaction.
	reportOps = 3
	maxBatch  = coordinator.MaxMultiOps / reportOps

	// maxReporting is how many batches are written at a time: with one, the worker and the service would take turns
	// where both could work.
	maxReporting = 4

	// maxUnreported is how many reports may wait before no more attempts start.
	maxUnreported = 1000

	// firstPause and lastPause are between tries of what the service refuses for now.
	firstPause = 250 * time.Millisecond
	lastPause  = 30 * time.Second
)

// report is what to write about one assignment, in one transaction that begins with its
// deletion: if it is not there any more, the task was moved, and nothing is written.
//
//	attempt  status   the report
//	n        set      ends the task
//	n        ""       records an attempt after which the task runs again
//	0        ""       hands the task back, unstarted
//	0        set      ends the task without a record
//
// The report about a cancelled task always ends it.
type report struct {
	instance   string
	task       task.ID
	fence      int64
	attempt    int
	record     task.Attempt
	status     task.Status
	cancelled  bool        // the assignment is renamed, see task.CancelPath
	assignment *assignment // of the instance that has it
	spec       *task.Spec  // for its hooks; nil: it was not read, or they are refused
	pass       int         // how many numbers to pass over before the hook

	kept    time.Time     // when it began to wait to be written; zero: the assignment is handed back
	zxid    int64         // with which it was written; 0: it was not, or nobody knows
	encoded []byte        // record; see encode
	amends  int           // how often the report was changed; see reporter.amend
	pause   time.Duration // the last one
	after   time.Time     // not to be written before
}

// newReport returns what to write about an attempt that has ended. [task.Spec.Conclude]
// decides whether the task ends with it.
func newReport(e *ended) *report {
	r := &report{instance: e.attempt.instance, task: e.attempt.task, fence: e.attempt.fence, assignment: e.assignment, spec: &e.attempt.spec}
	switch {
	case e.attempt.isOneTooMany():
		r.status = task.StatusDead
	case e.notStarted != nil || e.fault != nil: // handed back
	default:
		r.attempt = e.attempt.number
		r.record, r.status = e.attempt.conclude(e.record)
	}
	if e.assignment.cancelled {
		r.cancel()
	}
	return r
}

// keep has a report written, and counts the attempt if there was one.
func (w *Worker) keep(r *report) {
	w.unreported = append(w.unreported, r)
	if r.attempt != 0 || r.status != "" {
		r.kept = time.Now()
		w.tally.ended(*r.spec, r.record, r.status)
	}
}

// cancel notes that the task was cancelled. So it does not run again, whatever has ended
// the attempt; but one that had ended by itself may have ended the task otherwise.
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

// appendOps adds the operations of the report.
func (r *report) appendOps(ops []coordinator.Op) []coordinator.Op {
	ops = append(ops, coordinator.DeleteOp(r.path(), coordinator.AnyVersion))
	if r.attempt != 0 {
		ops = append(ops, coordinator.CreateOp(task.AttemptPath(r.task, r.attempt), r.encode(), coordinator.Persistent))
	}
	if r.status != "" {
		ops = append(ops, coordinator.CreateOp(task.StatusPath(r.task), []byte(r.status), coordinator.Persistent))
		ops = append(ops, r.hookOps()...)
	}
	return ops
}

// encode encodes the record, once.
func (r *report) encode() []byte {
	if r.encoded == nil {
		r.encoded = r.record.Encode()
	}
	return r.encoded
}

// nextBatch takes from pending what can be written now in one transaction, the oldest
// first.
func nextBatch(pending []*report, now time.Time) (batch, rest []*report) {
	const envelope = 1 << 10 // what a report takes besides its record, at most
	ops, size := 0, 0
	for i, r := range pending {
		if now.Before(r.after) {
			rest = append(rest, r)
			continue
		}
		hookOps, hookBytes := r.hookRoom()
		ops += reportOps + hookOps
		size += envelope + len(r.encode()) + hookBytes
		if len(batch) > 0 && (ops > coordinator.MaxMultiOps || size > coordinator.MaxMultiBytes) {
			return batch, append(rest, pending[i:]...)
		}
		batch = append(batch, r)
	}
	return batch, rest
}

// gatherTime is how long the first report of a batch waits for others while the worker has more to do than
// slots: each transaction costs the service, the master and us more than what is in it. This worker's slots have
// their next tasks meanwhile.
const gatherTime = 20 * time.Millisecond

// gatherUntil returns until when reports are to wait for others; zero: they do not.
func (i *instance) gatherUntil() time.Time {
	waiting := i.w.unreported
	if len(waiting) == 0 || len(waiting) >= maxBatch || len(i.slots.queue) == 0 {
		return time.Time{}
	}
	return waiting[0].kept.Add(gatherTime)
}

// reported is what became of a batch: done is written, or not ours any more.
type reported struct{ done, rest []*report }

// reportWhatIsDue has full batches written at once, and the rest when no other batch is under way and it has waited
// for company. It returns when that wait ends; zero: there is none. The loop calls it.
func (i *instance) reportWhatIsDue(live context.Context, now time.Time) time.Time {
	for i.reporting < maxReporting && fillBatch(i.w.unreported, now) {
		i.report(live, now)
	}
	if i.reporting > 0 {
		return time.Time{}
	}
	if at := i.gatherUntil(); now.Before(at) {
		return at
	}
	i.report(live, now)
	return time.Time{}
}

// fillBatch reports whether enough reports can be written now for a whole batch.
func fillBatch(pending []*report, now time.Time) bool {
	if len(pending) < maxBatch {
		return false
	}
	due := 0
	for _, r := range pending {
		if !now.Before(r.after) {
			due++
		}
	}
	return due >= maxBatch
}

// report gives what can be written to a reporter, which is done when the batch is
// written, or with the session. The loop calls it.
func (i *instance) report(live context.Context, now time.Time) {
	batch, rest := nextBatch(i.w.unreported, now)
	if len(batch) == 0 {
		return
	}
	i.w.unreported = rest
	i.reporting++
	i.w.crew.Go(func() {
		done, rest := reporter{i.s, i.log}.write(live, batch)
		i.reports <- reported{done, rest}
	})
	if i.slots.busy == 0 {
		runtime.Gosched() // nothing that the loop has left to do is as urgent
	}
}

// reported takes what became of a batch. The loop calls it.
func (i *instance) reported(r reported) {
	i.reporting--
	i.w.unreported = append(r.rest, i.w.unreported...)
	for _, done := range r.done {
		i.expectReaders(done)
		if done.instance == i.name {
			i.read(i.slots.closed(done.assignment, done.zxid))
		}
	}
}

// expectReaders notes that whoever waited for a task may now come for its output, if the
// record has only the end of it.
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

// handBack returns assignments to the master whose attempts have not started, or ends
// their tasks if they are cancelled.
func (i *instance) handBack(list []*assignment) {
	for _, a := range list {
		if u, _, ok := array.ParseUnit(string(a.task)); ok {
			i.handBackUnit(a, u)
			continue
		}
		r := &report{instance: i.name, task: a.task, assignment: a}
		if a.attempt != nil {
			r.fence = a.attempt.fence
		}
		if a.cancelled {
			r.cancel()
		}
		i.w.unreported = append(i.w.unreported, r)
	}
}
