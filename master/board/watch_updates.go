package board

import (
	"time"

	"github.com/mwqueue/mw/task"
)

// RootListed reports the creation zxid of a root znode whose children were listed, or 0 if the root
// does not exist. A recreated root invalidates the whole board, because task numbers restart at 0;
// see [Board.Replaced].
func (b *Board) RootListed(root string, czxid int64) {
	known := b.roots[root]
	b.replaced = b.replaced || known != 0 && known != czxid
	b.roots[root] = czxid
}

// Replaced reports whether a root znode was deleted or recreated. If so, the caller must discard the
// board and create a new one.
func (b *Board) Replaced() bool { return b.replaced }

// TasksListed reports all children of /tasks. It ignores a listing that is older than the last one.
func (b *Board) TasksListed(names []string, zxid int64) {
	t := &b.units
	if zxid < t.zxid {
		return
	}
	isFirst := t.listing == 0
	t.zxid, t.foreign = zxid, 0
	t.listing++
	if b.addTasks(names, !isFirst) >= t.n {
		return
	}
	for u, r := range t.all() { // remove unlisted units, unless an assignment or a move refers to them
		if r.listing != t.listing && r.listing != 0 && r.holders == 0 && r.state != moving {
			b.remove(u, r)
		}
	}
}

// TasksAdded reports children of /tasks that were created since the last listing. It is safe to
// report a name again, unless the task has been deleted in the meantime.
func (b *Board) TasksAdded(names []string) { b.addTasks(names, true) }

// A ReadTask is a new task together with the result of reading it. The result is the same as for a
// [SpecFirst] question.
type ReadTask struct {
	Unit   Unit
	Answer Answer
}

// TasksRead reports new tasks that the caller read as soon as they appeared. The reads must have
// started no earlier than the given time. For each task that the board has not read yet, this saves
// one [Question].
func (b *Board) TasksRead(read []ReadTask, since time.Time) {
	if !b.leading || !since.After(b.ledSince) {
		return // an earlier master may have assigned the tasks after they were read
	}
	for i := range read {
		u := read[i].Unit
		if r := b.units.get(u); r != nil && r.state == waiting && r.class == unread && r.readAt == 0 && r.question == 0 {
			b.reads.lastUnfinished = true
			b.unfinishedRead(Question{Unit: u, Read: SpecFirst}, r, read[i].Answer)
		}
	}
}

// addTasks adds tasks by name, and returns how many of the names are valid task IDs. The names must
// be at least as recent as the latest listing. If isNew is true, the tasks that the board does not
// have yet were just created.
func (b *Board) addTasks(names []string, isNew bool) (tasks int) {
	var arrived span
	added := 0
	for _, name := range names {
		s, ok := task.ParseSeq(name)
		if !ok {
			b.units.foreign++
			continue
		}
		u := Unit{Task: s}
		r := b.units.get(u)
		if r == nil {
			r = b.add(u)
			r.isNew = isNew
			b.ready.add(u, r)
			if added == 0 {
				arrived = span{u, u}
			}
			arrived.include(u)
			added++
		}
		r.listing = b.units.listing
		if !b.units.hasListed || s.Compare(b.units.newestListed) > 0 {
			b.units.newestListed, b.units.hasListed = s, true
		}
		tasks++
	}
	if added > 0 {
		b.reads.addArrivals(arrived)
	}
	return tasks
}

// StatusCreated reports that a status znode exists for an array, or for a task that is assigned to
// a live worker. It is needed because a manual worker may write the status without deleting the
// assignment.
func (b *Board) StatusCreated(u Unit) {
	if r := b.units.get(u); r != nil && (r.state == assigned || b.classes.of(r).isArray && (r.state == waiting || r.state == dispatched)) {
		b.reads.addUrgent(Question{Unit: u})
	}
}

// WorkersListed reports all children of /workers. A listed worker counts as alive unless
// [Board.WorkerDied] was called for it.
func (b *Board) WorkersListed(names []string, zxid int64) {
	if zxid < b.workers.workersZxid {
		return
	}
	b.workers.workersZxid = zxid
	present := setOf(names)
	for _, name := range names {
		w := b.workers.get(name)
		w.setInWorkers(true)
		if !w.alive && !w.died {
			w.setAlive(true)
			b.events.add(News{Kind: WorkerJoined, Worker: name})
		}
	}
	for name, w := range b.workers.byName {
		if present[name] {
			continue
		}
		w.setInWorkers(false)
		b.workerLeft(w)
		b.workers.removeIfGone(w) // This also removes a worker whose registration was reported after the worker had left.
	}
}

// WorkerDied reports that a registered worker's process and commands are dead, although its session
// may not have expired yet. The board recovers the worker's units, and deletes the worker's
// registration together with the first recovery move. If the worker is in fact alive, that deletion
// stops it.
func (b *Board) WorkerDied(name string) {
	if w := b.workers.byName[name]; w != nil && w.inWorkers {
		w.died = true
		b.workerLeft(w)
	}
}

// PauseWorkers keeps new units away from the live workers whose endpoints match, for at most the given time.
// It returns the endpoints by worker. The units that the workers already have are not affected.
func (b *Board) PauseWorkers(match func(task.Direct) bool, limit time.Duration) map[string]task.Direct {
	paused := make(map[string]task.Direct)
	for name, w := range b.workers.byName {
		if w.alive && match(w.reg.Direct) {
			w.pausedUntil, w.handedBack = b.clock.now.Add(limit), 0
			w.changed()
			paused[name] = w.reg.Direct
		}
	}
	return paused
}

// ResumeWorker ends a worker's pause.
func (b *Board) ResumeWorker(name string) {
	if w := b.workers.byName[name]; w != nil {
		w.pausedUntil = time.Time{}
		w.changed()
	}
}

// workerLeft marks a worker as dead and starts the recovery of its units. It is idempotent.
func (b *Board) workerLeft(w *worker) {
	if !w.alive {
		return
	}
	w.setAlive(false)
	isMissed := len(w.assigned)+len(w.shares) > 0 && !w.reg.Temporary
	b.events.add(News{Kind: WorkerLeft, Worker: w.name, Count: len(w.assigned), Died: w.died || isMissed})
	b.workers.recordDeath(w)
	b.reads.addOrphans(w)
}

// WorkerRegistered reports the data of a worker's registration. Data that is not a JSON object marks
// a manual worker.
func (b *Board) WorkerRegistered(name string, data []byte) { b.workers.get(name).register(data) }

// WorkerDrained reports whether an operator has drained a worker, as written at zxid. The worker must
// have been reported with [Board.AssignListed] first.
func (b *Board) WorkerDrained(name string, drained bool, zxid int64) {
	if w := b.workers.byName[name]; w != nil && zxid >= w.drainZxid {
		w.drained, w.drainZxid = drained, zxid
		w.reg.Draining = w.leaving || drained
		w.changed()
	}
}

// AssignListed reports all children of /assign. Only a worker with such a znode can be assigned units.
func (b *Board) AssignListed(names []string, zxid int64) {
	if zxid < b.workers.assignZxid {
		return
	}
	b.workers.assignZxid = zxid
	present := setOf(names)
	for _, name := range names {
		b.workers.get(name).setHasList(true)
	}
	for name, w := range b.workers.byName {
		if w.hasList && !present[name] {
			w.setHasList(false)
			b.AssignmentsListed(name, nil, w.zxid)
			b.workers.removeIfGone(w)
		}
	}
}

// AssignmentsListed reports all children of /assign/<name> as of zxid.
//
// A unit that disappears from the listing was either completed or handed back; a read determines which.
// If a newly assigned unit has never been listed, then either the listing predates the assignment or
// the unit has already left. The assignment's creation zxid decides this. If that zxid is unknown, the
// assignment is read, and counts as present until then.
func (b *Board) AssignmentsListed(name string, names []string, zxid int64) {
	w := b.workers.get(name)
	if zxid < w.zxid {
		return
	}
	w.zxid = zxid
	w.listing++
	w.changed()
	w.foreign, w.removalTried = 0, false
	b.reads.warmup.due = true
	orders := make(map[Unit]bool)
	for _, name := range names {
		name, cancelled := task.CutCancel(name)
		u, ok := ParseUnit(name)
		if !ok {
			if !b.workers.shareListed(w, name) {
				w.foreign++
			}
			continue
		}
		if cancelled && u.IsRange() {
			orders[u] = true
			continue
		}
		a, ok := w.assigned[u]
		if !ok {
			b.assignmentFound(w, u)
			a.began, a.imposed = b.clock.elapsed(), b.units.classOf(u).imposedTimeout() // until a read corrects them
		}
		if !ok || a.stage != creating {
			a.stage = listed
		}
		a.listing, a.cancelled = w.listing, a.cancelled || cancelled
		w.assigned[u] = a
	}
	b.arrays.ordersListed(w, orders)
	b.workers.removeUnlistedShares(w)
	had := len(w.assigned)
	for u, a := range w.assigned {
		switch {
		case a.listing == w.listing:
		case a.stage == listed:
			b.assignmentGone(w, u)
		case a.stage == created:
			b.assignmentUnlisted(w, u)
		}
	}
	b.workers.raiseRate(w, had-len(w.assigned), len(names))
}

// setOf returns the names of a listing as a set.
func setOf(names []string) map[string]bool {
	set := make(map[string]bool, len(names))
	for _, name := range names {
		set[name] = true
	}
	return set
}

// AwaitsCleanUp reports whether a worker is gone, but its assignment list still exists.
func (b *Board) AwaitsCleanUp(name string) bool {
	w := b.workers.byName[name]
	return w != nil && !w.alive && w.hasList
}

// maxAwaitedLoad is the largest number of units on a worker whose completions are awaited individually. Each
// completion carries a listing of all of them.
const maxAwaitedLoad = 8

// AwaitsCompletion reports whether a task's completion is urgent: the task is assigned to the worker or is being
// assigned to it, a dependent waits only for this task, and the worker has few units. The caller may then report the
// completion with [Board.CompletionRead].
func (b *Board) AwaitsCompletion(u Unit, worker string) bool {
	p, w := b.deps.predecessors[u], b.workers.byName[worker]
	if p == nil || w == nil || !w.alive || len(w.assigned) > maxAwaitedLoad {
		return false
	}
	_, isAssigned := w.assigned[u]
	return isAssigned && b.deps.isLastObstacle(p)
}

// AssignedCount returns the number of units that are assigned to a worker or are being assigned to it.
func (b *Board) AssignedCount(worker string) int {
	if w := b.workers.byName[worker]; w != nil {
		return len(w.assigned)
	}
	return 0
}

// CompletionRead reports a task's final status, together with a listing of its worker's assignments. It is
// equivalent to [Board.AssignmentsListed], followed by the answer to the [Question] that the listing causes. The
// status may have been read before that question, because a final status never changes.
func (b *Board) CompletionRead(u Unit, status Answer, worker string, names []string, zxid int64) {
	if w := b.workers.byName[worker]; w == nil || !w.hasList {
		return
	}
	earlier := len(b.reads.unresolved)
	b.AssignmentsListed(worker, names, zxid)
	for _, q := range b.reads.unresolved[earlier:] {
		// A question about an attempt needs another read. An answered question stays in the queue as a stale entry.
		if q.Unit == u && q.Attempt == 0 && status.Ended && b.units.get(u).state == unresolved {
			b.Answered(b.reads.start(q), status)
		}
	}
}
