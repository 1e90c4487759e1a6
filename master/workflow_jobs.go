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
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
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

	upstream *upstreamWait // the job fills it in if its workflow must wait for another schedule
}

// incompleteRecheck is how often the master checks whether a client has abandoned a workflow.
const incompleteRecheck = time.Minute

// startJobs runs each job in a goroutine that ends with ctx.
func (l *leader) startJobs(ctx context.Context, jobs []board.Job) {
	for _, job := range jobs {
		wait := &upstreamWait{cache: l.upstreams, counters: &l.m.counters.tasks}
		runner := jobRunner{l.s, l.term, &l.writer.retries.finder, l.m.cfg.Coordinator.Servers, wait}
		f := &watcher{s: l.s, updates: l.updates}
		l.wg.Go(func() {
			result := runner.run(ctx, job)
			l.waits.update(job.Unit.ID(), wait)
			l.clock.relyOn(ctx, result.Deadline)
			f.send(ctx, func(b *board.Board) { b.JobEnded(job, result) })
			if result.Incomplete {
				waiting, stop := context.WithTimeout(ctx, wait.recheckIn(l.clock.now()))
				defer stop()
				if wait.isWaiting() {
					wait.awaitChange(waiting)
				} else if _, err := l.s.AwaitThenRead(waiting, coordinator.ReadData(workflow.ManifestPath(job.Unit.ID()))); err != nil {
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
		if err == nil {
			return result
		}
		if !attempts.IsTemporary(err) || pause.Wait(ctx) != nil {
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
	if err := cmp.Or(data.Err, lookup.UnlessMissing(status.Err), lookup.UnlessMissing(manifest.Err)); err != nil {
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
	case spec.AwaitsDelay():
		return j.startDelay(ctx, job, spec, data)
	case spec.AwaitsItems():
		return j.fanOut(ctx, id, spec, data)
	case spec.Workflow == nil:
		return board.JobResult{}, nil
	case manifest.Err != nil && len(spec.Workflow.Plan) == 0 && job.Stop == "" && !job.Held:
		return awaitClient(spec, data.Stat.Ctime), nil
	}
	upstreamMet, err := j.upstreamSuccess(ctx, job, spec, data.Stat.Ctime)
	switch {
	case errors.Is(err, errNoUpstream):
		return j.upstream.end(spec, manifest.Bytes, task.StatusFailed, err.Error()), nil
	case err != nil:
		return board.JobResult{}, err
	case upstreamMet.IsZero() && job.Stop == "":
		return j.upstream.result(job, spec, manifest.Bytes), nil
	case manifest.Err == nil:
		m, err := workflow.ParseManifest(manifest.Bytes)
		if err != nil {
			return ending(task.StatusFailed, "%v", err), nil
		}
		var ready time.Time
		if !upstreamMet.IsZero() {
			ready = laterOf(upstreamMet, laterOf(manifest.Stat.Ctime, spec.Starts(data.Stat.Ctime)))
		}
		return j.supervise(ctx, job, spec, m, ready)
	case job.Stop != "":
		return ending(job.Stop, ""), nil
	case job.Held:
		return board.JobResult{Incomplete: true}, nil
	}
	return j.createSteps(ctx, job, spec)
}

// awaitClient returns the result for a workflow whose client has not created all steps.
func awaitClient(spec task.Spec, submitted time.Time) board.JobResult {
	if limit := submitTimeout(spec); time.Since(submitted) > limit {
		return ending(task.StatusExpired, "its client did not submit all steps within %v", limit)
	}
	return board.JobResult{Incomplete: true}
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

// examineSteps returns the tasks that a workflow must wait for, and its finished steps. If no task is unfinished, the
// steps have their details and count their retries, and the map holds the argument of [workflow.Conclude].
func (j jobRunner) examineSteps(ctx context.Context, job board.Job, m workflow.Manifest) (board.JobResult, []workflow.FinishedStep, map[task.ID]bool, error) {
	waiting := board.JobResult{Steps: m.Own}
	await := func(id task.ID) {
		if n, _ := id.Seq(); job.Stop == "" || m.Owns(id) {
			waiting.Unfinished.Add(uint32(n))
		}
	}
	steps, err := j.readStatuses(ctx, m.IDs(), await)
	for _, s := range steps {
		hasFailed := s.Status.IsFailure() && m.Owns(s.ID)
		waiting.HasFailure = waiting.HasFailure || hasFailed
		waiting.HasBegun = waiting.HasBegun || hasFailed || s.Status == task.StatusDone && m.Owns(s.ID)
	}
	if err != nil || len(waiting.Unfinished) > 0 {
		return waiting, steps, nil, err
	}
	succeeded := make(map[task.ID]bool)
	for i := range steps {
		retry, err := j.readDetails(ctx, &steps[i], succeeded)
		if err != nil {
			return waiting, nil, nil, err
		}
		if retry != "" {
			await(retry)
		}
	}
	return waiting, steps, succeeded, nil
}

// readDetails completes a finished step. Its status becomes "done" after an allowed failure or a successful retry.
// The result is the step's unfinished retry, if any.
func (j jobRunner) readDetails(ctx context.Context, s *workflow.FinishedStep, succeeded map[task.ID]bool) (retry task.ID, err error) {
	if succeeded[s.ID] = s.Status == task.StatusDone; succeeded[s.ID] {
		return "", nil
	}
	if err := j.readFailure(ctx, s, succeeded); err != nil {
		return "", err
	}
	switch o, err := j.retries.Outcome(ctx, j.s, s.ID, lookup.Everything); {
	case errors.Is(err, lookup.ErrNoTask):
	case err != nil:
		return "", err
	case o.Status == "":
		retry = o.Decider
	case o.Succeeded():
		s.Status = task.StatusDone
	}
	if s.Tolerated {
		s.Status = task.StatusDone
	}
	return retry, nil
}

// readStatuses returns the finished tasks among ids with their statuses. It passes the other tasks to
// the unfinished function.
func (j jobRunner) readStatuses(ctx context.Context, ids []task.ID, unfinished func(task.ID)) (steps []workflow.FinishedStep, err error) {
	for some := range slices.Chunk(ids, readBatch) {
		tasks, err := taskstore.LoadEach(ctx, j.s, some, taskstore.Parts{})
		if err != nil {
			return nil, err
		}
		for _, t := range tasks {
			switch {
			case t.Denied != nil:
				return nil, t.Denied
			case t.Place == taskstore.Live && !t.IsFinished():
				unfinished(t.ID)
			default:
				steps = append(steps, workflow.FinishedStep{ID: t.ID, Status: t.Status})
			}
		}
	}
	return steps, nil
}

// readFailure fills in the details of an unsuccessful step. If the step was skipped
// because of a task that is missing from the succeeded map, it adds that task. An allowed failure is
// entered as a success.
func (j jobRunner) readFailure(ctx context.Context, s *workflow.FinishedStep, succeeded map[task.ID]bool) error {
	f, err := j.loadTask(ctx, s.ID)
	s.Name, s.Last, s.Attempts = cmp.Or(f.Spec.Step, f.Spec.Name), f.Last().Attempt, f.LastNumber
	s.After, s.Tolerated, s.Finally = f.Spec.After, f.Spec.Tolerates(s.Status), f.Spec.Finally
	s.Undoes = f.Spec.Undoes
	if !f.Spec.OrderContinue && !f.Spec.AllowFailure {
		s.OrderKey = f.Spec.OrderKey
	}
	succeeded[s.ID] = s.Tolerated
	if _, known := succeeded[s.Last.SkippedFor]; err != nil || known || s.Last.SkippedFor == "" {
		return err
	}
	cause, err := j.loadTask(ctx, s.Last.SkippedFor)
	succeeded[s.Last.SkippedFor] = cause.Status == task.StatusDone
	return err
}

// loadTask loads a task with its last attempt. The status is empty if the task is unfinished or does not exist.
func (j jobRunner) loadTask(ctx context.Context, id task.ID) (taskstore.Snapshot, error) {
	t, err := taskstore.Load(ctx, j.s, id, taskstore.Parts{Attempts: 1})
	if errors.Is(err, taskstore.ErrNoTask) {
		return t, nil
	}
	return t, err
}
