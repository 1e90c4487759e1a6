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
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// An Outlook is a scheduling diagnosis: a task, and the cluster state that determines whether the
// task can start. [Outlook.Reasons] derives the pending reasons from it.
type Outlook struct {
	Task    Task
	Leads   bool       // there is an active master
	Workers []Worker   // all workers
	Queue   task.Queue // the settings of the task's queue
	After   []Task     // a subset of the unfinished dependencies

	PausedByRestore bool // a restore pauses the task's queue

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

	// Start is the start time that the master predicts from the time limits. It is zero if unknown.
	Start time.Time

	place         placement.Report  // the master's response, or zero
	hasPlace      bool              // the master has responded
	declined      map[string]string // the workers that have declined the task, with their reasons
	incomplete    task.ID           // the task or its workflow, if a client has not submitted all steps yet
	lacksElements bool              // the task is an array whose client has not stored all elements yet
	upstream      *Reason           // why the task or its workflow waits for another schedule, or nil

	occupants map[task.ID]placement.Occupant // replaces Others if the master has supplied the workers
}

// Outlook returns the scheduling diagnosis for a task. The error wraps [ErrNoTask] if the task does
// not exist.
func (c *Client) Outlook(ctx context.Context, id task.ID) (Outlook, error) {
	o, _, err := c.inspect(ctx, id, fullDiagnosis)
	return o, err
}

// Inspect returns a task, its finished attempts and its current attempt, all from one snapshot. If "diagnose" is true
// and the task is waiting, the Outlook also has what [Outlook.Reasons] needs.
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
		if t, err = (diagnoser{c}).diagnose(ctx, s, id, depth, &o); err != nil {
			return err
		}
		o.Task, err = c.withDetails(ctx, s, t)
		return err
	})
	if err != nil {
		return Outlook{}, taskstore.Snapshot{}, fmt.Errorf("submit: %s: %w", id, err)
	}
	return o, t, nil
}

// WaitsFor examines up to 100 of the given tasks in order, and returns the main pending reason of
// the first blocked task. It returns the zero Reason if every task is assigned, finished, or about
// to be assigned.
func (c *Client) WaitsFor(ctx context.Context, ids ...task.ID) (Reason, error) {
	return fetch(ctx, c, "find out why tasks are waiting", func(s *coordinator.Session) (Reason, error) {
		return diagnoser{c}.firstReason(ctx, s, ids)
	})
}

// A diagnoser reads the cluster state that explains why tasks are waiting. It is safe for concurrent use.
type diagnoser struct{ client *Client }

// A diagnosisDepth selects how much of the cluster's state is read for a task.
type diagnosisDepth uint8

// These are the depths of a diagnosis.
const (
	noDiagnosis    diagnosisDepth = iota
	briefDiagnosis                // only for a waiting task, with the same number of requests on any cluster whose master responds
	fullDiagnosis                 // reads every worker, and all assigned tasks that matter
)

// diagnose loads a task into o, together with the cluster state that the depth selects.
func (c diagnoser) diagnose(ctx context.Context, s *coordinator.Session, id task.ID, depth diagnosisDepth, o *Outlook) (taskstore.Snapshot, error) {
	t, err := c.loadInto(ctx, s, id, o)
	if err != nil || depth == noDiagnosis || depth == briefDiagnosis && !o.waits() {
		return t, err
	}
	if err := c.readCluster(ctx, s, depth, o); err != nil {
		return t, err
	}
	if o.waits() {
		err = c.readObstacles(ctx, s, t, o)
	}
	// The cluster's state is newer than the snapshot. The task must not appear to wait for its own slot or steps.
	if err == nil && o.waits() && (o.isOnWorker() || t.IsOutdated(ctx, s)) {
		if t, err = c.loadInto(ctx, s, id, o); err == nil && o.waits() {
			err = c.readObstacles(ctx, s, t, o)
		}
	}
	if err == nil && depth == fullDiagnosis && o.Task.Spec.Array != nil && o.Task.State == StateAssigned {
		c.readPosition(ctx, s, briefDiagnosis, o) // Other elements may still be waiting.
	}
	if err != nil || !o.waits() {
		return t, err
	}
	c.readPosition(ctx, s, depth, o)
	var others []task.ID
	for _, w := range o.Workers {
		if o.needsTasksOf(w) {
			others = append(others, w.Assigned...)
		}
	}
	if depth == briefDiagnosis && len(o.Workers) > taskstore.FewWorkers && len(others) > maxOthers {
		_, err = o.readUntilFit(ctx, s, maxOthers)
		return t, err
	}
	return t, o.readOthers(ctx, s, others)
}

// loadInto loads a task with its assignment and attempts, and makes it the subject of o.
func (c diagnoser) loadInto(ctx context.Context, s *coordinator.Session, id task.ID, o *Outlook) (taskstore.Snapshot, error) {
	t, err := taskstore.LoadAssigned(ctx, s, c.client.master.holders, id, taskstore.Parts{Attempts: taskstore.AllAttempts})
	o.setTask(ctx, t)
	return t, err
}

// setTask makes a task the subject of o. It keeps only the cluster state.
func (o *Outlook) setTask(ctx context.Context, t taskstore.Snapshot) {
	*o = Outlook{Task: fromSnapshot(t), Leads: o.Leads, Workers: o.Workers, Others: o.Others, occupants: o.occupants, Running: -1, Before: -1}
	o.declined = declinesOf(t.Attempts, mayRead(ctx, &o.Task))
	o.lacksElements = t.Spec.Array != nil && isPartlySubmitted(t)
}

// readObstacles reads the queue, the limits, the dependencies and the workflow of a waiting task.
func (c diagnoser) readObstacles(ctx context.Context, s *coordinator.Session, t taskstore.Snapshot, o *Outlook) error {
	return cmp.Or(c.readQueue(ctx, s, o), c.readLimitsOf(ctx, s, o), c.readDependencies(ctx, s, o), c.readWorkflow(ctx, s, t, o))
}

// isOnWorker reports whether the task is among the assignments in o.Workers. For a task that was read
// as waiting, this means that it was assigned afterwards, or that it is a multi-node task whose
// previous attempt is still stopping.
func (o *Outlook) isOnWorker() bool {
	return slices.ContainsFunc(o.Workers, func(w Worker) bool {
		return slices.ContainsFunc(w.Assigned, func(id task.ID) bool { return TaskOf(id) == o.Task.ID })
	})
}

// readPosition asks the master for a waiting task's queue position and the scheduler's reasons for not
// assigning it. A full diagnosis includes the reason for each worker. It leaves o
// unchanged if the master does not respond.
func (c diagnoser) readPosition(ctx context.Context, s *coordinator.Session, depth diagnosisDepth, o *Outlook) {
	n, ok := o.Task.ID.Seq()
	if !ok || !o.Leads {
		return
	}
	path := fmt.Sprintf("/place?task=%d", n)
	if depth == fullDiagnosis {
		path += "&workers=1"
	}
	var place placement.Report
	if err := c.client.master.queryWithin(ctx, s, shortQueryTimeout, path, &place); err == nil {
		o.Before, o.Next, o.Reserved, o.ReservedFor = place.Before, place.Next, place.Reserved, place.ReservedFor
		o.place, o.Start, o.hasPlace = place, place.Start, true
	}
}

// readCluster reads the master and the workers. A brief diagnosis gets the workers from the master.
func (c diagnoser) readCluster(ctx context.Context, s *coordinator.Session, depth diagnosisDepth, o *Outlook) (err error) {
	o.Others = make(map[task.ID]Task)
	if _, o.Leads, err = s.Exists(ctx, task.MasterPath); err != nil {
		return err
	}
	if depth == briefDiagnosis && o.Leads {
		if ok, err := c.askWorkers(ctx, s, o); ok || err != nil {
			return err
		}
	}
	o.occupants = nil
	o.Workers, err = readWorkers(ctx, s)
	return err
}

// askWorkers sets o.Workers and o.occupants from the master's copy, which may be a moment old. It returns false if
// the master does not respond, or if the copy is visibly behind and the workers are few enough to read.
func (c diagnoser) askWorkers(ctx context.Context, s *coordinator.Session, o *Outlook) (ok bool, _ error) {
	states, ok := c.client.master.holders(ctx, s, nil)
	if !ok {
		return false, nil
	}
	registered, err := listChildren(ctx, s, task.WorkersPath)
	if err != nil {
		return false, err
	}
	var alive []string
	workers, occupants := make([]Worker, len(states)), make(map[task.ID]placement.Occupant)
	for i, state := range states {
		workers[i] = newWorker(state)
		maps.Copy(occupants, state.Tasks)
		if state.Alive {
			alive = append(alive, state.Instance)
		}
	}
	// Reasons name the first suitable worker, so a change to that worker, such as a drain, must show immediately.
	isSuitable := func(w Worker) bool { return w.Alive && o.canRun(w) }
	if i := max(0, slices.IndexFunc(workers, isSuitable)); i < len(workers) {
		if workers[i], err = loadWorker(ctx, s, workers[i].Instance); err != nil {
			return false, err
		}
	}
	o.setWorkers(slices.DeleteFunc(workers, hasLeft), occupants)
	slices.Sort(registered)
	isBehind := !slices.Equal(alive, registered) || o.isOnWorker()
	return !isBehind || len(registered) > taskstore.FewWorkers, nil
}

// setWorkers sets o.Workers and o.occupants.
func (o *Outlook) setWorkers(workers []Worker, occupants map[task.ID]placement.Occupant) {
	shapes := make(map[task.ID]*task.Array)
	for id, t := range occupants {
		shapes[id] = t.Array
	}
	nameElementsOf(workers, shapes)
	o.Workers, o.occupants = workers, occupants
}

// other returns what is known about the task of an entry of [Worker.Assigned].
func (o *Outlook) other(assigned task.ID) Task {
	if o.occupants == nil {
		return o.Others[assigned]
	}
	t := o.occupants[TaskOf(assigned)]
	spec := task.Spec{Queue: t.Queue, Needs: t.Needs, Exclusive: t.Exclusive, Nodes: t.Nodes}
	return Task{ID: TaskOf(assigned), Spec: spec, Last: task.Attempt{Deaths: t.Deaths}}
}

// readQueue reads the settings of the task's queue. If the queue has a concurrency limit, it also
// asks the master for the number of assigned tasks.
func (c diagnoser) readQueue(ctx context.Context, s *coordinator.Session, o *Outlook) error {
	name := o.Task.Spec.QueueName()
	data, _, err := s.Get(ctx, task.QueuePath(name))
	if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
		return err
	}
	o.Queue, o.Running = task.ParseQueue(data), -1
	pause, err := lookup.RestorePause(ctx, s)
	if err != nil {
		return err
	}
	o.PausedByRestore = pause.Pauses(name)
	if o.Queue.Most > 0 {
		for _, q := range c.client.master.countQueues(ctx, s) {
			if q.Name == name {
				o.Running = q.Assigned
			}
		}
	}
	return nil
}

// needsTasksOf reports whether the diagnosis must read the specs of the tasks assigned to w.
func (o *Outlook) needsTasksOf(w Worker) bool {
	if o.occupants != nil {
		return false
	}
	if o.isQueueFull() || isSuspect(o.Task) && len(w.Assigned) == 1 {
		return true
	}
	isFull := len(w.Assigned) >= w.Slots+w.Lent
	return acceptsTasks(w) && o.canRun(w) && (!isFull || len(o.demand().Needs) > 0)
}

// readOthers reads the given assigned tasks into o.Others. It includes each task's last attempt,
// which records how many workers died while running the task.
func (o *Outlook) readOthers(ctx context.Context, s *coordinator.Session, ids []task.ID) error {
	entries := make(map[task.ID][]task.ID) // an array can have several entries
	for _, id := range ids {
		entries[TaskOf(id)] = append(entries[TaskOf(id)], id)
	}
	tasks, err := loadTasks(ctx, s, slices.SortedFunc(maps.Keys(entries), task.CompareIDs), nil, withLast)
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
		if o.WhyNot(w) == "" && !o.isQueueFull() && !isSuspect(o.Task) && o.Task.Spec.Nodes <= 1 {
			break
		}
	}
	return budget, nil
}

// [diagnoser.firstReason] examines at most maxExplained tasks and reads at most maxOthers assigned tasks,
// because hundreds of clients may call it concurrently.
const (
	maxExplained = 100
	maxOthers    = 100
)

// firstReason examines up to 100 of the given tasks in order, and returns the main pending reason of
// the first blocked task. It returns the zero Reason if every task is assigned, finished, or about
// to be assigned.
func (c diagnoser) firstReason(ctx context.Context, s *coordinator.Session, ids []task.ID) (Reason, error) {
	ids = ids[:min(len(ids), maxExplained)]
	assignments, err := taskstore.Locate(ctx, s, c.client.master.holders, ids)
	if err != nil {
		return Reason{}, err
	}
	o, others := Outlook{}, maxOthers
	for _, id := range ids {
		if assignments[id].Instance != "" {
			continue
		}
		t, err := taskstore.Load(ctx, s, id, taskstore.Parts{Attempts: maxDeclines})
		o.setTask(ctx, t)
		if o.waits() && o.Workers == nil {
			err = c.readCluster(ctx, s, briefDiagnosis, &o)
		}
		if err == nil && o.waits() && o.isOnWorker() {
			t, err = c.loadInto(ctx, s, id, &o)
		}
		if err != nil && !errors.Is(err, taskstore.ErrNoTask) {
			return Reason{}, err
		}
		if !o.waits() {
			continue
		}
		if err := c.readObstacles(ctx, s, t, &o); err != nil {
			return Reason{}, err
		}
		if others, err = o.readUntilFit(ctx, s, others); err != nil {
			return Reason{}, err
		}
		if hasOrderKey(o.Task.Spec) || len(o.Reasons(time.Now())) == 0 {
			c.readPosition(ctx, s, briefDiagnosis, &o)
		}
		if reasons := o.Reasons(time.Now()); len(reasons) > 0 {
			return reasons[0], nil
		}
	}
	return Reason{}, nil
}

// readDependencies stores unfinished dependencies of the task in o.After. It reads the dependencies
// in chunks, and stops after the first chunk that contains an unfinished dependency.
func (c diagnoser) readDependencies(ctx context.Context, s *coordinator.Session, o *Outlook) error {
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
	err := c.readUnfinished(ctx, s, o, append(ids, o.Task.Spec.Behind.IDs()...))
	if err != nil || len(o.After) > 0 || !o.Task.Spec.BehindOlder {
		return err
	}
	spec := &o.Task.Spec
	for t, err := range c.client.unfinishedTasks(ctx, spec.Name) { // The listed singletons have been cancelled, or it is the task's turn.
		if err != nil {
			return err
		}
		isNamesake := t.Spec.Singleton && t.Spec.Name == spec.Name && t.Spec.Owner == spec.Owner
		if isNamesake && task.CompareIDs(t.ID, o.Task.ID) < 0 {
			return c.readUnfinished(ctx, s, o, []task.ID{t.ID})
		}
	}
	return nil
}

// readUnfinished stores the unfinished tasks among ids in o.After, as described for readDependencies.
func (c diagnoser) readUnfinished(ctx context.Context, s *coordinator.Session, o *Outlook, ids []task.ID) error {
	for some := range slices.Chunk(ids, 4*readsInFlight) {
		tasks, err := readSpecs(ctx, s, some, nil)
		if err != nil {
			return err
		}
		unfinished, err := o.awaited(ctx, s, c.client.Retries().Finder, tasks)
		if err == nil {
			tasks, err = locateTasks(ctx, s, c.client.master, unfinished)
		}
		o.After = slices.DeleteFunc(tasks, func(t Task) bool { return !t.Ended.IsZero() })
		if err != nil || len(o.After) > 0 {
			return err
		}
	}
	return nil
}

// readLimitsOf sets o.Limits to the cluster-wide limits that the task consumes.
func (c diagnoser) readLimitsOf(ctx context.Context, s *coordinator.Session, o *Outlook) (err error) {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(o.Task.Spec.Needs)), limits.IsKeyed)
	var counted bool
	o.Limits, counted, err = c.client.master.readLimits(ctx, s, names)
	for i := range o.Limits {
		if !counted {
			o.Limits[i].Used = -1
		}
	}
	return cmp.Or(err, c.readKeyLimit(ctx, s, o))
}

// demand returns the task's per-worker resource requirements, without cluster-wide limits.
func (o *Outlook) demand() task.Demand {
	own, _ := o.Task.Spec.Demand().Part(func(name string) bool {
		return limits.IsKeyed(name) || slices.ContainsFunc(o.Limits, func(l task.LimitState) bool { return l.Name == name })
	})
	return own
}

// readWorkflow adds to the diagnosis of a workflow. A workflow that has all its steps waits for the
// first of them that is unfinished.
func (c diagnoser) readWorkflow(ctx context.Context, s *coordinator.Session, t taskstore.Snapshot, o *Outlook) error {
	if len(o.After) > 0 && o.After[0].Spec.Workflow != nil && o.After[0].ID == o.Task.Spec.HeldWith {
		m, err := readManifest(ctx, s, o.After[0].ID)
		if err == nil {
			o.upstream, err = readUpstream(ctx, s, o.After[0])
		}
		if o.incomplete = o.After[0].ID; m.Len() > 0 || len(o.After[0].Spec.Workflow.Plan) > 0 {
			o.incomplete = ""
			gate := Outlook{Task: o.After[0]}
			err = cmp.Or(err, c.readDependencies(ctx, s, &gate))
			if len(gate.After) == 0 && gate.Task.State != StateHeld && !gate.Task.Starts().After(time.Now()) {
				o.After = o.After[1:] // the workflow has started
			}
		}
		return err
	}
	if o.Task.Spec.Workflow == nil || len(o.After) > 0 {
		return nil
	}
	m, err := manifestOf(t)
	if m.Len() == 0 && len(o.Task.Spec.Workflow.Plan) == 0 {
		o.incomplete = o.Task.ID
	}
	if err == nil {
		o.upstream, err = readUpstream(ctx, s, o.Task)
	}
	if err != nil || o.upstream != nil {
		return err
	}
	for some := range slices.Chunk(m.OpenIDs(), 4*readsInFlight) {
		if err := c.readUnfinished(ctx, s, o, taskstore.WithoutFinished(ctx, s, some)); err != nil || len(o.After) > 0 {
			return err
		}
	}
	return nil
}

// awaited returns the unfinished dependencies, and the unfinished retries of the dependencies that must succeed.
func (o *Outlook) awaited(ctx context.Context, s *coordinator.Session, f *lookup.Finder, dependencies []Task) (ids []task.ID, err error) {
	for _, t := range dependencies {
		if t.Ended.IsZero() {
			ids = append(ids, t.ID)
		}
		mustSucceed := func(a task.After) bool { return a.Task == t.ID && cmp.Or(a.If, task.IfDone) == task.IfDone }
		if !isUnsuccessful(t) || !slices.ContainsFunc(o.Task.Spec.After, mustSucceed) {
			continue
		}
		outcome, err := f.Outcome(ctx, s, t.ID, lookup.Nearby)
		if err != nil && !errors.Is(err, taskstore.ErrNoTask) {
			return nil, err
		}
		if err == nil && outcome.Status == "" {
			ids = append(ids, outcome.Decider)
		}
	}
	return ids, nil
}

// SchedulerCauses returns the reasons that the master has reported for not assigning a task, or more elements
// of an array.
func SchedulerCauses(o *Outlook) []placement.Cause {
	if o.place.Order != nil {
		return append([]placement.Cause{placement.OrderKey}, o.place.Causes...)
	}
	return o.place.Causes
}
