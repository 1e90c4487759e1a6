package board

import (
	"cmp"
	"maps"
	"slices"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// This file implements gang scheduling for multi-node tasks; [records.GangShare] is their record.
//
// One move assigns a task to all of its workers, so tasks cannot deadlock by holding a part of what
// they need. A task that has waited for long gets a [reservation], which then covers all its
// workers. Multi-node tasks are never isolated as suspects.

// A nodeShare is the scheduler's view of a further worker's part in a multi-node task.
type nodeShare struct {
	stage    stage  // creating, created or listed
	listing  uint32 // sequence number of the last listing that contained the share
	zxid     int64  // the creation zxid, in the created stage
	removing bool   // a move that deletes the share is in flight, or was refused
}

func (c *class) isMultiNode() bool { return c.nodes > 1 }

// totalSlots returns the slots that a unit of the class occupies on all of its workers.
func (c *class) totalSlots() int { return c.fullDemand.Slots() * max(c.nodes, 1) }

func (t *workerTable) setShare(w *worker, u Unit, s nodeShare) {
	if w.shares == nil {
		w.shares = make(map[Unit]nodeShare)
	}
	w.shares[u] = s
	t.sharers.set(u, w, true)
	t.noteLingering(u)
	w.changed()
}

func (t *workerTable) removeShare(w *worker, u Unit) {
	if _, ok := w.shares[u]; !ok {
		return
	}
	delete(w.shares, u)
	t.sharers.set(u, w, false)
	t.shareChanged(u)
	w.changed()
}

// sharesChanged marks all workers that have a share as changed.
func (t *workerTable) sharesChanged() {
	for _, u := range slices.SortedFunc(maps.Keys(t.sharers), Unit.compare) {
		t.unitChanged(u)
	}
}

// shareListed records a name from the worker's current listing, and reports whether it is a share.
func (t *workerTable) shareListed(w *worker, name string) bool {
	id, isShare := records.CutGangShare(name)
	if !isShare {
		return false
	}
	u, ok := ParseUnit(id)
	if !ok || u.IsRange() {
		return false
	}
	s, known := w.shares[u]
	if !known || s.stage != creating {
		s.stage = listed
	}
	s.listing = w.listing
	t.setShare(w, u, s)
	return true
}

// removeUnlistedShares removes the shares that the worker's latest listing proves to be gone.
func (t *workerTable) removeUnlistedShares(w *worker) {
	for u, s := range w.shares {
		if s.listing != w.listing && (s.stage == listed || s.stage == created && w.zxid >= s.zxid) {
			t.removeShare(w, u)
		}
	}
}

// resetShares derives the worker's shares from its latest listing.
func (t *workerTable) resetShares(w *worker) {
	for u, s := range w.shares {
		if w.shares[u] = (nodeShare{stage: listed, listing: s.listing}); s.listing != w.listing {
			t.removeShare(w, u)
		}
	}
}

// addShares adds the worker's shares to its usage.
func (t *workerTable) addShares(w *worker, u *usage) {
	for unit := range w.shares {
		if w.parked != nil && w.parked[unit.ID()+records.GangSuffix] {
			continue
		}
		u.Slots++
		if r := t.units.get(unit); r == nil || r.class == unread {
			u.incomplete = true
		} else {
			u.AddNeeds(t.classes.of(r).demand)
		}
	}
}

// chooseNodes returns the workers for a multi-node unit, or nil if too few have room.
// The workers with the most free slots come first, and those to avoid come last.
func (p *planner) chooseNodes(of *class, avoid func(string) bool) (chosen []*capacity) {
	if !of.mayStart() {
		return nil
	}
	merit := func(c *capacity) int {
		if avoid == nil || !avoid(c.worker) {
			return c.free
		}
		return 0
	}
	for tree, s := range p.b.workers.treesFor(of) {
		preferred := 0
		tree.root.visit(s.free, &s.need, func(c *capacity) bool {
			if c.hasRoom(of) && c.canJoin(of) {
				chosen, preferred = append(chosen, c), preferred+count(merit(c) > 0)
			}
			return preferred < of.nodes
		})
	}
	if len(chosen) < of.nodes {
		return nil
	}
	slices.SortFunc(chosen, func(c, d *capacity) int {
		return cmp.Or(cmp.Compare(merit(d), merit(c)), cmp.Compare(c.worker, d.worker))
	})
	chosen = chosen[:of.nodes]
	for _, c := range chosen {
		p.b.workers.decayPrefetch(c)
	}
	return chosen
}

// canJoin is like canRun, but excludes a worker on trial, whose failure would waste the other workers.
func (c *capacity) canJoin(of *class) bool { return c.canRun(of) && !c.isTrial(of) }

// hasEnoughNodes reports whether enough workers could run a multi-node unit if they were idle.
func (t *workerTable) hasEnoughNodes(of *class) bool {
	return t.countCapable(of, of.nodes, (*capacity).canJoin) == of.nodes
}

// assignNodes plans the assignment of the oldest unit of a multi-node class, and reports whether it
// has done so. A unit waits until the workers of its previous attempt have stopped its processes.
func (p *planner) assignNodes(x candidate, avoid func(string) bool) bool {
	of, u := x.class, x.units.first()
	b, r := p.b, p.b.units.get(u)
	if len(b.workers.sharers[u]) > 0 {
		return false
	}
	chosen := p.chooseNodes(of, avoid)
	for slices.ContainsFunc(chosen, func(c *capacity) bool { return b.reserveAgainst(x, c) }) {
		chosen, p.batch = p.chooseNodes(of, avoid), taskBatch{}
	}
	switch {
	case chosen == nil:
		if of.mayStart() {
			if b.ready.block(of, !b.workers.hasEnoughNodes(of)); !of.infeasible {
				p.stopPrefetchFor(of)
			}
		}
		return false
	case !b.units.isFresh(r):
		p.refreshRead(u, r, of)
		for _, c := range chosen { // Younger units must not take the capacity during the read.
			c.take(of)
			c.reduced()
		}
		return false
	}
	m := Move{Kind: Assign, Unit: u, Attempt: int(r.attempts) + 1, Spec: b.specs.byUnit[u]}
	b.specs.drop(u)
	p.bind(&m, chosen[0], int(r.deaths))
	m.Safeguards.MayDecline = false // Excluding the worker could leave too few.
	for _, c := range chosen[1:] {
		c.take(of)
		c.reduced()
		m.Workers = append(m.Workers, c.worker)
		b.workers.setShare(c.owner, u, nodeShare{stage: creating})
	}
	p.add(m)
	return true
}

// sharesMoved handles the result of a move that creates or deletes shares.
func (b *Board) sharesMoved(m *Move, result Result) {
	t := &b.workers
	if m.IsShare {
		switch w := t.byName[m.From]; {
		case w == nil, result == Refused: // After a refusal, the share stays until the next term.
		case m.LostAfter > 0 && result != Done:
			if s, ok := w.shares[m.Unit]; ok {
				s.removing = false
				w.shares[m.Unit] = s
				w.changed()
				if result == Kept {
					w.noteTolerance(m.Unit, task.Assignment{LostAfter: m.LostAfter}, m.Version)
				}
			}
		default:
			t.removeShare(w, m.Unit)
		}
		return
	}
	for _, name := range m.Workers {
		w := t.byName[name]
		if w == nil {
			continue
		}
		switch s, ok := w.shares[m.Unit]; {
		case !ok:
		case result != Done && (s.listing != w.listing || s.listing == 0):
			t.removeShare(w, m.Unit)
		default:
			s.stage, s.zxid = created, m.Zxid
			w.shares[m.Unit] = s
			if m.Zxid != 0 || s.listing != 0 {
				t.removeUnlistedShares(w)
			}
		}
	}
}

// removeDeadShares deletes the shares of a dead worker. The tasks' first workers then stop their attempts.
func (p *planner) removeDeadShares(w *worker) {
	for u, s := range w.shares {
		if !w.alive && p.budget > 0 && s.stage != creating && !s.removing && !p.b.workers.mustAwaitSession(w, u) && !w.mayStillRun(u) {
			s.removing = true
			w.shares[u] = s
			m := Move{Kind: Unassign, Unit: u, From: w.name, IsShare: true, Disconnected: !w.isKnownDead(), Version: -1}
			if waited, ok := w.absences[u]; ok {
				m.Version = waited.version
			}
			p.add(m)
		}
	}
}

// A multi-node task lingers while its first worker's assignment is gone, but a further worker still has a share. Its
// processes there may be alive, so the task counts against all limits as if it were assigned.

// noteLingering makes the next round check whether a unit lingers.
func (t *workerTable) noteLingering(u Unit) {
	if _, known := t.lingering[u]; !known && len(t.sharers[u]) > 0 && len(t.holders[u]) == 0 {
		t.lingering[u] = nil
	}
}

// countLingering charges the units that have begun to linger, and releases those whose shares are gone.
func (b *Board) countLingering() {
	t := &b.workers
	if len(t.lingering) == 0 {
		return
	}
	for _, u := range slices.SortedFunc(maps.Keys(t.lingering), Unit.compare) {
		var now *class
		isAssigned := len(t.holders[u]) > 0
		if !isAssigned && len(t.sharers[u]) > 0 {
			now = b.units.classOf(u)
		}
		if before := t.lingering[u]; before != now {
			t.charge(before, -1)
			t.charge(now, 1)
		}
		if now != nil {
			t.lingering[u] = now
			if b.units.get(u) != nil {
				b.keys.hold(u, b.units.key(u))
			}
			continue
		}
		delete(t.lingering, u)
		if !isAssigned {
			b.keys.release(u)
		}
	}
}

// mustAwaitShares reports whether the recovery of a multi-node task waits for its further workers. The workers of a
// cancelled task stop by themselves. Otherwise a connected worker stops only after the recovery.
func (t *workerTable) mustAwaitShares(l lostUnit) bool {
	return slices.ContainsFunc(t.sharers[l.unit], func(w *worker) bool { return l.cancelled || !w.alive })
}

// shareChanged makes the next round check mustAwaitShares again.
func (t *workerTable) shareChanged(u Unit) {
	for _, w := range t.holders[u] {
		if !w.alive {
			w.changed()
		}
	}
}
