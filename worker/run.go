package worker

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/gpu"
	"github.com/mwqueue/mw/worker/output"
	"github.com/mwqueue/mw/worker/progress"
	"github.com/mwqueue/mw/worker/trace"
)

// These errors end an attempt before its time. A handler finds them as the cause of its
// context's end; or coordinator.ErrSessionLost.
var (
	// ErrTimedOut says that the task's timeout has passed.
	ErrTimedOut = errors.New("worker: timed out")

	// ErrExpired says that the time of the task as a whole has passed.
	ErrExpired = errors.New("worker: the task has expired")

	// ErrStopped says that the worker was told to stop.
	ErrStopped = errors.New("worker: stopped")

	// ErrMoved says that the assignment was taken away, because the task was cancelled or
	// given to another worker. Only a cancelled attempt is recorded.
	ErrMoved = errors.New("worker: assignment taken away")
)

// maxErrorText bounds what a record says about why an attempt failed.
const maxErrorText = 2 << 10

// attempt is one run of a task by one instance.
type attempt struct {
	instance string
	tree     string // see treeName
	lease    uint64 // the instance's number, for the guard
	task     task.ID
	number   int             // from 1; see isOneTooMany
	fence    int64           // the zxid that created the assignment
	assigned task.Assignment // as the tree has it
	spec     task.Spec
	fault    error                // why it cannot be run
	gpus     gpu.Devices          // that no other attempt has meanwhile
	charged  int                  // earlier attempts that count against the task's retries
	expires  time.Time            // when the task ends in any case; zero: never
	moved    *atomic.Bool         // the assignment was taken away, and the task not cancelled; the loop sets it
	session  *coordinator.Session // of the instance
	read     time.Time            // when its assignment was

	tasks resultTree // to read those before it
	after string     // the directory with their results; empty: there are none

	results *scratch // for its own; nil: it is a function, and has Task.SetResult
	result  string   // the file there

	progress *progress.Attempt // once it runs
	trace    *trace.Attempt    // nil: its task belongs to no trace
	reports  string            // the socket where its command says its progress; empty: there is none

	cancelled bool // before it was read: the rest is not known, and it is not to be made

	// Of an array's elements; see elements.go.
	unit    *unit // nil: this is no array
	element int   // its position
}

// conclude returns the final state that the attempt gives the task, "" if the task runs again,
// and the record with what it says about that. What cannot be run at all is not tried again.
func (a *attempt) conclude(r task.Attempt) (task.Attempt, task.Status) {
	spec := a.spec
	if a.fault != nil {
		spec = task.Spec{}
	}
	if r.Deaths = a.assigned.Lost; r.Outcome == task.OutcomeLost {
		r.Deaths++
	}
	return spec.Conclude(r, a.number, a.charged, rand.Float64())
}

// grace returns the time between SIGTERM and SIGKILL for the attempt's command.
func (w *Worker) grace(a *attempt) time.Duration {
	return cmp.Or(time.Duration(a.spec.Grace), w.cfg.StopGrace)
}

// isOneTooMany reports whether the task has had all the attempts that there can be.
func (a *attempt) isOneTooMany() bool { return a.number > task.MaxAttempts }

func (a *attempt) output() output.Attempt {
	return output.Attempt{Tree: a.tree, Task: a.id(), Number: a.number}
}

// ended is an attempt that has ended.
type ended struct {
	assignment *assignment
	attempt    *attempt
	record     task.Attempt

	// One of these is set if there is no record.
	notStarted error // the assignment may not be ours any more, see writeStarted; or errNeverRan
	fault      error // this worker's
}

// start begins an attempt, in a goroutine of the crew. The loop of this instance or of a
// later one takes its end. The loop calls it.
func (i *instance) start(live context.Context, a *assignment) {
	ctx, cancel := context.WithCancelCause(live)
	i.runs[a] = cancel
	w, attempt := i.w, a.attempt
	attempt.moved, attempt.session, attempt.tasks = new(atomic.Bool), i.s, i.s
	if attempt.unit != nil {
		i.startUnit(ctx, cancel, a)
		return
	}
	w.tally.began(attempt)
	i.log.Debug().Str("task", string(a.task)).Int("attempt", attempt.number).Msg("attempt started")
	w.crew.Go(func() {
		e := &ended{assignment: a, attempt: attempt}
		if !attempt.isOneTooMany() {
			if e.notStarted = writeStarted(ctx, i.s, attempt); e.notStarted == nil {
				e.record, e.fault = w.run(ctx, attempt)
			}
			if errors.Is(e.fault, errNeverRan) {
				e.notStarted, e.fault = e.fault, nil
			}
		}
		cancel(nil)
		w.ended.add(e)
	})
}

// run makes an attempt and returns its record. It blocks until everything that the
// attempt started has ended; the end of ctx brings that about. The error says that the
// worker itself kept the attempt from starting: another worker may do better.
func (w *Worker) run(ctx context.Context, a *attempt) (task.Attempt, error) {
	if a.unit == nil {
		if err := w.dir.restore(); err != nil {
			return task.Attempt{}, err
		}
		defer w.dir.outputs.Begin(a.output())()
	} else if !w.isFunction(a.spec) { // what a function prints comes at its end
		defer w.dir.outputs.BeginElement(a.output())()
	}
	a.progress = w.progress.Begin(a.id(), a.number)
	defer a.progress.End()
	defer w.tally.runs(a.spec, a.progress)()
	a.trace = w.traces.Begin(a.spec.Env["TRACEPARENT"])
	started, live := time.Now(), ctx
	var deadline time.Time
	if timeout := time.Duration(a.spec.Timeout); timeout > 0 {
		deadline = started.Add(timeout)
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadlineCause(ctx, deadline, ErrTimedOut)
		defer cancel()
	}
	if !a.expires.IsZero() {
		if deadline.IsZero() || a.expires.Before(deadline) {
			deadline = a.expires
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadlineCause(ctx, a.expires, ErrExpired)
		defer cancel()
	}

	var r task.Attempt
	var err error
	switch {
	case errors.Is(context.Cause(ctx), ErrExpired): // before it began
		r.Outcome = task.OutcomeExpired
	case a.fault != nil:
		r, err = startFailure(&startError{exitNotExecutable, a.fault})
	case w.isFunction(a.spec):
		r, err = w.withResults(ctx, a, func() (task.Attempt, error) { return w.runHandler(ctx, a, deadline) })
	case a.spec.Handler != "":
		r, err = w.withResults(ctx, a, func() (task.Attempt, error) { return w.runProgram(live, ctx, a, deadline) })
	default:
		r, err = w.withResults(ctx, a, func() (task.Attempt, error) { return w.runCommand(live, ctx, a, deadline) })
	}
	if err != nil {
		return r, err
	}
	r.Worker = a.instance
	if r.Outcome != task.OutcomeDone || r.StdoutBytes+r.StderrBytes+int64(r.Files) > 0 { // else there is nothing to fetch
		r.Addr, r.Store = w.advertised, w.dir.store
	}
	r.Error = r.Error[:min(len(r.Error), maxErrorText)]
	r.Started, r.Ended = started.UTC(), time.Now().UTC()
	a.traced(r)
	return r, nil
}

// outcomeOf returns the outcome of an attempt that we ended, for that cause. ErrMoved
// stands for a cancel: an attempt whose task was given to another worker is not reported.
func outcomeOf(cause error) task.Outcome {
	switch {
	case errors.Is(cause, ErrTimedOut):
		return task.OutcomeTimedOut
	case errors.Is(cause, ErrExpired):
		return task.OutcomeExpired
	case errors.Is(cause, ErrMoved):
		return task.OutcomeCancelled
	}
	return task.OutcomeInterrupted
}

// ended takes the end of an attempt, of this instance or of an earlier one. The loop
// calls it.
func (i *instance) ended(e *ended) {
	i.logEnd(e)
	i.w.gpus.Return(e.attempt.gpus)
	if e.attempt.unit != nil {
		i.unitEnded(e)
		return
	}
	r := newReport(e)
	if r.instance != i.name {
		i.slots.release()
		i.inherited--
		if e.assignment.phase != stopping { // else the task was moved before the session ended
			i.w.keep(r)
		}
		return
	}
	delete(i.runs, e.assignment)
	wanted, again := i.slots.ended(e.assignment)
	if wanted {
		i.w.keep(r)
	}
	i.read(again)
}

// logEnd logs the end of an attempt, and keeps the worker's self-check.
func (i *instance) logEnd(e *ended) {
	id := string(e.assignment.task)
	switch {
	case e.attempt.isOneTooMany():
		i.log.Warn().Str("task", id).Msg("attempt limit reached, task ends dead")
	case e.notStarted != nil:
		i.log.Debug().Str("task", id).Err(e.notStarted).Msg("attempt not started, handed back")
	case e.fault != nil:
		log := i.log.Debug()
		if i.w.selfCheck.failed(time.Now()) {
			log = i.log.Warn()
		}
		log.Str("task", id).Err(e.fault).Msg("attempt could not be started, task handed back")
	default:
		isCommand := e.attempt.fault == nil && !i.w.isFunction(e.attempt.spec)
		if isCommand && i.w.selfCheck.passed(time.Now()) {
			i.log.Info().Msg("this worker runs tasks again")
		}
		if e.attempt.unit != nil {
			i.log.Debug().Str("task", id).Msg("unit ended")
			return
		}
		i.log.Debug().Str("task", id).Int("attempt", e.attempt.number).
			Str("outcome", string(e.record.Outcome)).Dur("took", e.record.Ended.Sub(e.record.Started)).Msg("attempt ended")
	}
}
