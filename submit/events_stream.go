package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/records/workerhealth"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
)

const (
	// eventPollInterval is the pause between polls while there are no new events.
	eventPollInterval = 500 * time.Millisecond

	// masterWaitTimeout is how long [Client.Events] waits for a master if its follow parameter is
	// false.
	masterWaitTimeout = 5 * time.Second
)

// Events yields the events that come after the given cursor, in order. If follow is true, it
// continues with new events until ctx is done. Otherwise it stops after the events that preceded
// the call. An error ends the sequence.
//
// The end of every task in /tasks or the history is reported exactly once, even if the cursor is
// old. So is each of the last 1,000 worker deaths. The following events may be missing:
//
//   - the submission of a task that has moved to the history
//   - changes that were undone within half a second or while no caller was following: a worker that
//     joined and stopped cleanly, an assignment, or an attempt that was followed by a retry
//   - the interruptions of an array that precede its last 200, or that a master had not saved before it failed
//   - an interruption or a repeat that occurred just before the given cursor, or in the same transaction
//   - a manually written status of an unassigned task
//
// Events asks the master which tasks have finished. It reads only those tasks and newly submitted
// tasks, regardless of the queue's length. Events are delayed while there is no master, or while a
// new master loads its state.
func (c *Client) Events(ctx context.Context, since Cursor, follow bool) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		l := newEventLog(c.master, since)
		began, until := time.Now(), int64(0) // if follow is false, the stream ends at the zxid in the "until" variable
		for {
			var events []Event
			err := c.withSession(ctx, func(s *coordinator.Session) (err error) {
				events, err = l.poll(ctx, s)
				return err
			})
			settled := !errors.Is(err, errEndsUnavailable)
			if err != nil && (settled || !follow && time.Since(began) > masterWaitTimeout) {
				yield(Event{}, fmt.Errorf("submit: read events: %w", err))
				return
			}
			for _, e := range events {
				if !yield(e, nil) {
					return
				}
			}
			if settled && until == 0 {
				until = l.seen
			}
			switch {
			case settled && !follow && l.delivered >= until:
				return
			case settled && l.delivered < l.seen:
				continue
			}
			if async.Sleep(ctx, eventPollInterval) != nil {
				yield(Event{}, context.Cause(ctx))
				return
			}
		}
	}
}

// errEndsUnavailable reports that no master is ready to list the finished tasks.
var errEndsUnavailable = errors.New("no master is available to list the finished tasks")

// endsOverlap makes queries for finished tasks overlap: each query starts this long before the time
// of the last event. The overlap covers clock skew and the master's delay in noticing a finished
// task.
const endsOverlap = 10 * time.Second

// An eventLog derives an ordered stream of events by polling the service.
//
// A poll sees every change made before it began, because a session's reads are monotonic. It may
// also see some later changes. Events are therefore returned only up to the last zxid that earlier
// polls saw, and newer events stay pending until the next poll.
type eventLog struct {
	master     *masterClient
	since      Cursor    // events up to and including this cursor are skipped
	last       Cursor    // cursor of the last event returned
	seen       int64     // highest zxid that any poll has seen
	delivered  int64     // all events up to this zxid have been returned
	lastPoll   time.Time // start time of the last poll
	tasksCzxid int64     // zxid that created /tasks; 0 before the first poll

	known       bool     // the field named next has been initialized
	next        task.Seq // first task whose submission has not been read yet
	assignments taskstore.Assignments
	workers     map[string]bool   // workers that have joined, and whose departure has not been reported
	health      map[string]int64  // the zxid of each worker's health record
	deaths      []string          // sorted names of the death records that have been read
	ended       map[task.ID]int64 // recently finished tasks, with their end times in Unix milliseconds
	pending     map[eventKey]Event

	interruptions map[task.ID]map[eventKey]bool // the events that addOnce has found, until their array leaves the field ended
}

type eventKey struct {
	kind    string
	subject string // task ID, worker instance and elements
	zxid    int64
}

func keyOf(e Event, zxid int64) eventKey {
	return eventKey{e.Event, string(e.Task) + e.Worker + e.Elements, zxid}
}

func newEventLog(master *masterClient, since Cursor) *eventLog {
	return &eventLog{
		master: master, since: since, last: since, workers: make(map[string]bool), ended: make(map[task.ID]int64),
		pending: make(map[eventKey]Event), interruptions: make(map[task.ID]map[eventKey]bool),
	}
}

// poll returns the next events in order. If the error wraps errEndsUnavailable, the caller should
// retry later.
func (l *eventLog) poll(ctx context.Context, s *coordinator.Session) (events []Event, err error) {
	began := time.Now()
	if err := s.Sync(ctx, task.TasksPath); err != nil {
		return nil, err
	}
	next, tasks, err := taskstore.Counter(ctx, s)
	if err != nil || tasks.Czxid == 0 {
		return nil, err
	}
	if l.tasksCzxid != 0 && l.tasksCzxid != tasks.Czxid {
		return nil, ErrGone // /tasks was recreated, so task numbers are being reused
	}
	l.tasksCzxid = tasks.Czxid
	ends, err := endedSince(ctx, s, l.master, time.UnixMilli(l.last.at).Add(-endsOverlap), tasks)
	if err != nil {
		return nil, err
	}
	workers, err := taskstore.BusyWorkers(ctx, s, nil)
	if err != nil {
		return nil, err
	}
	assignments := taskstore.AssignmentsOf(workers)
	v := &eventPoll{l: l, s: s, at: max(tasks.Czxid, tasks.Pzxid)}
	most, err := v.findSubmitted(ctx, next)
	if err == nil {
		err = v.findWorkers(ctx)
	}
	if err == nil {
		err = v.findHealthChanges(ctx)
	}
	if err == nil {
		err = v.findAssigned(ctx, assignments)
	}
	if err == nil && ends.Archived { // first, so that findEnded need not look up these tasks one by one
		err = v.findInHistory(ctx)
	}
	if err == nil {
		err = v.findEnded(ctx, ends, assignments)
	}
	// Frequent polls can skip the history, because other tasks move there no sooner than 5 s after
	// they end.
	if err == nil && !ends.Archived && began.Sub(l.lastPoll) > endsOverlap/4 {
		err = v.findInHistory(ctx)
	}
	if err != nil {
		return nil, err
	}
	l.lastPoll, l.assignments = began, assignments
	l.delivered = max(l.delivered, min(l.seen, most))
	l.seen = max(l.seen, v.at)
	return l.take(), nil
}

// take removes and returns the pending events that are ready for delivery. After a master failover,
// a task's end may be discovered late. Such an event gets the cursor of the preceding event, so
// that cursors never go backwards.
func (l *eventLog) take() (events []Event) {
	for key, e := range l.pending {
		if e.Cursor.zxid <= l.delivered {
			events = append(events, e)
			delete(l.pending, key)
		}
	}
	slices.SortFunc(events, func(a, b Event) int { return cmp.Or(a.Cursor.compare(b.Cursor), cmp.Compare(a.Elements, b.Elements)) })
	for i := range events {
		if events[i].Cursor.compare(l.last) < 0 {
			events[i].Cursor = l.last
		}
		l.last = events[i].Cursor
	}
	for id, at := range l.ended {
		if at < l.last.at-2*endsOverlap.Milliseconds() {
			delete(l.ended, id)
			delete(l.interruptions, id)
		}
	}
	return events
}

// endedSince asks the master which tasks have finished since the given time. If the master is
// unreachable and the queue is small, it returns all tasks as candidates.
func endedSince(ctx context.Context, s *coordinator.Session, m *masterClient, since time.Time, tasks coordinator.Stat) (ends task.Ends, err error) {
	term, _, err := s.Exists(ctx, task.AssignPath)
	if err != nil {
		return ends, err
	}
	queryErr := m.queryWithin(ctx, s, shortQueryTimeout, fmt.Sprintf("/ends?since=%d", since.UnixMilli()), &ends)
	if queryErr == nil {
		now, _, err := s.Exists(ctx, task.AssignPath)
		if err == nil && (!ends.Settled || ends.Tree != tasks.Czxid || now.Version != term.Version) {
			err = errEndsUnavailable // the master has changed, or is still loading its state
		}
		return ends, err
	}
	if tasks.NumChildren > 2*fewTasks {
		return task.Ends{}, fmt.Errorf("%w: %w", errEndsUnavailable, queryErr)
	}
	names, err := listChildren(ctx, s, task.TasksPath)
	ends = task.Ends{}
	for _, name := range names {
		if n, ok := task.ParseSeq(name); ok {
			ends.Open = append(ends.Open, n)
		}
	}
	return ends, err
}

const (
	// maxAttemptEvents is the number of a task's most recent attempts that produce events.
	maxAttemptEvents = 20

	// newPerPoll limits how many new tasks one poll reads.
	newPerPoll = 2000
)

// An eventPoll collects the events found by one poll. It is safe for concurrent use.
type eventPoll struct {
	l  *eventLog
	s  *coordinator.Session
	mu sync.Mutex // protects the field below and the eventLog's maps
	at int64      // highest zxid seen in this poll
}

// add queues an event for delivery, unless the event precedes the caller's starting cursor. It also
// drops a late event, whose zxid is in the range that was already delivered. [EventEnded] and the events of
// elements are queued even if they are late, because the master reports them with a delay.
func (v *eventPoll) add(e Event, zxid int64, at time.Time) {
	v.mu.Lock()
	defer v.mu.Unlock()
	n, ok := e.Task.Seq()
	if !ok {
		n = e.Cursor.task // orders the deaths within one transaction
	}
	e.Time, e.Cursor = at.UTC(), Cursor{zxid, at.UnixMilli(), n, int64(slices.Index(eventKinds, e.Event))}
	v.at = max(v.at, zxid)
	if e.Cursor.compare(v.l.since) > 0 && (zxid > v.l.delivered || e.Event == EventEnded || e.Elements != "") {
		v.l.pending[keyOf(e, zxid)] = e
	}
}

// findSubmitted reads the newly submitted tasks. If there are too many for one poll, upTo is the
// zxid of the last task read.
func (v *eventPoll) findSubmitted(ctx context.Context, next task.Seq) (upTo int64, err error) {
	l, scan := v.l, newNumberScan(v.s, next)
	if !l.known || l.next.Compare(next) > 0 { // the counter goes back if an old copy of the data is restored
		if l.next, err = scan.firstSince(ctx, next-math.MaxInt32, time.UnixMilli(l.since.at)); err != nil {
			return 0, err
		}
		l.known = true
	}
	upTo = 1<<63 - 1
	n := int(next - l.next)
	some := min(n, newPerPoll)
	var last int64
	ids := idsFrom(l.next, some)
	for i, got := range taskstore.Specs(ctx, v.s, ids...) {
		if err := ignoreUnreadable(got.Err); err != nil {
			return 0, err
		}
		last = max(last, got.Stat.Czxid)
		if spec, _ := task.ParseSpec(got.Bytes); got.Err == nil && spec.Control == "" {
			v.add(Event{Event: EventSubmitted, Task: ids[i], Name: spec.Name, Queue: spec.Queue}, got.Stat.Czxid, got.Stat.Ctime)
		}
	}
	after := l.next + task.Seq(some)
	if some < n {
		upTo = last
	}
	if some < n && last == 0 {
		if after, err = scan.firstLive(ctx, after); err != nil {
			return 0, err
		}
	}
	l.next = after
	return upTo, nil
}

// findWorkers reports the workers that joined or left since the previous poll.
func (v *eventPoll) findWorkers(ctx context.Context) error {
	names, stat, err := v.s.Children(ctx, task.WorkersPath)
	if err != nil {
		return ignoreUnreadable(err)
	}
	now := make(map[string]bool, len(names))
	for _, name := range names {
		now[name] = true
		if v.l.workers[name] {
			continue
		}
		data, of, err := v.s.Get(ctx, task.WorkerPath(name))
		if err != nil {
			if err = ignoreUnreadable(err); err != nil {
				return err
			}
			continue
		}
		v.l.workers[name] = true
		v.add(Event{Event: EventJoined, Worker: name, Slots: task.ParseRegistration(data).Slots}, of.Czxid, of.Ctime)
	}
	// A death is recorded when the worker's assignment list is deleted. A worker has therefore stopped
	// cleanly only if its list is gone and a later read finds no record.
	lists, assign, err := v.s.Children(ctx, task.AssignPath)
	if ignoreUnreadable(err) != nil {
		return err
	}
	if err := v.findDeaths(ctx); err != nil {
		return err
	}
	for name := range v.l.workers {
		if !now[name] && !slices.Contains(lists, name) {
			delete(v.l.workers, name)
			v.add(Event{Event: EventLeft, Worker: name}, max(stat.Pzxid, assign.Pzxid), time.Now())
		}
	}
	return nil
}

// findDeaths reports the death records that are new since the previous poll.
func (v *eventPoll) findDeaths(ctx context.Context) error {
	names, _, err := v.s.Children(ctx, records.DeathsPath)
	if err != nil {
		return ignoreUnreadable(err)
	}
	slices.Sort(names)
	var numbers []uint32
	var reads []coordinator.Read
	for _, name := range names {
		_, known := slices.BinarySearch(v.l.deaths, name)
		if n, ok := records.DeathNumber(name); ok && !known {
			numbers, reads = append(numbers, n), append(reads, coordinator.ReadData(records.DeathsPath+"/"+name))
		}
	}
	for i, got := range v.s.ReadEach(ctx, reads) {
		if err := ignoreUnreadable(got.Err); err != nil {
			return err
		}
		if r := records.ParseDeath(got.Bytes); r.Worker != "" {
			delete(v.l.workers, r.Worker)
			e := Event{Event: EventLeft, Worker: r.Worker, Cause: r.Cause, Tasks: r.Tasks, FirstTasks: r.FirstTasks, FirstNames: r.FirstNames}
			e.Cursor.task = task.Seq(numbers[i])
			v.add(e, got.Stat.Czxid, got.Stat.Ctime)
		}
	}
	v.l.deaths = names
	return nil
}

// findAssigned reports the assignments that are new since the previous poll.
func (v *eventPoll) findAssigned(ctx context.Context, assignments taskstore.Assignments) error {
	var ids []task.ID
	for id, now := range assignments {
		if v.l.assignments[id].Instance != now.Instance && !now.Cancelling {
			ids = append(ids, id)
		}
	}
	stats, err := assignments.Stats(ctx, v.s, ids)
	for id, stat := range stats {
		v.add(Event{Event: EventAssigned, Task: id, Worker: assignments[id].Instance}, stat.Czxid, stat.Ctime)
	}
	return err
}

// findEnded reads the tasks that may have finished: the tasks that the master reports, and the
// tasks whose assignment has disappeared since the previous poll. It also reads the arrays with interrupted elements.
func (v *eventPoll) findEnded(ctx context.Context, ends task.Ends, assignments taskstore.Assignments) error {
	ids := make(map[task.ID]bool)
	for _, n := range slices.Concat(ends.Ended, ends.Open) {
		ids[n.TaskID()] = true
	}
	for id := range v.l.assignments {
		ids[id] = true
	}
	maps.DeleteFunc(ids, func(id task.ID, _ bool) bool {
		_, isReported := v.l.ended[id]
		return isReported || assignments[id].Instance != ""
	})
	for _, n := range ends.Interrupted {
		ids[n.TaskID()] = true
	}
	return v.readEnds(ctx, slices.SortedFunc(maps.Keys(ids), task.CompareIDs))
}

// readEnds reads tasks, and passes them to addEnds.
func (v *eventPoll) readEnds(ctx context.Context, ids []task.ID) error {
	for some := range slices.Chunk(ids, 4*readsInFlight) {
		tasks, err := taskstore.LoadEach(ctx, v.s, some, taskstore.Parts{Attempts: maxAttemptEvents})
		if err != nil {
			return err
		}
		for _, t := range tasks {
			v.addEnds(t)
		}
	}
	return nil
}

// addEnds queues an event for each finished attempt of a task. It also queues an [EventEnded] if the task has
// a final status that has not been reported.
func (v *eventPoll) addEnds(t taskstore.Snapshot) {
	v.addInterruptions(t)
	for _, a := range t.Attempts {
		if a.Number < t.LastNumber || !t.IsFinished() {
			v.add(eventOf(EventAttempt, t, a), a.Zxid, a.Recorded)
		}
	}
	if !t.IsFinished() {
		return
	}
	v.mu.Lock()
	_, found := v.l.ended[t.ID]
	v.l.ended[t.ID] = t.Ended.UnixMilli()
	v.mu.Unlock()
	if !found && t.Spec.Control == "" {
		e := eventOf(EventEnded, t, t.Last())
		e.Status = t.Status
		v.add(e, t.EndZxid, t.Ended)
	}
}

func eventOf(kind string, t taskstore.Snapshot, a taskstore.Attempt) Event {
	return Event{
		Event: kind, Task: t.ID, Name: t.Spec.Name, Queue: t.Spec.Queue, Worker: a.Worker, Attempts: a.Number,
		Outcome: a.Outcome, Exit: a.Exit, Signal: a.Signal, Error: a.Error, Again: a.Again, Awaits: a.Awaits,
	}
}

// findInHistory reports tasks that finished after the last event and have already moved to the
// history.
func (v *eventPoll) findInHistory(ctx context.Context) error {
	since := time.UnixMilli(v.l.last.at).Add(-endsOverlap)
	blocks, err := blocksWrittenSince(ctx, v.s, since)
	if err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(taskstore.BlocksInFlight)
	for _, n := range blocks {
		g.Go(func() error {
			block, err := taskstore.History(ctx, v.s, n)
			var interrupted []task.ID // arrays whose records lack a part of their events
			for _, f := range block.Tasks() {
				switch {
				case !f.Ended.After(since):
				case taskstore.HasInterruptions(f):
					interrupted = append(interrupted, f.ID)
				default:
					v.addEnds(taskstore.FromHistory(f))
				}
			}
			return cmp.Or(err, v.readEnds(ctx, interrupted))
		})
	}
	return g.Wait()
}

// blocksWrittenSince returns the history blocks that have changed since the given time.
func blocksWrittenSince(ctx context.Context, s *coordinator.Session, since time.Time) (written []task.Seq, err error) {
	names, err := listChildren(ctx, s, task.HistoryPath)
	if err != nil {
		return nil, err
	}
	var blocks []task.Seq
	var reads []coordinator.Read
	for _, name := range names {
		if n, ok := task.ParseHistoryBlock(name); ok {
			blocks, reads = append(blocks, n), append(reads, coordinator.ReadExists(task.HistoryBlockPath(n)))
		}
	}
	for i, got := range s.ReadEach(ctx, reads) {
		if got.Err != nil && !errors.Is(got.Err, coordinator.ErrNoNode) {
			return nil, got.Err
		}
		if got.Err == nil && !got.Stat.Mtime.Before(since) {
			written = append(written, blocks[i])
		}
	}
	return written, nil
}

// findHealthChanges reports the workers whose health record has changed since the previous poll.
func (v *eventPoll) findHealthChanges(ctx context.Context) error {
	names, dir, err := v.s.Children(ctx, workerhealth.Path)
	if err != nil {
		return ignoreUnreadable(err)
	}
	now := make(map[string]int64, len(names))
	for i, got := range getChildren(ctx, v.s, workerhealth.Path, names) {
		if err := ignoreUnreadable(got.Err); err != nil {
			return err
		}
		name, r := names[i], workerhealth.Parse(got.Bytes)
		if r.State == workerhealth.Healthy {
			continue
		}
		if now[name] = got.Stat.Mzxid; v.l.health[name] != got.Stat.Mzxid {
			v.add(Event{Event: EventHealth, Worker: name, Health: string(r.State), Error: r.Reason}, got.Stat.Mzxid, got.Stat.Mtime)
		}
	}
	for name := range v.l.health {
		if now[name] == 0 && !slices.Contains(names, name) && v.l.workers[name] {
			v.add(Event{Event: EventHealth, Worker: name, Health: "healthy"}, dir.Pzxid, time.Now())
		}
	}
	v.l.health = now
	return nil
}
