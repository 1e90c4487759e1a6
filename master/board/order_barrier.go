package board

import "github.com/mwqueue/mw/task"

// An orderBarrier tracks the tasks whose order key is unknown. Reads complete in any order, and a new master
// assigns other tasks before it has read its backlog. A task therefore gets its key only after all tasks that
// were listed with it or before it have been read.
//
// The barrier is inactive, and costs nothing, until the term has a task with an order key. A long backlog of
// singletons also uses it, and so do scheduled runs with ordered steps; see [singletonTable] and [runTable].
type orderBarrier struct {
	isActive bool
	queue    []task.Seq // in the order of arrival; only the first task is certain to be unknown
	passed   int        // the position of queue[0]
	nextRead int        // the position of the next task to consider for a read

	// Until the listing of /tasks is as recent as the term, it may lack a resubmission that comes first.
	isBehind bool
	nextTask task.Seq // the task counter at the start of the term
	zxid     int64    // the last change of /tasks before the term
	floor    int      // the end of the queue when the listing caught up

	forbidden map[Unit]bool // tasks that never run, because their ACL hides the spec
}

// TaskCounterRead reports the next task number and the Pzxid of /tasks. Call it immediately after [Board.Lead].
func (b *Board) TaskCounterRead(next task.Seq, zxid int64) {
	o := &b.order.barrier
	o.isBehind, o.nextTask, o.zxid = true, next, zxid
}

func (o *orderBarrier) add(u Unit) {
	if o.isActive && !u.IsRange() {
		o.queue = append(o.queue, u.Task)
	}
}

func (o *orderBarrier) forbid(u Unit) {
	if o.forbidden == nil {
		o.forbidden = make(map[Unit]bool)
	}
	o.forbidden[u] = true
}

func (o *orderBarrier) end() int { return o.passed + len(o.queue) }

func (o *orderBarrier) hasPassed(position int) bool { return o.passed >= max(position, o.floor) }

// barrierEnd activates the barrier, and returns the position after all current tasks.
func (b *Board) barrierEnd() int {
	o := &b.order.barrier
	if !o.isActive && b.leading {
		o.isActive = true
		for u := range b.units.all() {
			o.add(u)
		}
	}
	return o.end()
}

// advanceBarrier passes the tasks that have been read. It reports whether the listing of /tasks is recent enough.
func (b *Board) advanceBarrier() bool {
	o, t := &b.order.barrier, &b.units
	for len(o.queue) > 0 && b.isOrderKnown(Unit{Task: o.queue[0]}) {
		o.queue, o.passed = o.queue[1:], o.passed+1
	}
	if o.isBehind && t.listing > 0 {
		isListed := func(n task.Seq) bool { r := t.get(Unit{Task: n}); return r != nil && r.listing != 0 }
		if t.zxid >= o.zxid || isListed(o.nextTask-1) || isListed(o.nextTask) {
			o.isBehind, o.floor = false, o.end()
		}
	}
	return !o.isBehind
}

// isOrderKnown reports whether the board has read enough of a task to place it in the order of its key, if any.
func (b *Board) isOrderKnown(u Unit) bool {
	if b.units.isFinal(u) {
		return !b.order.failures.unverified[u]
	}
	e := b.order.tasks[u]
	return b.units.wasRead(u) && (e == nil || !e.mustRead) || b.order.barrier.forbidden[u]
}

// wasRead reports whether the task's spec has been read in any term. The task must have a record.
func (rs *recordStore) wasRead(u Unit) bool { return rs.index(u).read.Has(u.Task) }

// nextOrderRead returns a read that order keys are waiting for. Background reads would starve on a busy cluster.
func (b *Board) nextOrderRead() (Question, bool) {
	if q, ok := b.order.failures.nextRead(&b.clock); ok {
		return q, true
	}
	o := &b.order.barrier
	if len(b.order.changed)+len(b.singletons.heads)+len(b.runs.waiting) == 0 || len(o.queue) == 0 {
		return Question{}, false
	}
	q, ok := b.barrierRead(o.queue[0]) // A change of state may have invalidated an earlier read.
	for o.nextRead = max(o.nextRead, o.passed); !ok && o.nextRead < o.end(); o.nextRead++ {
		q, ok = b.barrierRead(o.queue[o.nextRead-o.passed])
	}
	return q, ok
}

func (b *Board) barrierRead(n task.Seq) (Question, bool) {
	u := Unit{Task: n}
	if r := b.units.get(u); r != nil && r.isPending() && !r.beingRead() && !b.isOrderKnown(u) {
		return Question{Unit: u, Read: b.reads.strategy(r)}, true
	}
	return Question{}, false
}
