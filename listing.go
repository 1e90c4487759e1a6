package mw

import (
	"context"
	"fmt"
	"iter"
	"time"

	"github.com/mwqueue/mw/internal/library"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// A Filter selects tasks for [Kind.TasksMatching]. A task must match every field that is set.
type Filter struct {
	States []State           // the task is in one of these states
	Parent string            // the task with this ID has submitted the task
	Labels map[string]string // the task has all of these labels; see [Label]

	// A finished task matches by the time at which it ended, and any other task by its submission.
	// Since is inclusive, and Until is exclusive.
	Since, Until time.Time
}

// Tasks is like [Kind.TasksMatching], with a filter by state. Without states, it yields all tasks of the kind.
func (k *Kind[A, R]) Tasks(ctx context.Context, c *Client, states ...State) iter.Seq2[*Task[A, R], error] {
	return k.TasksMatching(ctx, c, Filter{States: states})
}

// ChildrenOf is like [Kind.Tasks], but yields only the tasks that the task with the given ID has submitted.
func (k *Kind[A, R]) ChildrenOf(ctx context.Context, c *Client, parent string, states ...State) iter.Seq2[*Task[A, R], error] {
	if _, err := task.ParseID(parent); err != nil { // An empty ID must not match every task.
		return func(yield func(*Task[A, R], error) bool) { yield(nil, fmt.Errorf("mw: %w", err)) }
	}
	return k.TasksMatching(ctx, c, Filter{States: states, Parent: parent})
}

// TasksMatching yields the tasks of this kind that match a filter, newest first, including arrays and workflow steps.
// Finished tasks are included while they are in the history, 30 days by default. A token with the role user lists only
// its owner's tasks. An error ends the iteration.
//
// The tasks are read page by page, so a loop that ends early is cheap. The loop can cancel or retry its tasks: no task
// is yielded twice, and tasks that are submitted during the loop are omitted.
func (k *Kind[A, R]) TasksMatching(ctx context.Context, c *Client, filter Filter) iter.Seq2[*Task[A, R], error] {
	return func(yield func(*Task[A, R], error) bool) {
		via := c.conn.Lookups(ctx)
		q, err := filter.query(k.name)
		if err == nil {
			q.Owner, err = library.ListedOwner(ctx, via)
		}
		if err != nil {
			yield(nil, fmt.Errorf("mw: tasks of %s: %w", k.name, err))
			return
		}
		for t, err := range library.ListByPage(ctx, via, q) {
			if err != nil {
				yield(nil, fmt.Errorf("mw: tasks of %s: %w", k.name, err))
				return
			}
			found := &Task[A, R]{kind: k, c: c, ref: c.conn.RefOf(t.ID)}
			if !t.Ended.IsZero() {
				found.final = &t
			}
			if !yield(found, nil) {
				return
			}
		}
	}
}

// query converts the filter to a query for the tasks of a handler.
func (f Filter) query(handler string) (q submit.Query, err error) {
	q = submit.Query{Handler: handler, Since: f.Since, Until: f.Until, NoControl: true}
	for _, s := range f.States {
		if s == Running {
			s = submit.StateAssigned
		}
		q.States = append(q.States, string(s))
	}
	for name, value := range f.Labels {
		if err := task.CheckLabel(name, value); err != nil {
			return q, err
		}
		q.Labels = append(q.Labels, name+"="+value)
	}
	if f.Parent != "" {
		if q.Parent, err = task.ParseID(f.Parent); err != nil {
			return q, err
		}
	}
	return q, q.CheckPeriod()
}
