package ops

import (
	"context"
	"iter"
	"time"

	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/store/webhooks"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// TaskStatus holds the recorded facts about a task. Its JSON form is the released output of "mw ps".
type TaskStatus struct {
	ID        task.ID   `json:"id"`                   // The task's ID, such as task-0000000042.
	State     string    `json:"state"`                // The state that clients should read. Only "done" means success. A running task is "assigned".
	Running   bool      `json:"running"`              // The task is assigned and occupies a slot.
	Owner     string    `json:"owner,omitempty"`      // The user whom the task belongs to.
	Worker    string    `json:"worker,omitempty"`     // The worker instance of the latest attempt.
	Attempts  int       `json:"attempts"`             // The number of finished attempts.
	RetriedAs task.ID   `json:"retried_as,omitempty"` // The task that repeats this task.
	Exit      *int      `json:"exit,omitempty"`       // The exit code of a finished task, if it has one.
	Submitted time.Time `json:"submitted"`            // When the task was created.
	Ended     time.Time `json:"ended,omitzero"`       // When the task finished. Absent while it is unfinished.
	Again     time.Time `json:"again_at,omitzero"`    // The end of the backoff after a failed attempt.
	Starts    time.Time `json:"starts_at,omitzero"`   // The start time of a delayed task.

	Elements        *array.Counts  `json:"elements,omitempty"`         // An array's elements, counted by state.
	ElementsRunning int            `json:"elements_running,omitempty"` // The number of an array's running elements.
	Progress        *task.Progress `json:"progress,omitempty"`         // The last report of the running attempt.
	SpecGone        bool           `json:"spec_gone,omitempty"`        // The task is in the history, which has dropped its command and most flags.

	// Disconnected is true if the attempt may still be running on a worker that has lost its session. The task keeps
	// its resources and limits until the worker returns, is declared dead, or exceeds the task's tolerance.
	Disconnected bool `json:"disconnected,omitempty"`

	// Suspended is true while a durable function sleeps, or waits for a message or a task. Its state is "waiting".
	Suspended bool `json:"suspended,omitempty"`

	UnreadMessages int `json:"unread_messages,omitempty"` // The number of messages that a finished task has not received.
}

// A Task is the view of a task: its recorded status, and the values that are derived from it.
type Task struct {
	TaskStatus
	Spec    task.Spec `json:"spec"`    // Includes the values of environment variables, which may be secret.
	Command string    `json:"command"` // The task's name and command in one line. Other owners see (private) instead of a command line.

	// Phase equals the field "state", except that a running task has the phase "running".
	Phase string `json:"phase"`

	// DisplayState is the word that front ends display. It equals the Phase field, except that a waiting
	// task can be "suspended", "scheduled" or "blocked", and a running task can be "disconnected".
	DisplayState string  `json:"display_state,omitempty"`
	BlockedBy    task.ID `json:"blocked_by,omitempty"` // An unfinished dependency. A list considers only its own tasks.

	// Label equals the Phase field, or is a more specific text: "suspended", "retried as 43", "after 41",
	// "disconnected" or "misnamed". If the Next field is set, the label is "again" or "starts".
	Label string    `json:"label"`
	Next  time.Time `json:"next,omitzero"` // When a delayed task or a retry becomes ready.

	Group    Group        `json:"group"`             // A coarse state, for display. Programs should read "state".
	Assigned time.Time    `json:"assigned,omitzero"` // When the worker received the task. Only overviews have it.
	Last     task.Attempt `json:"last,omitzero"`     // The last finished attempt.
	Hook     task.ID      `json:"hook,omitempty"`    // The hook that the task triggered. Lists omit it.

	// Earlier holds the times, outcomes and resources of the attempts before the last, for a task in the history.
	Earlier []task.Attempt `json:"earlier,omitempty"`
}

// PrivateCommand is displayed instead of a command line that the caller may not read.
const PrivateCommand = "(private)"

// A Group is a coarse state, which front ends use to choose a color or a table.
type Group string

// Every task is in exactly one of these groups.
const (
	GroupWaiting Group = "waiting" // The task is unfinished and has no worker.
	GroupActive  Group = "active"  // The task is assigned, running or cancelling.
	GroupDone    Group = "done"
	GroupFailed  Group = "failed"  // The task ended in a failure state and has not been retried.
	GroupClosed  Group = "closed"  // The task was cancelled or skipped, or has an unknown final state.
	GroupRetried Group = "retried" // The task did not succeed and was submitted again.
)

// NewTask returns the view of t at the given time.
func NewTask(t submit.Task, now time.Time) Task {
	t.Spec.Key, t.Last.Steps = caller.UnscopedKey(t.Spec.Key), workflow.WithoutIndex(t.Last.Steps)
	v := Task{
		TaskStatus: TaskStatus{
			ID: t.ID, State: t.State, Running: t.Running, Owner: t.Spec.Owner, Worker: t.Worker, Attempts: t.Attempts, RetriedAs: t.RetriedAs,
			Submitted: t.Submitted.UTC(), Ended: t.Ended.UTC(), Again: t.Again.UTC(), Starts: t.Starts().UTC(),
			Elements: stateCounts(t.Elements), ElementsRunning: t.ElementsRunning, Progress: t.Progress, SpecGone: t.SpecGone,
			UnreadMessages: t.UnreadMessages, Disconnected: t.Disconnected,
		},
		Spec: withoutPlan(t.Spec), Phase: t.State, Group: groupOf(t), Assigned: t.Assigned, Last: t.Last, Hook: t.Hook, Earlier: t.Earlier,
	}
	if t.SpecGone && t.Spec.Control == "" && t.Spec.Workflow == nil {
		t.Spec.Shell = "(not kept in the history)"
	}
	v.Command = workflow.CommandText(t.Spec)
	if !t.Ended.IsZero() && t.Last.Awaits == "" { // The exit code of a suspension is no result.
		v.Exit = exitCode(t.Last)
	}
	if t.Running {
		v.Phase = submit.StateRunning
	}
	switch v.Label = v.Phase; {
	case isMisnamed(t):
		v.Label = "misnamed"
	case t.Running && t.Disconnected:
		v.Label = StateDisconnected
	case t.Again.After(now) && t.Last.Awaits != "":
		v.Label = StateSuspended
	case t.Again.After(now):
		v.Label, v.Next = "again", v.Again
	case t.State == submit.StateWaiting && v.Starts.After(now):
		v.Label, v.Next = "starts", v.Starts
	case t.Retried():
		v.Label = "retried as " + t.RetriedAs.Short()
	}
	v.setDisplayState(now)
	return v
}

func groupOf(t submit.Task) Group {
	switch {
	case t.State == submit.StateAssigned || t.State == submit.StateCancelling:
		return GroupActive
	case t.Ended.IsZero():
		return GroupWaiting
	case t.Retried():
		return GroupRetried
	case t.State == string(task.StatusDone):
		return GroupDone
	case task.Status(t.State).IsFailure():
		return GroupFailed
	}
	return GroupClosed
}

// exitCode returns the exit code of an attempt, or nil if there is none. An attempt's record stores
// a missing code as zero, so zero is a real exit code only if the attempt succeeded. An interrupted
// attempt has no exit code, because its command was stopped so that it could run elsewhere.
func exitCode(a task.Attempt) *int {
	if a.Outcome == task.OutcomeDone || a.Exit != 0 && a.Outcome != task.OutcomeInterrupted {
		return new(a.Exit)
	}
	return nil
}

// isMisnamed reports whether the task's znode was created manually with a name that masters ignore.
func isMisnamed(t submit.Task) bool {
	_, valid := task.ParseSeq(string(t.ID))
	return !valid && t.State == submit.StateWaiting
}

// newTasks returns the views of tasks that are displayed together. A task that waits for another
// task in the list is blocked.
func newTasks(tasks []submit.Task, now time.Time) []Task {
	unfinished := make(map[task.ID]bool)
	for _, t := range tasks {
		unfinished[t.ID] = t.Ended.IsZero()
	}
	return views(tasks, func(t submit.Task) Task {
		v := NewTask(t, now)
		v.noteDependencies(func(id task.ID) bool { return unfinished[id] }, now)
		return v
	})
}

// Dependencies returns the dependencies that views display. They include the tasks that must not overlap the task.
func Dependencies(spec task.Spec) []task.After {
	return task.Spec{After: spec.After, Behind: spec.Behind}.Before()
}

// A TaskList is one page of tasks.
type TaskList struct {
	Tasks []Task  `json:"tasks"` // Newest first.
	Total int     `json:"total"` // The number of tasks that exist.
	Read  int     `json:"read"`  // The number of tasks that were searched.
	More  bool    `json:"more"`  // More tasks may match.
	Next  task.ID `json:"next"`  // The cursor of the next page.
}

// List returns one page of the tasks that match q.
func (d Direct) List(ctx context.Context, q submit.Query) (TaskList, error) {
	l, err := d.client.Tasks(ctx, q)
	return TaskList{newTasks(l.Tasks, time.Now()), l.Total, l.Read, l.More, l.Next}, err
}

// All yields every task that matches q, newest first.
func (d Direct) All(ctx context.Context, q submit.Query) iter.Seq2[Task, error] {
	return func(yield func(Task, error) bool) {
		d.client.All(ctx, q)(func(t submit.Task, err error) bool { return yield(NewTask(t, time.Now()), err) })
	}
}

// Lookup returns the given tasks without their workers and last attempts. It omits missing tasks.
func (d Direct) Lookup(ctx context.Context, ids []task.ID) ([]Task, error) {
	tasks, err := d.Specs(ctx, ids)
	return newTasks(tasks, time.Now()), err
}

// Lookups selects the expensive parts of [Details].
type Lookups struct {
	Retry   bool `json:"retry"`   // Search later tasks for a retry of this task, to fill in the RetriedAs field.
	Pending bool `json:"pending"` // Find out why the task is waiting.
}

// Details is the full view of one task.
type Details struct {
	Task
	Pending
	Runs     []Run       `json:"runs"`              // The finished attempts, oldest first.
	Current  *CurrentRun `json:"current,omitempty"` // The attempt that is assigned to a worker.
	CanRetry bool        `json:"can_retry"`         // The task can be submitted again.

	Interruptions        []Interruption `json:"interruptions,omitempty"`         // The newest 200 interruptions of an array's elements, oldest first.
	InterruptionsOmitted int            `json:"interruptions_omitted,omitempty"` // The number of older interruptions.

	// Delivery describes the webhook of a finished task, unless its record has been deleted.
	Delivery *webhooks.Status `json:"webhook_delivery,omitempty"`

	// HookDetails describes the task in the Hook field. It is set if pending reasons were requested.
	HookDetails *Details `json:"hook_details,omitempty"`
}

// A Run is a finished attempt.
type Run struct {
	Number int `json:"attempt"` // The attempt's number, starting at 1.
	task.Attempt
	Exit *int `json:"exit,omitempty"` // The exit code, or nil if there is none.
}

// NewRun returns the view of a.
func NewRun(a submit.Attempt) Run {
	a.Steps = workflow.WithoutIndex(a.Steps)
	return Run{a.Number, a.Attempt, exitCode(a.Attempt)}
}

// A CurrentRun is an attempt that is assigned to a worker.
type CurrentRun struct {
	Number    int       `json:"attempt"`            // The attempt's number, starting at 1.
	Worker    string    `json:"worker"`             // The worker instance.
	Assigned  time.Time `json:"assigned,omitzero"`  // When the worker received the task.
	Cancelled time.Time `json:"cancelled,omitzero"` // Set instead of the Assigned field while the worker is stopping the task.
	Running   bool      `json:"running"`            // False while the task waits for a slot.
}

// Describe returns a task with its attempts. The error wraps [submit.ErrNoTask] if it does not exist.
func (d Direct) Describe(ctx context.Context, id task.ID, with Lookups) (Details, error) {
	o, attempts, c, err := d.client.Inspect(ctx, id, with.Pending)
	t := o.Task
	mayBeReplaced := t.State != string(task.StatusDone) || t.Spec.Workflow != nil // A resume can repeat successful steps.
	if err == nil && with.Retry && !t.Ended.IsZero() && mayBeReplaced {
		t.RetriedAs, err = d.client.Repairer().Successor(ctx, id)
	}
	if err != nil {
		return Details{}, err
	}
	now := time.Now()
	_, notRetryable := submit.RetrySpec(t)
	v := Details{Task: newTaskAfter(t, o.After, now), Runs: views(attempts, NewRun), CanRetry: notRetryable == nil}
	if v.Delivery, err = d.deliveryOf(ctx, t); err != nil {
		return Details{}, err
	}
	d.addInterruptions(ctx, &v, t, with.Pending)
	switch {
	case with.Pending && t.Hook != "":
		v.HookDetails, err = d.describeHook(ctx, t.Hook, with)
	case c.Worker != "":
		v.Current = &CurrentRun{c.Number, c.Worker, c.Assigned.UTC(), c.Cancelled.UTC(), t.Running || t.State == submit.StateCancelling}
	case with.Pending && (t.State == submit.StateWaiting || t.State == submit.StateHeld):
		v.Pending = newPending(o, now)
	}
	if err == nil && with.Pending && t.Disconnected {
		v.Reasons, err = d.disconnectionReasons(ctx, id)
	}
	return v, err
}

// stateCounts returns a copy of c without ResultsStored, because readers of a view add up its
// numbers to get the size of the array.
func stateCounts(c *array.Counts) *array.Counts {
	if c == nil {
		return nil
	}
	states := *c
	states.ResultsStored = 0
	return &states
}
