package remote

import (
	"cmp"
	"context"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/task"
)

// defaultGrace is how long a worker may take to report a timeout, unless the spec sets a grace period.
const defaultGrace = 10 * time.Second

// enforceTimeouts applies enforceTimeout to the jobs that started on delivery, which is the last write to their
// assignments. The now parameter is in server time. It leaves a worker alone that enforces its own timeouts.
func (w *Worker) enforceTimeouts(ctx context.Context, now time.Time) error {
	if w.lease.EnforcesTimeouts {
		return nil
	}
	jobs, err := w.listJobs(ctx)
	if err != nil {
		return err
	}
	for _, j := range jobs {
		if j = j.started(); j == nil || w.isParked(j) { // A parked job has finished, and only its report is late.
			continue
		}
		if err := w.load(ctx, j); err != nil {
			return err
		}
		if err := w.enforceTimeout(ctx, j, now.Sub(j.stat.Mtime)); err != nil {
			return err
		}
		j.spec = task.Spec{} // Keep only one payload in memory.
	}
	return nil
}

// enforceOverdue applies enforceTimeout to the jobs whose run times the worker has sent.
func (w *Worker) enforceOverdue(ctx context.Context, overdue []api.OverdueJob) error {
	for _, o := range overdue[:min(len(overdue), maxProgress)] {
		jobs, err := w.findJobs(ctx, []string{o.ID})
		if err == nil && jobs[0] != nil {
			err = w.enforceTimeout(ctx, jobs[0], time.Duration(o.Took))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// enforceTimeout records a timeout if the worker has failed to stop a loaded job within the grace period.
func (w *Worker) enforceTimeout(ctx context.Context, j *job, took time.Duration) error {
	limit := time.Duration(j.spec.Timeout)
	if limit <= 0 || took-limit <= cmp.Or(time.Duration(j.spec.Grace), defaultGrace) {
		return nil
	}
	record := task.Attempt{Outcome: task.OutcomeTimedOut, Error: "the remote worker did not stop the job at its timeout"}
	r, err := w.conclude(ctx, j, record, &api.JobReport{Took: api.Duration(took), NewChildren: true})
	if err == nil {
		_, err = w.commit(ctx, []*report{r})
	}
	return err
}
