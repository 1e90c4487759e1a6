package submit

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/task"
)

// An Obstacle is a kind of pending reason: a cause that keeps a task waiting.
type Obstacle uint8

// The kinds of pending reasons. Their values do not imply an order; [Outlook.Reasons] sorts by
// importance.
const (
	NoObstacle   Obstacle = iota
	NoMaster              // no master is active to assign or cancel tasks
	NoWorker              // no worker is registered, or all suitable workers are drained
	NoRoom                // all slots of all suitable workers are in use
	NotServed             // no suitable worker serves the task's queue
	QueuePaused           // the task's queue is paused
	QueueFull             // the task's queue has reached its concurrency limit
	NotMet                // no worker meets the task's requirements
	Held                  // the task is held until it is released
	BacksOff              // the task failed and is waiting for its retry backoff
	NotYet                // the task is scheduled for a later time
	InUse                 // other tasks occupy the worker resources that the task needs
	RunsAlone             // the task is isolated after worker crashes and needs an idle worker
	Behind                // the task has unfinished dependencies; see [Outlook].After
	Limited               // a cluster-wide limit has too little capacity left
	Reserved              // a worker's free capacity is reserved for another task
	SickWorker            // a suitable worker is unhealthy or quarantined, or has declined the task
	OwnerLimited          // the task's owner has reached their limit on running tasks
	FairShare             // other owners have used the queue less, and get the next free slots
	OrderBlocked          // a failed task blocks the task's order key
)

// A Reason is a pending reason with its details.
type Reason struct {
	Obstacle
	Text   string  // explanation for users: what is missing, which tasks hold it, and until when
	Task   task.ID // the related task: a held task, a waiting dependency, or the task for which capacity is reserved
	Worker string  // the worker that is drained or sick, or is reserved for the related task
	Queue  string  // the queue that a user has paused, or that no worker serves
}

func (o *Outlook) waits() bool {
	return o.Task.State == StateWaiting || o.Task.State == StateHeld
}

// Reasons returns the reasons why a waiting task cannot start, most important first. It returns nil
// if the task is not waiting or is about to be assigned.
func (o *Outlook) Reasons(now time.Time) (reasons []Reason) {
	if !o.waits() {
		return nil
	}
	add := func(is bool, why Obstacle, text string) {
		if is {
			reasons = append(reasons, Reason{Obstacle: why, Text: text})
		}
	}
	if o.Task.State == StateHeld && o.Task.Spec.Control == task.ControlStart {
		reasons = append(reasons, Reason{Obstacle: Held, Text: incompleteGroupText(o.Task.ID)})
	} else if o.Task.State == StateHeld {
		reasons = append(reasons, Reason{Obstacle: Held, Text: "the task is held and does not start until it is released", Task: o.Task.ID})
	}
	if o.incomplete != "" {
		reasons = append(reasons, Reason{Obstacle: Behind, Text: incompleteGroupText(o.incomplete)})
	} else if o.lacksElements {
		const format = `the array is only partly submitted: if the submit was interrupted, repeat it, or discard the array with "mw cancel %s"`
		reasons = append(reasons, Reason{Obstacle: Behind, Text: fmt.Sprintf(format, o.Task.ID.Short())})
	} else if o.upstream != nil {
		reasons = append(reasons, *o.upstream)
	} else if len(o.After) > 0 {
		reasons = append(reasons, o.dependencyReason())
	}
	reasons = append(reasons, o.orderReasons()...)
	add(o.Task.Again.After(now), BacksOff, backoffText(o.Task, now))
	at := o.Task.Starts()
	add(at.After(now), NotYet, "the task is scheduled to start at "+at.Local().Format("2006-01-02 15:04:05 -07:00"))
	add(!o.Leads, NoMaster, "no master is active: the task waits until a master starts")
	if o.Task.Spec.Workflow != nil { // a workflow needs no worker
		return reasons
	}
	return append(reasons, o.placementReasons(now)...)
}

// workerReasons explains why no worker can take the task. The "unfit" result is set if no worker
// meets the task's requirements. The "full" result is set if some workers do, but none of them has
// enough free capacity.
func (o *Outlook) workerReasons(now time.Time) (unfit, full []Reason) {
	one := func(why Obstacle, text string) []Reason { return []Reason{{Obstacle: why, Text: text}} }
	workers := o.availableWorkers()
	if len(workers) == 0 {
		return []Reason{o.noWorkerReason()}, nil
	}
	if drained := o.drainedCandidates(); len(drained) > 0 && !slices.ContainsFunc(workers, o.canRun) {
		text := "the only worker that can run the task is drained"
		if len(drained) > 1 {
			text = fmt.Sprintf("all %d workers that can run the task are drained", len(drained))
		}
		return []Reason{{Obstacle: NoWorker, Text: text, Worker: drained[0].Instance}}, nil
	}
	spec, demand := o.Task.Spec, o.demand()
	workers = slices.DeleteFunc(workers, func(w Worker) bool { return !w.Serves(spec.QueueName()) })
	if len(workers) == 0 {
		queue := spec.QueueName()
		return []Reason{{Obstacle: NotServed, Text: "no worker serves queue " + queue, Queue: queue}}, nil
	}
	if !slices.ContainsFunc(workers, o.canRun) && slices.ContainsFunc(o.availableWorkers(), o.lacksOnlyQueue) {
		queue := spec.QueueName()
		return []Reason{{Obstacle: NotServed, Text: "no worker that meets the task's requirements serves queue " + queue, Queue: queue}}, nil
	}
	if workers = slices.DeleteFunc(workers, func(w Worker) bool { return !placement.ServesOwner(&w.Registration, spec.Owner) }); len(workers) == 0 {
		return one(NotMet, "the workers of queue "+spec.QueueName()+" serve only other owners"), nil
	}
	if missing := o.missingText(workers); missing != "" {
		return one(NotMet, missing+o.definitionAdvice(missing)), nil
	}
	workers = slices.DeleteFunc(workers, func(w Worker) bool { return !demand.MetBy(&w.Registration) })
	if workers, unfit = o.dropBoundWorkers(workers); len(unfit) > 0 {
		return unfit, nil
	}
	if text := o.unsupportedText(workers); text != "" {
		return one(NotMet, text), nil
	}
	workers = slices.DeleteFunc(workers, func(w Worker) bool { return !o.canRun(w) })
	if workers, unfit = o.dropExpiringWorkers(workers, now); len(workers) == 0 {
		return unfit, nil
	}
	if workers, unfit = o.dropWorkersWithoutStore(workers); len(workers) == 0 {
		return unfit, nil
	}
	workers, sick := o.dropSickWorkers(workers)
	if len(workers) == 0 {
		return sick, nil
	}
	if spec.Nodes > 1 {
		return o.multiNodeReasons(workers, sick)
	}
	if isSuspect(o.Task) {
		if text := o.isolationText(workers); text != "" {
			return nil, one(RunsAlone, text)
		}
		return nil, nil
	}
	if full = o.capacityReasons(workers); len(full) == 0 && o.Reserved != "" {
		text := fmt.Sprintf("%s has free capacity, but it is reserved for %s", o.Reserved, o.ReservedFor.Short())
		full = []Reason{{Obstacle: Reserved, Text: text, Task: o.ReservedFor, Worker: o.Reserved}}
	}
	if len(full) > 0 {
		full = append(sick, full...)
	}
	return nil, full
}

// lacksOnlyQueue reports whether the worker could run the task if it served the task's queue.
func (o *Outlook) lacksOnlyQueue(w Worker) bool {
	queue := o.Task.Spec.QueueName()
	served := w.Serves(queue)
	w.Queues = []string{queue}
	return !served && o.canRun(w)
}

// missingText names a requirement that none of the given workers meets, or returns "". The workers
// are those that accept tasks from the task's queue. The text states that restriction if it would be
// false for the whole cluster.
func (o *Outlook) missingText(workers []Worker) string {
	missingFrom := func(workers []Worker) string {
		var alive []task.Registration
		for _, w := range workers {
			if w.Alive {
				alive = append(alive, w.Registration)
			}
		}
		return o.demand().Missing(alive)
	}
	text := missingFrom(workers)
	if text != "" && text != missingFrom(o.Workers) {
		return strings.Replace(text, "no worker", "no available worker for queue "+o.Task.Spec.QueueName(), 1)
	}
	return text
}

// definitionAdvice names the command that defines the resource in a result of missingText, if it is neither a limit
// nor offered by any worker.
func (o *Outlook) definitionAdvice(missing string) string {
	for name, amount := range o.demand().Needs {
		isOffered := slices.ContainsFunc(o.Workers, func(w Worker) bool { return w.Offers[name] > 0 })
		if !isOffered && task.CheckLimit(name) == nil && strings.HasSuffix(missing, " offers "+task.Amounts{name: amount}.String()) {
			return fmt.Sprintf(`; "mw limit set %s N" defines a limit`, name)
		}
	}
	return ""
}

// availableWorkers returns the workers that accept new tasks.
func (o *Outlook) availableWorkers() []Worker {
	return slices.DeleteFunc(slices.Clone(o.Workers), func(w Worker) bool { return !acceptsTasks(w) })
}

// drainedCandidates returns the drained workers that could run the task if they were undrained.
func (o *Outlook) drainedCandidates() []Worker {
	return slices.DeleteFunc(slices.Clone(o.Workers), func(w Worker) bool {
		return !w.Alive || w.Draining || !w.Drained || !o.canRun(w)
	})
}

// canRun reports whether the worker meets the task's requirements, regardless of its free capacity.
func (o *Outlook) canRun(w Worker) bool { return o.requirements().MetBy(&w.Registration) }

func (o *Outlook) requirements() *placement.Requirements {
	spec := o.Task.Spec
	return &placement.Requirements{
		Queue: spec.QueueName(), Owner: spec.Owner, Demand: o.demand(), Capabilities: o.capabilities(), IsArray: spec.Array != nil,
		IsSealed: spec.Seal != "", HoldsLimit: slices.ContainsFunc(o.Limits, func(l task.LimitState) bool { return l.Starts == 0 }),
	}
}

// unsupported returns the capabilities that the task needs and the worker lacks.
func (o *Outlook) unsupported(w Worker) []string {
	spec := o.Task.Spec
	spec.Requires = o.capabilities()
	if spec.Array != nil { // a hand-written spec may omit the array capability from Requires
		spec.Requires = append(slices.Clip(spec.Requires), task.WordArray)
	}
	return spec.Unknown(w.Understands())
}

// noWorkerReason returns the pending reason for the case that no worker accepts new tasks.
func (o *Outlook) noWorkerReason() Reason {
	r, drained, shuttingDown := Reason{Obstacle: NoWorker}, 0, 0
	for _, w := range o.Workers {
		switch {
		case !w.Alive:
		case w.Draining:
			shuttingDown++
		default:
			if drained++; r.Worker == "" {
				r.Worker = w.Instance
			}
		}
	}
	switch {
	case drained+shuttingDown == 0:
		r.Text = "no worker is registered: the task waits until a worker starts"
	case shuttingDown == 0:
		r.Text = fmt.Sprintf("no worker accepts new tasks: %s drained", countWithVerb(drained))
	case drained == 0:
		r.Text = fmt.Sprintf("no worker accepts new tasks: %s shutting down", countWithVerb(shuttingDown))
	default:
		r.Text = fmt.Sprintf("no worker accepts new tasks: %s shutting down, %s drained", countWithVerb(shuttingDown), countWithVerb(drained))
	}
	return r
}

func countWithVerb(n int) string {
	if n == 1 {
		return "1 is"
	}
	return fmt.Sprint(n, " are")
}

// unsupportedText names a required capability that the workers lack. It returns "" if any worker
// can run the task.
func (o *Outlook) unsupportedText(workers []Worker) string {
	var unknown []string
	for _, w := range workers {
		if o.canRun(w) {
			return ""
		}
		unknown = append(unknown, o.unsupported(w)...)
	}
	if len(unknown) == 0 {
		return "no worker supports cluster-wide limits: upgrade a worker"
	}
	return fmt.Sprintf("no worker supports %.40q: upgrade a worker", unknown[0])
}

// dependencyReason lists the task's unfinished dependencies and describes the state of the first.
func (o *Outlook) dependencyReason() Reason {
	first := o.After[0]
	if first.Spec.Control == task.ControlStart {
		return Reason{Obstacle: Behind, Text: incompleteGroupText(first.ID)}
	}
	relation := "dependency "
	if first.Spec.StepOf == o.Task.ID {
		relation = "step "
	} else if first.ID == o.Task.Spec.HeldWith {
		relation = "workflow "
	}
	r := Reason{Obstacle: Behind, Text: "waits for its " + relation + first.ID.Short() + ", which " + activityText(first)}
	if first.State == StateWaiting || first.State == StateHeld {
		r.Task = first.ID
	}
	if len(o.After) > 1 {
		var others []task.ID
		for _, t := range o.After[1:] {
			others = append(others, t.ID)
		}
		r.Text += ", and for " + formatIDs(others)
	}
	return r
}

// incompleteGroupText explains why a task waits for a workflow or a stored start request whose submit is incomplete.
func incompleteGroupText(start task.ID) string {
	return fmt.Sprintf("the workflow is only partly submitted: if the submit was interrupted, discard the workflow with \"mw cancel %s\", or repeat a submit with --key to complete it", start.Short())
}

// backoffText describes a task's last failure and the time of its next attempt.
func backoffText(t Task, now time.Time) string {
	if journal.WaitsForever(&t.Last) {
		return "suspended: " + journal.WaitText(t.Last.Awaits)
	}
	if t.Last.Awaits != "" {
		return "suspended: " + journal.WaitText(t.Last.Awaits) + " until " + clockText(t.Again, now)
	}
	next := t.Attempts + 1
	count := fmt.Sprintf("attempt %d of %d", next, next+max(0, t.Spec.Retries-t.Last.Charged))
	if used := t.Last.Charged; 0 < used && used < t.Attempts { // The total would seem to contradict --retries.
		count = fmt.Sprintf("retry %d of %d", used, max(used, t.Spec.Retries))
	}
	return fmt.Sprintf("%s: retry at %s (%s)", t.Last.How(), clockText(t.Again, now), count)
}

func (o *Outlook) isQueueFull() bool { return placement.QueueIsFull(o.Queue.Most, o.Running) }

func (o *Outlook) queueFullReasons() []Reason {
	if !o.isQueueFull() {
		return nil
	}
	queue := o.Task.Spec.QueueName()
	by := o.matchingTasks(o.Workers, func(t Task) bool { return t.ID != "" && t.Spec.QueueName() == queue })
	return []Reason{{Obstacle: QueueFull, Text: inUseText("queue "+queue, "", int64(o.Running), int64(o.Queue.Most), by)}}
}

// activityText describes the state of a dependency for a pending reason, for example "is running on
// w1-0a0a0a0a". An array or a workflow has no single worker.
func activityText(t Task) string {
	where := ""
	if t.Worker != "" {
		where = " on " + t.Worker
	}
	switch {
	case t.State == StateCancelling:
		return "is being cancelled" + where
	case t.Running:
		return "is running" + where
	case t.State == StateAssigned:
		return "is waiting for a slot" + where
	case t.State == StateHeld:
		return "is held"
	case t.Last.Awaits != "":
		return "is " + journal.WaitText(t.Last.Awaits)
	case !t.Again.IsZero():
		return "failed and will be retried"
	}
	return "is also waiting"
}

// isSuspect reports whether so many workers died while running the task that it must run in
// isolation.
func isSuspect(t Task) bool { return placement.IsSuspect(t.Last.Deaths) && t.Spec.Nodes <= 1 }

// isolatedTask returns the task that runs in isolation on the worker because it is suspected of
// crashing workers. It returns "" if there is no such task.
func (o *Outlook) isolatedTask(w Worker) task.ID {
	if len(w.Assigned) == 1 && isSuspect(o.other(w.Assigned[0])) {
		return w.Assigned[0]
	}
	return ""
}

// usage returns the capacity that the worker's tasks occupy. A task whose spec has not been read
// counts as one slot.
func (o *Outlook) usage(w Worker) placement.Usage {
	u := placement.NewUsage(&w.Registration, len(w.Assigned))
	for _, id := range w.Assigned {
		if !slices.Contains(w.Parked, id) {
			u.AddNeeds(o.other(id).Spec.Demand())
		}
	}
	u.AddStopping(w.Stopping)
	return u
}

// freeCapacity returns the worker's free resources, with its free slots listed as [task.CPUs].
func (o *Outlook) freeCapacity(w Worker) task.Amounts {
	u, left := o.usage(w), make(task.Amounts)
	for name := range w.Offers {
		left[name] = u.Left[name]
	}
	left[task.MilliGPUs] = u.Left[task.MilliGPUs]
	left[task.CPUs] = int64(u.FreeSlots(&w.Registration))
	if o.isolatedTask(w) != "" {
		left[task.CPUs] = 0
	}
	return left
}

// shortfall returns the task's requirements that exceed the worker's free capacity.
func (o *Outlook) shortfall(w Worker) task.Amounts {
	left := o.freeCapacity(w)
	short := placement.Shortfall(o.demand(), int(left[task.CPUs]), left)
	if o.Task.Spec.Exclusive && left[task.CPUs] < int64(w.Slots) {
		short[task.CPUs] = int64(w.Slots)
	}
	return short
}

// capacityReasons explains which required resources are in use on the given suitable workers. It
// returns nil if any of the workers has enough free capacity.
func (o *Outlook) capacityReasons(workers []Worker) (reasons []Reason) {
	some, everywhere := make(task.Amounts), o.shortfall(workers[0])
	for _, w := range workers {
		lacking := o.shortfall(w)
		if len(lacking) == 0 {
			return nil
		}
		maps.Copy(some, lacking)
		maps.DeleteFunc(everywhere, func(name string, _ int64) bool { return lacking[name] == 0 })
	}
	for _, name := range slices.Sorted(maps.Keys(everywhere)) {
		if name != task.CPUs {
			reasons = append(reasons, Reason{Obstacle: InUse, Text: o.resourceText(workers, name, everywhere[name])})
		}
	}
	if slots := everywhere[task.CPUs]; slots > 0 {
		r := Reason{Obstacle: NoRoom, Text: o.resourceText(workers, task.CPUs, slots)}
		if slots > 1 {
			r.Obstacle = InUse
		}
		if len(workers) == 1 && o.isolatedTask(workers[0]) != "" {
			r.Text += ", which must run alone"
		}
		reasons = append(reasons, r)
	}
	if len(reasons) == 0 { // each worker lacks a different resource
		by := o.matchingTasks(workers, func(t Task) bool { return some[task.CPUs] > 0 || len(intersect(t.Spec.Needs, some)) > 0 })
		by = withoutParked(by, workers)
		reasons = []Reason{{Obstacle: InUse, Text: fmt.Sprintf("waits for %s on one worker: partly in use by %s", some, formatIDs(by))}}
	}
	return reasons
}

// intersect returns the entries of the first argument whose resource names also occur in the
// second.
func intersect(needs, others task.Amounts) task.Amounts {
	both := maps.Clone(needs)
	maps.DeleteFunc(both, func(name string, _ int64) bool { return others[name] == 0 })
	return both
}

// resourceText explains that no worker has n free units of the named resource, and lists the tasks
// that hold the resource.
func (o *Outlook) resourceText(workers []Worker, name string, n int64) string {
	var all, free int64
	what := amountText(name, n)
	if name == task.MilliGPUs {
		name, n = task.GPUs, 1
	}
	for _, w := range workers {
		have := w.Offers[name]
		if name == task.CPUs {
			have = int64(w.Slots)
		}
		all, free = all+have, free+max(0, o.freeCapacity(w)[name])
	}
	if free >= n {
		what += " on one worker"
	}
	by := o.matchingTasks(workers, func(t Task) bool {
		return name == task.CPUs || t.Spec.Needs[name] > 0 || name == task.GPUs && t.Spec.Needs[task.MilliGPUs] > 0
	})
	return inUseText(what, name, all-free, all, by)
}

// matchingTasks returns the workers' assigned tasks for which the "match" function returns true,
// oldest first.
func (o *Outlook) matchingTasks(workers []Worker, match func(Task) bool) (ids []task.ID) {
	for _, w := range workers {
		for _, id := range w.Assigned {
			if match(o.other(id)) {
				ids = append(ids, id)
			}
		}
	}
	slices.SortFunc(ids, task.CompareIDs)
	return ids
}

// amountText formats a resource requirement, such as "license", "license=2" or "a slot".
func amountText(name string, n int64) string {
	switch {
	case name == task.CPUs && n == 1:
		return "a slot"
	case name == task.CPUs:
		return fmt.Sprintf("%d slots", n)
	case n == 1 && name != task.MilliGPUs:
		return name
	}
	return task.Amounts{name: n}.String()
}

// inUseText formats a pending reason such as "waits for license: 3 of 3 in use by 41, 44, 57".
func inUseText(what, name string, used, all int64, by []task.ID) string {
	number := func(n int64) string {
		if name == task.Memory {
			return task.SizeText(n)
		}
		return fmt.Sprint(n)
	}
	text := fmt.Sprintf("waits for %s: %s of %s in use", what, number(used), number(all))
	if len(by) > 0 {
		text += " by " + formatIDs(by)
	}
	return text
}

// maxIDListLen is the length in characters after which formatIDs truncates its list.
const maxIDListLen = 20

// formatIDs lists task IDs in their short form: "41, 44, 57".
func formatIDs(ids []task.ID) string {
	var text strings.Builder
	for i, id := range ids {
		if i > 0 {
			text.WriteString(", ")
		}
		if text.Len() > maxIDListLen {
			text.WriteString("…")
			break
		}
		text.WriteString(id.Short())
	}
	return text.String()
}

// isolationText explains why a task that is suspected of crashing workers cannot start, or returns
// "" if it can. Such a task needs an idle worker, and at most half of the workers may run such
// tasks.
func (o *Outlook) isolationText(workers []Worker) string {
	why := fmt.Sprintf("%d workers died running it, so it must run alone: ", o.Task.Last.Deaths)
	if !slices.ContainsFunc(workers, func(w Worker) bool { return placement.CanIsolate(o.usage(w).Slots) }) {
		return why + "no worker is idle"
	}
	var isolated []task.ID
	open := o.availableWorkers()
	for _, w := range open {
		if id := o.isolatedTask(w); id != "" {
			isolated = append(isolated, id)
		}
	}
	if len(isolated) >= placement.MaxIsolated(len(open)) {
		return why + formatIDs(isolated[:1]) + " is ahead of it"
	}
	return ""
}

// limitText explains why a task cannot acquire n units of a cluster-wide limit. It returns "" if
// enough units are available or the usage is unknown.
func limitText(l task.LimitState, id task.ID, n int64, now time.Time) string {
	most, unit := l.Most, ""
	if l.Starts > 0 {
		most, unit = l.Starts, "units "
	}
	if l.KeptFor == id {
		l.Kept = 0
	}
	text := "waits for " + l.Name + ": "
	switch {
	case n > most:
		return text + fmt.Sprintf("the task needs %d, but the limit is %s", n, l.Limit)
	case l.Used < 0 || l.Used+l.Kept+n <= most:
		return ""
	case l.Used+n <= most:
		return text + fmt.Sprintf("%d of %d %sare reserved for %s, which is ahead of it", l.Kept, most, unit, l.KeptFor.Short())
	case l.Starts > 0 && n > 1:
		return text + fmt.Sprintf("the task needs %d units, and %d of %s are used; more are free %s", n, l.Used, l.Limit, atText(l.Next, now))
	case l.Starts > 0:
		return text + l.Rate() + ", the next " + atText(l.Next, now)
	}
	return inUseText(amountText(l.Name, n), l.Name, l.Used, most, l.By)
}

// atText formats a future time as "at 14:03:20" or "in a moment", in the local time zone.
func atText(at, now time.Time) string {
	at = at.Add(time.Second - 1).Local() // round up, so that the displayed time is never too early
	if !at.After(now) {
		return "in a moment"
	}
	return "at " + clockText(at, now)
}

// clockText formats a future time in the local time zone. It includes the date unless the time is
// today.
func clockText(at, now time.Time) string {
	at = at.Local()
	if at.YearDay() == now.Local().YearDay() && at.Sub(now) < 24*time.Hour {
		return at.Format("15:04:05")
	}
	return at.Format("2006-01-02 15:04:05")
}
