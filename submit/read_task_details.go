package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/coordinator"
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
	// name, owner, queue, key and RetryOf.
	SpecGone bool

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

	source taskSource
}

// A taskSource records where a task was found.
type taskSource uint8

const (
	notFound  taskSource = iota // not read yet, or deleted
	inTasks                     // in /tasks
	inHistory                   // in the history, which keeps only the last attempt
)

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
	var t Task
	var attempts []Attempt
	err := c.withSession(ctx, func(s *coordinator.Session) (err error) {
		for range maxTaskReads {
			t, attempts, err = c.readWithAttempts(ctx, s, id)
			if err != nil || len(attempts) == 0 || attempts[len(attempts)-1].Number == t.Attempts {
				break
			}
		}
		return err
	})
	if err != nil {
		return Task{}, nil, fmt.Errorf("submit: %s: %w", id, err)
	}
	if n := len(attempts); n > 0 {
		t.setLast(attempts[n-1].Attempt, attempts[n-1].Recorded)
		t.Worker = cmp.Or(t.Worker, t.Last.Worker)
	}
	return t, attempts, nil
}

// maxTaskReads limits how often [Client.Task] reads a task whose attempts change during the read.
const maxTaskReads = 3

// readWithAttempts reads a task and then its finished attempts.
func (c *Client) readWithAttempts(ctx context.Context, s *coordinator.Session, id task.ID) (t Task, attempts []Attempt, err error) {
	assignments, err := readRunning(ctx, s)
	if err != nil {
		return Task{}, nil, err
	}
	t, err = readTask(ctx, s, id, assignments[id])
	if err == nil {
		err = t.deriveWorkflowState(ctx, s, assignments)
	}
	if err == nil {
		attempts, err = readAttempts(ctx, s, id)
	}
	if errors.Is(err, ErrNoTask) {
		t, attempts, err = readFinished(ctx, s, id)
	}
	if err == nil && t.Spec.Array != nil && t.source == inTasks {
		err = readElements(ctx, s, &t)
	}
	if err == nil {
		c.newProgressCache().fillOne(ctx, assignments, &t)
		err = t.readHook(ctx, s)
	}
	return t, attempts, err
}

// Specs returns the given tasks with their specs, in the order of ids, without reading their
// attempts. It omits tasks that do not exist.
func (c *Client) Specs(ctx context.Context, ids []task.ID) ([]Task, error) {
	var tasks []Task
	err := c.withSession(ctx, func(s *coordinator.Session) (err error) {
		tasks, err = readTasks(ctx, s, ids, nil)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("submit: read tasks: %w", err)
	}
	return tasks, nil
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

// readTasks reads the given tasks in order, without their attempts. It omits tasks that no longer
// exist.
func readTasks(ctx context.Context, s *coordinator.Session, ids []task.ID, assignments map[task.ID]assignment) ([]Task, error) {
	tasks := make([]Task, len(ids))
	for i, id := range ids {
		tasks[i].ID = id
	}
	return readEach(ctx, s, tasks, assignments)
}

// readEach is like readTasks, but does not reread the entries that came from the history.
func readEach(ctx context.Context, s *coordinator.Session, tasks []Task, assignments map[task.ID]assignment) ([]Task, error) {
	var live []*Task
	for i := range tasks {
		if tasks[i].source != inHistory {
			live = append(live, &tasks[i])
		}
	}
	for i, err := range readStates(ctx, s, live, assignments) {
		switch t := live[i]; {
		case errors.Is(err, ErrNoTask):
			*t = Task{ID: t.ID}
		case errors.Is(err, coordinator.ErrNoAuth): // one unreadable task must not fail the whole listing
			*t = Task{ID: t.ID, State: StateUnreadable, Worker: assignments[t.ID].instance, source: inTasks}
		case err != nil:
			return nil, err
		}
	}
	g, reading := errgroup.WithContext(ctx)
	g.SetLimit(readsInFlight)
	for _, t := range live {
		if t.Spec.Workflow == nil {
			continue
		}
		g.Go(func() error {
			err := t.deriveWorkflowState(reading, s, assignments)
			if errors.Is(err, coordinator.ErrNoAuth) {
				*t, err = Task{ID: t.ID, State: StateUnreadable, source: inTasks}, nil
			}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	if err := fillFinished(ctx, s, tasks); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(tasks, func(t Task) bool { return t.source == notFound }), nil
}

// readTask reads a task and its status, but not its attempts.
func readTask(ctx context.Context, s *coordinator.Session, id task.ID, has assignment) (Task, error) {
	t := Task{ID: id}
	err := readStates(ctx, s, []*Task{&t}, map[task.ID]assignment{id: has})[0]
	return t, err
}

// readStates is like readTask for several tasks, of which only the IDs need to be set. It returns one
// error per task. It sends three batches of reads: the tasks, their children, and the statuses or holds.
func readStates(ctx context.Context, s *coordinator.Session, tasks []*Task, assignments map[task.ID]assignment) []error {
	errs := make([]error, len(tasks))
	var specs, lists, states readBatch
	for i, t := range tasks {
		specs.add(i, coordinator.ReadData(task.Path(t.ID)))
	}
	for i, got := range specs.send(ctx, s) {
		t := tasks[i]
		if errs[i] = t.setSpec(got, assignments[t.ID]); errs[i] == nil && got.Stat.NumChildren > 0 {
			lists.add(i, coordinator.ReadChildren(task.Path(t.ID)))
		}
	}
	isFinished := make([]bool, len(tasks))
	for i, got := range lists.send(ctx, s) {
		t := tasks[i]
		t.Attempts, isFinished[i] = task.LastAttempt(got.Names), slices.Contains(got.Names, task.StatusName)
		switch {
		case errors.Is(got.Err, coordinator.ErrNoNode):
			errs[i] = ErrNoTask
		case got.Err != nil:
			errs[i] = got.Err
		case isFinished[i]:
			states.add(i, coordinator.ReadData(task.StatusPath(t.ID)))
		case assignments[t.ID].instance == "" && slices.Contains(got.Names, task.HeldName):
			states.add(i, coordinator.ReadData(task.HeldPath(t.ID)))
		}
	}
	for i, got := range states.send(ctx, s) {
		if isFinished[i] {
			errs[i] = tasks[i].setStatus(got)
		} else {
			errs[i] = tasks[i].setHeld(got)
		}
	}
	return errs
}

// A readBatch collects reads, each of which belongs to a position in a list of tasks.
type readBatch struct {
	positions []int
	reads     []coordinator.Read
}

func (b *readBatch) add(position int, r coordinator.Read) {
	b.positions, b.reads = append(b.positions, position), append(b.reads, r)
}

// send performs the reads, and yields each result with its position.
func (b *readBatch) send(ctx context.Context, s *coordinator.Session) iter.Seq2[int, coordinator.Got] {
	return func(yield func(int, coordinator.Got) bool) {
		for i, got := range s.ReadEach(ctx, b.reads) {
			if !yield(b.positions[i], got) {
				return
			}
		}
	}
}

// setSpec initializes a task from its znode and its assignment.
func (t *Task) setSpec(got coordinator.Got, has assignment) (err error) {
	*t = Task{ID: t.ID, State: StateWaiting, Worker: has.instance, Submitted: got.Stat.Ctime, source: inTasks}
	if errors.Is(got.Err, coordinator.ErrNoNode) {
		return ErrNoTask
	}
	if got.Err != nil {
		return got.Err
	}
	if t.Spec, err = task.ParseSpec(got.Bytes); err != nil {
		t.Spec = task.Spec{Shell: string(got.Bytes)}
	}
	if t.Spec.Array != nil {
		t.Worker = ""
	}
	switch {
	case has.cancelling:
		t.State = StateCancelling
	case has.instance != "":
		t.State, t.Running, t.ElementsRunning = StateAssigned, has.running, has.elements
	case t.Spec.Held:
		t.State = StateHeld
	}
	return nil
}

// setStatus applies a finished task's status znode.
func (t *Task) setStatus(got coordinator.Got) error {
	if errors.Is(got.Err, coordinator.ErrNoNode) {
		return ErrNoTask
	}
	t.State, t.Running, t.ElementsRunning, t.Ended = string(task.ParseStatus(got.Bytes)), false, 0, got.Stat.Ctime
	return got.Err
}

// setHeld sets StateHeld or StateWaiting according to a waiting task's hold znode.
func (t *Task) setHeld(got coordinator.Got) error {
	t.State = StateWaiting
	if errors.Is(got.Err, coordinator.ErrNoNode) { // the hold is being changed, or the task has moved to the history
		return nil
	}
	if got.Err == nil && task.ParseHeld(got.Bytes) {
		t.State = StateHeld
	}
	return got.Err
}

// setLast stores the last attempt, and derives the retry time from the time at which the attempt
// was recorded.
func (t *Task) setLast(a task.Attempt, recorded time.Time) {
	t.Last = a
	if t.State == StateWaiting && a.Again > 0 && !t.Spec.OverridesBackoff(t.Attempts) {
		t.Again = recorded.Add(time.Duration(a.Again))
	}
}

// readLast fills in the last attempt of each task that has one.
func readLast(ctx context.Context, s *coordinator.Session, tasks []Task) error {
	var attempts readBatch
	for i := range tasks {
		if t := &tasks[i]; t.Attempts > 0 && t.source != inHistory {
			attempts.add(i, coordinator.ReadData(task.AttemptPath(t.ID, t.Attempts)))
		}
	}
	var moved []*Task // to the history, in the meantime
	for i, got := range attempts.send(ctx, s) {
		t := &tasks[i]
		t.setLast(task.ParseAttempt(got.Bytes), got.Stat.Ctime)
		t.Worker = cmp.Or(t.Worker, t.Last.Worker)
		if errors.Is(got.Err, coordinator.ErrNoNode) {
			moved = append(moved, t)
		} else if err := ignoreUnreadable(got.Err); err != nil {
			return err
		}
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(readsInFlight)
	for i := range tasks {
		if t := &tasks[i]; t.source == inTasks && t.Spec.Array != nil {
			g.Go(func() error { return readElements(ctx, s, t) })
		}
	}
	for _, t := range moved {
		g.Go(func() error {
			f, err := findFinished(ctx, s, t.ID)
			if errors.Is(err, ErrNoTask) {
				return nil
			}
			t.Last, t.Worker = f.Last, cmp.Or(t.Worker, f.Last.Worker)
			return err
		})
	}
	return g.Wait()
}

// readAttempts reads all finished attempts of a task, oldest first. It returns [ErrNoTask] if the
// task is not in /tasks.
func readAttempts(ctx context.Context, s *coordinator.Session, id task.ID) ([]Attempt, error) {
	names, _, err := s.Children(ctx, task.Path(id))
	if errors.Is(err, coordinator.ErrNoNode) {
		err = ErrNoTask
	}
	if err != nil {
		return nil, err
	}
	var attempts []Attempt
	for _, name := range names {
		n, ok := task.AttemptNumber(name)
		if !ok {
			continue
		}
		data, stat, err := s.Get(ctx, task.AttemptPath(id, n))
		if errors.Is(err, coordinator.ErrNoNode) {
			continue
		}
		if err != nil {
			return nil, err
		}
		attempts = append(attempts, Attempt{Number: n, Recorded: stat.Ctime, Attempt: task.ParseAttempt(data)})
	}
	if len(attempts) == 0 && task.LastAttempt(names) > 0 {
		return nil, ErrNoTask // the task was removed after its attempts were listed
	}
	slices.SortFunc(attempts, func(a, b Attempt) int { return a.Number - b.Number })
	return attempts, nil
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
	next, _, err := readCounter(ctx, s)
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
