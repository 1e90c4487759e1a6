package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/data/spool"
	"github.com/mwqueue/mw/internal/record/webhook"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/guard"
)

const (
	exitCannotRun  = 126
	maxErrorText   = 2 << 10
	maxSkipNumbers = 64 // sequence numbers that are skipped to create one hook
)

var outcomes = []string{"done", "failed", "snoozed", "timed_out", "expired", "cancelled", "interrupted", "returned"}

// A report holds the writes that complete one job.
type report struct {
	*job
	record *task.Attempt // nil if the job has not started
	status task.Status   // empty if the task runs again

	uploads   []spool.Item
	uploadErr error // why the report must wait for the blob store

	uploaded     bool // the blob store has the element's record
	storeFailure bool // the element's record gets a znode; see planFailureRecords
	hasStatus    bool // the task's status exists already, or the task was deleted
	noWebhook    bool // the delivery was rejected, because no host has ever been allowed
	skip         int  // the sequence numbers to skip before the hook
}

// handBack returns the reports that return unstarted jobs to the master.
func handBack(jobs []*job) (reports []*report) {
	for _, j := range jobs {
		reports = append(reports, &report{job: j})
	}
	return reports
}

// Report records the outcomes of jobs, in as few transactions as possible. It is idempotent.
func (w *Worker) Report(ctx context.Context, in []api.JobReport) (out api.Reported, err error) {
	if len(in) > api.MaxBatch {
		return out, invalidf("a request can have at most %d reports", api.MaxBatch)
	}
	ids := make([]string, len(in))
	for i, r := range in {
		if ids[i] = r.ID; !slices.Contains(outcomes, r.Outcome) {
			return out, invalidf("invalid outcome %.40q: use one of %s", r.Outcome, strings.Join(outcomes, ", "))
		}
	}
	jobs, err := w.findJobs(ctx, ids)
	if err != nil {
		return out, err
	}
	out.Stale = []string{}
	var reports []*report
	for i, j := range jobs {
		if j == nil {
			out.Stale = append(out.Stale, ids[i])
			continue
		}
		r := &report{job: j}
		if in[i].Outcome != "returned" {
			record, uploads, err := w.newRecord(ctx, j, in[i])
			if err == nil {
				r, err = w.conclude(ctx, j, record, time.Duration(in[i].Took))
			}
			if err != nil {
				return out, err
			}
			r.uploads = uploads
		}
		reports = append(reports, r)
	}
	stale, err := w.commit(ctx, stopAtFailure(reports))
	out.Stale = append(out.Stale, stale...)
	return out, err
}

// stopAtFailure hands back the rest of a range after a failure, if the array has a failure limit. The
// master decides whether more elements may start.
func stopAtFailure(reports []*report) []*report {
	var stopped []*job
	for _, r := range reports {
		if a := r.spec.Array; r.elements != nil {
			r.elements.at(r.position).held = true
			if a != nil && a.MaxFails > 0 && r.status.IsFailure() && !slices.ContainsFunc(stopped, func(j *job) bool { return j.elements == r.elements }) {
				stopped = append(stopped, r.job)
			}
		}
	}
	for _, j := range stopped {
		reports = append(reports, handBack(j.undelivered())...)
	}
	return reports
}

// newRecord converts a worker's report to an attempt record, and the blobs that the record refers to.
func (w *Worker) newRecord(ctx context.Context, j *job, in api.JobReport) (task.Attempt, []spool.Item, error) {
	mask := j.newMask()
	r := task.Attempt{Outcome: task.Outcome(in.Outcome), Result: task.Tail(in.Result), Error: in.Error}
	attempts.MaskRecord(mask, &r)
	switch {
	case j.fault != nil: // A secret was removed while the job ran, so the report cannot be masked.
		return task.Attempt{Outcome: task.OutcomeFailed, Exit: exitCannotRun, Error: "the job's report was discarded: " + j.fault.Error(), Permanent: in.Outcome == "done"}, nil, nil
	case in.Outcome == "snoozed":
		delay := max(time.Duration(in.RetryAfter), time.Millisecond)
		r.Outcome, r.Exit, r.Again, r.Error = task.OutcomeFailed, task.ExitAgain, task.Duration(delay), fmt.Sprintf("snoozed for %v", delay)
	case r.Outcome == task.OutcomeFailed:
		r.Exit, r.Permanent, r.Again = 1, in.Permanent, task.Duration(in.RetryAfter)
	}
	stdout, stderr := attempts.MaskStdout(mask, in.Stdout, &r), mask.Bytes(in.Stderr)
	r.StdoutBytes, r.StderrBytes = int64(len(stdout)), int64(len(stderr))
	r.Stdout, r.Stderr = guard.Tails(stdout, stderr)
	uploads, err := w.attachBlobs(ctx, j, &r, stdout, stderr)
	if in.Outcome == "done" && r.Outcome != task.OutcomeDone { // The result is too large. A retry would only repeat the work.
		r.Permanent, r.Error = true, "the handler succeeded, but "+r.Error
	}
	return r, uploads, err
}

// conclude completes an attempt record, and applies the task's retry policy.
func (w *Worker) conclude(ctx context.Context, j *job, record task.Attempt, took time.Duration) (*report, error) {
	charged := 0
	if j.elements != nil {
		charged = j.attempt - 1
	} else if j.spec.Retries > 0 && j.attempt > 1 {
		data, _, err := w.s.Get(ctx, task.AttemptPath(j.task, j.attempt-1))
		if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
			return nil, err
		}
		charged = task.ParseAttempt(data).Charged
	}
	record.Worker, record.Deaths, record.Ended = w.instance, j.assigned.Lost, time.Now().UTC()
	record.Started, record.Error = record.Ended.Add(-took), record.Error[:min(len(record.Error), maxErrorText)]
	record, status := j.spec.Conclude(record, max(j.ordinal()-j.assigned.Declined, charged+1), charged, rand.Float64())
	return &report{job: j, record: &record, status: status}, nil
}

// ops returns a report's operations. The first deletes the assignment, which fences the others.
func (w *Worker) ops(r *report) []coordinator.Op {
	ops := []coordinator.Op{coordinator.DeleteOp(w.path(r.job), coordinator.AnyVersion)}
	status, number, record := r.status, 0, task.Attempt{}
	if r.record != nil {
		number, record = r.attempt, *r.record
	}
	if r.cancelled {
		status, record.Again = cmp.Or(status, task.StatusCancelled), 0
	}
	if r.record != nil {
		ops = append(ops, coordinator.CreateOp(task.AttemptPath(r.task, number), record.Encode(), coordinator.Persistent))
	}
	if status == "" || r.hasStatus {
		return ops
	}
	ops = append(ops, coordinator.CreateOp(task.StatusPath(r.task), []byte(status), coordinator.Persistent))
	if prefix, data := r.spec.Delivery(r.task, status, record); data != nil && !r.noWebhook {
		ops = append(ops, coordinator.CreateOp(prefix, data, coordinator.Sequential))
	}
	if hook := r.spec.Hook(r.task, status, number, record); hook != nil {
		ops = append(ops, coordinator.PassNumbers(task.TasksPath, r.skip)...)
		ops = append(ops, coordinator.CreateOp(task.PathPrefix, hook, coordinator.Sequential))
	}
	return ops
}

// commit writes reports, and returns the IDs of those that are stale. After an unknown outcome, it
// fails, and the worker repeats its request.
func (w *Worker) commit(ctx context.Context, todo []*report) (stale []string, err error) {
	todo, blocked := w.upload(ctx, todo)
	if err := w.planFailureRecords(ctx, todo); err != nil {
		return nil, err
	}
	isElement := func(r *report) bool { return r.elements != nil }
	if stale, err = w.commitElements(ctx, slices.DeleteFunc(slices.Clone(todo), func(r *report) bool { return !isElement(r) })); err != nil {
		return stale, err
	}
	for todo = slices.DeleteFunc(todo, isElement); len(todo) > 0; {
		var ops []coordinator.Op
		var owners []int // the index of each operation's report
		size := 0
		for i, r := range todo {
			if r.cancelled && r.spec.Handler == "" && r.fault == nil { // The webhook of an unstarted job needs its spec.
				if err := w.load(ctx, r.job); err != nil {
					return stale, err
				}
			}
			more := w.ops(r)
			for _, op := range more {
				size += op.Size()
			}
			if i > 0 && (len(ops)+len(more) > coordinator.MaxMultiOps || size > coordinator.MaxMultiBytes) {
				break
			}
			ops, owners = append(ops, more...), append(owners, slices.Repeat([]int{i}, len(more))...)
		}
		_, err := w.s.Commit(ctx, ops...)
		if err == nil {
			todo = todo[owners[len(owners)-1]+1:]
			continue
		}
		refusal, refused := errors.AsType[*coordinator.MultiError](err)
		if !refused {
			return stale, err
		}
		i := owners[refusal.Index]
		if retry, err := w.amend(ctx, todo[i], ops[refusal.Index].Path(), refusal); err != nil {
			return stale, err
		} else if !retry {
			stale, todo = append(stale, todo[i].String()), slices.Delete(todo, i, i+1)
		}
	}
	return stale, w.parkReports(ctx, blocked)
}

// amend adjusts a report whose operation on a path was rejected. It returns false if the report is stale.
func (w *Worker) amend(ctx context.Context, r *report, path string, cause error) (retry bool, err error) {
	missing, exists := errors.Is(cause, coordinator.ErrNoNode), errors.Is(cause, coordinator.ErrNodeExists)
	switch {
	case strings.HasPrefix(path, webhook.Path):
		r.noWebhook = true
	case missing && path == w.path(r.job):
		retry, r.cancelled = !r.cancelled, true // A cancellation renames the assignment.
		return retry, nil
	case missing && (r.record != nil || !r.hasStatus): // The task was deleted.
		r.record, r.hasStatus = nil, true
	case exists && path == task.StatusPath(r.task):
		r.hasStatus = true
	case exists && path == task.AttemptPath(r.task, r.attempt):
		stat, found, err := w.s.Exists(ctx, w.path(r.job))
		if err != nil || !found || stat.Czxid != r.fence { // A copy of this report was recorded.
			return false, err
		}
		r.attempt++ // The attempt's znode was created by hand.
	case exists && r.skip < maxSkipNumbers: // A znode that was created by hand has the hook's number.
		r.skip = max(1, 2*r.skip)
	default:
		return false, cause
	}
	return true, nil
}
