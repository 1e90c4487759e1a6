package queuemodel

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// succeeds reports whether "mw wait --with-retries" exits with 0 immediately.
func (w *world) succeeds(ids []task.ID) bool {
	ctx, cancel := context.WithTimeout(w.ctx, 10*time.Millisecond)
	defer cancel()
	for _, id := range ids {
		r, err := w.queue.WaitWithRetries(ctx, ops.Ref{ID: id})
		if errors.Is(err, context.DeadlineExceeded) || !w.accepted(err) || r.ExitCode() != 0 {
			return false
		}
	}
	return len(ids) > 0
}

// listed returns the runs of a job that "mw ps" does not show as retried.
func (w *world) listed(j *job) (runs []ops.Task) {
	for t, err := range w.queue.All(w.ctx, submit.Query{Name: j.name}) {
		if must(t, err).Group != ops.GroupRetried {
			runs = append(runs, t)
		}
	}
	return runs
}

// waits returns whether each way of waiting for a job succeeds.
func (w *world) waits(j *job) map[string]bool {
	var named []task.ID
	for _, t := range w.listed(j) {
		named = append(named, t.ID)
	}
	results := map[string]bool{"wait --name": w.succeeds(named), "wait --with-retries": w.succeeds(j.runs[:1])}
	if j.spec.Key != "" {
		id, err := w.queue.TaskWithKey(w.ctx, j.spec.Key)
		results["wait key="] = w.accepted(err) && w.succeeds([]task.ID{id})
	}
	return results
}

// checkWaits checks that no way of waiting reports success too early.
func (w *world) checkWaits(j *job) {
	w.mu.Lock()
	complete := len(j.missing()) == 0
	w.mu.Unlock()
	if complete {
		return
	}
	for how, ok := range w.waits(j) {
		if ok {
			w.requireSuccess(j, how+" has succeeded")
		}
	}
}

// drain advances time until all tasks have finished.
func (w *world) drain() {
	unfinished := submit.Query{States: []string{submit.StateWaiting, submit.StateAssigned, submit.StateCancelling}}
	for waited := time.Second; ; waited *= 2 {
		advance(waited)
		ids := must(w.queue.Matching(w.ctx, unfinished))
		if len(ids) == 0 {
			return
		}
		if waited > time.Hour {
			w.violation("tasks never finish: %v", ids)
			w.t.FailNow()
		}
	}
}

// checkRecovery checks the opposite direction, which a queue that always reports failure would not
// pass. After all elements are repaired, one bulk retry in random order must complete every job whose
// records have not expired. Waits, hooks and new dependents must then see that success.
func (w *world) checkRecovery() {
	w.logf("recover")
	w.drain()
	advance(time.Minute) // after this, the master does not trim the history for almost an hour
	var intact []*job
	var unsuccessful []task.ID
	for _, j := range w.jobs {
		w.checkWaits(j)
		w.mu.Lock()
		clear(j.broken)
		w.mu.Unlock()
		lacksNeed := slices.ContainsFunc(j.needs, func(needed *job) bool { return !slices.Contains(intact, needed) })
		if lacksNeed || j.resubmitted || !w.isIntact(j) {
			continue
		}
		intact = append(intact, j)
		for _, t := range w.listed(j) {
			if t.Group != ops.GroupDone {
				unsuccessful = append(unsuccessful, t.ID)
			}
		}
	}
	w.rand.Shuffle(len(unsuccessful), func(a, b int) { unsuccessful[a], unsuccessful[b] = unsuccessful[b], unsuccessful[a] })
	refused := w.retry(ops.Targets{IDs: unsuccessful, Matched: true}, nil)
	if i := slices.IndexFunc(refused, func(err error) bool { return errors.Is(err, ops.ErrWouldSkip) }); i >= 0 {
		w.violation("a bulk retry refuses a dependent of its own targets: %v", refused[i])
	}
	var dependents []*job
	for _, j := range intact {
		d := w.newJob(1)
		w.depend(d, j)
		w.submitJob(d)
		dependents = append(dependents, d)
	}
	w.drain()
	for _, j := range slices.Concat(intact, dependents) {
		w.requireSuccess(j, "the bulk retry has finished")
		for how, ok := range w.waits(j) {
			if !ok && (how != "wait key=" || !j.spec.Unique) { // a unique key ends with its task
				w.violation("%s fails after a successful retry: %s", how, j.name)
			}
		}
		if j.hooks == 0 {
			w.violation("a success hook has not run: %s", j.name)
		}
	}
}

// isIntact reports whether the queue still has all records of a job.
func (w *world) isIntact(j *job) bool {
	return !slices.ContainsFunc(j.runs, func(id task.ID) bool {
		_, err := w.queue.Select(w.ctx, id)
		return !w.exists(id) || j.spec.Array != nil && err != nil
	})
}
