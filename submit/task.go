package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// The states of an unfinished task. The state of a finished task is the name of its final status.
const (
	StateWaiting    = "waiting"
	StateAssigned   = "assigned"
	StateHeld       = "held"       // the task cannot start until it is released
	StateCancelling = "cancelling" // the task is cancelled, and its worker is still stopping it
)

// StateUnreadable is the state of a task that this client has no permission to read. A listing
// shows only the task's ID and worker.
const StateUnreadable = "unreadable"

// A Task is the state of one task, as returned by listings and by [Client.Task].
type Task struct {
	ID        task.ID
	Spec      task.Spec // if the spec cannot be parsed, Shell holds the raw data
	State     string
	Running   bool   // the task is assigned and occupies a slot
	Worker    string // the assigned worker instance, or the instance that ran the last attempt
	Attempts  int    // number of finished attempts
	Submitted time.Time
	Ended     time.Time    // when the final status was recorded; zero if the task is unfinished
	Last      task.Attempt // the last finished attempt; zero when there is none

	// Disconnected is true if the task's attempt, one of its elements or one of its nodes may still be running on a
	// worker that has lost its session. Unless the task is being cancelled, Running is true too.
	Disconnected bool

	// Again is set if the task is waiting to be retried after a failure. It is the earliest time of
	// the retry, by the service's clock.
	Again time.Time

	// SpecGone is true if the history did not keep the task's command, as under a master of mw 1.2 or older.
	// Spec then holds only the name, owner, queue, key, resources and RetryOf.
	SpecGone bool

	// Earlier is set for a task in the history; see [task.Finished].
	Earlier []task.Attempt

	// UnreadMessages is the number of messages that a finished task has not received.
	UnreadMessages int

	// RetriedAs is the newest retry of this task, if the listing encountered one.
	RetriedAs task.ID

	// Hook is the task that was submitted when this task finished; see [task.Spec.Hook]. Listings
	// do not set it.
	Hook task.ID

	// Elements counts an array's elements by state. It is nil if the task is not an array or no
	// element has finished. An array runs on many workers, so its Worker is empty.
	Elements *array.Counts

	ElementsRunning int // number of running elements

	// Progress is the running attempt's latest progress report. It is nil if there is no report or
	// the worker does not respond within a second.
	Progress *task.Progress

	// Assigned is when the task was assigned to its current worker. Only a monitor sets it.
	Assigned time.Time

	source        taskstore.Place
	interruptions records.Interruptions
	keyRecord     *taskstore.KeyRecord // set if the task has left the history
}

// InterruptionsOf returns the interruptions of an array's elements. A listing of the history omits them.
func InterruptionsOf(t Task) records.Interruptions { return t.interruptions }

// Retried reports whether the task finished unsuccessfully and was resubmitted.
func (t Task) Retried() bool {
	return t.RetriedAs != "" && !t.Ended.IsZero() && t.State != string(task.StatusDone)
}

// Starts returns the earliest start time of a waiting task that was scheduled for later, by the
// service's clock. That time may have passed. For any other task, Starts returns the zero time.
func (t Task) Starts() time.Time {
	at := t.Spec.Starts(t.Submitted)
	if t.State != StateWaiting && t.State != StateHeld || !at.After(t.Submitted) {
		return time.Time{}
	}
	return at
}

// ErrNotAgain reports that the task exists but cannot be resubmitted.
var ErrNotAgain = errors.New("cannot be submitted again")

// Repeat returns a spec that resubmits the task. The spec omits the idempotency key, which still
// identifies the original task. Any error wraps [ErrNotAgain].
func (t Task) Repeat() (task.Spec, error) {
	why := ""
	// A spec that needs unknown capabilities cannot be copied, because parsing dropped their
	// fields.
	unknown := t.Spec.Unknown(task.Words())
	switch {
	case t.Spec.Control != "":
		why = "it is a request to " + workflow.RequestText(t.Spec)
	case t.Spec.Workflow != nil:
		why = "it is a workflow"
	case t.keyRecord != nil:
		why = "it has left the history; to run its work again, free its key with mw rm and repeat the submit"
	case t.SpecGone:
		why = "the history has not kept its definition, because a master before 1.3 archived it, or it exceeds a quarter of --history-bytes"
	case t.State == StateUnreadable:
		why = "its ACL denies read access"
	case len(unknown) > 0:
		why = task.UnknownText("this mw", unknown)
	default:
		return t.Spec.Again(t.ID), nil
	}
	return task.Spec{}, fmt.Errorf("%s %w: %s", t.ID, ErrNotAgain, why)
}

// isGone reports whether the task is neither in /tasks nor in the history.
func isGone(t Task) bool { return t.source == taskstore.Gone }

// isUnsuccessful reports whether the task has finished in a state other than done.
func isUnsuccessful(t Task) bool { return !t.Ended.IsZero() && t.State != string(task.StatusDone) }

// ErrNotEnded reports that the task has no final status yet.
var ErrNotEnded = errors.New("submit: task has not ended")

// ErrNoArray reports that the task is not an array.
var ErrNoArray = errors.New("submit: the task is not an array")

// ErrElementsGone reports that an array is in the history without its elements.
var ErrElementsGone = errors.New("the history has not kept the elements of the array")

// A NotEndedError reports that an operation requires a finished task or array element, and names
// the one that is unfinished. It wraps [ErrNotEnded].
type NotEndedError string

func (e NotEndedError) Error() string { return string(e) + " has not ended" }
func (e NotEndedError) Unwrap() error { return ErrNotEnded }

// An InvalidError reports an invalid argument. Repeating the request cannot succeed.
type InvalidError string

func (e InvalidError) Error() string { return string(e) }

// fromSnapshot returns the view of a snapshot. The view of a task that is gone has only an ID.
func fromSnapshot(from taskstore.Snapshot) Task {
	t := Task{
		ID: from.ID, Spec: from.Spec, SpecGone: from.SpecGone, Earlier: from.Earlier, Submitted: from.Submitted, Ended: from.Ended,
		Attempts: from.LastNumber, Elements: from.Counts, UnreadMessages: from.UnreadMessages, source: from.Place,
		interruptions: from.Interruptions, keyRecord: from.KeyRecord,
	}
	a := from.Assignment
	if t.Spec.Array == nil && t.Spec.Workflow == nil {
		t.Worker = a.Instance
	}
	switch {
	case from.Place == taskstore.Gone:
	case from.Denied != nil:
		t.State = StateUnreadable
	case from.IsFinished():
		t.State = string(from.Status)
	case a.Cancelling:
		t.State, t.Disconnected = StateCancelling, a.Disconnected
	case a.Instance != "":
		t.State, t.Running, t.ElementsRunning, t.Disconnected = StateAssigned, a.Running, a.Elements, a.Disconnected
	case from.Held:
		t.State = StateHeld
	default:
		t.State = StateWaiting
	}
	t.setLast(from.Last())
	return t
}

// withLast selects a snapshot with the last attempt.
var withLast = taskstore.Parts{Attempts: 1}

// loadTasks returns the views of the given tasks, in order. It omits tasks that are gone.
func loadTasks(ctx context.Context, s *coordinator.Session, ids []task.ID, assignments taskstore.Assignments, parts taskstore.Parts) ([]Task, error) {
	snapshots, err := taskstore.LoadEach(ctx, s, ids, parts)
	if err != nil {
		return nil, err
	}
	tasks := make([]Task, len(snapshots))
	for i := range snapshots {
		if err := assignments.Attach(ctx, s, &snapshots[i], parts); err != nil {
			return nil, err
		}
		tasks[i] = fromSnapshot(snapshots[i])
	}
	return slices.DeleteFunc(tasks, isGone), nil
}

// readSpecs is like [loadTasks], but reads no attempts.
func readSpecs(ctx context.Context, s *coordinator.Session, ids []task.ID, assignments taskstore.Assignments) ([]Task, error) {
	return loadTasks(ctx, s, ids, assignments, taskstore.Parts{})
}

// setLast stores the last attempt, and derives the retry time from the time at which the attempt
// was recorded.
func (t *Task) setLast(a taskstore.Attempt) {
	t.Last, t.Worker = a.Attempt, cmp.Or(t.Worker, a.Worker)
	if t.State == StateWaiting && a.Again > 0 && !t.Spec.OverridesBackoff(t.Attempts) {
		t.Again = a.Recorded.Add(time.Duration(a.Again))
	}
}

// addLast adds the last attempts to the tasks that a listing has selected. It omits tasks that are gone by then.
func addLast(ctx context.Context, s *coordinator.Session, tasks []Task) ([]Task, error) {
	var ids []taskstore.AttemptID
	var owners []*Task
	for i := range tasks {
		if t := &tasks[i]; t.Attempts > 0 && t.source == taskstore.Live {
			ids, owners = append(ids, taskstore.AttemptID{Task: t.ID, Number: t.Attempts}), append(owners, t)
		}
	}
	attempts, err := taskstore.Attempts(ctx, s, ids)
	for i, a := range attempts {
		if a.Number == 0 { // the task has left /tasks, or the attempt is unreadable
			now, err := taskstore.LoadEach(ctx, s, []task.ID{ids[i].Task}, withLast)
			if err != nil {
				return tasks, err
			}
			a, owners[i].source = now[0].Last(), now[0].Place
		}
		owners[i].setLast(a)
	}
	return slices.DeleteFunc(tasks, isGone), err
}

// locateTasks returns the views of the given tasks with their workers and last attempts. It omits tasks that are gone.
func locateTasks(ctx context.Context, s *coordinator.Session, master *masterClient, ids []task.ID) ([]Task, error) {
	assignments, err := taskstore.Locate(ctx, s, master.holders, ids)
	if err != nil {
		return nil, err
	}
	tasks, err := loadTasks(ctx, s, ids, assignments, withLast)
	for i, t := range tasks {
		if t.Spec.Workflow != nil && t.Ended.IsZero() { // its state depends on the assignments of its steps
			whole, err := taskstore.LoadAssigned(ctx, s, master.holders, t.ID, withLast)
			if err != nil && !errors.Is(err, taskstore.ErrNoTask) {
				return nil, err
			}
			tasks[i] = fromSnapshot(whole)
		}
	}
	return slices.DeleteFunc(tasks, isGone), err
}

// ErrNoWorkflow reports that the task is not a workflow.
var ErrNoWorkflow = errors.New("submit: the task is not a workflow")

// readManifest reads a workflow's manifest from /tasks or the history. It returns the zero Manifest if
// the workflow has none.
func readManifest(ctx context.Context, s *coordinator.Session, id task.ID) (workflow.Manifest, error) {
	t, err := taskstore.Load(ctx, s, id, taskstore.Parts{})
	if err != nil {
		return workflow.Manifest{}, err
	}
	return manifestOf(t)
}

// manifestOf returns the manifest in a workflow's snapshot.
func manifestOf(t taskstore.Snapshot) (workflow.Manifest, error) {
	switch {
	case t.Spec.Workflow == nil:
		return workflow.Manifest{}, ErrNoWorkflow
	case len(t.Manifest) == 0:
		return workflow.Manifest{}, nil
	}
	return workflow.ParseManifest(t.Manifest)
}

// Specs returns the given tasks with their specs, in the order of ids, without reading their
// attempts. It omits tasks that do not exist.
func (c *Client) Specs(ctx context.Context, ids []task.ID) ([]Task, error) {
	return fetch(ctx, c, "read tasks", func(s *coordinator.Session) ([]Task, error) {
		return readSpecs(ctx, s, ids, nil)
	})
}

// SpecsByID is like [Client.Specs], but returns a map keyed by task ID.
func (c *Client) SpecsByID(ctx context.Context, ids ...task.ID) (map[task.ID]Task, error) {
	tasks, err := c.Specs(ctx, ids)
	found := make(map[task.ID]Task, len(tasks))
	for _, t := range tasks {
		found[t.ID] = t
	}
	return found, err
}

// An Attempt is a finished attempt together with its number.
type Attempt struct {
	Number   int
	Recorded time.Time // by the service's clock; zero if the task is in the history
	task.Attempt
}

// Task returns one task and its finished attempts, oldest first. For a task in the history, only
// the last attempt is available. The error wraps [ErrNoTask] if the task does not exist.
func (c *Client) Task(ctx context.Context, id task.ID) (Task, []Attempt, error) {
	o, attempts, _, err := c.Inspect(ctx, id, false)
	return o.Task, attempts, err
}

// loadTask returns a task with its last attempt, its progress and its hook. The error wraps [ErrNoTask] if the task
// does not exist.
func (c *Client) loadTask(ctx context.Context, id task.ID) (Task, error) {
	return fetch(ctx, c, string(id), func(s *coordinator.Session) (Task, error) {
		t, err := taskstore.LoadAssigned(ctx, s, c.master.holders, id, taskstore.Parts{Attempts: taskstore.AllAttempts})
		if err != nil {
			return Task{}, err
		}
		return c.withDetails(ctx, s, t)
	})
}

// withDetails is like [fromSnapshot], but adds the task's progress and its hook.
func (c *Client) withDetails(ctx context.Context, s *coordinator.Session, t taskstore.Snapshot) (Task, error) {
	one := []Task{fromSnapshot(t)}
	c.newProgressCache().fill(ctx, taskstore.Assignments{t.ID: t.Assignment}, one)
	err := readHook(ctx, s, &one[0])
	return one[0], err
}

// readHook sets t.Hook for a finished task that may have triggered a hook.
func readHook(ctx context.Context, s *coordinator.Session, t *Task) error {
	n, ok := t.ID.Seq()
	if !ok || t.Ended.IsZero() || !t.SpecGone && t.Spec.OnSuccess == nil && t.Spec.OnFailure == nil {
		return nil
	}
	var err error
	if t.Hook, err = findHook(ctx, s, n, t.Ended); err != nil {
		return fmt.Errorf("find its hook: %w", err)
	}
	return nil
}

// findHook returns the hook task that was submitted when the given task finished. It searches by
// submit time, because a hook is created in the same transaction as the finished task's status.
func findHook(ctx context.Context, s *coordinator.Session, of task.Seq, ended time.Time) (task.ID, error) {
	next, _, err := taskstore.Counter(ctx, s)
	if err != nil || of.Compare(next) >= 0 {
		return "", err
	}
	scan := newNumberScan(s, next)
	from, err := scan.firstSince(ctx, of+1, ended)
	if err != nil {
		return "", err
	}
	for read := 0; read < maxScan; read += readsInFlight {
		var tasks []Task
		if tasks, from, err = scan.read(ctx, from, next, readsInFlight); err != nil {
			return "", err
		}
		for _, t := range tasks {
			if t.Spec.HookOf == of.TaskID() {
				return t.ID, nil
			}
		}
		if len(tasks) == 0 || tasks[len(tasks)-1].Submitted.After(ended) {
			break
		}
	}
	return "", nil
}
