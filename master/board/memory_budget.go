package board

import (
	"time"

	"github.com/mwqueue/mw/internal/records/limits"
)

// A memoryBudget keeps tasks from starting while accepted work has outgrown the servers' memory budget. Tasks that
// have started continue, so that they finish and release their memory.
//
// Waiting does not always release memory: the waiting tasks themselves may occupy it, or started tasks may wait for
// them. Tasks can therefore always use an eighth of the budget above the lowest usage, and that base rises after
// memoryPatience. It does not rise above the ceiling unless the waiting tasks are the cause.
type memoryBudget struct {
	usage limits.MemoryUsage
	base  int64

	holds      bool
	reviewedAt time.Time // when the base may rise; valid while holds is true

	// stranded holds a started unit for each class in which a hold keeps such a unit waiting. The class is exempt until
	// that unit runs, because a unit cannot overtake the others of its class.
	stranded map[*class]Unit
}

// memoryPatience is longer than finished tasks and their journals need to leave the servers.
const memoryPatience = 30 * time.Second

// MemoryMeasured reports the usage of the memory budget. The first call of a term must have isFirst set.
func (b *Board) MemoryMeasured(u limits.MemoryUsage, isFirst bool) {
	m := &b.memory
	if isFirst || u.Budget != m.usage.Budget || u.Used < m.base {
		m.base = u.Used
	}
	if !isFirst && (u.Pressure() > m.usage.Pressure() || u.Budget < m.usage.Budget) {
		b.retention.nextTrim = b.clock.now
	}
	m.usage = u
	b.retention.maxCount = int(u.Shrink(int64(b.retention.usualCount), 0))
	b.retention.results.maxBytes = u.ResultBytes()
	b.retention.reserved.memory = u
}

// Memory returns the last reported usage of the memory budget.
func (b *Board) Memory() limits.MemoryUsage { return b.memory.usage }

// EstimateMemory estimates the servers' memory for the tasks in /tasks and for the key records.
// The estimate is incomplete until the tasks from before the term have been read.
func (b *Board) EstimateMemory() (bytes int64, isComplete bool) {
	t, rt := &b.units, &b.retention
	attempts := limits.BacklogUsage{Tasks: int64(t.count[ended]), Bytes: int64(rt.results.bytes)}
	return limits.TaskMemory(attempts.Plus(limits.BacklogUsage{Tasks: int64(t.n), Bytes: t.bytes})) + rt.reserved.used.keyRecords.Bytes, b.isLoaded()
}

// holdForMemory marks the classes whose next unit must not start in this round.
func (b *Board) holdForMemory() {
	m := &b.memory
	held, budget := m.holds, m.usage.Budget
	m.holds = budget > 0 && m.usage.Used > max(m.usage.StartLimit(), m.base+budget/8)
	if !held && !m.holds {
		return
	}
	if !held {
		m.stranded = nil
	}
	if held && m.holds && !b.clock.now.Before(m.reviewedAt) {
		held = false
		if m.usage.Used < m.usage.Ceiling() || b.unstartedMemory() >= m.usage.Used-m.usage.Used/4 {
			m.base, m.holds = m.usage.Used, false
		} else {
			m.stranded = b.strandedUnits()
		}
	}
	if !held {
		m.reviewedAt = b.clock.now.Add(memoryPatience)
	}
	if m.holds {
		b.clock.wakeAt(m.reviewedAt)
	}
	for _, c := range b.classes.all[plain:] {
		c.awaitsMemory = m.holds && c.ready > 0 && b.ready.trim(&c.waiting) && !b.continuesWork(c.waiting.first(), c)
	}
}

// continuesWork reports whether a unit belongs to work that has started, or must start before such work can continue.
func (b *Board) continuesWork(u Unit, of *class) bool {
	if started, ok := b.memory.stranded[of]; ok {
		if r := b.units.get(started); r != nil && r.state == waiting {
			return true
		}
	}
	return of.depth > 0 || of.isHook || b.units.get(u).attempts > 0 || b.deps.successors[u] != nil || len(b.waits.waiters[u.Task]) > 0
}

// strandedUnits returns each class's newest unit that has started and is ready to continue. It includes only the
// oldest array, because an array's results grow until it finishes. It scans all tasks.
func (b *Board) strandedUnits() map[*class]Unit {
	stranded, hasArray := make(map[*class]Unit), false
	for u, r := range b.units.all() {
		c := b.classes.of(r)
		if r.state != waiting || r.class == unread || !b.ready.keyAdmits(u, c) {
			continue
		}
		if a := b.arrays.byTask[u.Task]; a != nil && a.hasBegun && !hasArray {
			stranded[c], hasArray = u, true
		} else if r.attempts > 0 {
			stranded[c] = u
		}
	}
	return stranded
}

// checkMemory keeps a new unit from following a unit of its class that continues work.
func (p *planner) checkMemory(x *proposal) verdict {
	if p.b.memory.holds && !p.b.continuesWork(x.unit, x.class) {
		x.awaitsMemory = true
		return skipClass
	}
	return nextStage
}

// unstartedMemory estimates the memory of the tasks that wait for their first attempt. It scans all tasks.
func (b *Board) unstartedMemory() int64 {
	var sum limits.BacklogUsage
	for u, r := range b.units.all() {
		if r.isBacklog() && r.attempts == 0 {
			sum = sum.Plus(limits.BacklogUsage{Tasks: 1, Bytes: b.units.size(u).bytes()})
		}
	}
	return limits.TaskMemory(sum)
}
