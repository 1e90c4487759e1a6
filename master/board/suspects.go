package board

import (
	"math"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/placement"
)

// suspects says how it goes with them: the waiting units that were lost with
// task.SuspectLost workers or more. Each may be what the workers died of. So a suspect
// runs alone, and no neighbour comes to its end because of another's command: it waits
// for a worker without load, which is given nothing else until the suspect has left it.
//
// Neither suspects nor the others wait for ever. One worker at a time is emptied for a
// suspect, by giving it nothing. If that takes too long it is given up, and the next try
// may take twice as long. A worker that has had a suspect, or was emptied in vain, then
// takes only others for as long. And more than half of the workers never have suspects,
// unless there is only one.
type suspects struct {
	emptying string        // the worker that is being emptied; "": none
	unit     Unit          // the suspect for which it is
	since    time.Time     // when that began
	patience time.Duration // how long it may take; 0: firstPatience
}

const (
	firstPatience = 10 * time.Second
	lastPatience  = 24 * time.Hour
)

// assignSuspects assigns them, in each class the oldest first. One that has to wait holds
// up no other class. A worker is emptied only for the oldest of all.
func (p *planner) assignSuspects() {
	b := p.b
	ts := b.turns(b.withSuspects(), suspected)
	someWait := false
	for p.budget > 0 && len(ts) > 0 {
		c, u := ts[0], ts[0].line.first()
		if !someCanRun(p.capacities, c.class) {
			ts = ts[1:]
			continue
		}
		r := b.units.get(u)
		isFresh := b.isFresh(r) // else it is being read, see askAboutSuspects
		if isFresh {
			if i := p.withoutLoad(u, r); i >= 0 {
				p.assign(u, r, i)
				ts = b.placed(ts)
				continue
			}
			if !someWait {
				p.emptyOne(u, r)
			}
		}
		someWait = true
		ts = ts[1:]
	}
	if len(ts) == 0 && !someWait {
		b.suspects = suspects{patience: b.suspects.patience}
	}
}

// withoutLoad chooses a worker without load for a suspect, -1 if there is none.
func (p *planner) withoutLoad(u Unit, r *record) int {
	if !p.mayTakeSuspect() {
		return -1
	}
	idle := slices.Clone(p.capacities)
	for i, c := range idle {
		idle[i].free, idle[i].ahead, idle[i].empty = 0, 0, true
		if placement.CanIsolate(c.load) && !p.isForOthers(&c) {
			idle[i].free = 1
		}
	}
	return choose(idle, p.b.classes.all[r.class], p.b.workersToAvoid(u, ""))
}

// mayTakeSuspect reports whether one more worker may have a suspect.
func (p *planner) mayTakeSuspect() bool {
	have := 0
	for _, c := range p.capacities {
		if c.hasSuspect {
			have++
		}
	}
	return have < placement.MaxIsolated(len(p.capacities))
}

// isForOthers reports whether it is the turn of other units on that worker, and some
// wait that it can run.
func (p *planner) isForOthers(c *capacity) bool {
	b := p.b
	w := b.workers.byName[c.worker]
	if c.worker == b.suspects.emptying || !b.now.Before(w.othersDueUntil) {
		return false
	}
	if !slices.ContainsFunc(b.classes.all, func(of *class) bool { return of.mayStart() && c.canRun(of) && of.waiting.trim(b.isOutdated) }) {
		return false
	}
	b.wakeAt(w.othersDueUntil)
	return true
}

// emptyOne has one worker emptied for the suspect: the one with the least load. If it
// dies meanwhile, or was emptied for a suspect of another class that is gone, another is.
func (p *planner) emptyOne(u Unit, r *record) {
	b, s := p.b, &p.b.suspects
	if !p.mayTakeSuspect() {
		s.emptying = ""
		return
	}
	if s.emptying != "" {
		due := s.since.Add(max(s.patience, firstPatience))
		i := slices.IndexFunc(p.capacities, func(c capacity) bool { return c.worker == s.emptying })
		if of := b.classes.all[r.class]; i >= 0 && of.mayStart() && p.capacities[i].canRun(of) { // else that it is not empty yet says nothing
			if b.now.Before(due) {
				b.wakeAt(due)
				return
			}
			b.workers.byName[s.emptying].othersDueUntil = b.now.Add(b.now.Sub(s.since))
			s.patience = min(2*max(s.patience, firstPatience), lastPatience)
		}
		s.emptying = ""
	}
	least := slices.Clone(p.capacities)
	for i, c := range least {
		least[i].free, least[i].ahead, least[i].empty = 0, 0, true
		if !c.hasSuspect && c.load > 0 && !p.isForOthers(&c) {
			least[i].free = math.MaxInt32 - c.load
		}
	}
	i := choose(least, b.classes.all[r.class], b.workersToAvoid(u, ""))
	if i < 0 {
		return
	}
	s.emptying, s.unit, s.since = p.capacities[i].worker, u, b.now
	p.capacities[i].free, p.capacities[i].ahead = 0, 0
	b.wakeAt(s.since.Add(max(s.patience, firstPatience)))
}

// emptiedFor returns the suspect for which a worker is being emptied that has room for u, and that
// worker. It is "" if there is none.
func (b *Board) emptiedFor(u Unit) (suspect Unit, worker string) {
	of, w := b.units.get(u), b.workers.byName[b.suspects.emptying]
	if of == nil || of.state != waiting || of.class == unread || w == nil {
		return Unit{}, ""
	}
	use := b.useOf(w)
	c := capacity{worker: w.name, reg: &w.reg, free: use.FreeSlots(&w.reg), left: use.Left}
	if class := b.classes.all[of.class]; !c.canRun(class) || !c.hasRoom(class) {
		return Unit{}, ""
	}
	return b.suspects.unit, w.name
}

// suspectAssigned: the suspect goes to a worker, where it will be alone.
func (b *Board) suspectAssigned(w *worker, u Unit) {
	w.suspect, w.suspectSince = u, b.now
	if s := &b.suspects; s.emptying == w.name {
		w.suspectSince, s.emptying, s.patience = s.since, "", 0
	}
}

// suspectLeft: a unit has left the worker. If it was a suspect, it is the others' turn.
func (b *Board) suspectLeft(w *worker, u Unit) {
	if w.suspectSince.IsZero() || w.suspect != u {
		return
	}
	w.othersDueUntil, w.suspectSince = b.now.Add(b.now.Sub(w.suspectSince)), time.Time{}
}

// hasSuspect reports whether the worker has a suspect, or may have.
func (b *Board) hasSuspect(w *worker) bool {
	u, r := b.onlyUnit(w)
	return r != nil && (r.isSuspect() || b.mayBeSuspect(w, u, r))
}

// onlyUnit returns the unit of a worker that has one, else nil.
func (b *Board) onlyUnit(w *worker) (Unit, *record) {
	if len(w.assigned) == 1 {
		for u := range w.assigned {
			return u, b.units.get(u)
		}
	}
	return Unit{}, nil
}

// mayBeSuspect reports that it has to be read whether the worker's only unit is a
// suspect: an earlier term assigned it, or a person.
func (b *Board) mayBeSuspect(w *worker, u Unit, r *record) bool {
	return r.read == 0 && r.state == assigned && w.assigned[u].stage != creating && w.alive && w.reg.Slots > 1
}

// askAboutSuspects asks what must be known before the next suspect, or anything beside
// one, is assigned.
func (b *Board) askAboutSuspects() {
	for _, w := range b.workers.sorted() {
		if u, r := b.onlyUnit(w); r != nil && !r.beingRead() && b.mayBeSuspect(w, u, r) {
			b.askSoon(Question{Unit: u, Worker: w.name})
		}
	}
	var all []capacity
	for _, c := range b.withSuspects() {
		if all == nil {
			all = b.capacities()
		}
		if !someCanRun(all, c) {
			continue
		}
		if u := c.suspects.first(); !b.units.get(u).beingRead() && !b.isFresh(b.units.get(u)) {
			b.askSoon(Question{Unit: u})
		}
	}
}
