package slurmcmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/slurm"
	"github.com/mwqueue/mw/internal/sys/async"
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

// maxExplained is the number of jobs whose explanation is read for one purpose. Each takes several requests.
const maxExplained = 300

// addExpectedStarts reads the predicted start times of the oldest pending jobs.
func (r *jobReader) addExpectedStarts(jobs []slurm.Job) error {
	var pending []*slurm.Job
	for i, j := range jobs {
		if j.State == slurm.Pending && j.Task.State == submit.StateWaiting && len(j.Blockers) == 0 {
			pending = append(pending, &jobs[i])
		}
	}
	slices.SortStableFunc(pending, func(j, k *slurm.Job) int { return task.CompareIDs(j.Task.ID, k.Task.ID) })
	pending = pending[:min(len(pending), maxExplained)]
	return async.Each(r.ctx, readsInFlight, pending, func(ctx context.Context, j *slurm.Job) error {
		e, err := r.q.Explain(ctx, j.Task.ID)
		if j.ExpectedStart = e.ExpectedStart; errors.Is(err, submit.ErrNoTask) {
			return nil
		}
		return err
	})
}

// addCauses reads the scheduler's reasons for the pending jobs. Jobs with the same requirements wait for the same
// reason, so it asks only about the oldest of them.
func (r *jobReader) addCauses(jobs []slurm.Job) error {
	now := time.Now()
	alike := make(map[string][]*slurm.Job)
	for i, j := range jobs {
		if j.NeedsCauses(now) {
			key := requirementsOf(j.Task)
			alike[key] = append(alike[key], &jobs[i])
		}
	}
	byAge := func(j, k *slurm.Job) int { return task.CompareIDs(j.Task.ID, k.Task.ID) }
	groups := slices.Collect(maps.Values(alike))
	for _, group := range groups {
		slices.SortFunc(group, byAge)
	}
	slices.SortFunc(groups, func(a, b []*slurm.Job) int { return byAge(a[0], b[0]) })
	return async.Each(r.ctx, readsInFlight, groups[:min(len(groups), maxExplained)], func(ctx context.Context, group []*slurm.Job) error {
		e, err := r.q.Explain(ctx, group[0].Task.ID)
		if errors.Is(err, submit.ErrNoTask) {
			return nil
		}
		for _, j := range group {
			j.Causes = e.Causes
		}
		return err
	})
}

// requirementsOf returns a text that is equal for tasks that the scheduler treats alike.
func requirementsOf(t *ops.Task) string {
	s := &t.Spec
	if s.Array != nil || s.OrderKey != "" || s.Singleton || t.State != submit.StateWaiting {
		return string(t.ID)
	}
	return fmt.Sprintf("%q %q %v %d %v %q", t.Owner, s.QueueName(), s.Demand(), s.Nodes, s.Timeout, s.Requires)
}
