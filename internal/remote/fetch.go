package remote

import (
	"cmp"
	"context"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/attempts"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

const (
	maxWait       = 50 * time.Second // below the default timeout of common proxies
	maxFetchBytes = 8 << 20          // the payloads, variables and secrets in one response

	// surplusWait is how long a busy worker keeps assignments that it has no room for.
	surplusWait = time.Second
)

// Fetch records the request's reports, and then waits until there is a job to start or to stop.
func (w *Worker) Fetch(ctx context.Context, in api.Fetch) (out api.Fetched, err error) {
	out = api.Fetched{Jobs: []api.Job{}, Stop: []api.JobStop{}}
	if in.Max < 0 || time.Duration(in.Wait) > maxWait || len(in.Held) > 2*maxSlots {
		return out, invalidf("max must not be negative, wait can be at most %v, and held can list at most %d jobs", maxWait, 2*maxSlots)
	}
	held, stopping := make([]jobID, len(in.Held)), make(map[string]bool)
	for i, text := range in.Held {
		if held[i], err = parseJobID(text); err != nil {
			return out, err
		}
	}
	for _, text := range in.Stopping {
		stopping[text] = true
	}
	if out.Reported, err = w.Report(ctx, in.Reports); err != nil {
		return out, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var changes <-chan coordinator.Children
	var overdue <-chan time.Time
	for timeout, isOverdue := time.After(time.Duration(in.Wait)), false; ; {
		jobs, err := w.listJobs(ctx)
		if err != nil {
			return out, err
		}
		var fresh []*job
		fresh, out.Stop = compare(jobs, held, stopping)
		surplus, err := w.deliver(ctx, fresh, len(held), in.Max, &out)
		if err != nil || len(out.Jobs)+len(out.Stop) > 0 || in.Wait == 0 {
			return out, err
		}
		if isOverdue {
			if _, err := w.commit(ctx, handBack(surplus)); err != nil {
				return out, err
			}
			isOverdue, overdue = false, nil
		} else if len(surplus) > 0 && overdue == nil {
			overdue = time.After(surplusWait)
		}
		if changes == nil {
			changes = w.s.FollowChildren(ctx, task.AssignmentsPath(w.instance))
		}
		select {
		case _, ok := <-changes:
			if !ok {
				return out, cmp.Or(context.Cause(ctx), coordinator.ErrSessionLost)
			}
		case <-overdue:
			isOverdue = true
		case <-timeout:
			return out, nil
		}
	}
}

// compare returns the assignments that the worker does not hold, and the held jobs that it must stop.
func compare(jobs []*job, held []jobID, stopping map[string]bool) (fresh []*job, stop []api.JobStop) {
	byTask, isHeld := make(map[task.ID]*job, len(jobs)), make(map[*job]bool, len(held))
	for _, j := range jobs {
		byTask[j.task] = j
	}
	stop = []api.JobStop{}
	for _, id := range held {
		reason := "revoked"
		if j := byTask[id.task]; j != nil && j.matches(id) {
			if isHeld[j] = true; !j.mustStop() {
				continue
			}
			reason = "cancelled"
		}
		if text := id.String(); !stopping[text] {
			stop = append(stop, api.JobStop{ID: text, Reason: reason})
		}
	}
	for _, j := range jobs {
		if _, isTask := j.task.Seq(); (isTask || j.element != nil) && !isHeld[j] {
			fresh = append(fresh, j)
		}
	}
	return fresh, stop
}

// deliver adds jobs to the response. It finishes the jobs that must not run, and returns the jobs
// for which the worker has no room.
func (w *Worker) deliver(ctx context.Context, fresh []*job, held, limit int, out *api.Fetched) (surplus []*job, err error) {
	var finished []*report
	size, isolated := 0, false
	for _, j := range fresh {
		if j.mustStop() {
			finished = append(finished, &report{job: j})
			continue
		}
		if len(out.Jobs) >= limit || size >= maxFetchBytes || isolated {
			surplus = append(surplus, j)
			continue
		}
		resultBytes, err := w.loadInputs(ctx, j)
		if err != nil {
			return nil, err
		}
		now := j.stat.Ctime // the latest known server time
		if w.renewed.After(now) {
			now = w.renewed
		}
		expired := !j.expires.IsZero() && !j.expires.After(now)
		if expired || j.fault != nil {
			record := task.Attempt{Outcome: task.OutcomeExpired}
			if !expired {
				record = task.Attempt{Outcome: task.OutcomeFailed, Exit: exitCannotRun, Error: j.fault.Error(), Permanent: true}
			}
			r, err := w.conclude(ctx, j, record, 0)
			if err != nil {
				return nil, err
			}
			finished, j.after = append(finished, r), nil
			continue
		}
		if j.assigned.Marked() || j.spec.AtMostOnce || j.spec.Timeout > 0 {
			// The job counts as started from now on, so it must not wait for a slot.
			if busy := held + len(out.Jobs); busy >= w.registration.Slots || j.assigned.Suspect() && busy > 0 {
				surplus, j.after = append(surplus, j), nil
				continue
			}
			if err := w.markStarted(ctx, j); coordinator.IsOutdated(err) {
				continue
			} else if err != nil {
				return nil, err
			}
			isolated = j.assigned.Suspect()
		}
		size += j.size() + resultBytes
		out.Jobs = append(out.Jobs, w.describe(j, now))
	}
	_, err = w.commit(ctx, finished)
	return surplus, err
}

// loadInputs loads a job with its value and the results of its dependencies. It returns the results' size.
func (w *Worker) loadInputs(ctx context.Context, j *job) (size int, err error) {
	if err = w.load(ctx, j); err == nil && j.fault == nil && j.element != nil {
		err = w.loadValue(ctx, j)
	}
	if err != nil || j.fault != nil {
		return 0, err
	}
	return w.loadResults(ctx, j)
}

// markStarted writes the start time that the master needs if the worker dies; see [task.Assignment].
func (w *Worker) markStarted(ctx context.Context, j *job) error {
	j.assigned.Started, j.assigned.Alone = time.Now().UnixMilli(), j.assigned.Suspect()
	data := j.assigned.Encode()
	if e := j.element; e != nil {
		e.owed.Begun = e.position + 1
		data = array.Assignment{Assignment: j.assigned, Owed: e.owed}.Encode()
	}
	_, err := w.s.Commit(ctx,
		coordinator.CheckOp(task.WorkerPath(w.instance), coordinator.AnyVersion),
		coordinator.SetOp(w.path(j), data, j.stat.Version))
	return err
}

func (w *Worker) describe(j *job, now time.Time) api.Job {
	s := &j.spec
	out := api.Job{
		ID: j.String(), Task: j.id(), After: j.after, Attempt: j.attempt, Fence: j.fence, IdempotencyKey: attempts.IdempotencyKey(attempts.TreeID(w.tasks), j.runID(), s.Key),
		Handler: s.Handler, Payload: s.Payload, Name: s.Name, Queue: s.QueueName(), Owner: s.Owner, Env: s.Env, Secrets: j.secrets,
		ScheduledAt: s.ScheduledAt, Timeout: time.Duration(s.Timeout).Seconds(),
	}
	if j.element != nil {
		out.Index = new(s.Array.Number(j.element.position))
	}
	if !j.expires.IsZero() {
		out.ExpiresIn = j.expires.Sub(now).Seconds()
	}
	return out
}
