package board

import (
	"strings"

	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/task"
)

// lostAllocation returns what the attempt of a dead worker has occupied.
func (t *workerTable) lostAllocation(worker string, a *Answer) *task.Allocation {
	slots := 0
	for name := range strings.FieldsSeq(worker + " " + a.Assignment.Nodes) {
		w := t.byName[name]
		if w == nil || w.reg.Slots == 0 { // the worker died before this master read its registration
			slots = 0
			break
		}
		slots += w.reg.Slots
	}
	spec := a.Spec
	spec.Timeout = placement.TimeoutOf(&a.Assignment, spec.Timeout)
	return a.Assignment.Allocation(&spec, slots)
}

// assignedSince returns when a unit was assigned to a worker, in Unix milliseconds on ZooKeeper's clock. It returns
// 0 if the unit may not have started.
func (t *workerTable) assignedSince(worker string, u Unit) int64 {
	if w := t.byName[worker]; w != nil {
		if a, ok := w.assigned[u]; ok && !a.prefetched {
			return t.clock.serviceNow().Add(a.began - t.clock.elapsed()).UnixMilli()
		}
	}
	return 0
}
