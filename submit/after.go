package submit

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// TaskWithKey returns the task that has a key. The error wraps [ErrNoTask] if none has it.
func (c *Client) TaskWithKey(ctx context.Context, key string) (task.ID, error) {
	var id task.ID
	err := c.with(ctx, func(s *coordinator.Session) error {
		in, err := c.index.treeOf(ctx, s)
		if err != nil {
			return err
		}
		if in == nil {
			return ErrNoTask
		}
		node, err := c.index.readKey(ctx, s, key, *in)
		if id = node.task.id; err == nil && id == "" {
			err = ErrNoTask
		}
		return err
	})
	if err != nil {
		return "", fmt.Errorf("submit: key %.100q: %w", key, err)
	}
	return id, nil
}

// readAfter finds out which of the tasks before the outlook's have not ended. It stops at the
// first few.
func (o *Outlook) readAfter(ctx context.Context, s *coordinator.Session) error {
	o.After = nil
	if len(o.Task.Spec.Before()) == 0 || o.Task.Attempts > 0 {
		return nil
	}
	var ids []task.ID
	if start := o.Task.Spec.HeldWith; start != "" { // until it is released, the others say nothing
		ids = append(ids, start)
	}
	for _, a := range o.Task.Spec.After {
		ids = append(ids, a.Task)
	}
	owners, err := readRunning(ctx, s)
	if err != nil {
		return err
	}
	for some := range slices.Chunk(ids, 4*readsInFlight) {
		tasks, err := readTasks(ctx, s, some, owners)
		if err != nil {
			return err
		}
		o.After = slices.DeleteFunc(tasks, func(t Task) bool { return !t.Ended.IsZero() })
		if len(o.After) > 0 {
			return readLast(ctx, s, o.After[:1])
		}
	}
	return nil
}

// Renew returns after as a task should have it that is submitted again: in place of a task that
// ended in the wrong way, the newest that repeats it. renewed says as what the caller has submitted
// tasks again, and gets what is found. If a task ended in the wrong way and was not repeated, the
// new one would be skipped: why says so.
func (c *Client) Renew(ctx context.Context, after []task.After, renewed map[task.ID]task.ID) (now []task.After, why string, err error) {
	now = slices.Clone(after)
	ids := make([]task.ID, len(now))
	for i := range now {
		for renewed[now[i].Task] != "" {
			now[i].Task = renewed[now[i].Task]
		}
		ids[i] = now[i].Task
	}
	found, err := c.byID(ctx, ids...)
	for i := range now {
		a := &now[i]
		for err == nil && !mayMeet(found[a.Task], a.If) {
			var id task.ID
			if id, err = c.Retry(ctx, a.Task); err == nil && id == "" {
				return nil, a.Unmet(task.Status(found[a.Task].State)), nil
			}
			if err == nil {
				renewed[a.Task], a.Task = id, id
				var one map[task.ID]Task
				one, err = c.byID(ctx, id)
				maps.Copy(found, one)
			}
		}
	}
	return now, "", err
}

// byID is [Client.Specs] for those who look tasks up.
func (c *Client) byID(ctx context.Context, ids ...task.ID) (map[task.ID]Task, error) {
	tasks, err := c.Specs(ctx, ids)
	found := make(map[task.ID]Task, len(tasks))
	for _, t := range tasks {
		found[t.ID] = t
	}
	return found, err
}

// mayMeet reports whether a task has ended so, or still may. The zero Task is one that is not there.
func mayMeet(t Task, ends task.Ending) bool {
	return t.ID != "" && t.Ended.IsZero() || ends.MetBy(task.Status(t.State))
}

// doing says for those who wait for a task what it does, as "runs on w1-0a0a0a0a".
func (t Task) doing() string {
	switch {
	case t.State == StateCancelling:
		return "is being ended by " + t.Worker
	case t.Running:
		return "runs on " + t.Worker
	case t.State == StateAssigned:
		return "waits for a slot of " + t.Worker
	case t.State == StateHeld:
		return "is held"
	case !t.Again.IsZero():
		return "failed and runs again"
	}
	return "waits, too"
}
