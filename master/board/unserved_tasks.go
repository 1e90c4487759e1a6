package board

import (
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/task"
)

// maxHandlerBytes limits the handler in a report, because it becomes a label of a metric.
const maxHandlerBytes = 256

// Unserved returns the waiting tasks that no live worker can run, by queue and handler, oldest first. It omits
// paused queues, and hooks, which [Board.Hooks] reports. It visits every class, but no tasks except arrays.
func (b *Board) Unserved() (groups []placement.Unserved) {
	if !b.leading {
		return nil
	}
	type key struct{ queue, handler string }
	positions := make(map[key]int)
	for _, u := range b.unservedClasses() {
		k := key{u.Queue, u.Handler}
		if _, isKnown := positions[k]; !isKnown && len(groups) >= placement.MaxUnserved {
			k = key{"other", "other"}
		}
		if _, isKnown := positions[k]; !isKnown {
			positions[k] = len(groups)
			groups = append(groups, placement.Unserved{Queue: k.queue, Handler: k.handler, First: u.First})
		}
		groups[positions[k]].Count += u.Count
	}
	return groups
}

// unservedClasses is like [Board.Unserved], but has one entry for each class.
func (b *Board) unservedClasses() (found []placement.Unserved) {
	b.ready.sort()
	var elements map[*class]int
	for _, c := range b.classes.all[plain:] {
		if c.ready == 0 || c.isManaged || c.isHook || !c.isPermitted() || b.workers.serves(c) {
			continue
		}
		q := &c.waiting
		if !b.ready.trim(q) {
			q = &c.suspects
		}
		n := c.ready
		if c.isArray {
			if elements == nil {
				elements = b.waitingElements()
			}
			n = elements[c]
		}
		if n > 0 && b.ready.trim(q) {
			handler := strings.ToValidUTF8(c.demand.Handler[:min(len(c.demand.Handler), maxHandlerBytes)], "")
			found = append(found, placement.Unserved{Queue: c.queueName, Handler: handler, Count: n, First: q.first().ID()})
		}
	}
	slices.SortFunc(found, func(x, y placement.Unserved) int { return task.CompareIDs(x.First, y.First) })
	return found
}

// serves reports whether enough workers accept units and are eligible for the class. Unlike
// [workerTable.hasCapable], it ignores short pauses.
func (t *workerTable) serves(c *class) bool {
	missing := max(c.nodes, 1)
	for w := range t.pools.membersFor(c) {
		missing -= count(w.acceptsUnits() && c.isEligible(&w.reg))
		if missing == 0 {
			return true
		}
	}
	return false
}

// waitingElements returns the number of ready array elements in each class.
func (b *Board) waitingElements() map[*class]int {
	elements := make(map[*class]int)
	for seq := range b.arrays.sizes {
		if r := b.units.get(Unit{Task: seq}); r != nil && r.state == waiting {
			n, _ := b.arrays.progressOf(seq)
			elements[b.classes.of(r)] += n
		}
	}
	return elements
}
