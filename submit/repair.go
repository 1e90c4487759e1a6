package submit

import (
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// A Repairer retries and resumes the tasks of one queue. It is safe for concurrent use, and cheap to create.
//
//	to run work again          Repair, RetryElements, Workflow, NewSeries
//	to show the present state  Newest, Outcome
//	to read results            Representative, Distinct
//	to mark a replaced run     Successor, MarkRetried
//
// The decisions are pure: package retries plans what runs again, and defines the outcome of a family of runs.
//
// A repair never changes a finished task. It submits a new task that refers to the original. Tasks in /tasks and
// in the history are treated alike.
type Repairer struct {
	client   *Client
	families lookup.Client
}

// Repairer returns a Repairer for the client's queue.
func (c *Client) Repairer() *Repairer { return &Repairer{c, c.Retries()} }

// A repairCall holds what all new tasks of one repair share. It submits them one at a time.
type repairCall struct {
	*Repairer
	choices

	// onlyMissing is true if the call is meant to run only work that has not succeeded.
	onlyMissing bool

	// scheduleRuns holds the runs that the call has submitted, by schedule. They queue up behind each other.
	scheduleRuns map[string][]task.ID

	// submitted holds the retries that the call has submitted, or in a dry run, the tasks that it would repeat. They count
	// as unfinished, so that the call's result does not depend on how soon they fail.
	submitted map[task.ID]bool

	// lastPlanned maps the first run of each resumed family to the newest run that the plan has considered.
	lastPlanned map[task.ID]task.ID

	children childRepairs

	// ordered caches the result of [Repairer.orderedTasks].
	ordered map[task.ID][]Task

	// isNewest is set only in a [ResumeSeries]. It replaces the search for other runs of the scheduled time.
	isNewest func(context.Context) error
}

func (c *Repairer) newCall(onlyMissing bool) *repairCall {
	return &repairCall{
		Repairer: c, onlyMissing: onlyMissing, ordered: make(map[task.ID][]Task),
		children:     newChildRepairs(),
		scheduleRuns: make(map[string][]task.ID), submitted: make(map[task.ID]bool), lastPlanned: make(map[task.ID]task.ID),
	}
}

// recordRun notes a new task that may belong to a schedule.
func (c *repairCall) recordRun(schedule string, h *Handle) {
	if schedule != "" && h != nil {
		c.scheduleRuns[schedule] = append(c.scheduleRuns[schedule], h.ID())
	}
}

// all yields tasks newest first, without attempts. An empty name or owner matches every task.
func (c *Repairer) all(ctx context.Context, name, owner string) iter.Seq2[Task, error] {
	return c.client.All(ctx, Query{Name: name, Owner: owner, NoControl: true, Brief: true})
}

// renew updates the dependencies of a task that is about to be resubmitted. If a dependency
// finished without meeting its condition, renew replaces it with the retry that decides its outcome.
//
// The "renewed" parameter maps tasks that the caller has already resubmitted to their replacements,
// and renew adds the retries that it finds. If such a dependency has no retry, the new task would
// be skipped, and the "why" result explains the reason.
func (c *repairCall) renew(ctx context.Context, after []task.After, renewed map[task.ID]task.ID) (now []task.After, why string, err error) {
	now = slices.Clone(after)
	ids := make([]task.ID, len(now))
	for i := range now {
		for renewed[now[i].Task] != "" {
			now[i].Task = renewed[now[i].Task]
		}
		ids[i] = now[i].Task
	}
	found, err := c.client.SpecsByID(ctx, ids...)
	for i := range now {
		a := &now[i]
		if err != nil || c.submitted[a.Task] || mayMeet(found[a.Task], a.If) {
			continue
		}
		var id task.ID
		if id, err = c.renewOne(ctx, *a); err == nil && id == "" {
			return nil, a.Unmet(task.Status(found[a.Task].State)), nil
		}
		if err == nil && id != a.Task {
			renewed[a.Task], a.Task = id, id
		}
	}
	return now, "", err
}

// renewOne returns the task that stands for an unmet dependency, or "" if no retry can meet it. An
// array with partial retries stands for itself, because the master counts those retries.
func (c *Repairer) renewOne(ctx context.Context, a task.After) (task.ID, error) {
	family, err := c.families.Family(ctx, a.Task, lookup.Everything)
	if errors.Is(err, taskstore.ErrNoTask) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	switch o, newest := family.Outcome(), family[len(family)-1]; {
	case a.If == task.IfFailed && (newest.Status == "" || newest.Status.IsFailure()):
		return newest.ID, nil
	case a.If == task.IfFailed || o.Failed():
		return "", nil
	case !o.IsArray || o.Superseded && o.Decider == o.ReplacedBy && o.Decider == newest.ID && newest.Status == task.StatusDone:
		return o.Decider, nil
	}
	return a.Task, nil
}

// mayMeet reports whether t satisfies a dependency condition, or is unfinished and still could. The
// zero Task stands for a missing task.
func mayMeet(t Task, ends task.Ending) bool {
	return t.ID != "" && t.Ended.IsZero() || ends.MetBy(task.Status(t.State)) || t.Spec.Tolerates(task.Status(t.State))
}
