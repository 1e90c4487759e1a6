package board

import (
	"iter"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// A holderIndex maps units to workers, sorted by name. A unit has several holders only after an edit by hand,
// or while it moves from a dead worker to another worker.
type holderIndex map[Unit][]*worker

// set adds the worker to the unit's entry if holds is true, and removes it otherwise.
func (x holderIndex) set(u Unit, w *worker, holds bool) {
	list := x[u]
	switch i, has := slices.BinarySearchFunc(list, w, compareNames); {
	case has == holds:
	case holds:
		x[u] = slices.Insert(list, i, w)
	case len(list) == 1:
		delete(x, u)
	default:
		x[u] = slices.Delete(list, i, i+1)
	}
}

func compareNames(v, w *worker) int { return strings.Compare(v.name, w.name) }

// setHolder records that a unit has been added to w.assigned, or has been removed from it.
func (t *workerTable) setHolder(w *worker, u Unit, holds bool) {
	t.holders.set(u, w, holds)
	w.usage = nil
	w.changed()
	t.unitChanged(u)
	if !w.alive {
		t.casualties.update(w, len(w.assigned) > 0 || holds)
	}
	switch ranges := t.ranges[u.Task]; {
	case !u.IsRange():
	case holds && ranges == nil:
		t.ranges[u.Task] = map[Unit]bool{u: true}
	case holds:
		ranges[u] = true
	case len(t.holders[u]) == 0:
		if delete(ranges, u); len(ranges) == 0 {
			delete(t.ranges, u.Task)
		}
	}
}

// holdersOf yields the workers that have an assignment znode for the unit, sorted by name.
func (t *workerTable) holdersOf(u Unit, r *record) iter.Seq[*worker] {
	return func(yield func(*worker) bool) {
		if r.holders == 0 {
			return
		}
		for _, w := range t.holders[u] {
			if w.assigned[u].stage != creating && !yield(w) {
				return
			}
		}
	}
}

// holderOf returns the first worker that has an assignment znode for the unit, or nil.
func (t *workerTable) holderOf(u Unit, r *record) *worker {
	for w := range t.holdersOf(u, r) {
		return w
	}
	return nil
}

// rangesOf yields the ranges of an array that are assigned or being assigned, in order, each with its worker.
func (t *workerTable) rangesOf(array task.Seq) iter.Seq2[Unit, *worker] {
	return func(yield func(Unit, *worker) bool) {
		for _, u := range slices.SortedFunc(maps.Keys(t.ranges[array]), Unit.compare) {
			for _, w := range t.holders[u] {
				if !yield(u, w) {
					return
				}
			}
		}
	}
}

// Holders returns the workers that hold or are about to receive a part of the given tasks. Without tasks, it returns
// all workers. The result is nil if the board does not lead.
func (b *Board) Holders(tasks []task.Seq) []placement.Worker {
	if !b.leading {
		return nil
	}
	var workers []*worker
	for _, n := range tasks {
		workers = append(workers, b.workers.holders[Unit{Task: n}]...)
		workers = append(workers, b.workers.sharers[Unit{Task: n}]...)
		for _, w := range b.workers.rangesOf(n) {
			workers = append(workers, w)
		}
	}
	slices.SortFunc(workers, compareNames)
	workers = slices.Compact(workers)
	if len(tasks) == 0 {
		workers = b.workers.sorted()
	}
	states := make([]placement.Worker, len(workers))
	for i, w := range workers {
		states[i] = w.state()
		if len(tasks) == 0 {
			states[i].Tasks = b.occupants(w)
		}
	}
	return states
}

// occupants returns [placement.Worker].Tasks.
func (b *Board) occupants(w *worker) map[task.ID]placement.Occupant {
	all := make(map[task.ID]placement.Occupant)
	for _, u := range slices.AppendSeq(slices.Collect(maps.Keys(w.assigned)), maps.Keys(w.shares)) {
		r := b.units.get(Unit{Task: u.Task})
		if r == nil || r.class == unread {
			continue
		}
		c := b.classes.of(r)
		o := placement.Occupant{Needs: c.fullDemand.Needs, Exclusive: c.fullDemand.Exclusive, Nodes: c.nodes, Deaths: int(r.deaths)}
		if c.queueName != task.DefaultQueue {
			o.Queue = c.queueName
		}
		if a := b.arrays.byTask[u.Task]; a != nil {
			o.Array = a.numbering
		}
		if o.Queue != "" || len(o.Needs) > 0 || o.Deaths > 0 || o.Array != nil { // Exclusive and Nodes imply Needs
			all[u.Task.TaskID()] = o
		}
	}
	return all
}

func (w *worker) state() placement.Worker {
	s := placement.Worker{Instance: w.name, Alive: w.alive && w.registered, Registration: w.regData, Drained: w.drained, Health: w.record}
	for u, a := range w.assigned {
		name := u.Name()
		if a.cancelled {
			name = path.Base(task.CancelPath(w.name, task.ID(name)))
		}
		s.Units = append(s.Units, name)
	}
	for u := range w.shares {
		s.Units = append(s.Units, u.Name()+records.GangSuffix)
	}
	return s
}

// DisplayID returns the ID by which users refer to a unit. For a range, it has the numbers of the elements.
func (b *Board) DisplayID(u Unit) task.ID {
	var shape *task.Array
	if a := b.arrays.byTask[u.Task]; a != nil {
		shape = a.numbering
	}
	return placement.DisplayID(task.ID(u.Name()), shape)
}
