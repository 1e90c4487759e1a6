package board

import (
	"math"
	"sync"

	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/task"
)

// A quota bounds the resources of one owner's assigned units in all queues. Like a [footprint], it counts GPUs
// in thousandths.

func quotaOf(settings map[string]int64) task.Amounts {
	quota := make(task.Amounts, len(settings))
	for name, n := range settings {
		name, n = inMilliGPUs(name, n)
		quota[name] = n
	}
	return quota
}

// quotaRoom returns how many more units of the class the owner's quota allows, and the scarcest resource. The
// planned parameter holds the resources of further units that count as assigned.
func (c *class) quotaRoom(planned footprint) (units int, resource string) {
	o, units := c.usage.owner, math.MaxInt32
	// Running tasks may be waiting for a child, so a child does not wait for their end.
	yields := o.next != nil && o.next != c && c.reservation == nil && c.depth == 0 && int64(c.priority) <= o.nextPriority
	for name, most := range o.quota {
		need := c.footprint.get(name)
		if need == 0 {
			continue
		}
		left := most - o.used.get(name) - planned.get(name)
		if yields {
			left -= o.next.footprint.get(name)
		}
		if c.usage.table.unknown.assigned > 0 { // an unread unit may be the owner's
			left = 0
		}
		if n := int(max(0, left) / need); n < units || n == units && name < resource {
			units, resource = n, name
		}
	}
	return units, resource
}

// fitsQuota reports whether the owner's quota allows one more unit of the class.
func (c *class) fitsQuota() bool {
	if len(c.usage.owner.quota) == 0 {
		return true
	}
	units, _ := c.quotaRoom(footprint{})
	return units > 0
}

// fitsEmptyQuota reports whether the quota would allow a unit of the class if the owner ran nothing else.
func (c *class) fitsEmptyQuota() bool {
	return !c.footprint.exceeds(c.usage.owner.quota)
}

// reserveQuotas keeps part of each quota for the owner's first starving unit that exceeds it, so that the
// owner's smaller units cannot starve that unit. The candidates are in scheduling order.
func (b *Board) reserveQuotas(starving []candidate) {
	b.owners.anyQuotaReserved = false
	previous := make(map[*class]bool)
	for _, o := range b.owners.byName {
		if o.next != nil {
			previous[o.next], o.next = true, nil
		}
	}
	running := sync.OnceValue(b.workers.bookingsByOwner)
	for _, c := range starving {
		o := c.usage.owner
		if o.next == nil && (previous[c.class] || !c.fitsQuota()) && !b.workers.isStalledAtQuota(c.class, running()[o]) {
			o.next = c.class
			o.nextPriority = int64(c.priority) + int64(b.units.waited(c.units.first()).Seconds())/secondsPerPriority
			b.owners.anyQuotaReserved = true
			b.awaitStall(c.units.first())
		}
	}
}

// quotaReport returns the quota that keeps a waiting unit from starting, or nil.
func (c *class) quotaReport() *placement.Quota {
	units, name := c.quotaRoom(footprint{})
	if units > 0 {
		return nil
	}
	o := c.usage.owner
	return &placement.Quota{Resource: name, Limit: o.quota[name], Used: o.used.get(name), Needed: c.footprint.get(name)}
}
