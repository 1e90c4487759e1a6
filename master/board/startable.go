package board

import (
	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/task"
)

// Startable returns the waiting tasks that would start if enough workers like w joined. If w is nil,
// the workers can run any task. The counts respect paused queues, the limits of queues, owners and
// arrays, and cluster-wide limits. The method visits every class and every array, but no other tasks.
func (b *Board) Startable(w *task.Registration) (s placement.Startable) {
	elements := b.arrays.startableElements()
	byQueue, byOwner, byLimit := make(map[*queue]int), make(map[*taskOwner]int), make(map[*limit]int64) // the amounts counted so far
	for _, c := range b.classes.all[plain:] {
		n := c.ready
		if c.isArray {
			n = elements[c]
		}
		if n <= 0 || c.isManaged || !c.mayStart() {
			continue
		}
		if w != nil && !c.isEligible(w) {
			s.Unfit += n
			continue
		}
		q, owner := c.queue, c.usage.owner
		if q.Most > 0 {
			n = min(n, q.Most-q.assigned-byQueue[q])
		}
		if owner.maxRunning > 0 {
			n = min(n, owner.maxRunning-owner.assigned-byOwner[owner])
		}
		for _, k := range c.claims {
			if k.n > 0 {
				n = int(min(int64(n), (k.left-byLimit[k.limit])/k.n))
			}
		}
		if n <= 0 {
			continue
		}
		byQueue[q] += n
		byOwner[owner] += n
		for _, k := range c.claims {
			byLimit[k.limit] += int64(n) * k.n
		}
		s.Groups = append(s.Groups, placement.Group{Queue: c.queueName, Needs: c.demand.Needs, Timeout: task.Duration(c.timeout), Nodes: c.nodes, Exclusive: c.demand.Exclusive, Count: n})
	}
	return s
}

// startableElements returns, by class, the number of array elements that wait only for a slot.
func (t *arrayTable) startableElements() map[*class]int {
	counts := make(map[*class]int)
	for seq, n := range t.sizes {
		r, running := t.units.get(Unit{Task: seq}), 0
		if r == nil || r.state != waiting {
			continue
		}
		if a := t.byTask[seq]; a != nil {
			if running = a.ranges; a.Array != nil {
				n = a.Waiting()
			} else if a.wasRead {
				n = a.lastWaiting
			}
		}
		if most := t.concurrency[seq]; most > 0 {
			n = min(n, max(0, most-running))
		}
		counts[t.units.classes.of(r)] += n
	}
	return counts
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
