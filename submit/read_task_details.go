package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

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

	// Again is set if the task is waiting to be retried after a failure. It is the earliest time of
	// the retry, by the service's clock.
	Again time.Time

	// SpecGone is true if the history did not keep the task's command. Spec then holds only the
	// name, owner, queue, key, resources and RetryOf.
	SpecGone bool

	// Earlier is set for a task in the history; see [task.Finished].
	Earlier []task.Attempt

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

	// Assigned is when the task was assigned to its current worker. Only a [Monitor] sets it.
	Assigned time.Time

	source taskstore.Place
}

// Retried reports whether the task finished unsuccessfully and was resubmitted.
func (t Task) Retried() bool {
	return t.RetriedAs != "" && !t.Ended.IsZero() && t.State != string(task.StatusDone)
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

// Inspect returns a task, its finished attempts and its current attempt, all from one snapshot. If "diagnose" is true
// and the task is waiting, the Outlook also has what [Outlook.Reasons] needs. Inspect is for mw's own packages.
func (c *Client) Inspect(ctx context.Context, id task.ID, diagnose bool) (Outlook, []Attempt, Current, error) {
	depth := noDiagnosis
	if diagnose {
		depth = briefDiagnosis
	}
	o, t, err := c.inspect(ctx, id, depth)
	var attempts []Attempt
	for _, a := range t.Attempts {
		attempts = append(attempts, Attempt{a.Number, a.Recorded, a.Attempt})
	}
	return o, attempts, Current(t.Current), err
}

// inspect implements [Client.Inspect] and [Client.Outlook].
func (c *Client) inspect(ctx context.Context, id task.ID, depth diagnosisDepth) (o Outlook, t taskstore.Snapshot, err error) {
	err = c.withSession(ctx, func(s *coordinator.Session) (err error) {
		o = Outlook{}
		if t, err = c.diagnose(ctx, s, id, depth, &o); err != nil {
			return err
		}
		one := []Task{o.Task}
		c.newProgressCache().fill(ctx, taskstore.Assignments{id: t.Assignment}, one)
		o.Task = one[0]
		return o.Task.readHook(ctx, s)
	})
	if err != nil {
		return Outlook{}, taskstore.Snapshot{}, fmt.Errorf("submit: %s: %w", id, err)
	}
	return o, t, nil
}

// Specs returns the given tasks with their specs, in the order of ids, without reading their
// attempts. It omits tasks that do not exist.
func (c *Client) Specs(ctx context.Context, ids []task.ID) ([]Task, error) {
	return fetch(ctx, c, "read tasks", func(s *coordinator.Session) ([]Task, error) {
		return readTasks(ctx, s, ids, nil)
	})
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

// newTask returns the view of a snapshot. The view of a task that is gone has only an ID.
func newTask(from taskstore.Snapshot) Task {
	t := Task{
		ID: from.ID, Spec: from.Spec, SpecGone: from.SpecGone, Earlier: from.Earlier, Submitted: from.Submitted, Ended: from.Ended,
		Attempts: from.LastNumber, Elements: from.Counts, source: from.Place,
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
		t.State = StateCancelling
	case a.Instance != "":
		t.State, t.Running, t.ElementsRunning = StateAssigned, a.Running, a.Elements
	case from.Held:
		t.State = StateHeld
	default:
		t.State = StateWaiting
	}
	t.setLast(from.Last())
	return t
}

func (t Task) isGone() bool { return t.source == taskstore.Gone }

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
		tasks[i] = newTask(snapshots[i])
	}
	return slices.DeleteFunc(tasks, Task.isGone), nil
}

// locateTasks returns the views of the given tasks with their workers and last attempts. It omits tasks that are gone.
func (c *Client) locateTasks(ctx context.Context, s *coordinator.Session, ids []task.ID) ([]Task, error) {
	assignments, err := taskstore.Locate(ctx, s, c.master.holders, ids)
	if err != nil {
		return nil, err
	}
	tasks, err := loadTasks(ctx, s, ids, assignments, withLast)
	for i, t := range tasks {
		if t.Spec.Workflow != nil && t.Ended.IsZero() { // its state depends on the assignments of its steps
			whole, err := taskstore.LoadAssigned(ctx, s, c.master.holders, t.ID, withLast)
			if err != nil && !errors.Is(err, ErrNoTask) {
				return nil, err
			}
			tasks[i] = newTask(whole)
		}
	}
	return slices.DeleteFunc(tasks, Task.isGone), err
}

// readTasks is like loadTasks, but reads no attempts.
func readTasks(ctx context.Context, s *coordinator.Session, ids []task.ID, assignments taskstore.Assignments) ([]Task, error) {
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

// readLast adds the last attempts to the tasks that a listing has selected. It omits tasks that are gone by then.
func readLast(ctx context.Context, s *coordinator.Session, tasks []Task) ([]Task, error) {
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
	return slices.DeleteFunc(tasks, Task.isGone), err
}

// readHook sets t.Hook for a finished task that may have triggered a hook.
func (t *Task) readHook(ctx context.Context, s *coordinator.Session) error {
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
	scan := &numberScan{s: s, next: next}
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
