package board

import "time"

// keptResults tracks the finished tasks that exceed the count limit, but keep their znodes because
// the history would drop their results. Such a task stays until the age limit, unless the tasks
// together exceed the byte budget. The oldest tasks then move to the history first.
type keptResults struct {
	maxBytes int // see Limits.RetainBytes

	order []endedUnit  // by end time; entries may be stale
	sizes map[Unit]int // the bytes that each task occupies in ZooKeeper
	bytes int          // the sum of all sizes
}

func (k *keptResults) add(e endedUnit, bytes int) {
	k.forget(e.unit)
	if k.sizes == nil {
		k.sizes = make(map[Unit]int)
	}
	k.order = insertByEnd(k.order, e)
	k.sizes[e.unit] = bytes
	k.bytes += bytes
}

func (k *keptResults) forget(u Unit) {
	k.bytes -= k.sizes[u]
	delete(k.sizes, u)
}

// dueResults appends Retire moves for the kept tasks that exceed the age limit or the byte budget.
func (rt *retention) dueResults(out []Move) []Move {
	c, k := rt.clock, &rt.results
	slack := rt.maxAge / ageSlack // see dueMoves
	for ; len(out) < retireBatch && len(k.order) > 0 && !rt.deps.isIncomplete(); k.order = k.order[1:] {
		e := k.order[0]
		if r := rt.units.get(e.unit); r != nil && r.state == ended && k.sizes[e.unit] > 0 {
			rest := rt.maxAge + slack - c.serviceNow().Sub(time.UnixMilli(e.since))
			if rest > 0 && k.bytes <= k.maxBytes {
				c.wakeAt(c.now.Add(rest))
				break
			}
			if !rt.deps.pin(e) {
				out, slack = append(out, rt.retire(e, r)), 0
			}
		}
		k.forget(e.unit)
	}
	return out
}
