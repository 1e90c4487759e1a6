package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/record/keylimit"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/task"
)

// An Outlook is a scheduling diagnosis: a task, and the cluster state that determines whether the
// task can start. [Outlook.Reasons] derives the pending reasons from it.
type Outlook struct {
	Task    Task
	Leads   bool       // there is an active master
	Workers []Worker   // all workers
	Queue   task.Queue // the settings of the task's queue
	After   []Task     // a subset of the unfinished dependencies; only the first has its Last field set

	// Others holds the assigned tasks that affect whether a worker has capacity for this task.
	Others map[task.ID]Task

	// Limits lists the cluster-wide limits that the task consumes.
	Limits []task.LimitState

	// The Running and Before fields come from the master. Each is -1 if unknown.
	Running int // number of assigned tasks in the task's queue
	Before  int // number of the owner's waiting tasks ahead of this task in its queue

	Next []task.ID // the first few tasks ahead of this task

	// Reserved names a worker whose free capacity is reserved for another task, and ReservedFor is
	// that task; see [task.Place]. Both are empty if there is no reservation.
	Reserved    string
	ReservedFor task.ID

	place      placement.Report  // the master's response, or zero
	declined   map[string]string // the workers that have declined the task, with their reasons
	incomplete task.ID           // the task or its workflow, if a client has not submitted all steps yet
}

// Outlook returns the scheduling diagnosis for a task. The error wraps [ErrNoTask] if the task does
// not exist.
func (c *Client) Outlook(ctx context.Context, id task.ID) (Outlook, error) {
	o, err := c.readOutlook(ctx, id)
	if err == nil && o.waits() && o.isOnWorker() { // the task may have been assigned between the reads
		return c.readOutlook(ctx, id)
	}
	return o, err
}

// readOutlook reads a task, and then the cluster state for its diagnosis.
func (c *Client) readOutlook(ctx context.Context, id task.ID) (Outlook, error) {
	t, _, err := c.Task(ctx, id)
	if err != nil {
		return Outlook{}, err
	}
	o := Outlook{Task: t, Running: -1, Before: -1}
	err = c.withSession(ctx, func(s *coordinator.Session) error {
		if err := o.readCluster(ctx, s); err != nil || !o.waits() {
			return err
		}
		if err := cmp.Or(c.master.readQueue(ctx, s, &o), c.master.readLimitsOf(ctx, s, &o), o.readDependencies(ctx, s, &c.index.retries), o.readWorkflow(ctx, s, &c.index.retries), o.readDeclines(ctx, s)); err != nil {
			return err
		}
		var others []task.ID
		for _, w := range o.Workers {
			if o.needsTasksOf(w) {
				others = append(others, w.Assigned...)
			}
		}
		c.master.readPosition(ctx, s, &o)
		return o.readOthers(ctx, s, others)
	})
	if err != nil {
		return Outlook{}, fmt.Errorf("submit: find out why %s is waiting: %w", id, err)
	}
	return o, nil
}

// isOnWorker reports whether the task is among the assignments in o.Workers. For a task that was read
// as waiting, this means that it was assigned afterwards, or that it is a multi-node task whose
// previous attempt is still stopping.
func (o *Outlook) isOnWorker() bool {
	return slices.ContainsFunc(o.Workers, func(w Worker) bool {
		return slices.ContainsFunc(w.Assigned, func(id task.ID) bool { return taskOf(id) == o.Task.ID })
	})
}

// readPosition asks the master for a waiting task's queue position and the scheduler's reasons for not
// assigning it. It leaves o unchanged if the master does not respond.
func (m *masterClient) readPosition(ctx context.Context, s *coordinator.Session, o *Outlook) {
	n, ok := o.Task.ID.Seq()
	if !ok || !o.Leads {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, shortQueryTimeout)
	defer cancel()
	var place placement.Report
	if err := m.query(ctx, s, fmt.Sprintf("/place?task=%d", n), &place); err == nil {
		o.Before, o.Next, o.Reserved, o.ReservedFor = place.Before, place.Next, place.Reserved, place.ReservedFor
		o.place = place
	}
}

func (o *Outlook) readCluster(ctx context.Context, s *coordinator.Session) (err error) {
	o.Others = make(map[task.ID]Task)
	if _, o.Leads, err = s.Exists(ctx, task.MasterPath); err == nil {
		o.Workers, err = readWorkers(ctx, s)
	}
	return err
}

// readQueue reads the settings of the task's queue. If the queue has a concurrency limit, it also
// asks the master for the number of assigned tasks.
func (m *masterClient) readQueue(ctx context.Context, s *coordinator.Session, o *Outlook) error {
	name := o.Task.Spec.QueueName()
	data, _, err := s.Get(ctx, task.QueuePath(name))
	if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
		return err
	}
	o.Queue, o.Running = task.ParseQueue(data), -1
	if o.Queue.Most > 0 {
		for _, q := range m.countQueues(ctx, s) {
			if q.Name == name {
				o.Running = q.Assigned
			}
		}
	}
	return nil
}

// needsTasksOf reports whether the diagnosis requires the specs of the tasks assigned to w.
func (o *Outlook) needsTasksOf(w Worker) bool {
	if o.isQueueFull() || o.Task.isSuspect() && len(w.Assigned) == 1 {
		return true
	}
	isFull := len(w.Assigned) >= w.Slots+w.Lent
	return w.acceptsTasks() && o.canRun(w) && (!isFull || len(o.demand().Needs) > 0)
}

// readOthers reads the given assigned tasks into o.Others. It includes each task's last attempt,
// which records how many workers died while running the task.
func (o *Outlook) readOthers(ctx context.Context, s *coordinator.Session, ids []task.ID) error {
	entries := make(map[task.ID][]task.ID) // an array can have several entries
	for _, id := range ids {
		entries[taskOf(id)] = append(entries[taskOf(id)], id)
	}
	tasks, err := readTasks(ctx, s, slices.SortedFunc(maps.Keys(entries), task.CompareIDs), nil)
	if err == nil {
		err = readLast(ctx, s, tasks)
	}
	for _, t := range tasks {
		for _, id := range entries[t.ID] {
			o.Others[id] = t
		}
	}
	return err
}

// readUntilFit reads assigned tasks into o.Others, worker by worker, and stops as soon as it has
// enough to find the main pending reason. The budget parameter limits the number of tasks read, and
// the result is the remaining budget. A task that was not read is assumed to need only one slot.
func (o *Outlook) readUntilFit(ctx context.Context, s *coordinator.Session, budget int) (int, error) {
	for _, w := range o.Workers {
		if !o.needsTasksOf(w) {
			continue
		}
		unread := slices.DeleteFunc(slices.Clone(w.Assigned), func(id task.ID) bool { return o.Others[id].ID != "" })
		if len(unread) > budget {
			break
		}
		if err := o.readOthers(ctx, s, unread); err != nil {
			return budget, err
		}
		budget -= len(unread)
		if o.WhyNot(w) == "" && !o.isQueueFull() && !o.Task.isSuspect() && o.Task.Spec.Nodes <= 1 {
			break
		}
	}
	return budget, nil
}

// [Client.WaitsFor] examines at most maxExplained tasks and reads at most maxOthers assigned tasks,
// because hundreds of clients may call it concurrently.
const (
	maxExplained = 100
	maxOthers    = 100
)

// WaitsFor examines up to 100 of the given tasks in order, and returns the main pending reason of
// the first blocked task. It returns the zero Reason if every task is assigned, finished, or about
// to be assigned.
func (c *Client) WaitsFor(ctx context.Context, ids ...task.ID) (Reason, error) {
	var found Reason
	err := c.withSession(ctx, func(s *coordinator.Session) error {
		found = Reason{}
		assignments, err := readAssignments(ctx, s)
		if err != nil {
			return err
		}
		o, others := Outlook{Before: -1}, maxOthers
		for _, id := range ids[:min(len(ids), maxExplained)] {
			if assignments[id].instance != "" {
				continue
			}
			t, err := readTask(ctx, s, id, assignment{})
			if errors.Is(err, ErrNoTask) {
				continue
			}
			if err != nil {
				return err
			}
			one := []Task{t}
			if err := readLast(ctx, s, one); err != nil {
				return err
			}
			if o.Task, o.Reserved, o.place = one[0], "", (placement.Report{}); !o.waits() {
				continue
			}
			if o.Workers == nil {
				if err := o.readCluster(ctx, s); err != nil {
					return err
				}
			}
			if o.isOnWorker() {
				if assignments, err = readAssignments(ctx, s); err != nil {
					return err
				}
				if o.Task.Spec.Nodes <= 1 || assignments[id].instance != "" {
					continue
				}
			}
			if err := cmp.Or(c.master.readQueue(ctx, s, &o), c.master.readLimitsOf(ctx, s, &o), o.readDependencies(ctx, s, &c.index.retries), o.readWorkflow(ctx, s, &c.index.retries), o.readDeclines(ctx, s)); err != nil {
				return err
			}
			if others, err = o.readUntilFit(ctx, s, others); err != nil {
				return err
			}
			if len(o.Reasons(time.Now())) == 0 {
				c.master.readPosition(ctx, s, &o)
			}
			if reasons := o.Reasons(time.Now()); len(reasons) > 0 {
				found = reasons[0]
				return nil
			}
		}
		return nil
	})
	if err != nil {
		return Reason{}, fmt.Errorf("submit: find out why tasks are waiting: %w", err)
	}
	return found, nil
}

// Obstacle is like [Client.WaitsFor], but returns only the kind of reason.
func (c *Client) Obstacle(ctx context.Context, ids ...task.ID) (Obstacle, error) {
	r, err := c.WaitsFor(ctx, ids...)
	return r.Obstacle, err
}

// readDependencies stores unfinished dependencies of the task in o.After. It reads the dependencies
// in chunks, and stops after the first chunk that contains an unfinished dependency.
func (o *Outlook) readDependencies(ctx context.Context, s *coordinator.Session, retries *lookup.Finder) error {
	o.After, o.incomplete = nil, ""
	if len(o.Task.Spec.Before()) == 0 || o.Task.Attempts > 0 {
		return nil
	}
	var ids []task.ID
	// List the group's start request first, because no other dependency matters until the group is
	// released.
	if start := o.Task.Spec.HeldWith; start != "" {
		ids = append(ids, start)
	}
	for _, a := range o.Task.Spec.After {
		ids = append(ids, a.Task)
	}
	return o.readUnfinished(ctx, s, retries, ids)
}

// readUnfinished stores the unfinished tasks among ids in o.After, as described for readDependencies.
func (o *Outlook) readUnfinished(ctx context.Context, s *coordinator.Session, retries *lookup.Finder, ids []task.ID) error {
	assignments, err := readRunning(ctx, s)
	if err != nil {
		return err
	}
	for some := range slices.Chunk(ids, 4*readsInFlight) {
		tasks, err := readTasks(ctx, s, some, assignments)
		if err != nil {
			return err
		}
		if err := o.replaceWithRetries(ctx, s, retries, tasks, assignments); err != nil {
			return err
		}
		o.After = slices.DeleteFunc(tasks, func(t Task) bool { return !t.Ended.IsZero() })
		if len(o.After) > 0 {
			return readLast(ctx, s, o.After[:1])
		}
	}
	return nil
}

// readLimitsOf sets o.Limits to the cluster-wide limits that the task consumes.
func (m *masterClient) readLimitsOf(ctx context.Context, s *coordinator.Session, o *Outlook) (err error) {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(o.Task.Spec.Needs)), keylimit.IsKeyed)
	var counted bool
	o.Limits, counted, err = m.readLimits(ctx, s, names)
	for i := range o.Limits {
		if !counted {
			o.Limits[i].Used = -1
		}
	}
	return cmp.Or(err, m.readKeyLimit(ctx, s, o))
}

// demand returns the task's per-worker resource requirements, without cluster-wide limits.
func (o *Outlook) demand() task.Demand {
	own, _ := o.Task.Spec.Demand().Part(func(name string) bool {
		return keylimit.IsKeyed(name) || slices.ContainsFunc(o.Limits, func(l task.LimitState) bool { return l.Name == name })
	})
	return own
}
