package submit

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// An Overview is the state of the queue as observed by a [Monitor].
type Overview struct {
	// Tasks holds a selection of tasks, newest first: assigned tasks, the newest tasks, the tasks
	// that are next in line, and recently finished tasks. Failures are retained longest. Control
	// requests are omitted.
	Tasks []Task
	Total int // number of tasks in /tasks

	Workers []Worker          // as returned by [Client.Workers]
	Queues  []task.QueueState // sorted by name
	Leads   bool              // there is an active master

	PausedByRestore bool // see [Client.ResumeRestored]

	// Counted is true if a master responded. Otherwise the Queues have no task counts, the Ended
	// and Failed fields are 0, and finished tasks may be noticed late.
	Counted bool

	// Ended is the number of tasks that finished within the last [OverviewSpan], and Failed is the
	// number of failures among them. If tasks finish faster than the monitor reads their statuses,
	// Unread counts the tasks that it skipped. Failed does not include those tasks.
	Ended, Failed, Unread int
}

// OverviewSpan is the time window in which a [Monitor] counts finished tasks.
const OverviewSpan = time.Minute

// Limits on how much a Monitor reads per poll and how much it caches.
const (
	monitorNewest   = 300  // most recently submitted tasks
	monitorNext     = 200  // tasks submitted just after the newest assigned task, which are next in line
	monitorAssigned = 5000 // assigned tasks
	monitorEnds     = 300  // finished tasks read per poll
	monitorFailures = 500  // failed tasks kept in the cache
	monitorSearch   = 200  // earlier failures to load during the second poll
	monitorRereads  = 50   // waiting tasks reread per poll, to detect holds

	monitorRetryPolls = 10 // polls between reads of the retry index
)

// A Monitor polls the queue. It caches data that cannot change, so the cost of a poll depends on
// the number of changes and not on the queue's length. A Monitor is not safe for concurrent use.
type Monitor struct {
	c           *Client
	polls       int
	tasksCzxid  int64 // zxid that created /tasks
	known       map[task.ID]Task
	assignments taskstore.Assignments // as of the previous poll
	indexed     retryIndex
	progress    *progressCache
	newest      newestWindow
}

// Monitor returns a new monitor with an empty cache.
func (c *Client) Monitor() *Monitor { return &Monitor{c: c} }

// Look polls the queue and returns its current state.
func (m *Monitor) Look(ctx context.Context) (Overview, error) {
	return fetch(ctx, m.c, "read the queue's state", func(s *coordinator.Session) (Overview, error) {
		return m.poll(ctx, s)
	})
}

func (m *Monitor) poll(ctx context.Context, s *coordinator.Session) (o Overview, err error) {
	next, stat, err := taskstore.Counter(ctx, s)
	if err != nil {
		return o, err
	}
	if m.tasksCzxid != stat.Czxid || m.known == nil { // a recreated /tasks reuses task numbers, so reset the cache
		m.tasksCzxid, m.known, m.assignments, m.progress = stat.Czxid, make(map[task.ID]Task), nil, m.c.newProgressCache()
		m.newest, m.indexed = newestWindow{}, retryIndex{}
	}
	m.polls++
	if _, o.Leads, err = s.Exists(ctx, task.MasterPath); err != nil {
		return o, err
	}
	if o.Workers, err = readWorkers(ctx, s); err != nil {
		return o, err
	}
	assignments, err := taskstore.AllAssignments(ctx, s)
	if err != nil {
		return o, err
	}
	if err = m.countQueues(ctx, s, &o); err != nil {
		return o, err
	}
	ended := m.findEnded(ctx, s, &o)
	o.Total = stat.NumChildren
	if err = m.newest.Advance(ctx, s, next, monitorNewest); err != nil {
		return o, err
	}
	if err = m.read(ctx, s, m.wanted(next, assignments, ended), ended, assignments); err != nil {
		return o, err
	}
	m.assignments = assignments
	if m.polls == 2 { // deferred to the second poll to keep the first poll fast
		if err = m.findFailures(ctx, s); err != nil {
			return o, err
		}
	}
	o.Tasks = m.tasks(ctx, assignments)
	if m.polls%monitorRetryPolls == 0 { // the retry of an old failure may have left the overview
		m.indexed = retryIndex{}
		if err = m.indexed.addIndexed(ctx, s, o.Tasks, isUnsuccessful); err != nil {
			return o, err
		}
	}
	retried := m.indexed.Clone()
	if err = retried.annotate(ctx, s, o.Tasks); err != nil {
		return o, err
	}
	m.countEnds(ended, &o)
	return o, nil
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
	o.PausedByRestore = settings.restorePause != nil
	return nil
}

// findEnded asks the master for the recently finished tasks, and returns them newest first.
func (m *Monitor) findEnded(ctx context.Context, s *coordinator.Session, o *Overview) (ended []task.ID) {
	if !o.Counted {
		return nil
	}
	var ends task.Ends
	path := fmt.Sprintf("/ends?since=%d", time.Now().Add(-OverviewSpan).UnixMilli())
	err := m.c.master.queryWithin(ctx, s, shortQueryTimeout, path, &ends)
	if err != nil || ends.Tree != m.tasksCzxid {
		o.Counted = false
		return nil
	}
	slices.SortFunc(ends.Ended, task.Seq.Compare)
	for _, n := range slices.Backward(ends.Ended) {
		ended = append(ended, n.TaskID())
	}
	return ended
}

// wanted returns the tasks that the monitor should track, and evicts all other tasks from the
// cache.
func (m *Monitor) wanted(next task.Seq, assignments taskstore.Assignments, ended []task.ID) map[task.ID]bool {
	wanted := make(map[task.ID]bool)
	for _, id := range m.newest.IDs {
		wanted[id] = true
	}
	assigned := slices.SortedFunc(maps.Keys(assignments), task.CompareIDs)
	for _, id := range assigned[:min(len(assigned), monitorAssigned)] {
		wanted[id] = true
	}
	if len(assigned) > 0 {
		if last, ok := assigned[len(assigned)-1].Seq(); ok && next.Compare(last+1) > 0 {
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

// read fetches each task in the wanted set that is not cached or may have changed.
func (m *Monitor) read(ctx context.Context, s *coordinator.Session, wanted map[task.ID]bool, ended []task.ID, assignments taskstore.Assignments) error {
	over := make(map[task.ID]bool, len(ended))
	for _, id := range ended {
		over[id] = true
	}
	turns := 1 + len(wanted)/monitorRereads
	var ids, given []task.ID
	for id := range wanted {
		t, known := m.known[id]
		was, is := m.assignments[id], assignments[id]
		moved := was.Instance != is.Instance && t.Spec.Array == nil || was.Cancelling != is.Cancelling || (was.Instance == "") != (is.Instance == "")
		n, _ := id.Seq()
		dueForReread := is.Instance == "" && int(n)%turns == m.polls%turns
		switch {
		case known && (isGone(t) || !t.Ended.IsZero()):
		case !known || moved || over[id] || dueForReread || t.Spec.Array != nil && is.Instance != "":
			ids = append(ids, id)
			if is.Instance != "" && !is.Cancelling {
				given = append(given, id)
			}
		}
	}
	slices.SortFunc(ids, task.CompareIDs)
	tasks, err := loadTasks(ctx, s, ids, assignments, withLast)
	if err != nil {
		return err
	}
	since, err := assignments.Stats(ctx, s, given)
	if err != nil {
		return err
	}
	for _, id := range ids {
		if !m.known[id].Ended.IsZero() {
			continue
		}
		// Cache a placeholder that marks the task as deleted. The next loop replaces it if the task
		// was found.
		m.known[id] = Task{ID: id, Assigned: m.known[id].Assigned}
	}
	for _, t := range tasks {
		t.Assigned = m.known[t.ID].Assigned
		if at, ok := since[t.ID]; ok {
			t.Assigned = at.Ctime
		}
		m.store(t)
	}
	return nil
}

// findFailures caches tasks that failed before the monitor's first poll.
func (m *Monitor) findFailures(ctx context.Context, s *coordinator.Session) error {
	q := Query{Limit: monitorSearch, NoControl: true}
	for _, status := range []task.Status{task.StatusFailed, task.StatusTimedOut, task.StatusDead, task.StatusLost, task.StatusExpired} {
		q.States = append(q.States, string(status))
	}
	l, err := m.c.list(ctx, s, q)
	for _, t := range l.Tasks {
		m.store(t)
	}
	return err
}

// store caches a task without its large fields. It keeps the end of a failed attempt's stderr.
func (m *Monitor) store(t Task) {
	stderr := t.Last.Stderr
	if t.Spec.Stdin, t.Last.Stdout, t.Last.Stderr = nil, nil, nil; t.Last.Outcome == task.OutcomeFailed {
		t.Last.Stderr = slices.Clone(stderr[max(0, len(stderr)-512):])
	}
	m.known[t.ID] = t
}

// tasks returns the cached tasks, updated with their current running state and progress.
func (m *Monitor) tasks(ctx context.Context, assignments taskstore.Assignments) []Task {
	var tasks []Task
	for id, t := range m.known {
		if isGone(t) || t.Spec.Control != "" {
			continue
		}
		if has := assignments[id]; t.Ended.IsZero() && has.Instance != "" {
			t.Running, t.ElementsRunning, t.Disconnected = has.Running && !has.Cancelling, has.Elements, has.Disconnected
		}
		tasks = append(tasks, t)
	}
	slices.SortFunc(tasks, func(a, b Task) int { return task.CompareIDs(b.ID, a.ID) })
	m.progress.reset()
	m.progress.fill(ctx, assignments, tasks)
	return tasks
}

// countEnds sets o.Ended, o.Failed and o.Unread from the recently finished tasks.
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
