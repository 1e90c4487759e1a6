package board

import (
	"slices"

	"github.com/mwqueue/mw/internal/placement"
	"github.com/mwqueue/mw/task"
)

// capacity is what one worker can be given now.
type capacity struct {
	worker     string             // the instance
	of         *worker            // the same
	reg        *task.Registration // what it says about itself
	free       int                // slots that run nothing
	ahead      int                // units it may hold beyond its slots, waiting for one
	load       int                // slots that its units take, and those beyond its slots
	left       task.Amounts       // of what it offers, that none of its units needs
	hasSuspect bool               // which has to be alone
	reserved   *class             // for one unit of which a part is kept; nil: none
	empty      bool               // to be looked at as if it had no units
}

func (c *capacity) some() bool { return c.free > 0 || c.ahead > 0 }

// take counts a unit of that class. It uses free slots if there are any.
func (c *capacity) take(of *class) {
	slots := of.demand.Slots()
	c.load += slots
	if c.free > 0 {
		c.free = max(0, c.free-slots)
	} else {
		c.ahead--
	}
	if slots > 1 {
		c.ahead = 0
	}
	c.left = c.left.Less(of.demand.Needs)
}

// hasRoom reports whether a unit of that class fits in now. What needs something is not assigned
// ahead: it would keep that from others while it waits for a slot.
func (c *capacity) hasRoom(of *class) bool {
	if c.reserved != nil && c.reserved != of {
		return c.hasRoomBeside(c.reserved.demand, of.demand)
	}
	if c.empty || len(of.demand.Needs) == 0 {
		return c.some()
	}
	return placement.Fits(of.demand, c.free, c.left)
}

// canRun reports whether the worker can run units of that class, when it has room.
func (c *capacity) canRun(of *class) bool {
	r := placement.Requirements{Queue: of.in, Demand: of.demand, Capabilities: of.requires, IsArray: of.isArray, HoldsLimit: of.holds()}
	return r.MetBy(c.reg)
}

// someCanRun reports whether there is a worker for units of that class, with room or not.
// While there are no workers, plain ones count on the first that comes.
func someCanRun(all []capacity, of *class) bool {
	if len(all) == 0 {
		return len(of.requires) == 0
	}
	return of.mayStart() && slices.ContainsFunc(all, func(c capacity) bool { return c.canRun(of) })
}

// roomier orders workers for the next unit: most free slots first; then, when no slot
// is free, most room ahead.
func (c *capacity) roomier(d *capacity) bool {
	if c.free > 0 || d.free > 0 {
		return c.free > d.free
	}
	return c.ahead > d.ahead
}

// choose returns the index of the worker that gets one unit of that class, -1 if none
// can: the roomiest, and between equals the first. A worker for which avoid is true is
// taken only when no other has room.
func choose(all []capacity, of *class, avoid func(worker string) bool) int {
	best, avoided := -1, -1
	if !of.mayStart() {
		return -1
	}
	for i := range all {
		c := &all[i]
		if best >= 0 && !c.roomier(&all[best]) { // first, for it takes the least time
			continue
		}
		if !c.hasRoom(of) || !c.canRun(of) {
			continue
		}
		slot := &best
		if avoid != nil && avoid(c.worker) {
			slot = &avoided
		}
		if *slot < 0 || c.roomier(&all[*slot]) {
			*slot = i
		}
	}
	if best < 0 {
		return avoided
	}
	return best
}

// capacities returns what each worker can be given now, by name. A worker that is
// paused, or takes no more, is not among them. The next call uses the memory again, unless
// [planner.keepRooms] has kept it.
func (b *Board) capacities() []capacity {
	all := b.spareRooms[:0]
	for _, w := range b.workers.sorted() {
		if !w.alive || !w.hasList || !w.registered || w.reg.Draining {
			continue
		}
		if b.now.Before(w.pausedUntil) {
			b.wakeAt(w.pausedUntil)
			continue
		}
		use := b.useOf(w)
		c := capacity{worker: w.name, of: w, reg: &w.reg, load: use.Slots, left: use.Left, hasSuspect: b.hasSuspect(w)}
		if !c.hasSuspect && w.name != b.suspects.emptying && !use.unread {
			prefetched, ahead := max(0, c.load-w.reg.Slots), 0
			if !w.byHand && !use.MultiSlot {
				ahead = w.rate.ahead(b.now)
			}
			c.free, c.ahead = use.FreeSlots(&w.reg), max(0, ahead-prefetched)
			if c.ahead < ahead/aheadParts && c.free == 0 {
				c.ahead = 0
			}
		}
		all = append(all, c)
	}
	b.spareRooms = all
	return all
}

// use is what the units of a worker take of it.
type use struct {
	placement.Usage
	unread bool // what one of them takes will be known in a moment
}

// useOf returns it. What a command needs that was taken away and has not ended is not known, so
// nothing is left until then.
func (b *Board) useOf(w *worker) use {
	u := use{Usage: placement.NewUsage(&w.reg, len(w.assigned))}
	if b.classes.needy || b.classes.queues[""].assigned > 0 {
		u = b.countUse(w)
	}
	u.AddStopping(b.slotsStopping(w))
	return u
}

// countUse counts what the assigned units take, unless that is known from last time.
func (b *Board) countUse(w *worker) use {
	if w.use != nil && w.useAsOf == b.classes.changes {
		return *w.use
	}
	u := use{Usage: placement.NewUsage(&w.reg, len(w.assigned))}
	allRead := true
	for unit := range w.assigned {
		r := b.units.get(unit)
		if r == nil {
			continue
		}
		allRead = allRead && r.class != unread
		u.unread = u.unread || r.class == unread && (r.state == assigned || r.state == moving)
		u.AddNeeds(b.classes.all[r.class].demand)
	}
	if w.use, w.useAsOf = nil, b.classes.changes; allRead {
		w.use = &u
	}
	return u
}

// askAboutAssigned has the assigned units read whose class is not known: an earlier term assigned
// them, or a person. Until then their workers are given nothing.
func (b *Board) askAboutAssigned() {
	if b.classes.queues[""].assigned == 0 {
		return
	}
	for _, w := range b.workers.sorted() {
		if !w.alive {
			continue
		}
		for u, a := range w.assigned {
			if r := b.units.get(u); r != nil && r.class == unread && r.state == assigned && a.stage != creating && a.stage != missing && !r.beingRead() {
				b.askSoon(Question{Unit: u, Worker: w.name})
			}
		}
	}
}

// WorkerView is one instance, dead or alive.
type WorkerView struct {
	Worker  string  `json:"worker"`
	Name    string  `json:"name,omitempty"`
	Addr    string  `json:"addr,omitempty"`
	Alive   bool    `json:"alive"`
	Ready   bool    `json:"ready"`             // has a list under /assign
	Drained bool    `json:"drained,omitempty"` // somebody wants it to get no more tasks
	Slots   int     `json:"slots"`
	Load    int     `json:"load"`  // tasks assigned to it, or being stopped by it
	Ahead   int     `json:"ahead"` // how many more than its slots it may have now
	Rate    float64 `json:"rate"`  // completions per second, recently
}

// Workers returns all workers, by name.
func (b *Board) Workers() []WorkerView {
	out := make([]WorkerView, 0, len(b.workers.byName))
	for _, w := range b.workers.sorted() {
		out = append(out, WorkerView{
			Worker: w.name, Name: w.reg.Name, Addr: w.reg.Addr,
			Alive: w.alive, Ready: w.hasList, Drained: w.drained, Slots: w.reg.Slots,
			Load: len(w.assigned) + b.slotsStopping(w), Ahead: w.rate.ahead(b.now), Rate: w.completed.now(b.now),
		})
	}
	return out
}
