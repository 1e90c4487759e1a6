package slurmcmd

import (
	"slices"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/slurm"
)

// earlierRows returns one row for each attempt after which a task was requeued.
func (r *jobReader) earlierRows(t *target) (rows []slurm.Job, err error) {
	j, last := slurm.NewJob(&t.Task), t.Attempts
	if j.State.Ended() {
		last--
	}
	if last < 1 {
		return nil, nil
	}
	d, err := r.q.Describe(r.ctx, t.ID, ops.Lookups{})
	for _, a := range d.Earlier {
		rows = append(rows, j.Earlier(a))
	}
	for _, run := range d.Runs {
		if run.Exit != nil {
			run.Attempt.Exit = *run.Exit
		}
		if run.Number <= last {
			rows = append(rows, j.Earlier(run.Attempt))
		}
	}
	return rows, err
}

// addNodeSlots gives running exclusive jobs the slots of their workers, if all of those are registered.
func (r *jobReader) addNodeSlots(jobs []slurm.Job) error {
	for i, j := range jobs {
		if !j.Task.Spec.Exclusive || j.State.Ended() || j.Node == "" {
			continue
		}
		workers, err := r.workers()
		if err != nil {
			return err
		}
		for _, name := range append([]string{j.Node}, j.OtherNodes...) {
			at := slices.IndexFunc(workers, func(w ops.Worker) bool { return w.Name == name && w.Slots > 0 })
			if at < 0 {
				jobs[i].NodeSlots = 0
				break
			}
			jobs[i].NodeSlots += workers[at].Slots
		}
	}
	return nil
}
