package ops

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/records/restorepause"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// A Reason is one cause of a task not starting.
type Reason struct {
	Text   string    `json:"text"`             // The cause, in words.
	Since  time.Time `json:"since,omitzero"`   // If set, front ends append the elapsed time to Text.
	Remedy string    `json:"remedy,omitempty"` // A command that removes the cause or shows details.
	Topic  string    `json:"topic,omitempty"`  // "queues" or "workers", if the cause is a problem with queues or workers.
	Task   task.ID   `json:"task,omitempty"`   // The task that is held, or that blocks the waiting task.
}

// Pending describes why a task is waiting.
type Pending struct {
	Reasons []Reason  `json:"reasons,omitempty"` // Most important first.
	Before  *int      `json:"before,omitempty"`  // The number of the same owner's tasks ahead in the queue, if known.
	Ahead   []task.ID `json:"ahead,omitempty"`   // The first few of the tasks ahead.

	ExpectedStart time.Time `json:"expected_start,omitzero"` // The start that the time limits of other tasks predict, if known.
}

// An Explanation describes why a task is not starting, whatever its state. It has at least one reason.
type Explanation struct {
	ID    task.ID `json:"id"`    // The task's ID.
	Phase string  `json:"phase"` // The task's state, or "running".

	DisplayState string `json:"display_state,omitempty"` // The word that front ends display for the state.

	Pending
	Workers []WorkerFit `json:"workers,omitempty"` // Whether each worker can take the task.
	Blocked bool        `json:"blocked,omitempty"` // The reasons also keep the task from the workers that could take it.

	Causes []string `json:"causes,omitempty"` // The scheduler's codes for not assigning the task or more of its elements, such as owner-quota.
}

// A WorkerFit describes whether a worker can take a waiting task.
type WorkerFit struct {
	Instance string `json:"instance"`      // The worker instance.
	Why      string `json:"why,omitempty"` // Why the worker cannot take the task. Empty if it can.
}

// obstacles maps each kind of pending reason to its default remedy and its topic.
var obstacles = map[submit.Obstacle]Reason{
	submit.NoMaster:     {Remedy: "mw master"},
	submit.NoWorker:     {Remedy: "mw worker", Topic: "workers"},
	submit.NoRoom:       {Remedy: "mw ps"},
	submit.NotServed:    {Remedy: "mw worker --queue", Topic: "workers"},
	submit.QueuePaused:  {Remedy: "mw queue resume", Topic: "queues"},
	submit.QueueFull:    {Remedy: "mw queue", Topic: "queues"},
	submit.NotMet:       {Remedy: "mw workers", Topic: "workers"},
	submit.Held:         {Remedy: "mw release"},
	submit.InUse:        {Remedy: "mw ps"},
	submit.RunsAlone:    {Remedy: "mw workers"},
	submit.SickWorker:   {Remedy: "mw workers", Topic: "workers"},
	submit.OwnerLimited: {Remedy: "mw owner"},
	submit.FairShare:    {Remedy: "mw owner"},
	submit.Limited:      {Remedy: "mw limit"},
}

// NewReason returns the view of r.
func NewReason(r submit.Reason) Reason {
	v := obstacles[r.Obstacle]
	v.Text, v.Task = r.Text, r.Task
	switch {
	case r.Obstacle == submit.Held:
		v.Remedy += " " + r.Task.Short()
	case r.Obstacle == submit.OrderBlocked:
		v.Remedy = records.OrderRemedy(r.Task.Short(), strings.HasSuffix(r.Text, records.OrderInWorkflowSuffix))
	case r.Obstacle == submit.QueuePaused && r.Queue == "":
		v.Remedy = restorepause.Remedy
	case r.Queue != "":
		v.Remedy += " " + r.Queue
	case r.Task != "":
		v.Remedy = "mw explain " + r.Task.Short()
	case r.Obstacle == submit.NoWorker && r.Worker != "":
		v.Remedy = "mw undrain " + r.Worker
	}
	return v
}

// PendingReason returns the main reason why the tasks are waiting. Its Text is empty if there is none.
func (d Direct) PendingReason(ctx context.Context, ids ...task.ID) (Reason, error) {
	r, err := d.client.WaitsFor(ctx, ids...)
	return NewReason(r), err
}

// BlockingReason returns the first main reason of the tasks that does not pass without intervention, or nil.
func (d Direct) BlockingReason(ctx context.Context, ids []task.ID) (*Reason, error) {
	for _, id := range ids {
		r, err := d.client.WaitsFor(ctx, id)
		if err != nil {
			return nil, err
		}
		switch r.Obstacle {
		case submit.OrderBlocked, submit.Held, submit.QueuePaused, submit.NoWorker, submit.NotServed, submit.NotMet:
			return new(NewReason(r)), nil
		}
	}
	return nil, nil
}

func newPending(o submit.Outlook, now time.Time) (p Pending) {
	if isMisnamed(o.Task) {
		return Pending{Reasons: []Reason{{Text: "masters ignore this task: its znode was created manually with an invalid name", Remedy: "create -s /tasks/task-"}}}
	}
	awaited, _ := journal.ParseKey(o.Task.Last.Awaits)
	p.ExpectedStart = o.Start
	p.Reasons = views(o.Reasons(now), func(r submit.Reason) Reason {
		v := NewReason(r)
		if r.Obstacle == submit.BacksOff && awaited.Kind == journal.Receive {
			v.Remedy = "mw send " + o.Task.ID.Short() + " TOPIC VALUE"
		}
		if r.Obstacle == submit.BacksOff && awaited == journal.Pause {
			v.Text += "; a few functions at a time continue, until they finish or are cancelled"
			v.Remedy = "mw ps --state suspended"
		}
		return v
	})
	if o.Before >= 0 {
		p.Before, p.Ahead = new(o.Before), o.Next
	}
	return p
}

// Explain describes why a task is not starting.
func (d Direct) Explain(ctx context.Context, id task.ID) (Explanation, error) {
	o, err := d.client.Outlook(ctx, id)
	if err != nil {
		return Explanation{}, err
	}
	e := NewExplanation(o, time.Now())
	if NewTask(o.Task, time.Now()).Group == GroupActive {
		disconnected, err := d.disconnectionReasons(ctx, id)
		if err != nil {
			return e, err
		}
		e.Reasons = append(disconnected, e.Reasons...)
	}
	health, err := d.StoreHealth(ctx)
	e.Reasons = append(e.Reasons, storeReasons(o.Task, health)...)
	return e, err
}

// NewExplanation returns the view of o at the given time.
func NewExplanation(o submit.Outlook, now time.Time) Explanation {
	t := newTaskAfter(o.Task, o.After, now)
	e := Explanation{ID: t.ID, Phase: t.Phase, DisplayState: t.DisplayState}
	for _, cause := range submit.SchedulerCauses(&o) {
		e.Causes = append(e.Causes, string(cause))
	}
	if t.Group != GroupWaiting {
		e.Reasons = []Reason{notWaiting(t)}
		return e
	}
	switch e.Pending = newPending(o, now); {
	case isMisnamed(o.Task):
		return e
	case len(e.Reasons) > 0:
		e.Blocked = true
	case o.Before > 0:
		e.Reasons = []Reason{{Text: "it starts after the tasks ahead of it"}}
	default:
		e.Reasons = []Reason{{Text: "nothing blocks it: it is about to start"}}
	}
	e.Workers = views(o.Workers, func(w submit.Worker) WorkerFit { return WorkerFit{w.Instance, o.WhyNot(w)} })
	return e
}

// notWaiting returns the explanation for a task that is not waiting, because it has finished or is
// assigned to a worker.
func notWaiting(t Task) Reason {
	switch id := t.ID.Short(); {
	case t.Group == GroupDone:
		return Reason{Text: "it ended", Since: t.Ended, Remedy: "mw logs " + id}
	case t.Group != GroupActive: // A retry would repeat the steps of a workflow or a journal.
		return Reason{Text: "it ended", Since: t.Ended, Remedy: fmt.Sprintf("mw status %s, mw resume %[1]s", id)}
	case t.State == submit.StateCancelling && t.Worker == "":
		return Reason{Text: "it was cancelled, and its commands are being stopped"}
	case t.State == submit.StateCancelling:
		return Reason{Text: "it was cancelled, and " + t.Worker + " is stopping its command"}
	case t.Spec.Array != nil:
		return Reason{Text: "its elements run as slots become free", Remedy: "mw status " + id}
	case t.Spec.Workflow != nil:
		return Reason{Text: "its steps run as their dependencies finish", Remedy: "mw status " + id}
	case t.Running:
		return Reason{Text: "it runs on " + t.Worker}
	}
	return Reason{Text: "it waits for the next free slot of " + t.Worker}
}
