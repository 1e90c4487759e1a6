package board

import (
	"maps"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// A managedTable tracks the tasks that no worker runs: workflows, fan-outs that are not arrays yet, and
// steps whose condition has not been evaluated or whose delay has not started.
//
// A managed task waits for its start time, hold and dependencies like any other task. Instead of
// joining a ready queue, it then gets a [Job]. A workflow gets another job when its steps have
// finished. Jobs read all their input from ZooKeeper, so a new master simply starts them again.
type managedTable struct {
	byUnit  map[Unit]*managedTask
	waiters map[Unit][]Unit // maps each unfinished step to the workflows that wait for it

	// failing holds the workflows that have a failure hook and a failed step that may not have been reported.
	failing        map[Unit]bool
	nextStallCheck time.Time

	due      []Unit // tasks that need a job; entries may be stale
	endings  []Move
	inFlight int
	lastJob  uint32
}

type managedTask struct {
	job     uint32 // ID of the latest job in this term
	isDue   bool
	started bool          // the workflow's steps may start
	pending map[Unit]bool // the steps that the workflow is waiting for

	hasAlert  bool // the workflow has a failure hook
	isStalled bool // the next job must report the failed steps

	stop task.Status // the status with which the workflow must end early, or ""
}

// A Job asks the caller to advance a workflow or a fan-out. The caller must pass the result to
// [Board.JobEnded].
type Job struct {
	Unit Unit
	Stop task.Status // set if the workflow was cancelled or has expired; the job must not create steps

	Started bool      // this master has started the workflow's steps
	Held    bool      // the workflow is held and may not have started; the job must not create steps
	Stalled bool      // a step is waiting for its release, so the job must report the failed steps now
	Now     time.Time // on ZooKeeper's clock

	id uint32
}

// A JobResult is the result of a [Job]. If no field is set, the task has changed and is read again.
type JobResult struct {
	Err error

	// Incomplete is true if a client is still creating the workflow's steps, or if the workflow waits for another
	// schedule. The caller must call
	// [Board.RepeatJob] when that may have changed.
	Incomplete bool

	// Unfinished holds the tasks that the workflow must wait for. Steps holds the workflow's own steps.
	Unfinished, Steps records.TaskSet

	// Finally holds the steps that must run although the workflow stops. They are in Unfinished only if no other
	// step is.
	Finally records.TaskSet

	// HasBegun is true if one of the workflow's own steps has run, and HasFailure is true if one has failed.
	// HasAlert is true if the workflow has a failure hook.
	HasBegun, HasFailure, HasAlert bool

	// Deadline is the time on ZooKeeper's clock at which the workflow times out. It is optional.
	Deadline time.Time

	// Status and Attempt are set if the task must end.
	Status  task.Status
	Attempt *task.Attempt
}

// maxJobs is the maximum number of jobs in flight.
const maxJobs = 16

func (t *managedTable) get(u Unit) *managedTask {
	if t.byUnit == nil {
		t.byUnit, t.waiters, t.failing = make(map[Unit]*managedTask), make(map[Unit][]Unit), make(map[Unit]bool)
	}
	if t.byUnit[u] == nil {
		t.byUnit[u] = &managedTask{}
	}
	return t.byUnit[u]
}

// reset discards the state of a term. A workflow that has started stays started.
func (t *managedTable) reset() {
	t.due, t.endings, t.inFlight = nil, nil, 0
	clear(t.waiters)
	clear(t.failing)
	for _, m := range t.byUnit {
		*m = managedTask{started: m.started}
	}
}

// enqueueManaged requests a job for a managed task, unless the task is held or blocked. Nothing delays
// a workflow that must stop. A hold does not delay a condition, so that an unneeded step awaits no approval.
// A workflow that was held after its submit may have started, so it needs jobs in order to end.
func (b *Board) enqueueManaged(u Unit, r *record, isBlocked bool) {
	m, h := b.managed.get(u), b.directives.holds[u]
	isHeld := m.stop == "" && (h.held && !b.classes.of(r).undecided || b.bulk.blocks(u))
	mayHaveStarted := h.held && h.hasZnode && b.classes.of(r).isWorkflow
	if m.isDue = b.leading && (!isHeld || mayHaveStarted) && (m.stop != "" || !isBlocked); m.isDue {
		b.managed.due = append(b.managed.due, u)
	}
	if isHeld {
		b.units.setState(r, held)
	} else {
		b.units.setState(r, awaitingDeps)
	}
}

// idleWorkflow sets the state of a workflow that waits for its steps.
func (b *Board) idleWorkflow(u Unit, r *record, m *managedTask) {
	if m.stop == "" && b.directives.holds[u].held {
		b.units.setState(r, held)
	} else {
		b.units.setState(r, awaitingDeps)
	}
}

// isIdleManaged reports whether a managed task is unfinished and has no job or move in flight.
func isIdleManaged(r *record) bool { return r.state == awaitingDeps || r.state == held }

// Jobs returns the jobs to start.
func (b *Board) Jobs() (jobs []Job) {
	b.findStalled()
	b.resumeRuns()
	t := &b.managed
	for len(t.due) > 0 && t.inFlight < maxJobs {
		u := shift(&t.due)
		m, r := t.byUnit[u], b.units.get(u)
		if m == nil || !m.isDue || !isIdleManaged(r) || b.postponeRun(u, m) {
			continue
		}
		t.lastJob++
		t.inFlight++
		jobs = append(jobs, Job{
			Unit: u, Stop: m.stop, Started: m.started, Held: r.state == held && !m.started, Stalled: m.isStalled && m.stop == "",
			Now: b.clock.serviceNow(), id: t.lastJob,
		})
		m.job, m.isDue, m.isStalled = t.lastJob, false, false
		b.units.setState(r, moving)
	}
	return jobs
}

// stallCheckInterval is how often the steps of failing workflows are searched for a held step.
const stallCheckInterval = 2 * time.Second

// findStalled requests a job for each failing workflow in which a step waits only for its release. Such a
// workflow may not end for days.
func (b *Board) findStalled() {
	t := &b.managed
	if len(t.failing) == 0 || b.clock.waitUntil(t.nextStallCheck) {
		return
	}
	t.nextStallCheck = b.clock.now.Add(stallCheckInterval)
	b.clock.wakeAt(t.nextStallCheck)
	for _, u := range slices.SortedFunc(maps.Keys(t.failing), Unit.compare) {
		if m, r := t.byUnit[u], b.units.get(u); isIdleManaged(r) && b.anyAwaitsRelease(m.pending) {
			delete(t.failing, u)
			m.isStalled = true
			b.enqueue(u, r)
		}
	}
}

// anyAwaitsRelease reports whether one of the steps is held, and has all its dependencies met.
func (b *Board) anyAwaitsRelease(steps map[Unit]bool) bool {
	for u := range steps {
		r, s := b.units.get(u), b.deps.successors[u]
		if r != nil && r.state == held && b.directives.holds[u].held && (s == nil || s.remaining == 0 && s.why == "") {
			return true
		}
	}
	return false
}

// JobEnded reports the result of a job. It ignores a job from an earlier term.
func (b *Board) JobEnded(j Job, result JobResult) {
	u, m, r := j.Unit, b.managed.byUnit[j.Unit], b.units.get(j.Unit)
	if m == nil || m.job != j.id {
		return
	}
	b.managed.inFlight--
	if len(result.Steps) > 0 {
		b.runs.leave(u)
	}
	if m.hasAlert = result.HasAlert; m.hasAlert && result.HasFailure && !j.Stalled {
		b.managed.failing[u] = true
	}
	switch {
	case result.Err != nil:
		b.park(u, r, result.Err.Error())
	case j.Held && m.stop == "" && !b.hasBegun(result):
		b.idleWorkflow(u, r, m)
	case result.Status != "":
		b.managed.endings = append(b.managed.endings, Move{Kind: EndManaged, Unit: u, Attempt: int(r.attempts) + 1, Status: result.Status, Record: result.Attempt})
	case m.stop != j.Stop:
		b.enqueue(u, r)
	case result.Incomplete:
		b.idleWorkflow(u, r, m)
	case m.stop == "" && !result.Deadline.IsZero() && !b.clock.isFuture(result.Deadline):
		m.stop = task.StatusExpired
		b.enqueue(u, r)
	case len(result.Unfinished) > 0:
		b.awaitSteps(u, r, m, result)
	default:
		b.reread(u, r, "")
	}
}

// hasBegun reports whether a step of a workflow has run or is running.
func (b *Board) hasBegun(result JobResult) bool {
	for n := range result.Steps.All() {
		r := b.units.get(targetUnit(n))
		if r != nil && !r.isFinal() && (r.holders > 0 || r.attempts > 0 || r.state == dispatched) {
			return true
		}
	}
	return result.HasBegun
}

// RepeatJob requests another job, unless the task has had one since j.
func (b *Board) RepeatJob(j Job) {
	if m, r := b.managed.byUnit[j.Unit], b.units.get(j.Unit); m != nil && m.job == j.id && r.state == awaitingDeps {
		b.enqueue(j.Unit, r)
	}
}

// awaitSteps starts or cancels a workflow's steps, and makes the workflow wait for them.
func (b *Board) awaitSteps(u Unit, r *record, m *managedTask, result JobResult) {
	if m.pending == nil {
		m.pending = make(map[Unit]bool)
	}
	for n := range result.Unfinished.All() {
		step := targetUnit(n)
		if b.units.get(step) == nil { // the step has not been listed yet, or has just been deleted
			b.reads.resolve(Question{Unit: step}, b.add(step))
		}
		if b.units.isFinal(step) { // the step has finished since the job read it
			b.noteFailure(u, m, step)
		} else if !m.pending[step] {
			m.pending[step] = true
			b.managed.waiters[step] = append(b.managed.waiters[step], u)
		}
	}
	b.deps.pinSteps(u, result.Steps)
	mustCancel := m.stop != "" && !result.Finally.Has(result.Unfinished[0].First)
	if mustCancel {
		targets := records.TaskSetOf(slices.DeleteFunc(slices.Collect(result.Steps.All()), result.Finally.Has))
		b.addBulk(u, r, &Answer{Spec: task.Spec{Control: task.ControlCancel, Payload: records.BulkPayload(targets)}})
	}
	if m.stop == "" && !result.Deadline.IsZero() {
		b.timers.expireAt(u, result.Deadline)
	}
	b.idleWorkflow(u, r, m)
	if !mustCancel {
		m.started = true
		b.deps.startSteps(u, b.enqueue)
	}
	switch {
	case len(m.pending) > 0:
		r.failures = 0
	case r.failures < maxMoveFailures: // the steps finished while the job was reading them
		r.failures++
		b.enqueue(u, r)
	default:
		b.park(u, r, "the status of a finished step has been deleted")
	}
}

// stopWorkflow cancels a workflow's steps, and then ends the workflow with the given status.
func (b *Board) stopWorkflow(u Unit, r *record, status task.Status) {
	if m := b.managed.get(u); m.stop == "" {
		if m.stop = status; r.isPending() {
			b.enqueue(u, r)
		}
	}
}

// releaseManaged handles a task that has finished or was removed. The task may be managed, and it may
// be the last step that a workflow was waiting for.
func (b *Board) releaseManaged(u Unit) {
	t := &b.managed
	if !u.IsRange() {
		b.deps.remove(pinsOf(u), b.retention.add)
	}
	if t.byUnit[u] != nil {
		delete(t.byUnit, u)
		delete(t.failing, u)
		b.directives.targetStopped(u)
	}
	for _, workflow := range t.waiters[u] {
		if m := t.byUnit[workflow]; m != nil {
			delete(m.pending, u)
			b.noteFailure(workflow, m, u)
			if r := b.units.get(workflow); len(m.pending) == 0 && isIdleManaged(r) {
				b.enqueue(workflow, r)
			}
		}
	}
	delete(t.waiters, u)
}

// noteFailure marks a workflow as failing if it has a failure hook, and if its finished step has failed.
func (b *Board) noteFailure(workflow Unit, m *managedTask, step Unit) {
	if r := b.units.get(step); m.hasAlert && r != nil && r.state == ended && task.Status(r.status.String()).IsFailure() {
		b.managed.failing[workflow] = true
	}
}

// endManaged writes the final states that jobs have determined.
func (p *planner) endManaged() {
	for t := &p.b.managed; p.budget > 0 && len(t.endings) > 0; {
		p.add(shift(&t.endings))
	}
}

// ifStarted is the condition under which a step depends on its workflow. [dependencies.startSteps]
// meets it. If the workflow ends first, the step is skipped.
const ifStarted task.Ending = "started"

// addDependencies records the dependencies in a task's spec.
func (b *Board) addDependencies(u Unit, s *task.Spec) {
	after := b.wholeDependencies(u, s)
	if s.StepOf == "" || s.StepOf != s.HeldWith {
		b.deps.add(u, after)
		return
	}
	after[len(after)-1].If = ifStarted
	b.deps.add(u, after)
	n, _ := s.StepOf.Seq()
	if m := b.managed.byUnit[Unit{Task: n}]; m != nil && m.started {
		b.deps.startSteps(Unit{Task: n}, b.enqueue)
	}
}

// startSteps meets the ifStarted conditions on a workflow, and calls the unblock function for each
// step that has no dependencies left.
func (d *dependencies) startSteps(workflow Unit, unblock func(Unit, *record)) {
	p := d.predecessors[workflow]
	if p == nil {
		return
	}
	p.waiters = slices.DeleteFunc(p.waiters, func(c condition) bool {
		if s := d.successors[c.unit]; c.ends == ifStarted && s != nil && s.why == "" {
			d.conditionMet(c, unblock)
		}
		return c.ends == ifStarted
	})
}

// pinsOf returns the key of the successor that pins a workflow's steps. It is a range, so it cannot
// collide with the workflow's own dependencies.
func pinsOf(workflow Unit) Unit { return allElements(workflow) }

// pinSteps keeps a workflow's steps out of the history until the workflow has ended. It is idempotent.
func (d *dependencies) pinSteps(workflow Unit, steps records.TaskSet) {
	if d.successors[pinsOf(workflow)] != nil {
		return
	}
	s := &successor{}
	d.successors[pinsOf(workflow)] = s
	for n := range steps.All() {
		d.link(s, targetUnit(n))
	}
}
