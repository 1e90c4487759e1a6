package submit

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// endsOverlap is how much earlier than the last event the master is asked from: it hears of ends a
// little later, and its clock may be a little off.
const endsOverlap = 10 * time.Second

// An eventLog finds events, one look at the tree after the other.
//
// A look sees everything that had happened before it began, as what a session reads never gets
// older. It may also see some of what happens meanwhile. So events are returned up to the last
// transaction that the looks before had seen, and the others stay pending until the next look.
type eventLog struct {
	c      *Client
	began  Cursor    // events up to here are not wanted
	last   Cursor    // the last event that was returned
	seen   int64     // the last zxid that a look has seen
	told   int64     // the last zxid of which all events were returned
	looked time.Time // when the last look began
	tree   int64     // the zxid that created /tasks; 0: not seen yet

	known   bool     // next is known
	next    task.Seq // the first task that was not read as new
	owners  map[task.ID]owner
	workers map[string]bool
	ended   map[task.ID]int64 // those found lately, with the time in Unix milliseconds
	pending map[eventKey]Event
}

type eventKey struct {
	kind    string
	subject string // a task or a worker
	zxid    int64
}

func newEventLog(c *Client, since Cursor) *eventLog {
	return &eventLog{c: c, began: since, last: since, ended: make(map[task.ID]int64), pending: make(map[eventKey]Event)}
}

// look returns the next events, in order. The error wraps errNoEnds if it has to be called again
// after a while.
func (l *eventLog) look(ctx context.Context, s *coordinator.Session) (events []Event, err error) {
	began := time.Now()
	if err := s.Sync(ctx, task.TasksPath); err != nil {
		return nil, err
	}
	tasks, exists, err := s.Exists(ctx, task.TasksPath)
	if err != nil || !exists {
		return nil, err
	}
	if l.tree != 0 && l.tree != tasks.Czxid {
		return nil, ErrGone // numbers are given anew
	}
	l.tree = tasks.Czxid
	ends, err := l.c.master.askEnds(ctx, s, time.UnixMilli(l.last.at).Add(-endsOverlap), tasks)
	if err != nil {
		return nil, err
	}
	owners, err := readOwners(ctx, s)
	if err != nil {
		return nil, err
	}
	v := &sight{l: l, s: s, at: max(tasks.Czxid, tasks.Pzxid)}
	most, err := v.findSubmitted(ctx, tasks)
	if err == nil {
		err = v.findWorkers(ctx)
	}
	if err == nil {
		err = v.findAssigned(ctx, owners)
	}
	if err == nil {
		err = v.findEnded(ctx, ends, owners)
	}
	if err == nil && began.Sub(l.looked) > endsOverlap/4 { // tasks go into the history 5 s after their end at the earliest
		err = v.findInHistory(ctx)
	}
	if err != nil {
		return nil, err
	}
	l.looked, l.owners = began, owners
	l.told = max(l.told, min(l.seen, most))
	l.seen = max(l.seen, v.at)
	return l.take(), nil
}

// take returns the pending events that are to be told. The end of a task may be found late, when
// a master has just begun; it comes with the cursor of the event before.
func (l *eventLog) take() (events []Event) {
	for key, e := range l.pending {
		if e.Cursor.zxid <= l.told {
			events = append(events, e)
			delete(l.pending, key)
		}
	}
	slices.SortFunc(events, func(a, b Event) int { return a.Cursor.compare(b.Cursor) })
	for i := range events {
		if events[i].Cursor.compare(l.last) < 0 {
			events[i].Cursor = l.last
		}
		l.last = events[i].Cursor
	}
	for id, at := range l.ended {
		if at < l.last.at-2*endsOverlap.Milliseconds() {
			delete(l.ended, id)
		}
	}
	return events
}

// askEnds asks the master which tasks have ended since a time. If it cannot be reached and there are
// few tasks, any of them may have.
func (m *masterClient) askEnds(ctx context.Context, s *coordinator.Session, since time.Time, tasks coordinator.Stat) (ends task.Ends, err error) {
	term, _, err := s.Exists(ctx, task.AssignPath)
	if err != nil {
		return ends, err
	}
	asking, cancel := context.WithTimeout(ctx, findSoon)
	defer cancel()
	wrong := m.askMaster(asking, s, fmt.Sprintf("/ends?since=%d", since.UnixMilli()), &ends)
	if wrong == nil {
		now, _, err := s.Exists(ctx, task.AssignPath)
		if err == nil && (!ends.Settled || ends.Tree != tasks.Czxid || now.Version != term.Version) {
			err = errNoEnds // another master leads by now, or this one has just begun
		}
		return ends, err
	}
	if tasks.NumChildren > 2*newestTasks {
		return task.Ends{}, fmt.Errorf("%w: %w", errNoEnds, wrong)
	}
	names, err := children(ctx, s, task.TasksPath)
	ends = task.Ends{}
	for _, name := range names {
		if n, ok := task.ParseSeq(name); ok {
			ends.Open = append(ends.Open, n)
		}
	}
	return ends, err
}
