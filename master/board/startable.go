package board

import (
	"slices"

	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/task"
)

// Startable returns the waiting tasks that would start if enough workers like w joined. If w is nil,
// the workers can run any task. The counts respect paused queues, the limits of queues, owners and
// arrays, and cluster-wide limits. The method visits every class and every array, but no other tasks.
func (b *Board) Startable(w *task.Registration) (s placement.Startable) {
	counter := b.newStartCounter()
	for _, c := range b.classes.all[plain:] {
		if n := counter.waiting(c); n > 0 && w != nil && !c.isEligible(w) {
			s.Unfit += n
		} else if n = counter.admit(c); n > 0 {
			s.Groups = append(s.Groups, placement.Group{
				Queue: c.queueName, Needs: c.demand.Needs, Timeout: task.Duration(c.timeLimit()), Nodes: c.nodes, Exclusive: c.demand.Exclusive, Count: n,
			})
		}
	}
	return s
}

// startableCandidates returns the classes that wait only for room on an existing worker, in fair-share order,
// and the number of such units in each.
func (b *Board) startableCandidates() (cs []candidate, counts map[*class]int) {
	b.ready.sort()
	for _, c := range b.classes.all[plain:] {
		if c.ready > 0 && !c.infeasible && b.ready.trim(&c.waiting) && b.workers.hasCapable(c) {
			cs = append(cs, b.ready.candidate(c, &c.waiting))
		}
	}
	counter, counts := b.newStartCounter(), make(map[*class]int)
	for _, c := range byOwnerLevel(inOrder(cs)) {
		counts[c.class] = counter.admit(c.class)
	}
	return slices.DeleteFunc(cs, func(c candidate) bool { return counts[c.class] == 0 }), counts
}

// A startCounter divides the remaining capacity of all limits among waiting units.
type startCounter struct {
	elements map[*class]int // the array elements that wait only for a slot

	// The amounts that have been admitted.
	byQueue map[*queue]int
	byOwner map[*taskOwner]int
	byQuota map[*taskOwner]footprint
	byLimit map[*limit]int64
}

func (b *Board) newStartCounter() startCounter {
	s := startCounter{
		elements: make(map[*class]int), byQueue: make(map[*queue]int), byOwner: make(map[*taskOwner]int),
		byQuota: make(map[*taskOwner]footprint), byLimit: make(map[*limit]int64),
	}
	for seq := range b.arrays.sizes {
		if r := b.units.get(Unit{Task: seq}); r != nil && r.state == waiting {
			s.elements[b.classes.of(r)] += b.arrays.startableOf(seq)
		}
	}
	return s
}

// waiting returns the number of the class's waiting tasks or elements, or 0 if none may start.
func (s *startCounter) waiting(c *class) int {
	switch {
	case c.isManaged || !c.mayStart():
		return 0
	case c.isArray:
		return s.elements[c]
	}
	return c.ready
}

// admit returns how many of the class's waiting tasks or elements the limits allow, and counts them.
func (s *startCounter) admit(c *class) int {
	n := s.waiting(c)
	if n <= 0 {
		return 0
	}
	q, owner := c.queue, c.usage.owner
	if q.Most > 0 {
		n = min(n, q.Most-q.assigned-s.byQueue[q])
	}
	if owner.maxRunning > 0 {
		n = min(n, owner.maxRunning-owner.assigned-s.byOwner[owner])
	}
	for _, k := range c.claims {
		if k.n > 0 {
			n = int(min(int64(n), (k.left-s.byLimit[k.limit])/k.n))
		}
	}
	admitted := s.byQuota[owner]
	room, _ := c.quotaRoom(admitted)
	n = max(0, min(n, room))

	admitted.add(c.footprint, n)
	s.byQuota[owner] = admitted
	s.byQueue[q] += n
	s.byOwner[owner] += n
	for _, k := range c.claims {
		s.byLimit[k.limit] += int64(n) * k.n
	}
	return n
}

// startableOf returns the number of a waiting array's elements that wait only for a slot.
func (t *arrayTable) startableOf(seq task.Seq) int {
	n, running := t.progressOf(seq)
	if most := t.concurrency[seq]; most > 0 {
		n = min(n, max(0, most-running))
	}
	return n
}

// progressOf returns the numbers of an array's ready elements and of its assigned ranges.
func (t *arrayTable) progressOf(seq task.Seq) (ready, ranges int) {
	switch a := t.byTask[seq]; {
	case a == nil:
		return t.sizes[seq], 0
	case a.Array != nil:
		return a.Waiting(), a.ranges
	case a.wasRead:
		return a.lastWaiting, a.ranges
	default:
		return t.sizes[seq], a.ranges
	}
}

// SlotsWanted returns, by queue, the slots that the assigned units occupy plus the slots that the
// startable tasks need.
func (b *Board) SlotsWanted() map[string]int {
	slots := make(map[string]int)
	for _, c := range b.classes.all[plain:] {
		if c.assigned > 0 {
			slots[c.queueName] += c.assigned * c.totalSlots()
		}
	}
	for _, g := range b.Startable(nil).Groups {
		slots[g.Queue] += g.Count * g.Slots() * max(g.Nodes, 1)
	}
	return slots
}
