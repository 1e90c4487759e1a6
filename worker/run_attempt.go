package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/dependency"
	"github.com/mwqueue/mw/internal/launch/parent"
	"github.com/mwqueue/mw/internal/launch/step"
	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/mwqueue/mw/worker/internal/gpu"
	"github.com/mwqueue/mw/worker/internal/progress"
	"github.com/mwqueue/mw/worker/internal/turns"
	"github.com/mwqueue/mw/worker/output"
	"github.com/mwqueue/mw/worker/trace"
)

// These errors are the possible causes (see context.Cause) when an attempt's context is cancelled.
// The cause can also be coordinator.ErrSessionLost.
var (
	// ErrTimedOut means that the attempt exceeded the task's timeout.
	ErrTimedOut = errors.New("worker: timed out")

	// ErrExpired means that the task's expiry time has passed.
	ErrExpired = errors.New("worker: the task has expired")

	// ErrStopped means that the worker is shutting down.
	ErrStopped = errors.New("worker: stopped")

	// ErrMoved means that the assignment was revoked, because the task was cancelled or reassigned
	// to another worker. The attempt is recorded only if the task was cancelled.
	ErrMoved = errors.New("worker: the task was cancelled or reassigned to another worker")
)

// maxErrorText is the maximum length of the error message in an attempt record.
const maxErrorText = attempts.MaxErrorText

// attempt is one run of a task by one worker instance.
type attempt struct {
	instance string
	tree     string // identifies the cluster's znode tree; see attempts.TreeID
	lease    uint64 // the number of the guard lease, which is the instance's number
	task     task.ID
	number   int             // starts at 1; see exceedsLimit
	fence    int64           // the zxid that created the assignment
	assigned task.Assignment // the data of the assignment znode
	spec     task.Spec
	fault    error                // the reason why the task cannot be run, if any
	gpus     gpu.Devices          // allocated exclusively to this attempt
	charged  int                  // number of earlier attempts that count against the task's retries
	expires  time.Time            // the task's expiry time; zero if it has none
	moved    *atomic.Bool         // set by the event loop when the task is reassigned rather than cancelled
	session  *coordinator.Session // the instance's session
	readAt   time.Time            // when the assignment was read

	generation    int  // see [task.Attempt].Generation
	keepsChildren bool // see commandKeepsChildren

	started  time.Time
	limit    *timeLimit   // nil without a timeout, and for a Go handler
	sessions *sessionFeed // replaces the session field once the command runs
	adopted  *adoption    // set if the worker's previous program has started the command
	late     *lateResult  // set if the assignment only asks for the result of an earlier run

	assignment *assignment // identifies the attempt and its copies in the parkedTable

	grant // set by Worker.authorize

	tasks    turns.Reader // reads secrets, values and earlier attempts
	afterDir string       // directory with the results of dependencies; empty if there are none
	pooled   pooledInput  // set if afterDir is a scratch directory

	recentSteps *dependency.RecentSteps // the instance's recent steps

	partialInput task.ID // an unsuccessful task or element that has a result in afterDir
	omission     string  // the warning about a result that is missing from afterDir

	early []task.Warning // the master's warnings about the step's condition

	counterparts *counterparts // set for an array with a task.EachElement dependency

	endedOutput string // for a hook, the file with the output of the task that triggered it
	endedText   string // replaces that file if the hook is a Go handler
	endedCause  *dependency.Cause

	results *scratch // directory of the result file; nil for Go handlers, which use Task.SetResult
	result  string   // path of the result file

	scratchDir string // the command's working directory, if the worker has chosen it

	progress       *progress.Attempt // set when the attempt starts
	parent         *parent.Attempt   // set when the attempt starts
	trace          *trace.Attempt    // nil if the task is not traced
	progressSocket string            // path of the command's progress socket; empty if there is none

	// The task was cancelled before its assignment was read; other fields may be unset, and the
	// attempt must not run.
	cancelled bool

	isFunction bool       // lets the event loop test for a Go handler while a command's goroutine changes the spec
	handlerEnd handlerEnd // set when a Go handler has returned

	unstartable bool // the command could not start here, but might on another worker; set by Worker.run

	// These fields are set if the spec has nodes; see job_steps.go and multi_node.go.
	job     step.Job
	jobFile string
	isShare bool   // this worker is a further node of the task
	first   string // for a share, the instance that runs the command

	releaseNodes func()          // stops the shares; nil until they have started
	abandoned    context.Context // ends the wait for the other nodes; nil unless outlastCancellation has set it

	// These fields are set for array elements; see run_array_range.go.
	unit    *unit // nil if the task is not an array
	element int   // position of the element in the array
}

// conclude applies the task's retry policy. It returns the completed record and the task's final
// status, or "" if the task runs again. An invalid task is never retried.
func (a *attempt) conclude(r task.Attempt) (task.Attempt, task.Status) {
	spec := &a.spec
	if a.fault != nil {
		spec = &task.Spec{}
	}
	r.Uncharged, r.Generation = a.ordinal()-a.number, a.generation
	if r.Deaths = a.assigned.Lost; r.Outcome == task.OutcomeLost {
		r.Deaths++
	} else if r.Awaits != "" {
		r.Deaths = 0
	}
	if r.Declined { // even an at-most-once task runs again, because its command has not started
		r.Charged = a.charged
		return r, ""
	}
	if a.skipsItself(&r) {
		r.Outcome, r.SkippedFor, r.Error = task.OutcomeSkipped, a.id(), fmt.Sprintf("its exit code %d is listed in skip-on", r.Exit)
		return r, task.StatusSkipped
	}
	charged := a.chargedBefore(&r)
	r, status := spec.Conclude(r, max(a.ordinal()-a.assigned.Declined, charged+1), charged, rand.Float64())
	if status == "" && r.Charged > charged && a.unit == nil && !a.keepsChildren {
		r.Generation++
	}
	return r, status
}

// skipsItself reports whether the command itself has exited with a code in [task.Spec].SkipOn.
func (a *attempt) skipsItself(r *task.Attempt) bool {
	return r.Outcome == task.OutcomeFailed && a.fault == nil && r.Error+r.Signal == "" && a.spec.SkipOn.Has(r.Exit)
}

// grace returns the time between SIGTERM and SIGKILL for the attempt's command.
func (w *Worker) grace(a *attempt) time.Duration {
	return w.lifetime.capGrace(cmp.Or(time.Duration(a.spec.Grace), w.cfg.StopGrace))
}

// exceedsLimit reports whether the attempt number is above task.MaxAttempts.
func (a *attempt) exceedsLimit() bool { return a.number > task.MaxAttempts }

func (a *attempt) output() output.Attempt {
	return output.Attempt{Tree: a.tree, Task: a.id(), Number: a.number}
}

// attemptEnd is the event that the event loop receives when an attempt finishes.
type attemptEnd struct {
	assignment *assignment
	attempt    *attempt
	record     task.Attempt
	status     task.Status // see attempt.conclude

	// If the attempt has no record, one of the following two errors is set.
	notStarted error // errNeverRan, or an error from markStarted
	fault      error // a problem on this worker prevented the start
}

// start runs an attempt on a pooled goroutine, which sends the result to the event loop of this
// instance or of a later instance. It must be called on the event loop.
func (i *instance) start(live context.Context, a *assignment) {
	ctx, cancel := a.context(live)
	w, attempt := i.w, a.attempt
	i.runs[a] = attempt.outlastCancellation(cancel)
	attempt.moved, attempt.session, attempt.tasks = new(atomic.Bool), i.s, i.s
	attempt.assignment, attempt.sessions, attempt.recentSteps = a, &w.current, &i.recentSteps
	attempt.isFunction = w.isFunction(&attempt.spec)
	if attempt.unit != nil {
		i.startUnit(ctx, cancel, a)
		return
	}
	if attempt.isShare {
		go func() {
			e := &attemptEnd{assignment: a, attempt: attempt}
			if e.fault = w.runShare(ctx, attempt); e.fault == nil {
				e.notStarted = errShareEnded // a share has no record
			}
			cancel(nil)
			w.ended.Add(e)
		}()
		return
	}
	if attempt.late == nil {
		w.stats.observeStart(attempt)
	} else {
		i.log.Info().Str("task", string(a.task)).Msg("reporting the result of an attempt that finished during the disconnection")
	}
	i.log.Debug().Str("task", string(a.task)).Int("attempt", attempt.number).Msg("attempt started")
	w.pool.Go(func() {
		e := &attemptEnd{assignment: a, attempt: attempt}
		if !attempt.exceedsLimit() {
			if e.notStarted = markStarted(ctx, i.s, attempt); e.notStarted == nil {
				e.record, e.fault = w.run(ctx, attempt)
				e.fault = w.waitOutOutage(ctx, attempt, e.fault)
			}
			if errors.Is(e.fault, errNeverRan) {
				e.notStarted, e.fault = e.fault, nil
			}
			if e.notStarted == nil && e.fault == nil {
				w.concludeAttempt(ctx, e)
			}
		}
		cancel(nil)
		w.ended.Add(e)
	})
}

// concludeAttempt completes the record and the status, and writes a Go handler's entry. It runs on the attempt's
// goroutine, because the application's log handler may block.
func (w *Worker) concludeAttempt(ctx context.Context, e *attemptEnd) {
	e.record, e.status = e.attempt.conclude(e.record)
	if !e.attempt.isFunction {
		return
	}
	status := e.status
	if errors.Is(context.Cause(ctx), ErrMoved) { // A cancelled task has no retry.
		status = cmp.Or(status, task.StatusCancelled)
	}
	w.logFunctionEnd(e.attempt, &e.record, status)
}

// run executes an attempt and returns its record. It blocks until everything that the attempt
// started has exited; cancelling ctx stops the attempt. It returns an error if a problem on this
// worker prevented the start, in which case another worker may succeed.
func (w *Worker) run(ctx context.Context, a *attempt) (task.Attempt, error) {
	if a.late != nil {
		return a.late.await(ctx, a)
	}
	r, err := w.execute(ctx, a)
	if a.assigned.LostAfter > 0 {
		w.lateResults.complete(a, r, err)
	}
	return r, err
}

// execute is run for an attempt that has no result yet.
func (w *Worker) execute(ctx context.Context, a *attempt) (task.Attempt, error) {
	if a.adopted != nil {
		defer a.adopted.endOutput()
	} else if a.unit == nil {
		if err := w.dir.restoreFor(a, w.isFunction(&a.spec)); err != nil {
			return task.Attempt{}, err
		}
		defer w.dir.outputs.Begin(a.output())()
		if err := w.authorize(ctx, a); err != nil {
			return launchFailure(context.Cause(ctx), err)
		}
	} else if !w.isFunction(&a.spec) { // a Go handler has no output until it returns
		defer w.dir.outputs.BeginElement(a.output())()
	}
	if a.adopted == nil {
		a.readEarlyWarnings(ctx)
		w.beginProgress(a)
		a.started = time.Now()
	}
	defer a.progress.End()
	defer a.parent.End()
	defer w.stats.trackRunning(&a.spec, a.progress)()
	a.trace = w.traces.Begin(traceparent(&a.spec))
	defer w.healthTracker.watch(!w.isFunction(&a.spec))()
	live, deadline := ctx, a.deadline()
	if a.spec.Timeout > 0 {
		var cancel func()
		ctx, cancel = w.withTimeLimit(ctx, a)
		defer cancel()
	}
	if !a.expires.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadlineCause(ctx, a.expires, ErrExpired)
		defer cancel()
	}

	var r task.Attempt
	var err error
	b := a
	if a.adopted == nil {
		b, err = w.withArguments(ctx, a)
	}
	switch {
	case a.adopted == nil && errors.Is(context.Cause(ctx), ErrExpired): // expired before the start
		r.Outcome, err = task.OutcomeExpired, nil
	case err != nil:
		r, err = inputFailure(ctx, err)
	case a.fault != nil:
		r, err = startFailure(&startError{exitNotExecutable, a.fault})
		r.Permanent = array.IsMissingField(a.fault)
	case w.isFunction(&a.spec):
		r, err = w.withResults(ctx, b, func() (task.Attempt, error) { return w.runHandler(ctx, b, deadline) })
		a.handlerEnd = b.handlerEnd
	case a.spec.Handler != "":
		r, err = w.withResults(ctx, b, func() (task.Attempt, error) { return w.runProgram(live, ctx, b, deadline) })
	case a.spec.Nodes > 1:
		r, err = w.withResults(ctx, b, func() (task.Attempt, error) { return w.runOnNodes(live, ctx, b, deadline) })
	default:
		r, err = w.withResults(ctx, b, func() (task.Attempt, error) { return w.runCommand(live, ctx, b, deadline) })
	}
	if err = w.excuseTimeout(live, &r, err); err != nil {
		return r, err
	}
	warning.Add(&r, warning.Reported(a.parent.Warnings(), a.mask.Excerpt)...)
	attempts.MaskRecord(a.mask, &r)
	a.warnAboutInputs(&r)
	a.warnIfSecretMissing(&r)
	w.storeOutput(live, a, &r)
	r.Worker, r.Allocation = a.instance, w.allocation(a, r.Outcome)
	// Record where to fetch the output, unless the attempt succeeded without output or files.
	if r.Outcome != task.OutcomeDone || r.StdoutBytes+r.StderrBytes+int64(r.Files) > 0 {
		r.Addr, r.Store = w.advertised, w.dir.store
	}
	r.Started, r.Ended = a.started.UTC(), cmp.Or(r.Ended, time.Now().UTC())
	w.healthTracker.observe(a, &r)
	a.applySafeguards(&r)
	r.Error = r.Error[:min(len(r.Error), maxErrorText)]
	a.exportSpans(r)
	a.keepsChildren = !w.isFunction(&a.spec) && a.commandKeepsChildren(&r)
	return r, nil
}

// commandKeepsChildren reports whether the retry of a failed command gets the same children, because the command has
// crashed or is a durable script.
func (a *attempt) commandKeepsChildren(r *task.Attempt) bool {
	hasFailed := r.Outcome == task.OutcomeFailed || r.Outcome == task.OutcomeTimedOut
	if !hasFailed || a.spec.Retries == 0 || a.unit != nil || a.isShare {
		return false
	}
	return r.Outcome == task.OutcomeFailed && r.Signal != "" || a.parent.HasJournal()
}

// beginProgress sets a.progress and, except for a share, a.parent. The caller must end them.
func (w *Worker) beginProgress(a *attempt) {
	a.progress = w.progress.Begin(a.id(), a.number)
	if uncharged := a.ordinal() - a.number; uncharged > 0 {
		first := a.progress.Last()
		first.Uncharged = uncharged
		a.progress.Restore(first)
	}
	if a.mask != nil {
		a.progress.Filter = a.mask.Excerpt
	}
	if !a.isShare {
		a.parent = parent.NewAttempt(parentHost{a, w})
		a.progress.Connect = a.parent.Serve
	}
}

// outcomeOf maps a cancellation cause to an outcome. ErrMoved means that the task was cancelled or
// reassigned. It maps to the cancelled outcome, because the attempt of a reassigned task is never
// reported.
func outcomeOf(cause error) task.Outcome {
	switch {
	case errors.Is(cause, ErrTimedOut):
		return task.OutcomeTimedOut
	case errors.Is(cause, ErrExpired):
		return task.OutcomeExpired
	case errors.Is(cause, ErrMoved), cause == errPreemptedForGood:
		return task.OutcomeCancelled
	}
	return task.OutcomeInterrupted
}

// handleAttemptEnd handles a finished attempt of this instance or an earlier one. It runs on the
// event loop.
func (i *instance) handleAttemptEnd(e *attemptEnd) {
	i.logEnd(e)
	i.releaseGPUs(e.assignment)
	if i.w.blobs.parked.remove(e.assignment) {
		i.store.isCurrent = false
	}
	if e.attempt.unit != nil {
		i.handleUnitEnd(e)
		return
	}
	r := newReport(e)
	if r.Instance != i.name {
		i.slots.release()
		i.inherited--
		// In the stopping phase, the task had already been reassigned, so there is nothing to
		// report.
		if e.assignment.phase != stopping {
			i.w.queueReport(r)
		}
		return
	}
	delete(i.runs, e.assignment)
	wanted, again := i.slots.ended(e.assignment)
	if wanted {
		i.w.queueReport(r)
	}
	i.read(again)
}

// logEnd logs a finished attempt and updates the worker's start backoff.
func (i *instance) logEnd(e *attemptEnd) {
	id := string(e.assignment.displayID())
	switch {
	case e.attempt.exceedsLimit():
		i.log.Warn().Str("task", id).Msg("attempt limit reached; marking the task dead")
	case e.notStarted != nil:
		i.log.Debug().Str("task", id).Err(e.notStarted).Msg("attempt not started, handed back")
	case e.fault != nil:
		i.w.healthTracker.setFault(e.fault)
		log := i.log.Debug()
		if i.w.backoff.failed(time.Now()) {
			log = i.log.Warn()
		}
		log.Str("task", id).Err(e.fault).Msg("attempt could not be started, task handed back")
	default:
		isCommand := e.attempt.fault == nil && !i.w.isFunction(&e.attempt.spec)
		if isCommand && i.w.backoff.passed(time.Now()) {
			i.w.healthTracker.setFault(nil)
			i.log.Info().Msg("worker can start tasks again")
		}
		if e.attempt.unit != nil {
			i.log.Debug().Str("task", id).Msg("unit ended")
			return
		}
		i.log.Debug().Str("task", id).Int("attempt", e.attempt.number).
			Str("outcome", string(e.record.Outcome)).Dur("took", e.record.Ended.Sub(e.record.Started)).Msg("attempt ended")
	}
}

// exportSpans exports the spans of a finished attempt, if its task is traced.
func (a *attempt) exportSpans(r task.Attempt) {
	if a.trace == nil {
		return
	}
	about := [][2]string{{"mw.task", string(a.displayID())}, {"mw.queue", a.spec.QueueName()}, {"mw.name", a.spec.Name}}
	if a.number == 1 {
		since := a.readAt.Add(-time.Duration(a.assigned.Waited) * time.Second)
		a.trace.Waited(trace.Span{Name: "mw wait", Start: since, End: r.Started, Attributes: about})
	}
	failed := ""
	if r.Outcome != task.OutcomeDone {
		failed = cmp.Or(r.Error, string(r.Outcome))
	}
	a.trace.End(trace.Span{Name: "mw run", Start: r.Started, End: r.Ended, Failed: failed, Attributes: append(about,
		[2]string{"mw.attempt", strconv.Itoa(a.ordinal())}, [2]string{"mw.worker", a.instance}, [2]string{"mw.outcome", string(r.Outcome)})})
}

// allocation returns what a finished attempt has occupied; see [task.Attempt].Allocation.
func (w *Worker) allocation(a *attempt, outcome task.Outcome) *task.Allocation {
	slots := w.cfg.Slots
	if a.spec.Nodes > 1 {
		slots = int(a.assignment.nodeSlots.Load())
	}
	occupied := a.assigned.Allocation(&a.spec, slots)
	if occupied == nil {
		if outcome == task.OutcomeDone || a.spec.Retries == 0 {
			return nil
		}
		occupied = new(a.spec.Allocation()) // An edit may add resources before the retry.
	}
	if a.spec.MaxMemory > 0 {
		occupied.Memory = max(occupied.Memory, a.assignment.raisedMemory.Load())
	}
	w.commands.mu.Lock()
	defer w.commands.mu.Unlock()
	occupied.Timeout = task.Duration(a.timeout())
	return occupied
}
