package submit

import (
	"cmp"
	"context"
	"errors"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// An end is what the znodes of a task say about it: nearly all have one attempt, so that is read at once.
type end struct{ status, first, children coordinator.Got }

// perEnd is how many reads each takes.
const perEnd = 3

// endReads reads an end. The list comes last: what it lacks was not there before.
func endReads(id task.ID) []coordinator.Read {
	return []coordinator.Read{coordinator.ReadData(task.StatusPath(id)), coordinator.ReadData(task.AttemptPath(id, 1)),
		coordinator.ReadChildren(task.Path(id))}
}

// endOf returns what endReads have got.
func endOf(got []coordinator.Got) end { return end{got[0], got[1], got[2]} }

// readEnds reads what has become of several tasks.
func readEnds(ctx context.Context, s *coordinator.Session, all []task.ID) []end {
	reads := make([]coordinator.Read, 0, perEnd*len(all))
	for _, id := range all {
		reads = append(reads, endReads(id)...)
	}
	got, ends := s.ReadEach(ctx, reads), make([]end, len(all))
	for i := range ends {
		ends[i] = endOf(got[perEnd*i:])
	}
	return ends
}

// readOwnResult is readResult for a task that has znodes of its own.
func (c *Client) readOwnResult(ctx context.Context, s *coordinator.Session, id task.ID, read *end) (Result, error) {
	var e end
	var err error
	if read != nil {
		e = *read
	} else {
		e, err = c.ends.Do(ctx, s, id)
	}
	if err == nil {
		err = e.children.Err
	}
	if errors.Is(err, coordinator.ErrNoNode) {
		return Result{}, ErrNoTask
	}
	if err != nil {
		return Result{}, err
	}
	r := Result{ID: id, Attempts: task.LastAttempt(e.children.Names)}
	if errors.Is(e.status.Err, coordinator.ErrNoNode) {
		return r, ErrNotEnded
	}
	r.Status, r.Ended = task.ParseStatus(e.status.Bytes), e.status.Stat.Ctime
	var last coordinator.Got
	switch {
	case r.Attempts == 1 && e.first.Err == nil: // it may have come after that was read, if a person plays the worker
		last = e.first
	case r.Attempts > 0:
		last.Bytes, _, last.Err = s.Get(ctx, task.AttemptPath(id, r.Attempts))
	}
	if errors.Is(last.Err, coordinator.ErrNoNode) {
		return Result{}, ErrNoTask // deleted since it was listed
	}
	r.Last = task.ParseAttempt(last.Bytes)
	return r, cmp.Or(e.status.Err, last.Err)
}
