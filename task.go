package mw

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/launch/parent"
	"github.com/mwqueue/mw/internal/library"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// A State is the current or final state of a task.
type State string

// These are the states of a task. The first four are the states of an unfinished task.
const (
	Waiting    State = submit.StateWaiting    // not assigned to a worker yet
	Held       State = submit.StateHeld       // cannot start until it is released
	Running    State = submit.StateRunning    // assigned to a worker
	Cancelling State = submit.StateCancelling // cancelled, but its handler may still be running

	Done      State = State(task.StatusDone)      // succeeded
	Failed    State = State(task.StatusFailed)    // the last attempt returned an error
	TimedOut  State = State(task.StatusTimedOut)  // the last attempt exceeded its [Timeout]
	Cancelled State = State(task.StatusCancelled) // cancelled on request
	Dead      State = State(task.StatusDead)      // too many workers crashed while running it
	Lost      State = State(task.StatusLost)      // an [AtMostOnce] task whose worker crashed or shut down
	Expired   State = State(task.StatusExpired)   // exceeded its [Expire] limit
	Skipped   State = State(task.StatusSkipped)   // a dependency did not end as required

	// Retried is not a state of a task, but a filter for [Kind.Tasks]. It selects tasks that failed
	// and were submitted again. Filtering by Failed leaves those tasks out.
	Retried State = submit.StateRetried
)

// These errors concern a single task. Test for them with [errors.Is].
var (
	// ErrNoTask means that the task does not exist, or has been removed from the history.
	ErrNoTask = submit.ErrNoTask

	// ErrEnded means that the task finished before it could be cancelled.
	ErrEnded = submit.ErrFinal

	// ErrRunning means that [Task.CancelUnlessRunning] has left a running task alone.
	ErrRunning = submit.ErrRunning

	// ErrNotEnded means that the task cannot be retried because it has not finished.
	ErrNotEnded = submit.ErrNotEnded

	// ErrKeyUsed means that the [Key] belongs to a task with different arguments or options.
	ErrKeyUsed = submit.ErrKeyUsed

	// ErrUnknown means that the context ended during a submit, so the task may or may not exist.
	// Submitting again with the same [Key] is safe.
	ErrUnknown = coordinator.ErrUnknownOutcome
)

// A Task is a handle for a submitted task. It is safe for concurrent use.
type Task[A, R any] struct {
	kind  *Kind[A, R]
	c     *Client
	ref   ops.Ref
	final *ops.Task // the final record, if [Kind.Tasks] listed the task as finished
	// fromID is true if the handle comes from [Kind.Task] or [Join]. The task's actual kind may then
	// differ from the handle's kind.
	fromID bool
}

// ID returns the task's ID, such as "task-0000000042". [Kind.Task] and the mw command accept it.
// A handle for "key=K" returns that text, and its [Status] has the ID.
func (t *Task[A, R]) ID() string { return string(t.ref.ID) }

// Found reports whether Submit returned an existing task with the same [Key] instead of creating
// one.
func (t *Task[A, R]) Found() bool { return t.ref.Joined }

// Wait blocks until the task has finished and returns its result. It keeps waiting through server
// outages and failovers. If the final state is not [Done], the error is a [*TaskError].
//
// In a [Durable] function, Wait suspends the calling task like [Sleep], and stores the outcome in its journal.
func (t *Task[A, R]) Wait(ctx context.Context) (result R, err error) {
	if t, err = t.resolved(ctx); err != nil {
		return result, err
	}
	if f := library.FunctionOf(ctx); f != nil {
		return t.waitDurably(ctx, f)
	}
	if t, err = t.checked(ctx); err != nil {
		return result, err
	}
	r, err := t.c.conn.Wait(ctx, t.ref)
	if err != nil {
		return result, fmt.Errorf("mw: %w", err)
	}
	if r.Status != task.StatusDone {
		return result, &TaskError{
			Kind: t.kind.name, ID: t.ID(), Status: State(r.Status), Attempts: r.Attempts,
			Message: r.Last.Error, Stack: string(r.Last.Stderr),
		}
	}
	if r.Last, err = ops.LoadResult(ctx, t.c.conn.QueueOf(ctx, t.ref), t.ref.ID, r.Last); err == nil {
		err = library.DecodeResult(t.kind.codec, r.Last, &result)
	}
	if err != nil {
		return result, fmt.Errorf("mw: %s %s: %w", t.kind.name, t.ID(), err)
	}
	return result, nil
}

// A TaskError describes a task that did not succeed.
type TaskError struct {
	Kind     string
	ID       string
	Status   State
	Attempts int    // the number of attempts
	Message  string // the last attempt's error message
	Stack    string // the last attempt's stack trace, if it panicked
}

func (e *TaskError) Error() string {
	text := fmt.Sprintf("mw: %s %s: %s", e.Kind, e.ID, e.Status)
	if e.Attempts > 1 {
		text += fmt.Sprintf(" after %d attempts", e.Attempts)
	}
	if e.Message != "" {
		text += ": " + e.Message
	}
	return text
}

// Cancel cancels the task and waits until the cancellation is recorded. By then, a running handler
// has returned. The error wraps [ErrEnded] if the task had already finished. If the task was resumed, Cancel
// cancels the task that continues it.
func (t *Task[A, R]) Cancel(ctx context.Context) error {
	t, err := t.checked(ctx)
	if err != nil {
		return err
	}
	defer parent.Lend(ctx)() // A durable function needs a slot for its compensation.
	if err := ops.CancelOne(ctx, t.c.conn.QueueOf(ctx, t.ref), t.ref); err != nil {
		return fmt.Errorf("mw: %w", err)
	}
	return nil
}

// CancelUnlessRunning is like [Task.Cancel], but interrupts no attempt. It cancels a task that is waiting, held, delayed
// or suspended, or that waits for its retry. If a worker runs or has prefetched the task, nothing changes, and the error
// wraps [ErrRunning].
func (t *Task[A, R]) CancelUnlessRunning(ctx context.Context) error {
	t, err := t.checked(ctx)
	if err != nil {
		return err
	}
	defer parent.Lend(ctx)() // A durable function needs a slot for its compensation.
	if err := ops.CancelUnlessRunning(ctx, t.c.conn.QueueOf(ctx, t.ref), t.ref); err != nil {
		return fmt.Errorf("mw: %w", err)
	}
	return nil
}

// CancelTree cancels the task and its descendants, and waits until all of them have finished. That includes the tasks
// that they submit in the meantime. It is no error if the task itself has already finished. Once the request is stored,
// a master completes it even if ctx is done.
func (t *Task[A, R]) CancelTree(ctx context.Context) error {
	t, err := t.checked(ctx)
	if err != nil {
		return err
	}
	return t.c.cancelTree(ctx, t.ref)
}

func (c *Client) cancelTree(ctx context.Context, ref ops.Ref) error {
	defer parent.Lend(ctx)() // A durable function needs a slot for its compensation.
	if err := ops.CancelTree(ctx, c.conn.QueueOf(ctx, ref), ref); err != nil {
		return fmt.Errorf("mw: %w", err)
	}
	return nil
}

// Status is a snapshot of a task's state and progress. It has JSON tags, so that a web server can
// return it directly.
type Status struct {
	State    State  `json:"state"`
	Attempts int    `json:"attempts"`          // the number of finished attempts
	Worker   string `json:"worker,omitempty"`  // the current or most recent worker
	Message  string `json:"message,omitempty"` // the last attempt's error message

	// Part is the completed fraction, from 0 to 1, and Text describes the progress. The handler
	// sets both with [Report].
	Part float64 `json:"part"`
	Text string  `json:"text,omitempty"`

	// These times come from the server's clock. A time is zero if it does not apply yet.
	Submitted time.Time `json:"submitted,omitzero"`
	Ended     time.Time `json:"ended,omitzero"`
	Next      time.Time `json:"next,omitzero"` // the earliest start of a waiting task

	// Suspended is true while a [Durable] function sleeps or waits. State is then [Waiting], and Message names the wait.
	Suspended bool `json:"suspended,omitempty"`

	// ID is the task that holds the key, if the handle is for "key=K". Otherwise it is empty; see [Task.ID].
	ID string `json:"id,omitempty"`
}

// Status returns the task's current status.
func (t *Task[A, R]) Status(ctx context.Context) (Status, error) {
	current, err := t.read(ctx)
	if err != nil {
		return Status{}, err
	}
	s := Status{
		State: State(current.State), Attempts: current.Attempts, Worker: current.Worker, Message: current.Last.Error,
		Submitted: current.Submitted, Ended: current.Ended, Next: current.Again, Suspended: current.DisplayState == ops.StateSuspended,
	}
	if library.IsKey(t.ref.ID) {
		s.ID = string(current.ID)
	}
	if current.State == submit.StateAssigned {
		s.State = Running
	}
	switch {
	case current.State == string(Done):
		s.Part = 1
	case current.Progress != nil:
		s.Part, s.Text = current.Progress.Part, current.Progress.Text
	}
	if s.Next.IsZero() {
		s.Next = current.Starts
	}
	return s, nil
}

// Progress returns the Part and Text fields of the task's [Status].
func (t *Task[A, R]) Progress(ctx context.Context) (part float64, text string, err error) {
	s, err := t.Status(ctx)
	return s.Part, s.Text, err
}

// Args returns the arguments that the task was submitted with. They are available for as long as the
// task is in the history.
func (t *Task[A, R]) Args(ctx context.Context) (args A, err error) {
	current, err := t.read(ctx)
	if err == nil && current.SpecGone {
		err = errors.New("the arguments were discarded: the history has not kept them")
	}
	if err == nil && len(current.Spec.Payload) == 0 { // The arguments may be in the blob store, or hidden.
		current.Spec.Payload, err = t.c.conn.QueueOf(ctx, t.ref).Payload(ctx, current.ID)
	}
	if err == nil {
		err = library.DecodeArgs(t.kind.codec, current.Spec.Payload, &args)
	}
	if err != nil {
		return args, fmt.Errorf("mw: %s %s: %w", t.kind.name, t.ID(), err)
	}
	return args, nil
}

// Labels returns the task's labels; see [Label].
func (t *Task[A, R]) Labels(ctx context.Context) (map[string]string, error) {
	current, err := t.read(ctx)
	return maps.Clone(current.Spec.Labels), err
}

// read fetches the task from the server, unless its final record is cached.
func (t *Task[A, R]) read(ctx context.Context) (ops.Task, error) {
	if t.final != nil {
		return *t.final, nil
	}
	id, err := library.LookUp(ctx, t.c.conn.Queue(ctx), t.ref.ID) // A journal records neither the lookup nor the read.
	if err != nil {
		return ops.Task{}, fmt.Errorf("mw: %w", err)
	}
	details, err := t.c.conn.QueueOf(ctx, t.ref).Describe(ctx, id, ops.Lookups{})
	current := details.Task
	if err != nil {
		return current, fmt.Errorf("mw: %w", err)
	}
	kind := current.Spec.Handler
	if current.SpecGone {
		kind = current.Spec.Name
	}
	if t.fromID && kind != t.kind.name {
		return current, fmt.Errorf("mw: %s is not of kind %s: %w", t.ID(), t.kind.name, ErrNoTask)
	}
	return current, nil
}

// resolved returns the handle of the task that holds t's key, or t itself if it has an ID.
func (t *Task[A, R]) resolved(ctx context.Context) (*Task[A, R], error) {
	if !library.IsKey(t.ref.ID) {
		return t, nil
	}
	id, err := t.c.conn.Resolve(ctx, t.ID())
	if err != nil {
		return nil, fmt.Errorf("mw: %w", err)
	}
	return t.kind.Task(t.c, string(id))
}

// checked is like resolved, but returns an error if the stored task's kind differs from the handle's kind.
func (t *Task[A, R]) checked(ctx context.Context) (*Task[A, R], error) {
	t, err := t.resolved(ctx)
	if err == nil && t.fromID {
		_, err = t.read(ctx)
	}
	return t, err
}

// ErrStarted means that a task was not edited, because it had already started.
var ErrStarted = submit.ErrStarted

// Edit changes a waiting task, which keeps its ID. It accepts the options [Priority], [Queue], [At],
// [In] and [Timeout], and a [Spec] option that sets Needs or On. If Edit returns nil, the task's next
// attempt uses the new settings. The error wraps [ErrStarted] or [ErrEnded] if it is too late.
// The start time of a suspended durable function cannot change.
func (t *Task[A, R]) Edit(ctx context.Context, options ...Option) error {
	t, err := t.checked(ctx)
	if err != nil {
		return err
	}
	e, err := editOf(options)
	if err == nil {
		err = ops.EditOne(ctx, t.c.conn.QueueOf(ctx, t.ref), t.ref.ID, e)
	}
	if err != nil {
		return fmt.Errorf("mw: edit %s %s: %w", t.kind.name, t.ID(), err)
	}
	return nil
}

// editOf converts options to an edit. It applies them to a spec with impossible values, so that it also
// detects an option that sets a zero value.
func editOf(options []Option) (e task.Edit, err error) {
	const unset = math.MinInt32
	s := settings{spec: task.Spec{Priority: unset, Delay: unset, Timeout: unset, Needs: task.Amounts{}, On: map[string]string{}}}
	if err := s.apply(options); err != nil {
		return e, err
	}
	set, rest := s.spec, s.spec
	rest.Priority, rest.Queue, rest.At, rest.Delay, rest.Timeout, rest.Needs, rest.On = 0, "", time.Time{}, 0, 0, nil, nil
	if !reflect.ValueOf(rest).IsZero() || s.join {
		return e, errors.New("edit: only the priority, queue, start time, timeout, resources and worker labels can change")
	}
	e = task.Edit{Queue: set.Queue, At: set.At, Needs: set.Needs, On: set.On}
	if set.Priority != unset {
		e.Priority = &set.Priority
	}
	if set.Delay != unset && set.At.IsZero() {
		e.Delay = &set.Delay
	}
	if set.Timeout != unset {
		e.Timeout = &set.Timeout
	}
	return e, nil
}
