package slurmcmd

import (
	"context"
	"errors"
	"slices"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/slurm"
	"github.com/mwqueue/mw/internal/sys/gopool"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// addPartitions gives the unfinished jobs the settings of their queues.
func (r *jobReader) addPartitions(jobs []slurm.Job) error {
	if !slices.ContainsFunc(jobs, func(j slurm.Job) bool { return !j.State.Ended() }) {
		return nil
	}
	queues, _, err := r.q.Queues(r.ctx)
	for i, j := range jobs {
		at := slices.IndexFunc(queues, func(q ops.QueueInfo) bool { return q.Name == j.Task.Spec.QueueName() })
		if at >= 0 && !j.State.Ended() {
			jobs[i].Partition = queues[at].Queue
		}
	}
	return err
}

// maxExpectedStarts is the number of jobs whose predicted start is read. Each takes several requests.
const maxExpectedStarts = 300

// addExpectedStarts reads the predicted start times of the oldest pending jobs.
func (r *jobReader) addExpectedStarts(jobs []slurm.Job) error {
	var pending []*slurm.Job
	for i, j := range jobs {
		if j.State == slurm.Pending && j.Task.State == submit.StateWaiting && len(j.Blockers) == 0 {
			pending = append(pending, &jobs[i])
		}
	}
	slices.SortStableFunc(pending, func(j, k *slurm.Job) int { return task.CompareIDs(j.Task.ID, k.Task.ID) })
	pending = pending[:min(len(pending), maxExpectedStarts)]
	return gopool.Each(r.ctx, readsInFlight, pending, func(ctx context.Context, j *slurm.Job) error {
		e, err := r.q.Explain(ctx, j.Task.ID)
		if j.ExpectedStart = e.ExpectedStart; errors.Is(err, submit.ErrNoTask) {
			return nil
		}
		return err
	})
}
