package submit

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/records/workerhealth"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// workerCauses describes the causes for which the scheduler passes over a worker.
//
// The details come from the client's own reads, and are "" if those reads do not show the cause. The summary is
// used in that case. If the master names no cause, the first row with details applies.
var workerCauses = []struct {
	cause   placement.Cause
	details func(*Outlook, Worker) string // may be nil
	summary string
}{
	{placement.NotRegistered, (*Outlook).unregisteredText, "it has just joined or left"},
	{placement.Draining, (*Outlook).drainingText, "it is drained or shutting down"},
	{placement.Unsuitable, (*Outlook).unsuitableText, "it does not meet the task's requirements"},
	{placement.StoreOutage, (*Outlook).storeOutageText, waitsForStoreText},
	{placement.WorkerTimeLimit, (*Outlook).timeLimitText, lacksTimeText},
	{placement.Unhealthy, (*Outlook).unhealthyText, "it is passed over, because tasks have recently failed there"},
	{placement.Isolation, (*Outlook).notIdleText, "it does not take tasks that must run alone at the moment"},
	{placement.RunsSuspect, (*Outlook).runsSuspectText, "it is running a task that may have to run alone"},
	{placement.NoCapacity, (*Outlook).shortfallText, "it has too little free capacity"},
	{placement.Reserved, (*Outlook).reservedText, "its free capacity is reserved for a task that has waited longer"},
	{placement.Emptying, (*Outlook).reservedText, "it is being emptied for a task that must run alone"},
	{placement.WorkerPaused, (*Outlook).blockedText, "it gets no tasks for a moment, because it has rejected or returned a task, or its host is silent"},
	{placement.Silent, nil, "it does not respond to the master, and may be disconnected"},
	{placement.UnknownLoad, nil, "the master is still reading its tasks"},
	{placement.OnlyChildren, nil, "it takes only child tasks, because too many of its tasks wait for other tasks"},
	{placement.Preempting, nil, "it takes no preemptible tasks while it makes room for another task"},
	{placement.OnTrial, nil, "it is on trial after failures, and this task is not safe to try there"},
	{placement.ArrayWorkerLimit, nil, "it has reached the array's limit per worker"},
}

const (
	waitsForStoreText = "it waits for the blob store"
	lacksTimeText     = "its remaining time is shorter than the task's timeout"
)

// WhyNot explains why a worker cannot take the task, for example "it is drained". It returns "" if
// the worker can take the task.
func (o *Outlook) WhyNot(w Worker) string {
	reported := o.place.Workers[w.Instance]
	for _, row := range workerCauses {
		if reported != "" && row.cause != reported {
			continue
		}
		details := ""
		if row.details != nil {
			details = row.details(o, w)
		}
		if details != "" || reported != "" {
			return cmp.Or(details, row.summary)
		}
	}
	if reported != "" { // The master is newer than this client.
		return fmt.Sprintf("the master reports the cause %.40q", reported)
	}
	return ""
}

func (o *Outlook) unregisteredText(w Worker) string {
	if !w.Alive {
		return "it is no longer registered"
	}
	return ""
}

func (o *Outlook) drainingText(w Worker) string {
	switch {
	case w.Draining:
		return "it is shutting down"
	case w.Drained:
		return "it is drained"
	}
	return ""
}

func (o *Outlook) unsuitableText(w Worker) string {
	spec := o.Task.Spec
	missing := o.demand().Missing([]task.Registration{w.Registration})
	switch {
	case !w.Serves(spec.QueueName()):
		return "it serves only these queues: " + strings.Join(w.Queues, ", ")
	case !placement.ServesOwner(&w.Registration, spec.Owner):
		return "it serves only these owners: " + strings.Join(w.Owners, ", ")
	case missing != "":
		return strings.NewReplacer("no worker has ", "it lacks ", "no worker offers ", "it does not offer ", "no worker runs ", "it does not run ").Replace(missing)
	case o.isBoundToOther(w):
		return "it " + bindingText(w)
	case o.canRun(w):
		return ""
	}
	if unknown := o.unsupported(w); len(unknown) > 0 {
		return fmt.Sprintf("it does not support %.40q, which the task requires", unknown[0])
	}
	return "it does not support cluster-wide limits"
}

func (o *Outlook) storeOutageText(w Worker) string {
	if o.waitsForStore(w) {
		return waitsForStoreText
	}
	return ""
}

func (o *Outlook) timeLimitText(w Worker) string {
	if o.lacksTime(w, time.Now()) {
		return lacksTimeText
	}
	return ""
}

func (o *Outlook) unhealthyText(w Worker) string {
	if text := o.avoidanceText(w); text != "" {
		return "it " + text
	}
	return ""
}

func (o *Outlook) blockedText(w Worker) string {
	if w.Blocked {
		return "its event loop is blocked"
	}
	return ""
}

// notIdleText explains why a worker cannot take a task that must run alone.
func (o *Outlook) notIdleText(w Worker) string {
	switch {
	case !isSuspect(o.Task):
		return ""
	case len(w.Assigned) > 0:
		return "it is running " + formatIDs(w.Assigned)
	case !placement.CanIsolate(o.usage(w).Slots):
		return "it is still stopping a command"
	}
	return ""
}

func (o *Outlook) runsSuspectText(w Worker) string {
	if id := o.isolatedTask(w); id != "" {
		return "it is running " + id.Short() + ", which must run alone"
	}
	return ""
}

func (o *Outlook) shortfallText(w Worker) string {
	lacking := o.shortfall(w)
	if len(lacking) == 0 {
		return ""
	}
	left := intersect(o.freeCapacity(w), lacking)
	if len(left) == 1 && lacking[task.CPUs] > 0 && left[task.CPUs] == 0 {
		return "it has no free slot"
	}
	return "its free capacity is only " + left.String()
}

func (o *Outlook) reservedText(w Worker) string {
	if w.Instance == o.Reserved {
		return "its free capacity is reserved for " + o.ReservedFor.Short()
	}
	return ""
}

// healthText describes the state of a worker that is not healthy, for example "is quarantined: …".
func healthText(w Worker) string { return "is " + w.Health + ": " + w.HealthReason }

// maxDeclines is how many of a task's newest attempts the master searches for declines.
const maxDeclines = 100

// declinesOf returns the workers that have declined a task, with their reasons. A reason is the error of an attempt,
// which can quote the command, so it is empty unless isReadable is true.
func declinesOf(attempts []taskstore.Attempt, isReadable bool) map[string]string {
	declined := make(map[string]string)
	for _, a := range attempts[max(0, len(attempts)-maxDeclines):] {
		if a.Declined && isReadable {
			declined[a.Worker] = workerhealth.CleanReason(a.Error)
		} else if a.Declined {
			declined[a.Worker] = ""
		}
	}
	return declined
}

// The ranks of the workers that meet a task's requirements. The task goes to a worker with the
// lowest rank.
const (
	rankTrusted = iota
	rankRestricted
	rankDeclined
	rankUnhealthy // never gets the task
)

func (o *Outlook) rank(w Worker) int {
	_, declined := o.declined[w.Instance]
	switch {
	case w.Health == string(workerhealth.Unhealthy):
		return rankUnhealthy
	case declined:
		return rankDeclined
	case w.Health != "":
		return rankRestricted
	}
	return rankTrusted
}

// avoidanceText explains why the scheduler passes over a worker, or returns "" if it does not.
func (o *Outlook) avoidanceText(w Worker) string {
	rank := o.rank(w)
	isBetter := func(v Worker) bool { return o.rank(v) < rank && acceptsTasks(v) && o.canRun(v) }
	switch {
	case rank == rankTrusted || rank != rankUnhealthy && !slices.ContainsFunc(o.Workers, isBetter):
		return ""
	case rank == rankDeclined:
		return strings.TrimSuffix("has declined the task: "+o.declined[w.Instance], ": ")
	}
	return healthText(w)
}

// dropSickWorkers removes the workers that the scheduler passes over. It returns a pending reason
// that names the first of them.
func (o *Outlook) dropSickWorkers(workers []Worker) (rest []Worker, reasons []Reason) {
	var first Reason
	for _, w := range workers {
		if text := o.avoidanceText(w); text == "" {
			rest = append(rest, w)
		} else if first.Worker == "" {
			first = Reason{Obstacle: SickWorker, Text: w.Instance + " " + text, Worker: w.Instance}
		}
	}
	switch others := len(workers) - len(rest) - 1; {
	case others < 0:
		return rest, nil
	case others > 0:
		first.Text = fmt.Sprintf("%d workers cannot run the task; %s", others+1, first.Text)
	}
	return rest, []Reason{first}
}

// acceptsTasks reports whether the worker can be assigned new tasks.
func acceptsTasks(w Worker) bool { return w.Alive && !w.Draining && !w.Drained }

// multiNodeReasons is the end of workerReasons for a task that needs several workers. The given
// workers meet the task's requirements, and the sick parameter explains why others are missing.
func (o *Outlook) multiNodeReasons(workers []Worker, sick []Reason) (unfit, full []Reason) {
	nodes, suitable := o.Task.Spec.Nodes, len(workers)
	if suitable < nodes {
		text := fmt.Sprintf("the task needs %d workers, but only %s suitable", nodes, countWithVerb(suitable))
		return append([]Reason{{Obstacle: NotMet, Text: text}}, sick...), nil
	}
	busy := slices.DeleteFunc(workers, func(w Worker) bool { return len(o.shortfall(w)) == 0 })
	switch free := suitable - len(busy); {
	case o.isOnWorker():
		return nil, []Reason{{Obstacle: InUse, Text: "waits until its previous attempt has stopped on all workers"}}
	case free < nodes:
		text := fmt.Sprintf("waits for %d workers at the same time: %s free", nodes, countWithVerb(free))
		return nil, append([]Reason{{Obstacle: InUse, Text: text}}, o.capacityReasons(busy)...)
	case o.Reserved != "":
		text := fmt.Sprintf("%s has free capacity, but it is reserved for %s", o.Reserved, o.ReservedFor.Short())
		return nil, []Reason{{Obstacle: Reserved, Text: text, Task: o.ReservedFor, Worker: o.Reserved}}
	}
	return nil, nil
}

// isBoundToOther reports whether the worker's Unix account belongs to another owner.
func (o *Outlook) isBoundToOther(w Worker) bool {
	return o.requirements().IsBoundToOther(&w.Registration)
}

func bindingText(w Worker) string {
	return fmt.Sprintf("cannot isolate owners, and its Unix account %s belongs to the owner %s", w.BoundAccount, w.BoundOwner)
}

// dropBoundWorkers removes the workers whose accounts belong to other owners. If it removes the last worker, it returns
// the reason.
func (o *Outlook) dropBoundWorkers(workers []Worker) ([]Worker, []Reason) {
	rest := slices.DeleteFunc(slices.Clone(workers), o.isBoundToOther)
	if len(rest) > 0 || len(workers) == 0 {
		return rest, nil
	}
	const remedy = `start a worker as root with --run-as USER; if all owners trust each other, run "mw cluster accounts shared"`
	text := fmt.Sprintf("%s %s: %s", workers[0].Instance, bindingText(workers[0]), remedy)
	if len(workers) > 1 {
		text = fmt.Sprintf("%d workers cannot run the task; %s", len(workers), text)
	}
	return nil, []Reason{{Obstacle: NotMet, Text: text}}
}

// waitsForStore reports whether an outage of the blob store keeps the worker from taking the task.
func (o *Outlook) waitsForStore(w Worker) bool {
	return placement.WaitsForStore(&w.Registration, o.Task.Spec.Requires)
}

// dropWorkersWithoutStore removes the workers that wait for the blob store, from a list that is not empty.
// If none remains, it returns the reason.
func (o *Outlook) dropWorkersWithoutStore(workers []Worker) ([]Worker, []Reason) {
	first := workers[0]
	if workers = slices.DeleteFunc(workers, o.waitsForStore); len(workers) > 0 {
		return workers, nil
	}
	text := fmt.Sprintf("the task waits until a worker can use the blob store (%s: %s)",
		first.Instance, cmp.Or(first.StoreError, "too many tasks wait for the store"))
	return nil, []Reason{{Obstacle: NotMet, Text: text}}
}

// withoutParked removes the tasks that wait for the blob store, and therefore occupy nothing on their workers.
func withoutParked(ids []task.ID, workers []Worker) []task.ID {
	for _, w := range workers {
		if len(w.Parked) > 0 {
			ids = slices.DeleteFunc(ids, func(id task.ID) bool { return slices.Contains(w.Parked, id) })
		}
	}
	return ids
}

// lacksTime reports whether the worker reaches its time limit before the task would time out.
func (o *Outlook) lacksTime(w Worker, now time.Time) bool {
	return !placement.HasTime(&w.Registration, o.timeLimit(), now)
}

// dropExpiringWorkers removes the workers that lack the time for the task. If none remains, it returns
// the reason.
func (o *Outlook) dropExpiringWorkers(workers []Worker, now time.Time) ([]Worker, []Reason) {
	var longest time.Duration
	for _, w := range workers {
		longest = max(longest, w.Deadline.Sub(now))
	}
	if workers = slices.DeleteFunc(workers, func(w Worker) bool { return o.lacksTime(w, now) }); len(workers) > 0 {
		return workers, nil
	}
	text := fmt.Sprintf("no worker has enough time left: the task's timeout requires %s, and the longest remaining time is %s",
		o.timeLimit(), longest.Truncate(time.Second))
	return nil, []Reason{{Obstacle: NotMet, Text: text}}
}

// timeLimit returns the task's rounded time limit, which may come from its queue.
func (o *Outlook) timeLimit() time.Duration {
	return placement.RoundTimeout(cmp.Or(o.Task.Spec.Timeout, placement.ImposedTimeout(&o.Queue, 0)))
}

// capabilities returns the capabilities that a worker needs for the task, its journal and its queue's time limit.
func (o *Outlook) capabilities() []string {
	spec := &o.Task.Spec
	needed := slices.Clip(spec.Requires)
	if o.Task.Last.Awaits != "" {
		needed = append(needed, journal.Capability)
	}
	if placement.ImposedTimeout(&o.Queue, spec.Timeout) != 0 {
		needed = append(needed, limits.PolicyCapability)
	}
	return needed
}

// maxTimeoutReasons returns the pending reason if the task's timeout is too long for its queue.
func (o *Outlook) maxTimeoutReasons() []Reason {
	spec := &o.Task.Spec
	if !placement.ExceedsMaxTimeout(&o.Queue, spec.Timeout) {
		return nil
	}
	text := fmt.Sprintf("the task's timeout is %s, but queue %s allows at most %s: shorten it with \"mw edit --timeout\"",
		time.Duration(spec.Timeout), spec.QueueName(), time.Duration(o.Queue.MaxTimeout))
	return []Reason{{Obstacle: QueueFull, Text: text}}
}
