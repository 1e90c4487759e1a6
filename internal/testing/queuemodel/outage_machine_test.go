package queuemodel

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// Real commands cannot run in virtual time, so this file implements the worker's side of the znode reference.

// labLease is the time after which a silent machine loses its lease, and labSession the time of its session's expiry.
const labLease, labSession = 12 * time.Second, 20 * time.Second

type fault string

const (
	partitioned fault = "partitioned"
	paused      fault = "paused" // The worker enforces no time limits, but its guard enforces the tolerances.
	poweredOff  fault = "powered off"
)

// A machine is a worker, its guard and their processes.
type machine struct {
	*lab
	name, instance string
	instances      int
	session        *coordinator.Session // owns the registration; nil after its expiry
	runs           map[string]*run      // by the name of the assignment

	fault        fault
	since, until time.Time // of the fault
}

// A run is an assignment of a task, a range or a share. It has at most one process.
type run struct {
	machine  *machine
	job      *labJob
	name     string
	fence    int64
	assigned task.Assignment

	isAlive     bool
	began       time.Time    // zero until the process starts
	outcome     task.Outcome // set when the process has ended, or must not start
	isCancelled bool
	isEvicted   bool

	isShare bool
	first   string // the instance that leads a share

	turn     *array.Turn // set for a range
	unit     array.Unit
	position int
}

func (r *run) String() string {
	return fmt.Sprintf("%s[%d] on %s", r.name, r.position, r.machine.instance)
}

// mustBeStopped reports whether the end of the task waits for the process. The rank of a task without a tolerance ends
// by itself when its worker notices that the task is gone, or loses its lease.
func (r *run) mustBeStopped() bool { return !r.isShare || r.job.spec.LostAfter > 0 }

func (r *run) start() {
	r.isAlive, r.began = true, time.Now()
	r.machine.notef("start %v", r)
}

func (r *run) stop(o task.Outcome) {
	if r.outcome == "" {
		r.isAlive, r.outcome = false, o
		r.machine.notef("%v is %s", r, o)
	}
}

func (r *run) path() string {
	if r.isCancelled {
		return task.CancelPath(r.machine.instance, task.ID(r.name))
	}
	return task.AssignmentsPath(r.machine.instance) + "/" + r.name
}

func (m *machine) isConnected() bool { return m.fault == "" }

func (m *machine) sortedRuns() []*run {
	return slices.SortedFunc(maps.Values(m.runs), func(a, b *run) int { return cmp.Compare(a.name, b.name) })
}

func (m *machine) suffer(f fault, length time.Duration) {
	m.notef("%s is %s for %v", m.name, f, length)
	m.fault, m.since, m.until = f, time.Now(), time.Now().Add(length)
	if f == poweredOff {
		clear(m.runs)
	}
}

// evict stops all runs, as at the deadline of a drain.
func (m *machine) evict() {
	for _, r := range m.sortedRuns() {
		r.isEvicted = true
		r.stop(task.OutcomeInterrupted)
	}
}

// runProcesses ends the processes that have finished, or have exceeded their time limit or their tolerance.
func (m *machine) runProcesses() {
	for _, r := range m.sortedRuns() {
		switch age, spec := time.Since(r.began), &r.job.spec; {
		case !r.isAlive:
		case !m.isConnected() && time.Since(m.since) >= labLease+time.Duration(r.assigned.LostAfter):
			r.stop(task.OutcomeInterrupted)
		case r.isShare:
		case age >= r.job.takes:
			r.job.completed[r.position] = true
			r.stop(task.OutcomeDone)
		case m.fault != paused && spec.Timeout > 0 && age >= time.Duration(spec.Timeout):
			r.stop(task.OutcomeTimedOut)
		}
	}
}

// runWorker does what the worker would have done since the last tick.
func (m *machine) runWorker() {
	if f := m.fault; f != "" {
		if time.Since(m.since) >= labSession {
			m.closeSession()
		}
		if time.Now().Before(m.until) {
			return
		}
		m.fault = ""
		if f == poweredOff {
			m.check(inventory.DeclareDead(m.t.Context(), m.lab.session, m.instance, "rebooted"))
			m.register()
		} else if time.Since(m.since) >= labLease {
			m.rejoin()
		}
	}
	m.readAssignments()
	m.answerRequests()
	for _, r := range m.sortedRuns() {
		switch {
		case r.isShare:
			m.advanceShare(r)
		case r.turn != nil:
			m.advanceRange(r)
		default:
			m.advanceTask(r)
		}
	}
}

func (m *machine) closeSession() {
	if m.session != nil {
		_ = m.session.Close()
		m.session = nil
	}
}

// connect commits the operations together with a registration in a new session.
func (m *machine) connect(ops ...coordinator.Op) error {
	old := m.session
	m.session = must(coordinator.Connect(m.t.Context(), m.service))
	r := task.Registration{Name: m.name, Slots: 2, Knows: task.Words(), Marks: true, Cancels: true}
	_, err := m.session.Multi(m.t.Context(), append(ops, coordinator.CreateOp(task.WorkerPath(m.instance), r.Encode(), coordinator.Ephemeral))...)
	if old != nil {
		_ = old.Close()
	}
	return err
}

// register starts a new instance.
func (m *machine) register() {
	clear(m.runs)
	m.instances++
	m.instance = fmt.Sprintf("%s-%08x", m.name, m.instances)
	m.notef("register %s", m.instance)
	m.check(m.connect(coordinator.CreateOp(task.AssignmentsPath(m.instance), nil, coordinator.Persistent)))
}

// rejoin adopts the runs whose assignments are left, or starts a new instance.
func (m *machine) rejoin() {
	var ops []coordinator.Op
	for _, r := range m.sortedRuns() {
		if data, stat, ok := m.read(r); ok && r.assigned.LostAfter > 0 {
			ops = append(ops, coordinator.SetOp(r.path(), data, stat.Version))
		}
	}
	if m.session != nil {
		ops = append(ops, coordinator.DeleteOp(task.WorkerPath(m.instance), coordinator.AnyVersion))
	}
	m.notef("rejoin as %s", m.instance)
	if len(ops) == 0 || m.connect(ops...) != nil {
		m.register()
	}
}

// read returns a run's assignment or its cancel marker. If both are gone, it kills and forgets the run.
func (m *machine) read(r *run) ([]byte, coordinator.Stat, bool) {
	data, stat, err := m.lab.session.Get(m.t.Context(), r.path())
	if err != nil && !r.isCancelled && r.turn == nil && !r.isShare {
		r.isCancelled = true
		r.stop(task.OutcomeCancelled)
		return m.read(r)
	}
	if err != nil || !r.isCancelled && stat.Czxid != r.fence {
		r.stop(task.OutcomeInterrupted)
		delete(m.runs, r.name)
		return nil, stat, false
	}
	return data, stat, true
}

// write commits a change of a run's assignment, and reports whether it has succeeded.
func (m *machine) write(ops ...coordinator.Op) bool {
	_, err := m.lab.session.Multi(m.t.Context(), ops...)
	return err == nil
}

func (m *machine) readAssignments() {
	names, _, err := m.lab.session.Children(m.t.Context(), task.AssignmentsPath(m.instance))
	if err != nil { // The master had not noticed the worker's return, and has deleted its empty list.
		m.closeSession()
		m.register()
	}
	slices.Sort(names)
	for _, r := range m.sortedRuns() {
		if r.isCancelled || !slices.Contains(names, r.name) {
			m.read(r)
		}
	}
	var orders []array.Unit
	for _, name := range names {
		if u, isOrder, _ := array.ParseUnit(name); isOrder {
			orders = append(orders, u)
		} else if plain, _ := task.CutCancel(name); m.runs[plain] == nil {
			m.addRun(name)
		}
	}
	for _, order := range orders {
		m.cancelElements(order)
	}
}

func (m *machine) addRun(name string) {
	data, stat, err := m.lab.session.Get(m.t.Context(), task.AssignmentsPath(m.instance)+"/"+name)
	if err != nil {
		return
	}
	r := &run{machine: m, job: m.jobOf(name), fence: stat.Czxid, assigned: task.ParseAssignment(data), first: records.ParseGangShare(data).First}
	_, r.isShare = records.CutGangShare(name)
	if r.name, r.isCancelled = task.CutCancel(name); r.isCancelled {
		r.outcome = task.OutcomeCancelled
	}
	if u, _, isRange := array.ParseUnit(name); isRange {
		r.unit, r.turn = u, array.NewTurn(u, array.ParseAssignment(data).Owed, true)
	}
	m.runs[r.name] = r
}

// answerRequests applies signals, requeues and preemptions. The processes ignore signals.
func (m *machine) answerRequests() {
	path := task.AssignmentsPath(m.instance)
	data, stat, _ := m.lab.session.Get(m.t.Context(), path)
	requests := records.SignalRequests(data)
	if !slices.ContainsFunc(requests, func(q records.SignalRequest) bool { return q.Answer == nil }) {
		return
	}
	for i, q := range requests {
		if q.Answer != nil {
			continue
		}
		requests[i].Answer = new(records.SignalAnswer)
		for _, r := range m.sortedRuns() {
			if r.isAlive && !r.isShare && string(r.job.id) == q.Task && q.Covers(r.position) {
				requests[i].Answer.Commands++
				if q.Requeue {
					r.stop(task.OutcomeInterrupted)
				}
			}
		}
	}
	m.write(coordinator.SetOp(path, records.WithSignalRequests(data, requests), stat.Version))
}

// markStarted writes the start mark if the assignment requires it, and reports whether the process may start.
func (m *machine) markStarted(r *run) bool {
	if !r.assigned.Marked() || r.assigned.Started != 0 {
		return true
	}
	marked := r.assigned
	marked.Started, marked.Alone = time.Now().UnixMilli(), marked.Suspect()
	if !m.write(coordinator.SetOp(r.path(), marked.Encode(), coordinator.AnyVersion)) {
		return false
	}
	r.assigned = marked
	return true
}

func (m *machine) advanceTask(r *run) {
	if r.outcome == "" && !m.markStarted(r) {
		return
	}
	ranks, isOver := m.followShares(r)
	if r.outcome == "" && !r.isAlive && len(ranks) == len(strings.Fields(r.assigned.Nodes)) {
		for _, p := range append(ranks, r) {
			p.start()
		}
	}
	if r.outcome == "" || !isOver && (r.isCancelled || !r.isEvicted) {
		return
	}
	report := &attempts.Report{
		Instance: m.instance, Task: r.job.id, Fence: r.fence, Attempt: r.assigned.Attempt, Spec: &r.job.spec,
		Record: task.Attempt{Worker: m.instance, Started: r.began, Ended: time.Now(), Outcome: r.outcome},
	}
	if r.outcome == task.OutcomeDone || r.outcome == task.OutcomeTimedOut {
		report.Status = task.Status(r.outcome)
	}
	if r.isCancelled {
		report.Cancel()
	}
	attempts.Writer{Session: m.lab.session}.Write(m.t.Context(), []*attempts.Report{report})
	m.check(report.Err)
	delete(m.runs, r.name)
}

// followShares does the first worker's part in a multi-node task. It returns the further workers' runs that are ready
// to start, and whether all of their processes have ended.
func (m *machine) followShares(r *run) (ready []*run, isOver bool) {
	isOver = true
	for instance := range strings.FieldsSeq(r.assigned.Nodes) {
		name := r.name + records.GangSuffix
		path := task.AssignmentsPath(instance) + "/" + name
		data, stat, err := m.lab.session.Get(m.t.Context(), path)
		share := records.ParseGangShare(data)
		if err != nil || share.End != "" {
			r.stop(task.OutcomeInterrupted)
			continue
		}
		isOver = false
		if r.outcome != "" && !share.Stop {
			share.Stop = true
			m.write(coordinator.SetOp(path, share.Encode(), stat.Version))
		}
		for _, other := range m.machines {
			if rank := other.runs[name]; other.instance == instance && other.isConnected() && share.HasStarted() && rank != nil && rank.outcome == "" {
				ready = append(ready, rank)
			}
		}
	}
	return ready, isOver
}

func (m *machine) advanceShare(r *run) {
	data, stat, ok := m.read(r)
	if !ok {
		return
	}
	share := records.ParseGangShare(data)
	first, exists, err := m.lab.session.Exists(m.t.Context(), task.AssignmentPath(r.first, r.job.id))
	m.check(err)
	if !exists || first.Czxid != r.fence {
		r.stop(task.OutcomeInterrupted)
		m.write(coordinator.DeleteOp(r.path(), coordinator.AnyVersion))
		delete(m.runs, r.name)
		return
	}
	if share.Stop {
		r.stop(task.OutcomeInterrupted)
	}
	before := share.Encode()
	if share.AgentKey = "key"; r.outcome != "" {
		share.End = records.GangStopped
	}
	if !slices.Equal(before, share.Encode()) {
		m.write(coordinator.SetOp(r.path(), share.Encode(), stat.Version))
	}
}

func (m *machine) cancelElements(order array.Unit) {
	for _, r := range m.sortedRuns() {
		if r.turn == nil || r.unit.Task != order.Task {
			continue
		}
		r.turn.Cancel(order.Range)
		if r.isAlive && order.First <= r.position && r.position <= order.Last {
			r.stop(task.OutcomeCancelled)
		}
	}
	m.write(coordinator.DeleteOp(task.CancelPath(m.instance, task.ID(order.Name())), coordinator.AnyVersion))
}

// advanceRange reports the element that has ended, and starts the next element.
func (m *machine) advanceRange(r *run) {
	if r.isAlive {
		return
	}
	if !r.began.IsZero() {
		letters := map[task.Outcome]array.Letter{task.OutcomeDone: array.Done, task.OutcomeTimedOut: array.TimedOut, task.OutcomeCancelled: array.Cancelled}
		r.turn.End(cmp.Or(letters[r.outcome], array.Waiting), 0)
	}
	if r.isEvicted {
		r.turn.GiveBack()
	}
	r.began, r.outcome = time.Time{}, ""
	if r.turn.More() {
		r.turn.Mark(1)
	}
	spans, owed, isOver := r.turn.Report()
	report := attempts.Range{Instance: m.instance, Unit: r.unit, Path: r.path(), Fence: r.fence, Version: coordinator.AnyVersion, Spans: spans}
	if !isOver {
		r.assigned.Started = time.Now().UnixMilli()
		report.Data = array.Assignment{Assignment: r.assigned, Owed: owed}.Encode()
	}
	if !m.write(report.Ops()...) || isOver {
		delete(m.runs, r.name)
		return
	}
	r.turn.Written(owed)
	if position, _, ok := r.turn.Begin(); ok {
		r.position = position
		r.start()
	}
}
