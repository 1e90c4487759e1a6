package submit

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// A Listing is the answer to a [Query].
type Listing struct {
	Tasks []Task // newest first
	Total int    // tasks there are
	Read  int    // tasks that were read
	More  bool   // there may be more that match

	// Next is the [Query].Before that goes on from here; empty if all tasks were looked at.
	Next task.ID
}

// Tasks lists tasks. What it reads is bounded, however many tasks there are:
// one list of names, one list of assignments a worker, and the tasks shown.
func (c *Client) Tasks(ctx context.Context, q Query) (Listing, error) {
	q.Limit = cmp.Or(q.Limit, 50)
	var l Listing
	err := c.with(ctx, func(s *coordinator.Session) (err error) {
		l, err = c.list(ctx, s, q)
		return err
	})
	if err != nil {
		return Listing{}, fmt.Errorf("submit: list tasks: %w", err)
	}
	return l, nil
}

// newestFor returns a walk through the newest tasks, or through those that may have the name that
// q asks for. total is how many tasks there are.
func (c *Client) newestFor(ctx context.Context, s *coordinator.Session, q Query) (left *walk, total int, owners map[task.ID]owner, err error) {
	ids, own, err := newest(ctx, s, 2*max(q.Limit, maxScan), q.Before)
	if err != nil {
		return nil, 0, nil, err
	}
	if owners, err = readRunning(ctx, s); err != nil {
		return nil, 0, nil, err
	}
	if found, ok := c.master.find(ctx, s, q.Name, findSoon); ok {
		ids = slices.DeleteFunc(found, q.isAhead)
	} else if len(ids) < own && q.Before == "" {
		ids = withAssigned(ids, owners)
	}
	if left, total, err = newWalk(ctx, s, ids, q); err != nil {
		return nil, 0, nil, err
	}
	return left, total + own - len(ids), owners, nil
}

// list is Tasks over one session.
func (c *Client) list(ctx context.Context, s *coordinator.Session, q Query) (Listing, error) {
	left, total, owners, err := c.newestFor(ctx, s, q)
	if err != nil {
		return Listing{}, err
	}
	l := lister{q: q, owners: owners, retried: make(retries), Listing: Listing{Total: total}}
	if err := l.readNewest(ctx, s, left); err != nil {
		return Listing{}, err
	}
	if q.Before == "" {
		if err := l.readAssigned(ctx, s, left.ids); err != nil {
			return Listing{}, err
		}
	}
	c.newAsker().hearAll(ctx, owners, l.Tasks)
	return l.Listing, readLast(ctx, s, l.Tasks)
}

// A lister makes the answer to a query, from tasks that it reads the newest first.
type lister struct {
	Listing
	q       Query
	owners  map[task.ID]owner
	retried retries
	last    task.ID // that was read before there were enough
}

// take takes those of the tasks that match, until there are as many as most. Without a filter it
// takes all that are assigned.
func (l *lister) take(tasks []Task, most int) {
	l.Read += len(tasks)
	for _, t := range l.retried.note(tasks) {
		_, assigned := l.owners[t.ID]
		if len(l.Tasks) < most {
			l.last = t.ID
		}
		switch {
		case !l.q.matches(t):
		case len(l.Tasks) < most || assigned && !l.q.selective():
			l.Tasks = append(l.Tasks, t)
		default:
			l.More = true
		}
	}
}

// readNewest reads what left goes through, until there are enough or it has read its share.
func (l *lister) readNewest(ctx context.Context, s *coordinator.Session, left *walk) error {
	reach := l.q.Limit
	if l.q.selective() || l.q.NoControl {
		reach = maxScan
	}
	for reach > 0 && len(l.Tasks) < l.q.Limit && !left.done() {
		window := min(reach, 4*readsInFlight)
		if !l.q.selective() {
			window = min(window, max(l.q.Limit-len(l.Tasks), readsInFlight))
		}
		tasks, err := left.next(ctx, s, window, l.owners)
		if err != nil {
			return err
		}
		if l.q.Name != "" { // the history is read soon enough to find a name in all of it
			reach += len(tasks) - countOwn(tasks)
		}
		reach -= max(1, len(tasks))
		l.take(tasks, l.q.Limit)
	}
	l.More = l.More || !left.done()
	if l.More {
		l.Next = l.last
	}
	return nil
}

// readAssigned reads those of the older tasks that are assigned, as many again.
func (l *lister) readAssigned(ctx context.Context, s *coordinator.Session, older []task.ID) error {
	most, reach := l.q.Limit, maxScan
	if !l.q.selective() {
		most, reach = 2*l.q.Limit, l.q.Limit
	}
	for window := range slices.Chunk(assignedOf(older, l.owners, reach), 4*readsInFlight) {
		if len(l.Tasks) >= most {
			break
		}
		tasks, err := readTasks(ctx, s, window, l.owners)
		if err != nil {
			return err
		}
		l.take(tasks, most)
	}
	return nil
}

// countOwn counts the tasks that have znodes of their own.
func countOwn(tasks []Task) (n int) {
	for _, t := range tasks {
		if t.found == inTree {
			n++
		}
	}
	return n
}

// assignedOf returns the first of ids that are assigned, up to most.
func assignedOf(ids []task.ID, owners map[task.ID]owner, most int) (assigned []task.ID) {
	for _, id := range ids {
		if len(assigned) == most {
			break
		}
		if _, ok := owners[id]; ok {
			assigned = append(assigned, id)
		}
	}
	return assigned
}
