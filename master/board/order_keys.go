package board

import (
	"cmp"
	"container/heap"
	"maps"
	"slices"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/sys/minheap"
	"github.com/mwqueue/mw/task"
)

// An orderTable runs the tasks of each order key one at a time; see task.Spec.OrderKey.
//
// Only the holder of a key may enter a ready queue. The other tasks are in the awaitingDeps state, and cost
// nothing per round. Holders are not stored: each term derives them from the specs and attempts, once
// the [orderBarrier] shows that no unread task can come first. order_failures.go handles failed tasks.
type orderTable struct {
	groups   map[orderKey]*orderGroup
	tasks    map[Unit]*orderedTask
	changed  []*orderGroup // groups whose holder must be chosen again
	barrier  orderBarrier
	failures orderFailures

	deadlocks []records.Deadlock // see order_failures.go; never modified, only replaced
}

// An orderKey includes the owner, so that no user can block another user's tasks.
type orderKey struct{ owner, name string }

// An orderGroup holds the unfinished tasks of one key, and the failed tasks that block them.
type orderGroup struct {
	key       orderKey
	tasks     minheap.Indexed[*orderedTask]
	holder    *orderedTask // may be nil
	isChanged bool         // the group is in orderTable.changed
	isCurrent bool         // the tasks from before this term have been queued for a read
	after     int          // the barrier position that must be passed before a holder is chosen
}

type orderedTask struct {
	unit      Unit
	position  task.Seq // the number of the task's first run, so that a resubmission takes that run's place
	stepOf    task.ID
	group     *orderGroup
	index     int  // in group.tasks
	after     int  // the barrier position after all tasks that may come before this task
	continues bool // a failure does not block the key
	started   bool // at its last read, the task was assigned or had had an attempt
	mustRead  bool // the barrier waits for a read in this term
	failed    bool

	isNested bool // the task has a parent, or is a step of a workflow
}

// Before puts a started task first, because it keeps its key between attempts.
func (e *orderedTask) Before(other *orderedTask) bool {
	if e.started != other.started {
		return e.started
	}
	return cmp.Or(e.position.Compare(other.position), e.unit.compare(other.unit)) < 0
}

func (e *orderedTask) SetIndex(i int) { e.index = i }

func newOrderTable() orderTable {
	return orderTable{groups: make(map[orderKey]*orderGroup), tasks: make(map[Unit]*orderedTask), failures: newOrderFailures()}
}

// blocks reports whether a task must wait for its order key.
func (t *orderTable) blocks(u Unit) bool {
	e := t.tasks[u]
	return e != nil && e.group.holder != e
}

// joinOrder registers a task that has an order key. It is idempotent.
func (b *Board) joinOrder(u Unit, a *Answer) *orderedTask {
	t, s := &b.order, &a.Spec
	if e := t.tasks[u]; e != nil {
		return e
	}
	key := orderKey{cmp.Or(a.Holder, s.Owner), s.OrderKey}
	if t.groups[key] == nil {
		t.groups[key] = &orderGroup{key: key}
	}
	e := &orderedTask{unit: u, position: u.Task, stepOf: s.StepOf, group: t.groups[key], continues: continuesOrder(s), after: b.barrierEnd()}
	e.isNested = s.Parent != "" || s.StepOf != ""
	if first, ok := cmp.Or(s.RetryRoot, s.RetryOf).Seq(); ok && first.Compare(u.Task) < 0 {
		e.position = first
	}
	t.tasks[u] = e
	heap.Push(&e.group.tasks, e)
	return e
}

// resetOrder discards the holders at the start and end of a term.
func (b *Board) resetOrder() {
	t := &b.order
	t.changed, t.barrier, t.deadlocks = nil, orderBarrier{}, nil
	for _, g := range t.groups {
		*g = orderGroup{key: g.key, tasks: g.tasks}
	}
	for _, u := range slices.SortedFunc(maps.Keys(t.tasks), Unit.compare) {
		e := t.tasks[u]
		e.mustRead = e.started                  // A worker may have handed the task back.
		if e.after = b.barrierEnd(); e.failed { // Another master may have released the task's key.
			t.failures.unverified[u] = true
		}
		b.orderChanged(e.group)
	}
	t.failures.reset(b.retention.add)
}

// orderedTaskRead handles the read of an unfinished task that has an order key.
func (b *Board) orderedTaskRead(u Unit, r *record, a *Answer) {
	e := b.joinOrder(u, a)
	e.started, e.mustRead, e.failed = r.holders > 0 || a.Attempts > 0, false, false
	heap.Fix(&e.group.tasks, e.index)
	b.orderChanged(e.group)
}

// leaveOrder removes a task from its key, if it has one.
func (b *Board) leaveOrder(u Unit) {
	t := &b.order
	t.failures.forget(u, b.retention.add)
	e := t.tasks[u]
	if e == nil {
		return
	}
	g := e.group
	delete(t.tasks, u)
	if heap.Remove(&g.tasks, e.index); g.holder == e {
		g.holder = nil
	}
	if len(g.tasks) == 0 {
		delete(t.groups, g.key)
	} else {
		b.orderChanged(g)
	}
}

// orderChanged queues a group for [Board.chooseHolders].
func (b *Board) orderChanged(g *orderGroup) {
	if !b.leading || g.isChanged {
		return
	}
	g.isChanged, g.after = true, b.barrierEnd()
	b.order.changed = append(b.order.changed, g)
}

// chooseHolders passes on the keys of the changed groups, as far as the barrier allows.
func (b *Board) chooseHolders() {
	t := &b.order
	if !b.advanceBarrier() {
		return
	}
	for len(t.changed) > 0 && t.barrier.hasPassed(t.changed[0].after) {
		g := shift(&t.changed)
		if g.isChanged = false; len(g.tasks) > 0 {
			b.chooseHolder(g)
		}
	}
}

func (b *Board) chooseHolder(g *orderGroup) {
	first := g.tasks[0]
	switch {
	case first == g.holder:
	case !b.order.barrier.hasPassed(first.after):
		b.orderChanged(g)
	case first.failed:
		if g.isFirstResubmitted() {
			b.order.failures.release(first.unit)
		}
	case first.position != first.unit.Task && !g.isCurrent:
		// The previous master may have started a later task before the resubmission arrived.
		b.refreshGroup(g)
	case g.holder == nil || b.revokeKey(g.holder):
		g.holder = first
		if r := b.units.get(first.unit); r.state == awaitingDeps && !b.classes.of(r).isManaged {
			b.enqueue(first.unit, r)
		}
	}
}

// refreshGroup postpones the choice of a holder until all tasks of the group have been read in this term.
func (b *Board) refreshGroup(g *orderGroup) {
	for _, e := range g.tasks {
		if e.mustRead = !e.failed && b.units.get(e.unit).readAt == 0; e.mustRead {
			b.order.barrier.add(e.unit)
		}
	}
	g.isCurrent = true
	b.orderChanged(g)
}

// revokeKey takes the key from a holder that has not started, and reports whether that was possible.
func (b *Board) revokeKey(holder *orderedTask) bool {
	r := b.units.get(holder.unit)
	if !r.isPending() || r.attempts > 0 {
		return false
	}
	if r.state == waiting && r.class != unread {
		b.units.setState(r, awaitingDeps)
	}
	return true
}
