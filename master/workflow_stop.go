package master

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// supervise returns the tasks that a workflow must wait for, or else its final state. It applies the workflow's
// timeout and its finally steps. The ready parameter is the time at which the steps existed and the workflow's start time had come.
// It is zero if the workflow stops while it waits for another schedule.
func (j jobRunner) supervise(ctx context.Context, job board.Job, spec task.Spec, m workflow.Manifest, ready time.Time) (board.JobResult, error) {
	result, steps, succeeded, err := j.examineSteps(ctx, job, m)
	result.HasAlert = spec.OnFailure != nil
	switch {
	case err != nil:
	case len(result.Unfinished) == 0:
		err = j.conclude(ctx, job, spec, m, steps, succeeded, &result)
	case job.Stalled:
		err = j.alertEarly(ctx, job.Unit.ID(), spec, m, steps)
	}
	if err != nil || job.Stop == "" && spec.WorkflowTimeout == 0 {
		return result, err
	}
	start, err := j.startTime(ctx, spec, ready)
	if err != nil {
		return result, err
	}
	if job.Stop != "" && !job.Started && (start.IsZero() || start.After(job.Now)) {
		return result, nil // The workflow has not started, so there is nothing to clean up.
	}
	if limit := time.Duration(spec.WorkflowTimeout); limit > 0 {
		if start.IsZero() { // A dependency has been deleted.
			start = job.Now
		}
		result.Deadline = start.Add(limit)
		// An earlier master may have cancelled the steps at the deadline.
		wasStopped := result.Status == task.StatusExpired || result.Status == task.StatusCancelled && job.Stop == ""
		if wasStopped && !job.Now.Before(result.Deadline) {
			result.Status, result.Attempt.Outcome = task.StatusExpired, task.OutcomeExpired
			result.Attempt.Error = workflow.TimeoutText(steps, limit)
		}
	}
	if job.Stop != "" {
		err = j.spareFinally(ctx, &result)
	}
	return result, err
}

// conclude stores the final state of a workflow whose steps have all finished in the result.
func (j jobRunner) conclude(ctx context.Context, job board.Job, spec task.Spec, m workflow.Manifest, steps []workflow.FinishedStep, succeeded map[task.ID]bool, result *board.JobResult) (err error) {
	if result.HasAlert && result.HasFailure {
		alert, _, err := readAlert(ctx, j.s, job.Unit.ID())
		if err != nil {
			return err
		}
		reported := alert.Reported()
		for i := range steps {
			steps[i].Reported = reported.Owns(steps[i].ID)
		}
	}
	hasSucceeded := func(id task.ID) bool { return succeeded[id] }
	status, attempt := workflow.Conclude(steps, hasSucceeded)
	if job.Stop != "" {
		status, attempt = workflow.ConcludeStopped(steps, hasSucceeded, job.Stop)
	}
	if spec.Schedule != "" && !spec.ScheduledAt.IsZero() && job.Stop != task.StatusCancelled {
		text := workflow.OrderWarning(job.Unit.ID(), steps, hasSucceeded)
		warning.Add(&attempt, task.Warning{Code: warning.OrderKeyReleased, Message: text})
	}
	if err := j.warnAboutTeardowns(ctx, steps, &attempt); err != nil {
		return err
	}
	m.Cancelled = job.Stop == task.StatusCancelled && status == task.StatusFailed
	if status == task.StatusCancelled || status == task.StatusExpired {
		if m.Started, err = j.hasStartedStep(ctx, m, steps); err != nil {
			return err
		}
	}
	if m.IsIndexed() {
		if m, err = taskstore.SurveySteps(ctx, j.s, m); err != nil {
			return err
		}
	}
	attempt.Steps = m.Encode()
	result.Status, result.Attempt = status, &attempt
	return nil
}

// hasStartedStep reports whether one of a stopped workflow's own steps had started. A finally step does not count,
// because it also starts after the stop.
func (j jobRunner) hasStartedStep(ctx context.Context, m workflow.Manifest, steps []workflow.FinishedStep) (started bool, err error) {
	for _, s := range steps {
		switch {
		case !m.Owns(s.ID) || s.Finally:
		case s.Status == task.StatusDone: // A successful step has no details.
			var t taskstore.Snapshot
			t, err = j.loadTask(ctx, s.ID)
			started = !t.Spec.Finally
		case workflow.HasStarted(s.Attempts, s.Last):
			started = true
		case len(s.Last.Elements) > 0: // The counts do not show whether a cancelled element had started.
			started, err = j.wasInterrupted(ctx, s.ID)
		}
		if started || err != nil {
			break
		}
	}
	return started, err
}

// maxTeardownWarnings limits the size of a workflow's record.
const maxTeardownWarnings = 20

// warnAboutTeardowns adds a warning to a workflow's record for each skipped teardown of an interrupted setup.
func (j jobRunner) warnAboutTeardowns(ctx context.Context, steps []workflow.FinishedStep, record *task.Attempt) error {
	for _, teardown := range workflow.SkippedTeardowns(steps) {
		var setups []workflow.FinishedStep
		for _, s := range steps {
			if !slices.Contains(teardown.Undoes, s.Name) { // Only an unsuccessful step has its name.
				continue
			}
			interrupted, err := j.wasInterrupted(ctx, s.ID)
			if err != nil {
				return err
			}
			if interrupted {
				setups = append(setups, s)
			}
		}
		if len(setups) > 0 && len(record.Warnings) < maxTeardownWarnings {
			warning.Add(record, task.Warning{Code: warning.SkippedTeardown, Message: workflow.TeardownWarning(teardown, setups)})
		}
	}
	return nil
}

// wasInterrupted reports whether a finished task or array has started, and was then stopped.
func (j jobRunner) wasInterrupted(ctx context.Context, id task.ID) (bool, error) {
	t, err := taskstore.Load(ctx, j.s, id, taskstore.Parts{Attempts: taskstore.AllAttempts})
	switch {
	case errors.Is(err, taskstore.ErrNoTask):
		return false, nil
	case err != nil:
		return false, err
	case t.Counts != nil:
		progress, _, err := j.s.Get(ctx, array.CountsPath(id))
		hasRunTime := len(records.ParseUsage(progress)) > 0
		return len(t.Interruptions.List) > 0 || workflow.WasArrayInterrupted(*t.Counts, hasRunTime), unlessGone(err)
	}
	attempts := slices.Clone(t.Earlier)
	for _, a := range t.Attempts {
		attempts = append(attempts, a.Attempt)
	}
	return workflow.WasInterrupted(t.Status, attempts), nil
}

// startTime returns when a workflow was ready and its dependencies were met, or the zero time if they are not
// met. Every master derives the same time.
func (j jobRunner) startTime(ctx context.Context, spec task.Spec, start time.Time) (time.Time, error) {
	if start.IsZero() {
		return start, nil
	}
	for _, a := range spec.Before() {
		f, err := j.loadTask(ctx, a.Task)
		isMet := a.If.MetBy(f.Status) || f.Spec.Tolerates(f.Status)
		if err == nil && !isMet {
			f, err = j.readOutcome(ctx, a.Task)
			isMet = a.If.MetBy(f.Status)
		}
		if isUnfinished := f.Place != taskstore.Gone && f.Status == ""; err != nil || isUnfinished || !isMet {
			return time.Time{}, err
		}
		start = laterOf(start, f.Ended)
	}
	return start, nil
}

func laterOf(a, b time.Time) time.Time { return slices.MaxFunc([]time.Time{a, b}, time.Time.Compare) }

// spareFinally exempts the unfinished finally steps from a workflow's cancellation. The workflow waits for its
// other steps first.
func (j jobRunner) spareFinally(ctx context.Context, result *board.JobResult) error {
	var others records.TaskSet
	for some := range slices.Chunk(slices.Collect(result.Unfinished.All()), readBatch) {
		specs := lookup.GetEach(ctx, j.s, some, func(n uint32) string { return task.Path(task.Seq(n).TaskID()) })
		for i, got := range specs {
			if err := unlessGone(got.Err); err != nil {
				return err
			}
			if spec, _ := task.ParseSpec(got.Bytes); spec.Finally {
				result.Finally.Add(some[i])
			} else {
				others.Add(some[i])
			}
		}
	}
	if len(others) > 0 {
		result.Unfinished = others
	}
	return nil
}

// alertEarly submits the failure hook of a workflow that cannot end because a step is held. One transaction
// creates the hook and records the failed steps, so each failure is reported once.
func (j jobRunner) alertEarly(ctx context.Context, id task.ID, spec task.Spec, m workflow.Manifest, finished []workflow.FinishedStep) error {
	alert, stat, err := readAlert(ctx, j.s, id)
	if err != nil {
		return err
	}
	var failed []workflow.FinishedStep
	reported := alert.Reported()
	for _, s := range finished {
		if !s.Status.IsFailure() || !m.Owns(s.ID) || reported.Owns(s.ID) {
			continue
		}
		retry, err := j.readDetails(ctx, &s, make(map[task.ID]bool))
		if err != nil {
			return err
		}
		if retry == "" && s.Status != task.StatusDone {
			failed = append(failed, s)
		}
	}
	if len(failed) == 0 {
		return nil
	}
	alert = alert.Add(failed)
	hook := spec.Hook(id, task.StatusFailed, 1, alert.Attempt)
	if hook == nil {
		return nil
	}
	record := createOp(workflow.AlertPath(id), alert.Encode())
	if stat.Czxid != 0 {
		record = coordinator.SetOp(workflow.AlertPath(id), alert.Encode(), stat.Version)
	}
	return j.term.Write(ctx, record, coordinator.CreateOp(task.PathPrefix, hook, coordinator.Sequential))
}

// readAlert returns the zero values if the workflow has had no early alert.
func readAlert(ctx context.Context, s *coordinator.Session, id task.ID) (workflow.Alert, coordinator.Stat, error) {
	data, stat, err := s.Get(ctx, workflow.AlertPath(id))
	if errors.Is(err, coordinator.ErrNoNode) {
		return workflow.Alert{}, coordinator.Stat{}, nil
	}
	return workflow.ParseAlert(data), stat, err
}

// wasReported reports whether an early alert has covered the failure with which a workflow ends.
func wasReported(ctx context.Context, s *coordinator.Session, id task.ID, last task.Attempt) (bool, error) {
	step := workflow.BlamedStep(last)
	if step == "" {
		return false, nil
	}
	alert, _, err := readAlert(ctx, s, id)
	return alert.Reported().Owns(step), unlessGone(err)
}
