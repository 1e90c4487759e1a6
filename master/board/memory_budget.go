package board

import (
	"time"

	"github.com/mwqueue/mw/internal/records/limits"
)

// A memoryBudget keeps tasks from starting while accepted work has outgrown the servers' memory budget. Tasks that
// have started continue, so that they finish and release their memory. Durable functions take turns; see memoryTurns.
//
// Waiting does not always release memory: the waiting tasks themselves may occupy it. Unless functions are paused,
// tasks can therefore always use an eighth of the budget above the lowest usage, and that base rises after
// memoryPatience. It does not rise above the ceiling unless the waiting tasks are the cause.
type memoryBudget struct {
	usage   limits.MemoryUsage
	ceiling int64
	base    int64
	turns   memoryTurns

	holds      bool
	hasMarks   bool      // some class may have awaitsMemory set
	reviewedAt time.Time // when the base may rise; valid while holds is true
	nextScan   time.Time

	// needed holds the units that started work needs during a hold: the tasks that functions wait for, their
	// dependencies, and the oldest array that has begun. Only one array continues, because its results grow until it finishes.
	needed map[Unit]bool
}

const (
	memoryScanInterval = time.Second
	maxOvertaking      = 1000 // per scan
)

// memoryPatience is longer than finished tasks and their journals need to leave the servers.
const memoryPatience = 30 * time.Second

// MemoryMeasured reports the usage of the memory budget, and the usage at which child tasks are refused. The first call
// of a term must have isFirst set.
func (b *Board) MemoryMeasured(u limits.MemoryUsage, ceiling int64, isFirst bool) {
	m := &b.memory
	if isFirst { // The server's report arrives later.
		m.turns.isOn, m.turns.turns, m.nextScan = false, nil, b.clock.now.Add(memoryScanInterval)
	}
	if isFirst || u.Budget != m.usage.Budget || u.Used < m.base {
		m.base = u.Used
	}
	if !isFirst && (u.Pressure() > m.usage.Pressure() || u.Budget < m.usage.Budget) {
		b.retention.nextTrim = b.clock.now
	}
	m.usage, m.ceiling = u, ceiling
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

// ReviewMemory decides which tasks wait for memory. It must precede each round. It reports whether the result of
// [Board.Turns] has changed.
func (b *Board) ReviewMemory() (changed bool) {
	m := &b.memory
	isDue := !b.clock.now.Before(m.nextScan)
	b.passTurns(isDue)
	b.reviewHold()
	if m.holds || m.turns.isOn || len(m.turns.paused) > 0 {
		if isDue {
			m.nextScan = b.clock.now.Add(memoryScanInterval)
			b.freeStranded()
		}
		b.clock.wakeAt(m.nextScan)
	}
	changed, m.turns.changed = m.turns.changed, false
	return changed
}

// reviewHold decides whether tasks wait for their first attempt.
func (b *Board) reviewHold() {
	m := &b.memory
	held, budget := m.holds, m.usage.Budget
	anyPaused := m.turns.isOn && len(m.turns.paused) > 0
	m.holds = anyPaused || budget > 0 && m.usage.Used > max(m.usage.StartLimit(), m.base+budget/8)
	if held && m.holds && !anyPaused && !b.clock.now.Before(m.reviewedAt) {
		held = false
		if m.usage.Used < m.usage.Ceiling() || b.unstartedMemory() >= m.usage.Used-m.usage.Used/4 {
			m.base, m.holds = m.usage.Used, false
		}
	}
	if !held || anyPaused {
		m.reviewedAt = b.clock.now.Add(memoryPatience)
	}
}

// holdForMemory marks the classes whose next unit must not start in this round.
func (b *Board) holdForMemory() {
	m := &b.memory
	if !m.holds && !m.hasMarks {
		return
	}
	m.hasMarks = m.holds
	for _, c := range b.classes.all[plain:] {
		c.awaitsMemory = m.holds && c.ready > 0 && b.ready.trim(&c.waiting) && !b.continuesWork(c.waiting.first(), c)
	}
}

// continuesWork reports whether a unit belongs to work that has started, or must start before such work can continue.
func (b *Board) continuesWork(u Unit, of *class) bool {
	return of.overtakes || of.depth > 0 || of.isHook || b.units.get(u).attempts > 0 || b.deps.successors[u] != nil || b.memory.needed[u]
}

// overtakes reports whether a unit that is being read belongs into a class of its own. A unit cannot overtake the
// others of its class, and those may be held.
func (b *Board) overtakes(u Unit, a *Answer) bool {
	m := &b.memory
	return m.holds && (a.Attempts > 0 || b.deps.successors[u] != nil || m.needed[u])
}

// freeStranded reads the units again that continue work, but wait behind a held unit. It scans all tasks.
func (b *Board) freeStranded() {
	m := &b.memory
	if m.needed = nil; !m.holds {
		return
	}
	m.needed = make(map[Unit]bool)
	for awaited := range b.waits.waiters {
		b.addAwaited(m.needed, Unit{Task: awaited})
	}
	var stranded []Unit
	hasArray := false
	for u, r := range b.units.all() {
		if r.state != waiting || r.class == unread {
			continue
		}
		if a := b.arrays.byTask[u.Task]; a != nil && a.hasBegun && !hasArray {
			m.needed[u], hasArray = true, true
		}
		if c := b.classes.of(r); c.awaitsMemory && len(stranded) < maxOvertaking && b.continuesWork(u, c) {
			stranded = append(stranded, u)
		}
	}
	for _, u := range stranded {
		b.reread(u, b.units.get(u), "")
	}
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
