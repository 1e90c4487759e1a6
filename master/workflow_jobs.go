package master

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
)

// A jobRunner executes the scheduler's jobs ([board.Job]) during one term. A job derives its result
// from ZooKeeper alone, so it can be interrupted and repeated at any point.
type jobRunner struct {
	s       *coordinator.Session
	term    *coordinator.Term
	retries *lookup.Finder
	servers []string // the addresses of ZooKeeper, through which the blob store may be routed
}

// incompleteRecheck is how often the master checks whether a client has abandoned a workflow.
const incompleteRecheck = time.Minute

// startJobs runs each job in a goroutine that ends with ctx.
func (l *leader) startJobs(ctx context.Context, jobs []board.Job) {
	for _, job := range jobs {
		runner, f := jobRunner{l.s, l.term, &l.writer.retries.finder, l.m.cfg.Coordinator.Servers}, &watcher{s: l.s, updates: l.updates}
		l.wg.Go(func() {
			result := runner.run(ctx, job)
			f.send(ctx, func(b *board.Board) { b.JobEnded(job, result) })
			if result.Incomplete {
				waiting, stop := context.WithTimeout(ctx, incompleteRecheck)
				defer stop()
				if _, err := l.s.AwaitThenRead(waiting, coordinator.ReadData(workflow.ManifestPath(job.Unit.ID()))); err != nil {
					<-waiting.Done()
				}
				f.send(ctx, func(b *board.Board) { b.RepeatJob(job) })
			}
		})
	}
}

// run executes a job, and repeats it after a temporary error.
func (j jobRunner) run(ctx context.Context, job board.Job) board.JobResult {
	var pause coordinator.Backoff
	for {
		result, err := j.advance(ctx, job)
		isTemporary := errors.Is(err, coordinator.ErrNoServer) || errors.Is(err, coordinator.ErrTryLater) ||
			errors.Is(err, coordinator.ErrUnknownOutcome) || errors.Is(err, coordinator.ErrBadVersion)
		if err == nil {
			return result
		}
		if !isTemporary || pause.Wait(ctx) != nil {
			return board.JobResult{Err: err}
		}
	}
}

func (j jobRunner) advance(ctx context.Context, job board.Job) (board.JobResult, error) {
	id := job.Unit.ID()
	got := j.s.GetEach(ctx, []string{task.Path(id), task.StatusPath(id), workflow.ManifestPath(id)})
	data, status, manifest := got[0], got[1], got[2]
	if errors.Is(data.Err, coordinator.ErrNoNode) || status.Err == nil {
		return board.JobResult{}, nil
	}
	if err := cmp.Or(data.Err, unlessMissing(status.Err), unlessMissing(manifest.Err)); err != nil {
		return board.JobResult{}, err
	}
	spec, err := task.ParseSpec(data.Bytes)
	if err == nil {
		err = spec.Validate()
	}
	switch {
	case err != nil:
		return ending(task.StatusFailed, "%v", err), nil
	case spec.AwaitsCondition():
		return j.decide(ctx, id, spec, data)
	case spec.AwaitsItems():
		return j.fanOut(ctx, id, spec, data)
	case spec.Workflow == nil:
		return board.JobResult{}, nil
	case manifest.Err == nil:
		m, err := workflow.ParseManifest(manifest.Bytes)
		if err != nil {
			return ending(task.StatusFailed, "%v", err), nil
		}
		return j.supervise(ctx, job, spec, m, laterOf(manifest.Stat.Ctime, spec.Starts(data.Stat.Ctime)))
	case job.Stop != "":
		return ending(job.Stop, ""), nil
	case len(spec.Workflow.Plan) > 0:
		return j.createSteps(ctx, job, spec)
	}
	if limit := submitTimeout(spec); time.Since(data.Stat.Ctime) > limit {
		return ending(task.StatusExpired, "its client did not submit all steps within %v", limit), nil
	}
	return board.JobResult{Incomplete: true}, nil
}

// submitTimeout returns how long a client may take to create a workflow's steps. Only a client with
// a lasting idempotency key can continue an interrupted submit.
func submitTimeout(spec task.Spec) time.Duration {
	if task.HasKeyNode(spec.Key) && !spec.Unique {
		return 24 * time.Hour
	}
	return time.Hour
}

// sealKeyFor returns the cluster's seal key, or an empty key if the spec has no seal.
func (j jobRunner) sealKeyFor(ctx context.Context, spec task.Spec) (seal.Key, error) {
	if spec.Seal == "" {
		return nil, nil
	}
	return new(seal.KeyCache).Get(ctx, j.s)
}

// ending returns the result that ends a job's task with the given status and explanation.
func ending(status task.Status, format string, args ...any) board.JobResult {
	return board.JobResult{Status: status, Attempt: &task.Attempt{Outcome: task.Outcome(status), Error: fmt.Sprintf(format, args...)}}
}

func unlessMissing(err error) error {
	if errors.Is(err, coordinator.ErrNoNode) {
		return nil
	}
	return err
}

// examineSteps returns the tasks that a workflow must wait for, or else the workflow's final state.
func (j jobRunner) examineSteps(ctx context.Context, job board.Job, m workflow.Manifest) (board.JobResult, error) {
	waiting := board.JobResult{Steps: m.Own}
	await := func(id task.ID) {
		if n, _ := id.Seq(); job.Stop == "" || m.Owns(id) {
			waiting.Unfinished.Add(uint32(n))
		}
	}
	steps, err := j.readStatuses(ctx, m.IDs(), await)
	if err != nil || len(waiting.Unfinished) > 0 {
		return waiting, err
	}
	succeeded := make(map[task.ID]bool)
	for i := range steps {
		s := &steps[i]
		if succeeded[s.ID] = s.Status == task.StatusDone; succeeded[s.ID] {
			continue
		}
		if err := j.readFailure(ctx, s, succeeded); err != nil {
			return waiting, err
		}
		switch o, err := j.retries.Outcome(ctx, j.s, s.ID, lookup.Everything); {
		case errors.Is(err, lookup.ErrNoTask):
		case err != nil:
			return waiting, err
		case o.Status == "":
			await(o.Decider)
		case o.Succeeded():
			s.Status = task.StatusDone
		}
		if succeeded[s.ID] { // an allowed failure
			s.Status = task.StatusDone
		}
	}
	if len(waiting.Unfinished) > 0 {
		return waiting, nil
	}
	status, attempt := workflow.Conclude(steps, workflow.Unneeded(steps, func(id task.ID) bool { return succeeded[id] }))
	if job.Stop != "" && status != task.StatusDone {
		status, attempt = job.Stop, task.Attempt{Outcome: task.Outcome(job.Stop)}
	}
	attempt.Steps = m.Encode()
	return board.JobResult{Status: status, Attempt: &attempt}, nil
}

// readStatuses returns the finished tasks among ids with their statuses. It passes the other tasks to
// the unfinished function.
func (j jobRunner) readStatuses(ctx context.Context, ids []task.ID, unfinished func(task.ID)) (steps []workflow.FinishedStep, err error) {
	for some := range slices.Chunk(ids, readBatch) {
		var reads []coordinator.Read
		for _, id := range some {
			reads = append(reads, coordinator.ReadData(task.StatusPath(id)), coordinator.ReadChildren(task.Path(id)))
		}
		got := j.s.ReadEach(ctx, reads)
		for i, id := range some {
			switch status, children := got[2*i], got[2*i+1]; {
			case status.Err == nil:
				steps = append(steps, workflow.FinishedStep{ID: id, Status: task.ParseStatus(status.Bytes)})
			case cmp.Or(unlessMissing(status.Err), unlessMissing(children.Err)) != nil:
				return nil, errors.Join(status.Err, children.Err)
			case children.Err == nil:
				unfinished(id)
			default:
				f, err := j.readFinished(ctx, id)
				if err != nil {
					return nil, err
				}
				steps = append(steps, workflow.FinishedStep{ID: id, Status: f.Status})
			}
		}
	}
	return steps, nil
}

// readFailure fills in the name and last attempt of an unsuccessful step. If the step was skipped
// because of a task that is missing from the succeeded map, it adds that task. An allowed failure is
// entered as a success.
func (j jobRunner) readFailure(ctx context.Context, s *workflow.FinishedStep, succeeded map[task.ID]bool) error {
	f, err := j.readFinished(ctx, s.ID)
	spec, _ := f.Known()
	s.Name, s.Last = cmp.Or(spec.Step, spec.Name), f.Last
	succeeded[s.ID] = spec.Tolerates(s.Status)
	if _, known := succeeded[f.Last.SkippedFor]; err != nil || known || f.Last.SkippedFor == "" {
		return err
	}
	cause, err := j.readFinished(ctx, f.Last.SkippedFor)
	succeeded[f.Last.SkippedFor] = cause.Status == task.StatusDone
	return err
}

// readFinished reads a task's spec, status and last attempt from /tasks or the history. The status is
// empty if the task is unfinished or does not exist.
func (j jobRunner) readFinished(ctx context.Context, id task.ID) (f task.Finished, err error) {
	got := j.s.ReadEach(ctx, []coordinator.Read{coordinator.ReadData(task.StatusPath(id)), coordinator.ReadData(task.Path(id)), coordinator.ReadChildren(task.Path(id))})
	status, spec, children := got[0], got[1], got[2]
	if err = cmp.Or(unlessMissing(status.Err), spec.Err, children.Err); err == nil {
		f = task.Finished{ID: id, Spec: task.Inline(spec.Bytes), Attempts: task.LastAttempt(children.Names)}
	}
	if err == nil && status.Err == nil {
		f.Status, f.Ended = task.ParseStatus(status.Bytes), status.Stat.Ctime
	}
	if f.Attempts > 0 {
		var data []byte
		data, _, err = j.s.Get(ctx, task.AttemptPath(id, f.Attempts))
		f.Last = task.ParseAttempt(data)
	}
	if !errors.Is(err, coordinator.ErrNoNode) {
		return f, err
	}
	seq, _ := id.Seq()
	data, _, err := j.s.Get(ctx, task.HistoryBlockPath(task.HistoryOf(seq)))
	f, _ = task.ParseHistory(task.HistoryOf(seq), data).Find(seq)
	return f, unlessMissing(err)
}
