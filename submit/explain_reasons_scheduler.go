package submit

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/task"
)

// causeSummaries describes the scheduler's causes. A summary is used if the client's reads provide no details.
var causeSummaries = map[placement.Cause]Reason{
	placement.Parked:       {Obstacle: BacksOff, Text: "the master cannot read or update the task and will retry: see the master's log"},
	placement.Unsupported:  {Obstacle: NoMaster, Text: "the active master does not support a feature of the task: upgrade the master"},
	placement.QueueLimit:   {Obstacle: QueueFull, Text: "waits for the concurrency limit of its queue"},
	placement.OwnerLimit:   {Obstacle: OwnerLimited, Text: "waits for its owner's limit on running tasks"},
	placement.OwnerQuota:   {Obstacle: OwnerLimited, Text: "waits for its owner's quota"},
	placement.QueueTimeout: {Obstacle: QueueFull, Text: "the task's timeout exceeds the maximum of its queue"},
	placement.ClusterLimit: {Obstacle: Limited, Text: "waits for its turn at a cluster-wide limit"},
	placement.ServerMemory: {Obstacle: NoRoom, Text: "waits until started tasks finish, because the servers' memory budget is exceeded"},
	placement.NoWorker:     {Obstacle: SickWorker, Text: "the suitable workers are not ready: they have just joined, or have recently rejected tasks"},
	placement.NoCapacity:   {Obstacle: NoRoom, Text: "waits for free capacity on a suitable worker"},
	placement.Isolation:    {Obstacle: RunsAlone, Text: "the task must run alone, and waits for its turn on an idle worker"},
}

// placementReasons returns the reasons why the scheduler does not assign the task.
//
// The scheduler's causes decide whether the task waits for a limit or for capacity. Paused queues, missing limits
// and unsuitable workers follow directly from stored settings, which the master may not have received yet.
func (o *Outlook) placementReasons(now time.Time) []Reason {
	unfit, full := o.workerReasons(now)
	if len(unfit) == 0 {
		full = o.ifReported(full, placement.NoWorker, placement.NoCapacity, placement.Isolation)
	}
	if len(full) > 0 {
		full = append(full, o.fairShareReasons()...)
	}
	limits := o.limitReasons(now)
	if missing := o.missingKeyLimitReasons(); len(missing) > 0 {
		limits = append(missing, limits...)
	} else {
		limits = o.ifReported(limits, placement.ClusterLimit)
	}
	return slices.Concat(
		o.ifReported(nil, placement.Parked, placement.Unsupported),
		o.ifReported(nil, placement.ServerMemory),
		unfit,
		o.queuePausedReasons(),
		o.ifReported(o.maxTimeoutReasons(), placement.QueueTimeout),
		o.ifReported(o.queueFullReasons(), placement.QueueLimit),
		o.ifReported(o.ownerLimitReasons(), placement.OwnerLimit),
		o.ifReported(o.quotaReasons(), placement.OwnerQuota),
		limits,
		full, // lack of capacity comes last, because the other reasons remain even when capacity frees up
	)
}

// ifReported returns the details if the scheduler has reported one of the causes, or the cause's summary if there
// are no details. If the scheduler has reported no cause with a summary, for example because the master is old or
// unreachable, the details alone decide.
func (o *Outlook) ifReported(details []Reason, causes ...placement.Cause) []Reason {
	hasVerdict := false
	for _, cause := range o.place.Causes {
		summary, isKnown := causeSummaries[cause]
		switch {
		case !slices.Contains(causes, cause):
			hasVerdict = hasVerdict || isKnown
		case len(details) == 0:
			return []Reason{summary}
		default:
			return details
		}
	}
	if hasVerdict {
		return nil
	}
	return details
}

func (o *Outlook) queuePausedReasons() (reasons []Reason) {
	queue := o.Task.Spec.QueueName()
	if o.PausedByRestore {
		reasons = append(reasons, Reason{Obstacle: QueuePaused, Text: "queue " + queue + " is paused by a restore, because its tasks may already have run"})
	}
	if o.Queue.Paused {
		reasons = append(reasons, Reason{Obstacle: QueuePaused, Text: "queue " + queue + " is paused", Queue: queue})
	}
	return reasons
}

func (o *Outlook) limitReasons(now time.Time) (reasons []Reason) {
	for _, l := range o.Limits {
		if text := limitText(l, o.Task.ID, o.Task.Spec.Needs[l.Name], now); text != "" {
			reasons = append(reasons, Reason{Obstacle: Limited, Text: text})
		}
	}
	return reasons
}

// readKeyLimit adds the limit of the task's key to o.Limits. It asks the master only about that key.
func (c diagnoser) readKeyLimit(ctx context.Context, s *coordinator.Session, o *Outlook) error {
	name := limits.FindPattern(o.Task.Spec.Needs)
	if name == "" || task.CheckLimit(name) != nil {
		return nil
	}
	for _, got := range s.GetEach(ctx, []string{task.LimitPath(name), task.LimitPath(limits.Pattern(name))}) {
		if errors.Is(got.Err, coordinator.ErrNoNode) {
			continue
		}
		if got.Err != nil {
			return got.Err
		}
		state, asked := task.LimitState{Used: -1}, Outlook{Task: o.Task, Leads: o.Leads}
		if c.readPosition(ctx, s, briefDiagnosis, &asked); asked.place.Key != nil {
			state = *asked.place.Key
		}
		state.Name, state.Limit = name, task.ParseLimit(got.Bytes) // the master's copy may be stale
		o.Limits = append(o.Limits, state)
		break
	}
	return nil
}

// missingKeyLimitReasons returns the pending reason of a task whose key has no limit.
func (o *Outlook) missingKeyLimitReasons() []Reason {
	name := limits.FindPattern(o.Task.Spec.Needs)
	if name == "" || slices.ContainsFunc(o.Limits, func(l task.LimitState) bool { return l.Name == name }) {
		return nil
	}
	return []Reason{{Obstacle: Limited, Text: "waits for " + name + ", which has no limit (mw limit set '" + limits.Pattern(name) + "' N)"}}
}

func hasOrderKey(s task.Spec) bool { return s.OrderKey != "" }

// orderReasons explains why the task does not have its order key.
func (o *Outlook) orderReasons() []Reason {
	w, spec := o.place.Order, &o.Task.Spec
	if w == nil && spec.OrderKey != "" && o.Leads && !o.hasPlace {
		text := fmt.Sprintf("may wait for an earlier task with the order key %q: the master did not respond", spec.OrderKey)
		return []Reason{{Obstacle: Behind, Text: text}}
	}
	if w == nil {
		return nil
	}
	r := Reason{Obstacle: Behind, Task: task.ID(w.Task)}
	switch id := r.Task.Short(); {
	case r.Task == "":
		r.Text = fmt.Sprintf("waits until the master has found the first task with the order key %q", spec.OrderKey)
	case w.Status != "":
		r.Obstacle = OrderBlocked
		r.Text = fmt.Sprintf("the order key %q is blocked by task %s, which ended as %s", spec.OrderKey, id, w.Status)
		if w.InWorkflow {
			r.Text += records.OrderInWorkflowSuffix
		}
	case w.Deadlock != "":
		r.Text = fmt.Sprintf("the order key %q is blocked by a %s; cancel one of them", spec.OrderKey, w.Deadlock)
	case r.Task == spec.Parent:
		r.Text = fmt.Sprintf("its parent %s has the order key %q: if the parent waits for this task, cancel one of them", id, spec.OrderKey)
	default:
		r.Text = fmt.Sprintf("waits for task %s, which has the order key %q", id, spec.OrderKey)
	}
	return []Reason{r}
}

// ownerLimitReasons returns the pending reason if the owner's limit on running tasks is reached.
func (o *Outlook) ownerLimitReasons() []Reason {
	if o.place.OwnerLimit == 0 {
		return nil
	}
	text := fmt.Sprintf("owner %s has reached their limit on running tasks: %d of %d", o.Task.Spec.Owner, o.place.OwnerAssigned, o.place.OwnerLimit)
	return []Reason{{Obstacle: OwnerLimited, Text: text}}
}

// quotaReasons returns the pending reason if the owner's quota has too little left.
func (o *Outlook) quotaReasons() []Reason {
	q := o.place.Quota
	if q == nil {
		return nil
	}
	amount := func(n int64) string { return task.Amounts{q.Resource: n}.String() }
	text := fmt.Sprintf("the task needs %s, but owner %s has a quota of %s", amount(q.Needed), o.Task.Spec.Owner, amount(q.Limit))
	switch {
	case q.Needed > q.Limit:
	case q.Used+q.Needed > q.Limit:
		text += " and uses " + amount(q.Used)
	default:
		text += ", whose free part is reserved for a larger task"
	}
	return []Reason{{Obstacle: OwnerLimited, Text: text}}
}

// fairShareReasons names the owners who get a free slot before the task's owner does.
func (o *Outlook) fairShareReasons() []Reason {
	var names []string
	for _, name := range o.place.OwnersAhead {
		if name == "" {
			name = "tasks without an owner"
		}
		names = append(names, name)
	}
	if len(names) == 0 {
		return nil
	}
	text := "fair share: free slots go first to owners with less recent usage: " + strings.Join(names, ", ")
	return []Reason{{Obstacle: FairShare, Text: text}}
}
