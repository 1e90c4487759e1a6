package submit

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
	"golang.org/x/sync/errgroup"
)

// An Overview is the queue as a [Monitor] has seen it.
type Overview struct {
	// Tasks are, the newest first, those that workers have, the newest ones, those that go next, and what has ended
	// lately: failures the longest. What was asked of the master is left out.
	Tasks []Task
	Total int // tasks that have znodes

	Workers []Worker          // as [Client.Workers] returns them
	Queues  []task.QueueState // by name
	Leads   bool              // there is an active master

	// Counted is false if no master answers. Then the queues have no counts, Ended and Failed are 0, and the end of a
	// task may be seen late.
	Counted bool

	// Ended is how many tasks have ended within the [OverviewSpan], and Failed how many of these are failures. If
	// Unread is more than 0, so many ended too fast to look how, and Failed lacks some.
	Ended, Failed, Unread int
}

// OverviewSpan is the time for which a [Monitor] counts what has ended.
const OverviewSpan = time.Minute

// These bound what a look reads and what a Monitor keeps.
const (
	monitorNewest   = 300  // tasks
	monitorNext     = 200  // tasks after the last that a worker has
	monitorAssigned = 5000 // tasks that workers have
	monitorEnds     = 300  // ends whose status is read in one look
	monitorFailures = 500  // kept
	monitorSearch   = 200  // failures that the second look searches the newest 5,000 tasks for
	monitorAgain    = 50   // waiting tasks that are read again in one look: somebody may have held them
)

// A Monitor looks at the queue again and again. It keeps what cannot change, so that a look costs as much as has
// happened since the one before, however many tasks there are. One goroutine at a time may use it.
type Monitor struct {
	c      *Client
	looks  int
	tree   int64 // the zxid that created /tasks
	known  map[task.ID]Task
	owners map[task.ID]owner // at the last look
	asker  *asker
}

// Monitor returns a monitor that has seen nothing yet.
func (c *Client) Monitor() *Monitor { return &Monitor{c: c} }

// Look returns the queue as it is now.
func (m *Monitor) Look(ctx context.Context) (Overview, error) {
	var o Overview
	err := m.c.with(ctx, func(s *coordinator.Session) (err error) {
		o, err = m.look(ctx, s)
		return err
	})
	if err != nil {
		return Overview{}, fmt.Errorf("submit: look at the queue: %w", err)
	}
	return o, nil
}

func (m *Monitor) look(ctx context.Context, s *coordinator.Session) (o Overview, err error) {
	stat, _, err := s.Exists(ctx, task.TasksPath)
	if err != nil {
		return o, err
	}
	if m.tree != stat.Czxid || m.known == nil { // numbers are given anew
		m.tree, m.known, m.owners, m.asker = stat.Czxid, make(map[task.ID]Task), nil, m.c.newAsker()
	}
	m.looks++
	if _, o.Leads, err = s.Exists(ctx, task.MasterPath); err != nil {
		return o, err
	}
	if o.Workers, err = readWorkers(ctx, s); err != nil {
		return o, err
	}
	owners, err := readRunning(ctx, s)
	if err != nil {
		return o, err
	}
	if err = m.countQueues(ctx, s, &o); err != nil {
		return o, err
	}
	ended := m.findEnded(ctx, s, &o)
	o.Total = stat.NumChildren
	next := task.NextSeq(stat.Cversion, stat.NumChildren, 0)
	if err = m.read(ctx, s, m.wanted(next, owners, ended), ended, owners); err != nil {
		return o, err
	}
	m.owners = owners
	if m.looks == 2 { // the first one is to be quick
		if err = m.findFailures(ctx, s); err != nil {
			return o, err
		}
	}
	o.Tasks = m.tasks(ctx, owners)
	m.countEnds(ended, &o)
	return o, m.readArrays(ctx, s, o.Tasks)
}

func (m *Monitor) countQueues(ctx context.Context, s *coordinator.Session, o *Overview) error {
	settings, err := readQueues(ctx, s)
	if err != nil {
		return err
	}
	var states []task.QueueState
	if o.Leads {
		states = m.c.master.countQueues(ctx, s)
	}
	o.Queues, o.Counted = mergeQueues(settings, states), states != nil
	return nil
}

// findEnded asks the master which tasks have ended lately, the newest first.
func (m *Monitor) findEnded(ctx context.Context, s *coordinator.Session, o *Overview) (ended []task.ID) {
	if !o.Counted {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, findSoon)
	defer cancel()
	var ends task.Ends
	err := m.c.master.askMaster(ctx, s, fmt.Sprintf("/ends?since=%d", time.Now().Add(-OverviewSpan).UnixMilli()), &ends)
	if err != nil || ends.Tree != m.tree {
		o.Counted = false
		return nil
	}
	slices.Sort(ends.Ended)
	for _, n := range slices.Backward(ends.Ended) {
		ended = append(ended, n.TaskID())
	}
	return ended
}

// wanted returns the tasks that the monitor is to know, and forgets others.
func (m *Monitor) wanted(next task.Seq, owners map[task.ID]owner, ended []task.ID) map[task.ID]bool {
	wanted := make(map[task.ID]bool)
	for _, id := range lastCreated(next, monitorNewest) {
		wanted[id] = true
	}
	assigned := slices.SortedFunc(maps.Keys(owners), task.CompareIDs)
	for _, id := range assigned[:min(len(assigned), monitorAssigned)] {
		wanted[id] = true
	}
	if len(assigned) > 0 {
		if last, ok := assigned[len(assigned)-1].Seq(); ok && last+1 < next {
			for _, id := range idsFrom(last+1, min(int(next-last-1), monitorNext)) {
				wanted[id] = true
			}
		}
	}
	unread := 0
	for _, id := range ended {
		if _, known := m.known[id]; known {
			wanted[id] = true
		} else if unread++; unread <= monitorEnds {
			wanted[id] = true
		}
	}
	var failures []Task
	for id, t := range m.known {
		if !wanted[id] && task.Status(t.State).IsFailure() && !t.Ended.IsZero() {
			failures = append(failures, t)
		}
	}
	slices.SortFunc(failures, func(a, b Task) int { return b.Ended.Compare(a.Ended) })
	for _, t := range failures[:min(len(failures), monitorFailures)] {
		wanted[t.ID] = true
	}
	maps.DeleteFunc(m.known, func(id task.ID, _ Task) bool { return !wanted[id] })
	return wanted
}

// read reads those of the wanted tasks that are not known, or may have changed.
func (m *Monitor) read(ctx context.Context, s *coordinator.Session, wanted map[task.ID]bool, ended []task.ID, owners map[task.ID]owner) error {
	over := make(map[task.ID]bool, len(ended))
	for _, id := range ended {
		over[id] = true
	}
	turns := 1 + len(wanted)/monitorAgain
	var ids, given []task.ID
	for id := range wanted {
		t, known := m.known[id]
		was, is := m.owners[id], owners[id]
		moved := was.instance != is.instance && t.Spec.Array == nil || was.cancelling != is.cancelling || (was.instance == "") != (is.instance == "")
		n, _ := id.Seq()
		itsTurn := is.instance == "" && int(n)%turns == m.looks%turns
		switch {
		case known && (t.found == nowhere || !t.Ended.IsZero()):
		case !known || moved || over[id] || itsTurn:
			ids = append(ids, id)
			if is.instance != "" && !is.cancelling {
				given = append(given, id)
			}
		}
	}
	slices.SortFunc(ids, task.CompareIDs)
	tasks, err := readTasks(ctx, s, ids, owners)
	if err == nil {
		err = readLast(ctx, s, tasks)
	}
	if err != nil {
		return err
	}
	since, err := readAssigned(ctx, s, given, owners)
	if err != nil {
		return err
	}
	for _, id := range ids {
		if !m.known[id].Ended.IsZero() {
			continue
		}
		m.known[id] = Task{ID: id, Assigned: m.known[id].Assigned} // unless it is among the tasks, it is gone
	}
	for _, t := range tasks {
		t.Assigned = m.known[t.ID].Assigned
		if at, ok := since[t.ID]; ok {
			t.Assigned = at
		}
		m.keep(t)
	}
	return nil
}

// findFailures finds those of before the first look.
func (m *Monitor) findFailures(ctx context.Context, s *coordinator.Session) error {
	q := Query{Limit: monitorSearch, NoControl: true}
	for _, status := range []task.Status{task.StatusFailed, task.StatusTimedOut, task.StatusDead, task.StatusLost, task.StatusExpired} {
		q.States = append(q.States, string(status))
	}
	l, err := m.c.list(ctx, s, q)
	for _, t := range l.Tasks {
		m.keep(t)
	}
	return err
}

// keep notes what was read of a task, but for what may be long.
func (m *Monitor) keep(t Task) {
	t.Spec.Stdin, t.Last.Stdout, t.Last.Stderr = nil, nil, nil
	m.known[t.ID] = t
}

// readAssigned returns when workers were given those tasks.
func readAssigned(ctx context.Context, s *coordinator.Session, ids []task.ID, owners map[task.ID]owner) (map[task.ID]time.Time, error) {
	since := make(map[task.ID]time.Time)
	var mu sync.Mutex // protects since
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(readsInFlight)
	for _, id := range ids {
		g.Go(func() error {
			stat, exists, err := s.Exists(ctx, task.AssignmentPath(owners[id].instance, id))
			if errors.Is(err, coordinator.ErrNoAuth) {
				return nil
			}
			if exists {
				mu.Lock()
				defer mu.Unlock()
				since[id] = stat.Ctime
			}
			return err
		})
	}
	return since, g.Wait()
}

// tasks returns what is known, with what the workers say now.
func (m *Monitor) tasks(ctx context.Context, owners map[task.ID]owner) []Task {
	var tasks []Task
	for id, t := range m.known {
		if t.found == nowhere || t.Spec.Control != "" {
			continue
		}
		if has := owners[id]; t.Ended.IsZero() && has.instance != "" {
			t.Running, t.ElementsRunning = has.running && !has.cancelling, has.elements
		}
		tasks = append(tasks, t)
	}
	slices.SortFunc(tasks, func(a, b Task) int { return task.CompareIDs(b.ID, a.ID) })
	m.asker.forget()
	m.asker.hearAll(ctx, owners, tasks)
	return make(retries).note(tasks)
}

// countEnds counts failures among those that have ended lately.
func (m *Monitor) countEnds(ended []task.ID, o *Overview) {
	for _, id := range ended {
		t, known := m.known[id]
		switch {
		case t.Spec.Control != "":
			continue
		case !known:
			o.Unread++
		case task.Status(t.State).IsFailure():
			o.Failed++
		}
		o.Ended++
	}
}

// readArrays reads how far arrays are that are under way.
func (m *Monitor) readArrays(ctx context.Context, s *coordinator.Session, tasks []Task) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(readsInFlight)
	for i := range tasks {
		if t := &tasks[i]; t.Spec.Array != nil && t.Ended.IsZero() {
			g.Go(func() error { return readElements(ctx, s, t) })
		}
	}
	return g.Wait()
}
