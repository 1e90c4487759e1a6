package board

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/task"
)

// Owners are compared by their dominant share: the largest fraction that they occupy of any resource of a queue's
// workers (Ghodsi et al., "Dominant Resource Fairness", NSDI 2011). The fraction is multiplied by the workers'
// slots, so the share of tasks without needs is their number.

// A footprint is an amount of resources on any number of workers.
type footprint struct {
	slots   int
	workers int          // whole workers, for exclusive units
	others  task.Amounts // GPUs are counted as task.MilliGPUs
}

func newFootprint(slots, workers int, amounts task.Amounts) footprint {
	f := footprint{slots: slots, workers: workers, others: make(task.Amounts)}
	for name, n := range amounts {
		if name, n = inMilliGPUs(name, n); name != task.CPUs && n > 0 {
			f.others[name] += n
		}
	}
	return f
}

func inMilliGPUs(name string, n int64) (string, int64) {
	if name == task.GPUs {
		return task.MilliGPUs, min(n, task.MaxAmount) * placement.WholeGPU
	}
	return name, n
}

// footprintOf returns the resources of one unit on all of its nodes.
func footprintOf(d task.Demand, nodes int) (f footprint) {
	f.add(newFootprint(d.Slots(), count(d.Exclusive), d.Needs), max(1, nodes))
	return f
}

// add adds n times g. n may be negative.
func (f *footprint) add(g footprint, n int) {
	f.slots += n * g.slots
	f.workers += n * g.workers
	for name, amount := range g.others {
		if f.others == nil {
			f.others = make(task.Amounts)
		}
		if f.others[name] += int64(n) * amount; f.others[name] == 0 {
			delete(f.others, name)
		}
	}
}

func (f *footprint) get(resource string) int64 {
	if resource == task.CPUs {
		return int64(f.slots)
	}
	return f.others[resource]
}

// dominantShare returns the dominant share of a footprint in the queue.
func (t *ownerTable) dominantShare(q *queue, f *footprint) float64 {
	share := float64(f.slots)
	if f.workers == 0 && len(f.others) == 0 {
		return share
	}
	all := t.capacityOf(q)
	share = max(share, float64(f.workers)*float64(all.slots)/float64(max(1, all.workers)))
	for name, n := range f.others {
		if offered := all.others[name]; offered > 0 {
			share = max(share, float64(n)/float64(offered)*float64(all.slots))
		}
	}
	return share
}

// levelStep returns how much the start of one unit adds to [ownerUsage.level].
func (c *class) levelStep() float64 {
	return c.queue.currentWeight() * c.usage.table.dominantShare(c.queue, &c.footprint)
}

// currentWeight returns the weight of an owner's current share relative to its average. With a half-life,
// the average must dominate, or owners who have fallen behind would never catch up.
func (q *queue) currentWeight() float64 {
	if q.HalfLife > 0 {
		return currentUsageWeight
	}
	return 1
}

// capacityOf returns the resources of the workers that serve the queue. While there are none, for example during
// a drain, it returns the previous result.
func (t *ownerTable) capacityOf(q *queue) *footprint {
	if q.capacityVersion != t.pools.version {
		var all footprint
		for _, p := range t.pools.all {
			if n := p.members.len(); n > 0 && p.reg.Serves(q.name) {
				all.add(newFootprint(p.reg.Slots, 1, p.members.items[0].reg.Offers), n)
			}
		}
		if q.capacityVersion = t.pools.version; all.workers > 0 {
			q.capacity = all
		}
	}
	return &q.capacity
}

// decayed returns the moving average of an owner's usage after the owner has occupied a share for some time.
func (q *queue) decayed(average, share float64, age time.Duration) float64 {
	constant := cmp.Or(float64(q.HalfLife)/math.Ln2, float64(ownerUsageDecay))
	return share + (average-share)*math.Exp(-float64(age)/constant)
}

// halfLifeChanging must be called before the queue's half-life changes.
func (t *ownerTable) halfLifeChanging(q *queue) {
	for _, u := range t.usages {
		if u.queue == q {
			u.update()
		}
	}
	t.isUnsaved = true
}

// usageSaveInterval is the minimum time between two writes of the owners' usage.
const usageSaveInterval = 5 * time.Second

// DueUsages returns the owners' usage if it must be saved for the next master. Only tasks with GPUs, and tasks
// in a queue with its own half-life, make that necessary.
func (b *Board) DueUsages() (list []limits.OwnerUsage, ok bool) {
	t := &b.owners
	if !t.isUnsaved || b.workers.hasUnknownUsage() || b.clock.waitUntil(t.nextSave) {
		return nil, false
	}
	t.isUnsaved, t.nextSave = false, b.clock.now.Add(usageSaveInterval)
	list = []limits.OwnerUsage{}
	for k, u := range t.usages {
		if u.queue == t.unknown || u.level() < minKeptUsage {
			continue
		}
		saved := limits.OwnerUsage{Queue: k.queue.name, Owner: k.owner, Average: u.average}
		if u.queue.HalfLife > 0 || u.used.get(task.MilliGPUs) > 0 { // otherwise no write follows when the units end
			saved.Current = u.occupied()
		}
		list = append(list, saved)
	}
	slices.SortFunc(list, func(u, v limits.OwnerUsage) int {
		return cmp.Or(cmp.Compare(v.Average+v.Current, u.Average+u.Current), cmp.Compare(u.Queue, v.Queue), cmp.Compare(u.Owner, v.Owner))
	})
	return list[:min(len(list), limits.MaxOwnerUsages)], true
}

// UsagesRead gives a new leader the usage that an earlier term saved at the given time on ZooKeeper's clock.
func (b *Board) UsagesRead(list []limits.OwnerUsage, written time.Time) {
	age := max(0, b.clock.serviceNow().Sub(written))
	for _, saved := range list {
		if task.CheckQueue(saved.Queue) != nil {
			continue
		}
		u := b.owners.usageOf(b.queues.get(saved.Queue), saved.Owner)
		u.update()
		u.average = max(0, u.queue.decayed(saved.Average, saved.Current, age))
		if u.isRestored = saved.Current > 0; u.isRestored {
			b.owners.isUnsaved = true // the units may have ended
		}
	}
}
