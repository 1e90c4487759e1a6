package remote

import (
	"cmp"
	"context"
	"time"

	"github.com/mwqueue/mw/task"
)

// defaultGrace is how long a worker may take to report a timeout, unless the spec sets a grace period.
const defaultGrace = 10 * time.Second

// enforceTimeouts records a timeout for each job that the worker has failed to stop. The delivery of
// a job with a timeout is the last write to its assignment. The now parameter is in server time.
func (w *Worker) enforceTimeouts(ctx context.Context, now time.Time) error {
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
		took, limit := now.Sub(j.stat.Mtime), time.Duration(j.spec.Timeout)
		if limit > 0 && took-limit > cmp.Or(time.Duration(j.spec.Grace), defaultGrace) {
			r, err := w.conclude(ctx, j, task.Attempt{Outcome: task.OutcomeTimedOut, Error: "the remote worker did not stop the job at its timeout"}, took)
			if err == nil {
				_, err = w.commit(ctx, []*report{r})
			}
			if err != nil {
				return err
			}
		}
		j.spec = task.Spec{} // Keep only one payload in memory.
	}
	return nil
}
