package queuemodel

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// operations lists what a step can do. Each operation receives a random job. It must add any task
// that it creates to the runs of a job, and must log what it does.
var operations = []struct {
	weight int
	apply  func(*world, *job)
}{
	{2, (*world).submitTask},
	{2, (*world).submitArray},
	{2, (*world).repair},
	{1, (*world).cancelRun},
	{1, (*world).cancelElement},
	{2, (*world).retryRuns},
	{6, (*world).retryElements},
	{2, (*world).retryByName},
	{2, (*world).resume},
	{1, (*world).resubmit},
	{2, (*world).pause},
	{1, (*world).failOver},
	{1, (*world).expire},
	{1, func(w *world, _ *job) { w.connect() }},
}

// step applies a random operation, and may then let time pass and check the job that it concerned.
func (w *world) step() {
	if len(w.jobs) == 0 {
		w.submitArray(nil)
	}
	var choices []func(*world, *job)
	for _, op := range operations {
		choices = append(choices, slices.Repeat([]func(*world, *job){op.apply}, op.weight)...)
	}
	j := w.recentJob()
	pick(w, choices)(w, j)
	if w.oneIn(2) {
		advance(pick(w, []time.Duration{1200 * time.Millisecond, 2500 * time.Millisecond, 8 * time.Second}))
		w.checkWaits(j)
	}
}

func pick[T any](w *world, from []T) T { return from[w.rand.IntN(len(from))] }

// oneIn returns true with a probability of 1/n.
func (w *world) oneIn(n int) bool { return w.rand.IntN(n) == 0 }

// recentJob prefers the newest jobs, so that several operations meet in one job.
func (w *world) recentJob() *job {
	if w.oneIn(4) {
		return pick(w, w.jobs)
	}
	return pick(w, w.jobs[max(0, len(w.jobs)-2):])
}

// refusals lists the errors with which the queue may reject a valid operation.
var refusals = []error{
	submit.ErrNoTask, submit.ErrNotEnded, submit.ErrSucceeded, submit.ErrNotAgain, submit.ErrFinal, submit.ErrKeyUsed, ops.ErrNoElements,
}

// accepted reports whether an operation took effect. An unexpected error is a violation.
func (w *world) accepted(err error) bool {
	if err == nil {
		return true
	}
	w.logf("  refused: %v", err)
	_, retried := errors.AsType[*ops.RetriedError](err)
	_, invalid := errors.AsType[ops.InvalidError](err)
	if !retried && !invalid && !slices.ContainsFunc(refusals, func(e error) bool { return errors.Is(err, e) }) {
		w.violation("unexpected error: %v", err)
	}
	return false
}

// newJob returns a job without broken elements, options or runs.
func (w *world) newJob(elements int) *job {
	w.mu.Lock()
	defer w.mu.Unlock()
	name := fmt.Sprint("job", len(w.jobs))
	payload := json.RawMessage(strconv.Quote(name))
	return &job{
		name: name, broken: make([]bool, elements), succeeded: make([]bool, elements), running: make(map[task.ID]int),
		spec: task.Spec{Name: name, Handler: "work", Payload: payload, OnSuccess: &task.Spec{Handler: "hook", Payload: payload}},
	}
}

func (w *world) submitTask(after *job) { w.submitJob(w.randomize(w.newJob(1), after)) }

func (w *world) submitArray(after *job) {
	j := w.newJob(2 + w.rand.IntN(5))
	j.spec.Array = &task.Array{Count: len(j.broken), Together: pick(w, []int{0, 0, 1, 2}), MaxFails: pick(w, []int{0, 0, 1, 2})}
	w.submitJob(w.randomize(j, after))
}

// randomize breaks some elements of a job, and may give it a key and a dependency on another job.
func (w *world) randomize(j, after *job) *job {
	for i := range j.broken {
		j.broken[i] = w.oneIn(2)
	}
	if !w.oneIn(3) {
		j.spec.Key, j.spec.Unique = j.name, w.oneIn(3)
	}
	if after != nil && !w.oneIn(3) {
		w.depend(j, after)
	}
	return j
}

// depend makes j depend on the success of another job, which it refers to by ID or key.
func (w *world) depend(j, on *job) {
	forms := []ops.Dependency{{After: task.After{Task: on.runs[0]}}}
	if on.spec.Key != "" {
		forms = append(forms, ops.Dependency{Key: on.spec.Key})
	}
	form := pick(w, forms)
	w.logf("depend on %s with %+v", on.name, form)
	if after, err := w.queue.ResolveDependencies(w.ctx, []ops.Dependency{form}); w.accepted(err) {
		j.spec.After, j.needs = append(j.spec.After, after...), append(j.needs, on)
	}
}

// submitJob adds a job to the model and submits its first run.
func (w *world) submitJob(j *job) {
	w.mu.Lock()
	w.jobs = append(w.jobs, j)
	w.mu.Unlock()
	j.runs = []task.ID{must(w.submitSpec(j.spec)).ID}
	w.logf("submit %s as %s: broken %v, %s", j.name, j.runs[0].Short(), j.broken, j.spec.Encode())
}

func (w *world) submitSpec(spec task.Spec) (ops.Ref, error) {
	if spec.Array == nil {
		return w.queue.Submit(w.ctx, spec)
	}
	s, err := w.queue.SubmitArray(w.ctx, spec, submit.Elements{})
	return s.Ref, err
}

// resubmit repeats the submit of a job that has a key. If the key is free, the job gets another first run.
func (w *world) resubmit(j *job) {
	if j.spec.Key == "" || !j.spec.Unique && !w.exists(j.runs[0]) || j.spec.Unique && j.spec.Array != nil && j.spec.Array.Together > 0 {
		return // a new array would have its own concurrency limit
	}
	w.logf("submit %s again", j.name)
	ref, err := w.submitSpec(j.spec)
	if !w.accepted(err) {
		return
	}
	if !ref.Joined {
		w.addRun(j, ref.ID)
		j.resubmitted = true
	} else if w.succeeds([]task.ID{ref.ID}) {
		w.requireSuccess(j, "a repeated submit has succeeded")
	}
}

// repair makes one element or all elements of a job succeed from now on.
func (w *world) repair(j *job) {
	one, all := w.rand.IntN(len(j.broken)), w.oneIn(2)
	w.mu.Lock()
	if j.broken[one] = false; all {
		clear(j.broken)
	}
	w.mu.Unlock()
	w.logf("repair %s: broken %v", j.name, j.broken)
}

func (w *world) cancelRun(j *job) {
	run := pick(w, j.runs)
	w.logf("cancel %s", run.Short())
	w.accepted(ops.ControlOne(w.ctx, w.queue, ops.Cancel, run))
}

func (w *world) cancelElement(j *job) {
	if s, ok := w.selectElements(j, "cancel", w.oneElement(j)); ok {
		w.accepted(w.queue.CancelElements(w.ctx, s, func(_ string, err error) error { return err }))
	}
}

func (w *world) oneElement(j *job) array.Selection {
	n := w.rand.IntN(len(j.broken))
	return array.Selection{First: n, Last: n}
}

// selectElements selects elements from a random run of an array.
func (w *world) selectElements(j *job, verb string, which ...array.Selection) (ops.Selection, bool) {
	if j.spec.Array == nil {
		return ops.Selection{}, false
	}
	run := pick(w, j.runs)
	w.logf("%s %+v of %s", verb, which, run.Short())
	s, err := w.queue.Select(w.ctx, run, which...)
	return s, w.accepted(err)
}

func (w *world) retryElements(j *job) {
	if w.oneIn(2) {
		w.repair(j)
	}
	failed, cancelled := array.Selection{State: "failed"}, array.Selection{State: "cancelled"}
	choices := [][]array.Selection{{failed, cancelled}, {failed}, {cancelled}, {w.oneElement(j)}}
	for _, which := range choices[w.rand.IntN(len(choices)):] { // use the first selection that matches
		if s, ok := w.selectElements(j, "retry", which...); ok {
			if ref, err := w.queue.RetryElements(w.ctx, s, retries.PlanRequest{}); w.accepted(err) {
				w.addRun(j, ref.ID)
				w.addRunsAfter(ref.ID)
			}
			return
		}
	}
}

// addRunsAfter records the runs that follow the given task. A retry of elements does not return those of its dependents.
func (w *world) addRunsAfter(id task.ID) {
	for _, j := range w.jobs {
		for _, run := range must(w.queue.Matching(w.ctx, submit.Query{Name: j.name})) {
			if task.CompareIDs(run, id) > 0 && !slices.Contains(j.runs, run) {
				w.addRun(j, run)
			}
		}
	}
}

// retryRuns is "mw retry ID ID". It may also create runs of the dependents.
func (w *world) retryRuns(j *job) {
	ids := []task.ID{pick(w, j.runs)}
	if other := w.recentJob(); other != j {
		ids = append(ids, pick(w, other.runs))
	}
	w.retry(ops.Targets{IDs: ids}, nil)
}

// retryByName is "mw retry --name N". It must not rerun the elements that the retried run has completed.
func (w *world) retryByName(j *job) {
	ids := must(w.queue.Matching(w.ctx, submit.Query{Name: j.name, States: []string{"failed", "skipped"}}))
	w.retry(ops.Targets{IDs: ids, Matched: true}, func(of, as task.ID) {
		done, err := w.queue.Select(w.ctx, of, array.Selection{State: "done"})
		if err != nil || len(ids) > 1 { // the run has no such elements, or another run may need them
			return
		}
		again := must(w.queue.Select(w.ctx, as)).Ranges
		if ops.Count(ops.MergeRanges(slices.Concat(done.Ranges, again))) < ops.Count(done.Ranges)+ops.Count(again) {
			w.violation("a retry by filter repeats completed elements: %s has completed %v, and %s runs %v", of, done.Ranges, as, again)
		}
	})
}

// resume is "mw resume ID". It may also create runs of the job's dependents.
func (w *world) resume(j *job) {
	run := pick(w, j.runs)
	w.logf("resume %s", run.Short())
	reruns, err := ops.RepairTask(w.ctx, w.queue, run, retries.PlanRequest{})
	for _, r := range reruns {
		w.addRun(w.jobWithRun(r.Of), r.As.ID)
	}
	if errors.Is(err, submit.ErrSucceeded) {
		w.requireSuccess(j, "there is nothing to resume")
	} else {
		w.accepted(err)
	}
}

// retry retries tasks, and passes each new run to the check function, which may be nil. It returns the
// errors of the tasks that were refused.
func (w *world) retry(targets ops.Targets, check func(of, as task.ID)) (refused []error) {
	w.logf("retry %+v", targets)
	w.accepted(w.queue.Repair(w.ctx, targets.IDs, retries.PlanRequest{Retry: true, Matched: targets.Matched}, func(r ops.Rerun, err error) {
		of, as := r.Of, r.As
		if errors.Is(err, submit.ErrSucceeded) {
			w.requireSuccess(w.jobWithRun(of), "there is nothing to retry")
			return
		}
		if !w.accepted(err) {
			refused = append(refused, err)
			return
		}
		w.addRun(w.jobWithRun(of), as.ID)
		if check != nil {
			check(of, as.ID)
		}
	}))
	return refused
}

func (w *world) jobWithRun(id task.ID) *job {
	return w.jobs[slices.IndexFunc(w.jobs, func(j *job) bool { return slices.Contains(j.runs, id) })]
}

func (w *world) addRun(j *job, id task.ID) {
	j.runs = append(j.runs, id)
	w.logf("  %s has the new run %s", j.name, id.Short())
}

// pause lets some elements finish, or lets finished tasks move to the history.
func (w *world) pause(*job) {
	advance(pick(w, []time.Duration{300 * time.Millisecond, 1100 * time.Millisecond, 2 * time.Second, 8 * time.Second, 2 * retention}))
}

// failOver replaces the master. A user may retry tasks while there is no master.
func (w *world) failOver(j *job) {
	w.logf("stop the master")
	w.stopMaster()
	advance(pick(w, []time.Duration{0, 2 * time.Second}))
	if w.oneIn(2) {
		w.retryByName(j)
	}
	w.logf("start a master")
	w.startMaster()
	advance(0)
}

// expire lets older tasks leave the history. A new master trims the history after a minute.
func (w *world) expire(j *job) {
	advance(pick(w, []time.Duration{0, historyAge - 80*time.Second, historyAge - 65*time.Second}))
	w.failOver(j)
	advance(61 * time.Second)
}

func (w *world) exists(id task.ID) bool {
	return len(must(w.queue.Lookup(w.ctx, []task.ID{id}))) > 0
}
