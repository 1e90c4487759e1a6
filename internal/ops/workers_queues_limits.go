package ops

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/records/workerhealth"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// These are the states of a worker.
const (
	WorkerAlive    = "alive"
	WorkerDraining = "draining" // The worker is finishing its tasks and will exit.
	WorkerDrained  = "drained"  // The worker gets no new tasks until it is undrained.
	WorkerGone     = "gone"     // The worker has disappeared, and still has tasks.
	WorkerDown     = "down"     // The node has no worker process. Only lists of nodes have this state.

	WorkerUnhealthy   = string(workerhealth.Unhealthy)   // The worker's health check fails, or it cannot start commands.
	WorkerSuspect     = string(workerhealth.Suspect)     // The worker fails its tasks, and the cause is not known yet.
	WorkerQuarantined = string(workerhealth.Quarantined) // The worker fails its tasks, while other workers succeed.
)

// A Worker is the view of a worker instance. Its JSON form is the released output of "mw workers".
type Worker struct {
	Instance string `json:"instance"`         // Identifies one registration of the worker process.
	Name     string `json:"name"`             // The worker's name, which stays the same across restarts.
	State    string `json:"state"`            // The worker's health or drain state.
	Reason   string `json:"reason,omitempty"` // Why the worker is drained, blocked, unhealthy, suspect or quarantined, or is gone but keeps its tasks.

	// Activity is "free" or "busy" for a worker that is alive, and "leaving" for a draining worker.
	// For any other worker it equals the State field.
	Activity string `json:"activity"`

	Addr     string            `json:"addr,omitempty"`     // The address at which the worker serves output.
	Host     string            `json:"host,omitempty"`     // The name of the worker's machine.
	PID      int               `json:"pid,omitempty"`      // The worker's process ID.
	Version  string            `json:"version,omitempty"`  // The version of the worker's software.
	Slots    int               `json:"slots"`              // The number of tasks that can run concurrently.
	Queues   []string          `json:"queues,omitempty"`   // Empty if the worker serves all queues.
	Handlers []string          `json:"handlers,omitempty"` // The handlers that the worker can run.
	Commands *bool             `json:"commands,omitempty"` // False if the worker runs only handlers.
	Offers   task.Amounts      `json:"offers,omitempty"`   // The worker's resources, with memory in bytes.
	Enforces []string          `json:"enforces,omitempty"` // The resources whose limits the worker enforces.
	Runtime  string            `json:"runtime,omitempty"`  // The container runtime, if any.
	Labels   map[string]string `json:"labels,omitempty"`   // Labels that tasks can require.
	Since    time.Time         `json:"since,omitzero"`     // When the worker started.
	Deadline time.Time         `json:"deadline,omitzero"`  // When a worker with a time limit stops its tasks.
	Tasks    []task.ID         `json:"tasks"`              // Assigned tasks. With prefetching, they can outnumber the slots.

	// Disconnected is true for a worker that is gone, but whose commands may still be running.
	Disconnected bool `json:"disconnected,omitempty"`

	// Stopped is true for a node that is down because its worker was shut down, instead of dying.
	Stopped bool `json:"stopped,omitempty"`

	GPUs      *GPUCounts `json:"gpus,omitempty"`       // The GPU usage. Only lists of nodes have it.
	DrainedBy string     `json:"drained_by,omitempty"` // The user who gave the reason of the drain.
	DrainedAt time.Time  `json:"drained_at,omitzero"`  // When the reason of the drain was given.
}

// NewWorker returns the view of w.
func NewWorker(w submit.Worker) Worker {
	v := Worker{
		Instance: w.Instance, Name: w.Name, Addr: w.Addr, Host: w.Host, PID: w.PID, Version: w.Version, Slots: w.Slots,
		Queues: w.Queues, Handlers: w.Handlers, Commands: w.Commands, Offers: w.Offers, Enforces: w.Enforces, Runtime: w.Runtime, Labels: w.Labels,
		Reason: w.HealthReason, Since: w.Since.UTC(), Deadline: w.Deadline, Tasks: append([]task.ID{}, w.Assigned...),
	}
	switch {
	case !w.Alive:
		v.State, v.Activity, v.Since = WorkerGone, WorkerGone, time.Time{}
		if w.LostAfter > 0 {
			v.Disconnected, v.Reason = true, disconnectedText(w.LostAfter)
		}
	case w.Draining:
		v.State, v.Activity = WorkerDraining, "leaving"
	case w.Drained:
		v.State, v.Activity = WorkerDrained, WorkerDrained
	case w.Health != "":
		v.State, v.Activity = w.Health, w.Health
	case w.Blocked:
		v.State, v.Activity, v.Reason = WorkerAlive, "busy", workerhealth.CleanReason(w.BlockReason)
	case len(w.Assigned) >= w.Slots:
		v.State, v.Activity = WorkerAlive, "busy"
	default:
		v.State, v.Activity = WorkerAlive, "free"
	}
	return v
}

// Workers lists the workers, sorted by instance.
func (d Direct) Workers(ctx context.Context) ([]Worker, error) {
	workers, err := d.client.Workers(ctx)
	return views(workers, NewWorker), err
}

// A DrainResult describes a worker instance that was drained or undrained.
type DrainResult struct {
	Instance string `json:"instance"` // The worker instance.
	Tasks    int    `json:"tasks"`    // The number of tasks still assigned.
}

// Drain drains or undrains one worker instance, or all instances with the given name.
func (d Direct) Drain(ctx context.Context, worker string, drain task.Drain) ([]DrainResult, error) {
	if err := checkDrainReason(drain.Reason); err != nil {
		return nil, err
	}
	workers, err := d.client.Drain(ctx, worker, drain)
	action, detail := "undrain", ""
	if drain.Draining {
		action = "drain"
	}
	if drain.HandBack > 0 {
		detail = "deadline " + time.Duration(drain.HandBack).String()
	}
	err = d.audit(ctx, err, action, worker, strings.TrimSpace(detail+" "+drain.Reason))
	return views(workers, func(w submit.Worker) DrainResult {
		return DrainResult{w.Instance, len(w.Assigned)}
	}), err
}

// A QueueInfo is the view of a named queue.
type QueueInfo struct {
	task.QueueState
	State           string `json:"state"`            // One of open and paused.
	EffectiveWeight int    `json:"effective_weight"` // The Weight field with its default and bounds applied.
}

func newQueueInfo(q task.QueueState) QueueInfo {
	if q.Paused {
		return QueueInfo{q, "paused", q.Share()}
	}
	return QueueInfo{q, "open", q.Share()}
}

// Queues lists the queues. Their task counts come from the active master, and are valid only if the
// counted result is true.
func (d Direct) Queues(ctx context.Context) (queues []QueueInfo, counted bool, err error) {
	states, counted, err := d.client.Queues(ctx)
	return views(states, newQueueInfo), counted, err
}

// PreemptionWarning returns a warning if one of the tasks cannot be requeued although its queue is preemptible, and
// otherwise "". It sends a request only for at-most-once tasks. A failed request suppresses the warning.
func PreemptionWarning(ctx context.Context, q Queue, specs ...task.Spec) string {
	var names []string
	for _, s := range specs {
		if s.AtMostOnce {
			names = append(names, s.QueueName())
		}
	}
	if len(names) == 0 {
		return ""
	}
	queues, _, _ := q.Queues(ctx)
	for _, queue := range queues {
		if !queue.Preemptible || !slices.Contains(names, queue.Name) {
			continue
		}
		consequence := "it will not be preempted, and can block the tasks of other queues"
		if queue.PreemptCancel {
			consequence = "a preemption will cancel it"
		}
		return fmt.Sprintf("the queue %s is preemptible, but the task cannot be requeued: %s", queue.Name, consequence)
	}
	return ""
}

// A QueueUpdate changes the settings of a queue. Nil fields stay unchanged.
type QueueUpdate struct {
	Weight *int  `json:"weight,omitempty"` // The queue's share of the workers, relative to other queues.
	Limit  *int  `json:"limit,omitempty"`  // The concurrency limit, or 0 for none.
	Paused *bool `json:"paused,omitempty"` // Whether to keep the queue's tasks from starting.

	MaxWaiting      *int64 `json:"max_waiting,omitempty"`       // The limit on waiting tasks, or 0 for none.
	MaxWaitingBytes *int64 `json:"max_waiting_bytes,omitempty"` // The limit on the total size of waiting tasks, or 0 for none.

	DefaultTimeout *task.Duration `json:"default_timeout,omitempty"` // The time limit of tasks without a timeout, or 0 for the maximum.
	MaxTimeout     *task.Duration `json:"max_timeout,omitempty"`     // The longest timeout with which a task starts, or 0 for no limit.
	HalfLife       *task.Duration `json:"half_life,omitempty"`       // The half-life of the owners' past usage, or 0 for the default.
	LostAfter      *task.Duration `json:"lost_after,omitempty"`      // The default disconnection tolerance of commands, or 0 for none.
	Preemptible    *bool          `json:"preemptible,omitempty"`     // Whether running commands are requeued for the tasks of other queues.
	PreemptNotice  *task.Duration `json:"preempt_notice,omitempty"`  // The longest time between a preempted command's own signal and SIGTERM, or 0 for no such signal.
	PreemptCancel  *bool          `json:"preempt_cancel,omitempty"`  // Whether preemption cancels the tasks that cannot be requeued.
}

// Validate returns an [InvalidError] if a setting is out of range.
func (u QueueUpdate) Validate() error {
	switch {
	case u.Weight != nil && (*u.Weight < 1 || *u.Weight > task.MaxWeight):
		return InvalidError(fmt.Sprintf("weight is %d, must be from 1 to %d", *u.Weight, task.MaxWeight))
	case u.Limit != nil && *u.Limit < 0:
		return InvalidError(fmt.Sprintf("limit is %d, must not be negative", *u.Limit))
	case u.MaxWaiting != nil && *u.MaxWaiting < 0:
		return InvalidError(fmt.Sprintf("max-waiting is %d, must not be negative", *u.MaxWaiting))
	case u.MaxWaitingBytes != nil && *u.MaxWaitingBytes < 0:
		return InvalidError(fmt.Sprintf("max-waiting-bytes is %d, must not be negative", *u.MaxWaitingBytes))
	case u.DefaultTimeout != nil && *u.DefaultTimeout < 0:
		return InvalidError("default-timeout must not be negative")
	case u.MaxTimeout != nil && *u.MaxTimeout < 0:
		return InvalidError("max-timeout must not be negative")
	case u.HalfLife != nil && *u.HalfLife < 0:
		return InvalidError("half-life must not be negative")
	case u.PreemptNotice != nil && *u.PreemptNotice < 0:
		return InvalidError("preempt-notice must not be negative")
	case u.LostAfter != nil && (*u.LostAfter < 0 || time.Duration(*u.LostAfter) > task.MaxLostAfter):
		return InvalidError("lost-after must be from 0 to 30 days")
	case u.DefaultTimeout != nil && u.MaxTimeout != nil && *u.MaxTimeout > 0 && *u.DefaultTimeout > *u.MaxTimeout:
		return InvalidError("default-timeout must not be longer than the maximum timeout")
	}
	return nil
}

// UpdateQueue changes a queue and returns its new settings, without task counts.
func (d Direct) UpdateQueue(ctx context.Context, name string, u QueueUpdate) (QueueInfo, error) {
	if err := u.Validate(); err != nil {
		return QueueInfo{}, err
	}
	settings, err := d.client.SetQueue(ctx, name, func(q *task.Queue) {
		setIf(&q.Weight, u.Weight)
		setIf(&q.Most, u.Limit)
		setIf(&q.Paused, u.Paused)
		setIf(&q.MaxWaiting, u.MaxWaiting)
		setIf(&q.MaxWaitingBytes, u.MaxWaitingBytes)
		setIf(&q.DefaultTimeout, u.DefaultTimeout)
		setIf(&q.MaxTimeout, u.MaxTimeout)
		setIf(&q.HalfLife, u.HalfLife)
		setIf(&q.LostAfter, u.LostAfter)
		setIf(&q.Preemptible, u.Preemptible)
		setIf(&q.PreemptNotice, u.PreemptNotice)
		setIf(&q.PreemptCancel, u.PreemptCancel)
		if q.Weight == 1 {
			q.Weight = 0 // The default weight is stored as 0.
		}
	})
	if err == nil && u.Paused != nil && !*u.Paused {
		err = d.client.ResumeRestoredQueue(ctx, name)
	}
	return newQueueInfo(task.QueueState{Name: name, Queue: settings}), d.audit(ctx, err, "queue set", name, settingsText(u))
}

// ResumeRestored resumes the queues and schedules that a restore has paused. See [submit.Client.ResumeRestored].
func (d Direct) ResumeRestored(ctx context.Context) error {
	return d.audit(ctx, d.client.ResumeRestored(ctx), "queue resume", "", "after a restore")
}

// setIf sets *field to *value, unless value is nil.
func setIf[T any](field, value *T) {
	if value != nil {
		*field = *value
	}
}

// A Limit is the view of a cluster-wide concurrency limit or rate limit.
type Limit struct {
	task.LimitState
	Text      string    `json:"text"`                // The limit in the syntax of "mw limit set".
	NextStart time.Time `json:"next_start,omitzero"` // When an exhausted rate limit allows another start.
}

// Limits lists the limits. Their usage comes from the active master, and is valid only if the
// counted result is true.
func (d Direct) Limits(ctx context.Context) (limits []Limit, counted bool, err error) {
	states, counted, err := d.client.Limits(ctx)
	return views(states, func(l task.LimitState) Limit {
		v := Limit{LimitState: l, Text: l.Limit.String()}
		if l.Used >= l.Starts && l.Next.After(time.Now()) {
			v.NextStart = l.Next
		}
		return v
	}), counted, err
}

// SetLimit creates or updates a cluster-wide limit. See [submit.Client.SetLimit].
func (d Direct) SetLimit(ctx context.Context, name string, l task.Limit) error {
	return d.audit(ctx, d.client.SetLimit(ctx, name, l), "limit set", name, l.String())
}

// RemoveLimit removes a cluster-wide limit. See [submit.Client.RemoveLimit].
func (d Direct) RemoveLimit(ctx context.Context, name string) error {
	return d.audit(ctx, d.client.RemoveLimit(ctx, name), "limit rm", name, "")
}

// An Overview is a snapshot of the cluster for a dashboard. See [submit.Overview] for its fields.
type Overview struct {
	Tasks   []Task      `json:"tasks"`   // A selection of assigned, waiting and recently finished tasks, newest first.
	Workers []Worker    `json:"workers"` // All worker instances.
	Queues  []QueueInfo `json:"queues"`  // All queues, sorted by name.
	Leads   bool        `json:"leads"`   // The cluster has an active master.
	Counted bool        `json:"counted"` // False if no master provided the counts.
	Ended   int         `json:"ended"`   // The number of tasks that finished in the last minute.
	Failed  int         `json:"failed"`  // The number of failures in the last minute.
	Unread  int         `json:"unread"`  // Finished tasks whose states were not read, and are missing from Failed.
	Backlog Backlog     `json:"backlog"` // The unassigned tasks. It may be unset.

	LastDeath *WorkerDeath `json:"last_death,omitempty"` // The latest recorded death of a worker.

	PausedByRestore bool `json:"paused_by_restore,omitempty"` // A restore pauses the queues and schedules that were not resumed one by one.
}

// NewOverview returns the view of o at the given time.
func NewOverview(o submit.Overview, now time.Time) Overview {
	return Overview{newTasks(o.Tasks, now), views(o.Workers, NewWorker), views(o.Queues, newQueueInfo), o.Leads, o.Counted, o.Ended, o.Failed, o.Unread, Backlog{}, nil, o.PausedByRestore}
}

// A Monitor polls the cluster. It may cache tasks between calls, and is not safe for concurrent use.
type Monitor func(context.Context) (Overview, error)

// Monitor returns a new monitor.
func (d Direct) Monitor() Monitor {
	m, deaths := d.client.Monitor(), new(lastDeathCache)
	return func(ctx context.Context) (Overview, error) {
		o, err := m.Look(ctx)
		v := NewOverview(o, time.Now())
		if err == nil && o.Counted {
			var s Summary
			d.readBacklog(ctx, &s)
			v.Backlog = s.Backlog
		}
		if err == nil {
			v.LastDeath = deaths.read(ctx, d)
		}
		return v, err
	}
}
