package board

import (
	"strings"
	"time"

	"github.com/mwqueue/mw/task"
)

// RootListed tells that one of the roots was there when its children were listed,
// created at that zxid; 0: it was not there. A root that was deleted and made again
// has other children, whatever their names: task numbers begin at 0 again. Then
// nothing that the board knows is of use.
func (b *Board) RootListed(root string, czxid int64) {
	known := b.roots[root]
	b.replaced = b.replaced || known != 0 && known != czxid
	b.roots[root] = czxid
}

// Replaced reports that a root was deleted, and perhaps made again. Whoever owns the
// board has to begin with a new one.
func (b *Board) Replaced() bool { return b.replaced }

// TasksListed tells all names under /tasks.
func (b *Board) TasksListed(names []string, zxid int64) {
	if zxid < b.tasksZxid {
		return
	}
	b.tasksZxid = zxid
	first := b.listing == 0
	b.listing++
	b.foreign = 0
	if b.addTasks(names, !first) < b.units.n {
		b.removeUnlisted()
	}
}

// TasksAdded tells some names under /tasks that are new since the last listing. They
// may have been told before, but have not been deleted since.
func (b *Board) TasksAdded(names []string) { b.addTasks(names, true) }

// A ReadTask is a new task with what was read of it: the answer that [SpecFirst] would get.
type ReadTask struct {
	Unit   Unit
	Answer Answer
}

// TasksRead tells what was read of tasks when they came, not before that time. It spares the question
// about those of which nothing else is known.
func (b *Board) TasksRead(read []ReadTask, since time.Time) {
	if !b.leading || !since.After(b.led) {
		return // an earlier master may have assigned them meanwhile
	}
	for i := range read {
		u := read[i].Unit
		if r := b.units.get(u); r != nil && r.state == waiting && r.class == unread && r.read == 0 && r.question == 0 {
			b.lastWaited = true
			b.notEnded(Question{Unit: u, Read: SpecFirst}, r, read[i].Answer)
		}
	}
}

// addTasks takes names that are in the last listing, or newer. It returns how many are
// task IDs. isNew: those that the board does not know were created just now.
func (b *Board) addTasks(names []string, isNew bool) (tasks int) {
	var came span
	added := 0
	for _, name := range names {
		s, ok := task.ParseSeq(name)
		if !ok {
			b.foreign++
			continue
		}
		u := Unit{Task: s}
		r := b.units.get(u)
		if r == nil {
			r = b.add(u)
			r.isNew = isNew
			b.join(u, r)
			if added == 0 {
				came = span{u, u}
			}
			came.include(u)
			added++
		}
		r.listing = b.listing
		tasks++
	}
	if added > 0 {
		b.arrived(came)
		b.round.due = true
	}
	return tasks
}

// removeUnlisted forgets the units that the last listing of /tasks was without, but
// for those that are still in a worker's list or part of a move.
func (b *Board) removeUnlisted() {
	for u, r := range b.units.all() {
		if r.listing != b.listing && r.listing != 0 && r.lists == 0 && r.state != moving {
			b.remove(u, r)
		}
	}
}

// WorkersListed tells all names under /workers: the workers that are alive, but for those
// that have just died.
func (b *Board) WorkersListed(names []string, zxid int64) {
	if zxid < b.workersZxid {
		return
	}
	b.workersZxid = zxid
	there := make(map[string]bool, len(names))
	for _, name := range names {
		there[name] = true
		w := b.worker(name)
		w.inWorkers = true
		if !w.alive && !w.died {
			w.alive, w.seenAlive, w.fell, w.inStorm = true, true, 0, false
			b.news = append(b.news, News{Kind: WorkerJoined, Worker: name})
		}
	}
	for name, w := range b.workers.byName {
		if there[name] {
			continue
		}
		w.inWorkers = false
		b.workerLeft(w)
		b.removeIfGone(w) // also one whose registration was told after a listing without it
	}
}

// WorkerDied tells that the process of a registered instance is gone, and its commands with
// it, although its session may last for a while. Its units are moved, and the registration
// is deleted with the first of them: should the worker live after all, it stops.
func (b *Board) WorkerDied(name string) {
	if w := b.workers.byName[name]; w != nil && w.inWorkers {
		w.died = true
		b.workerLeft(w)
	}
}

// workerLeft takes a worker for dead, unless it is already.
func (b *Board) workerLeft(w *worker) {
	if !w.alive {
		return
	}
	w.alive = false
	b.news = append(b.news, News{Kind: WorkerLeft, Worker: w.name, Count: len(w.assigned), Died: w.died || len(w.assigned) > 0})
	b.workerFell(w)
	b.readUnitsOfDead(w)
}

// WorkerRegistered tells what a worker says about itself. A registration that is no
// JSON object was typed by a person.
func (b *Board) WorkerRegistered(name string, data []byte) {
	w := b.worker(name)
	if w.registered && string(data) == w.said {
		return
	}
	before := w.reg.Stopping
	w.said = string(data)
	w.reg = task.ParseRegistration(data)
	if w.reg.Stopping < before && w.handedBack > 0 { // it had no free slot, and has one now
		w.pausedUntil, w.handedBack = time.Time{}, 0
	}
	w.leaving = w.reg.Draining
	w.reg.Draining = w.leaving || w.drained
	w.registered, w.room, w.use = true, nil, nil
	w.byHand = !strings.HasPrefix(strings.TrimSpace(string(data)), "{")
}

// WorkerDrained tells whether people want a worker to get no more units, as they wrote it at that
// zxid. The list of that worker must have been told.
func (b *Board) WorkerDrained(name string, drained bool, zxid int64) {
	if w := b.workers.byName[name]; w != nil && zxid >= w.drainZxid {
		w.drained, w.drainZxid = drained, zxid
		w.reg.Draining = w.leaving || drained
	}
}

// AssignListed tells all names under /assign: the workers that have a list, so that
// units can be assigned to them.
func (b *Board) AssignListed(names []string, zxid int64) {
	if zxid < b.assignZxid {
		return
	}
	b.assignZxid = zxid
	there := make(map[string]bool, len(names))
	for _, name := range names {
		there[name] = true
		b.worker(name).hasList = true
	}
	for name, w := range b.workers.byName {
		if w.hasList && !there[name] {
			w.hasList = false
			b.AssignmentsListed(name, nil, w.zxid)
			b.removeIfGone(w)
		}
	}
}

// AssignmentsListed tells all names in the list of one worker, /assign/<worker>, as they were at that
// zxid of the service.
//
// A unit that was in the list and is no more was reported or handed back; reading the
// tree tells which. A unit that was created there, but has not been in any listing yet,
// is missing for one of two reasons: the listing is older than the assignment, or the
// unit has come and gone. If the zxid of its creation is not known, that is read, too; until
// then the unit counts as the worker's.
func (b *Board) AssignmentsListed(name string, names []string, zxid int64) {
	w := b.worker(name)
	if zxid < w.zxid {
		return
	}
	w.zxid = zxid
	w.listing++
	w.foreign, w.removalTried = 0, false
	b.round.due = true
	orders := make(map[Unit]bool)
	for _, name := range names {
		name, cancelled := task.CutCancel(name)
		u, ok := ParseUnit(name)
		if !ok {
			w.foreign++
			continue
		}
		if cancelled && u.IsRange() {
			orders[u] = true
			continue
		}
		a, ok := w.assigned[u]
		if !ok {
			b.assignmentFound(w, u)
		}
		if !ok || a.stage != creating {
			a.stage = listed
		}
		a.listing, a.cancelled = w.listing, a.cancelled || cancelled
		w.assigned[u] = a
	}
	b.ordersListed(w, orders)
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
	b.raiseRate(w, had-len(w.assigned), len(names))
}

// StatusCreated tells that a task in the list of a living worker, or an array, has got a status. A
// person who plays a worker may write that and nothing else.
func (b *Board) StatusCreated(u Unit) {
	if r := b.units.get(u); r != nil && (r.state == assigned || b.classes.all[r.class].isArray && (r.state == waiting || r.state == spread)) {
		b.askSoon(Question{Unit: u})
	}
}
