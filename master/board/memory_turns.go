package board

import (
	"maps"
	"slices"
	"time"

	"github.com/mwqueue/mw/task"
)

// memoryTurns bounds the journals of started functions. While isOn is true, every function without a turn suspends
// before its next new call, and stays [delayed]. The functions with a turn continue, so that they finish and release
// their memory.
//
// Below the ceiling, a function loses its turn when it waits. Above the ceiling, a turn ends only with its task, so the
// usage grows by at most maxTurns journals, and stops growing if those functions wait for messages.
type memoryTurns struct {
	isOn    bool
	turns   []memoryTurn
	active  int  // the active turns after the last pass
	changed bool // isOn or turns have changed since [Board.ReviewMemory] last returned

	paused  map[Unit]task.ID // the functions that have suspended for memory, and their parents
	resumed map[Unit]int     // the attempt whose suspension is over
}

type memoryTurn struct {
	unit     Unit
	activeAt time.Time // when the function got its turn, or last ran
}

const (
	activeTurns = 4
	maxTurns    = activeTurns + task.MaxDepth // The further turns are for the functions that the others wait for.
)

func newMemoryTurns() memoryTurns {
	return memoryTurns{paused: make(map[Unit]task.ID), resumed: make(map[Unit]int)}
}

// Turns reports whether functions must take turns, and returns the functions that have a turn.
func (b *Board) Turns() (ids []string, isOn bool) {
	for _, turn := range b.memory.turns.turns {
		ids = append(ids, string(turn.unit.ID()))
	}
	return ids, b.memory.turns.isOn
}

func (t *memoryTurns) has(u Unit) bool {
	return slices.ContainsFunc(t.turns, func(turn memoryTurn) bool { return turn.unit == u })
}

func (t *memoryTurns) forget(u Unit) {
	delete(t.paused, u)
	delete(t.resumed, u)
}

// read records whether a task is paused, and removes its delay if it may continue.
func (t *memoryTurns) read(u Unit, a *Answer) {
	switch isCancelled := !a.CancelAt.IsZero(); {
	case !a.AwaitsMemory:
		t.forget(u)
	case t.has(u), t.resumed[u] == a.Attempts, isCancelled:
		delete(t.paused, u)
		t.resumed[u], a.NotBefore = a.Attempts, time.Time{}
	default:
		t.paused[u] = a.Spec.Parent
		t.active = -1 // A turn may be free.
	}
}

// passTurns starts and ends the turns. Unless isDue is true, it searches the paused functions only after a change.
func (b *Board) passTurns(isDue bool) {
	m, t := &b.memory, &b.memory.turns
	limit := m.ceiling - m.usage.Budget/4
	if t.isOn && len(t.paused) > 0 { // Without a margin, the resumed functions would only replay and pause again.
		limit -= m.usage.Budget / 16
	}
	if isOn := m.usage.Budget > 0 && m.usage.Used > limit; isOn != t.isOn {
		t.isOn, t.turns, t.changed = isOn, nil, true
	}
	if !t.isOn {
		if isDue {
			b.resumeOldest()
		}
		return
	}
	active := b.endTurns()
	if !isDue && active == t.active {
		return
	}
	for ; active < activeTurns; active++ {
		u, ok := b.nextForTurn(active)
		if !ok {
			break
		}
		t.turns, t.changed = append(t.turns, memoryTurn{u, b.clock.now}), true
		b.resume(u)
	}
	t.active = active
}

// endTurns removes the turns that are over, and returns how many functions are using their turns.
func (b *Board) endTurns() (active int) {
	m, t := &b.memory, &b.memory.turns
	kept := t.turns[:0]
	for _, turn := range t.turns {
		r := b.units.get(turn.unit)
		if r == nil || r.isFinal() {
			continue
		}
		if anyOf(moving, assigned, unresolved).has(r.state) {
			turn.activeAt = b.clock.now
		}
		// A function can lack a worker for a long time.
		if anyOf(moving, assigned, unresolved, waiting).has(r.state) && b.clock.now.Sub(turn.activeAt) < memoryPatience {
			active++
		} else if m.usage.Used < m.ceiling {
			continue
		}
		kept = append(kept, turn)
	}
	t.turns, t.changed = kept, t.changed || len(kept) < len(t.turns)
	return active
}

// nextForTurn returns the paused function that gets the next turn.
func (b *Board) nextForTurn(active int) (next Unit, ok bool) {
	t := &b.memory.turns
	if len(t.turns) < activeTurns {
		return b.oldestPaused(func(Unit) bool { return true })
	}
	if active > 0 || len(t.turns) == maxTurns { // One chain of waits is followed to its end before the next.
		return next, false
	}
	seen := make(map[Unit]bool)
	isAwaited := func(u Unit) bool { return seen[u] }
	isChild := func(u Unit) bool { // A parent can wait in its process, or for a message of the child.
		parent, ok := t.paused[u].Seq()
		return ok && seen[Unit{Task: parent}]
	}
	for _, turn := range slices.Backward(t.turns) {
		b.addAwaited(seen, turn.unit)
		for _, isNeeded := range []func(Unit) bool{isAwaited, isChild} {
			if next, ok = b.oldestPaused(isNeeded); ok {
				return next, true
			}
		}
	}
	return next, false
}

func (b *Board) oldestPaused(matches func(Unit) bool) (oldest Unit, ok bool) {
	for u := range b.memory.turns.paused {
		if (!ok || u.compare(oldest) < 0) && matches(u) && b.isDelayed(u) {
			oldest, ok = u, true
		}
	}
	return oldest, ok
}

func (b *Board) isDelayed(u Unit) bool {
	r := b.units.get(u)
	return r != nil && r.state == delayed
}

// resumeOldest resumes about as many paused functions as the workers can run.
func (b *Board) resumeOldest() {
	paused := slices.SortedFunc(maps.Keys(b.memory.turns.paused), Unit.compare)
	paused = slices.DeleteFunc(paused, func(u Unit) bool { return !b.isDelayed(u) })
	for _, u := range paused[:min(len(paused), max(activeTurns, b.workers.totals.slots))] {
		b.resume(u)
	}
}

func (b *Board) resume(u Unit) {
	t, r := &b.memory.turns, b.units.get(u)
	delete(t.paused, u)
	t.resumed[u] = int(r.attempts)
	b.reread(u, r, "")
}

// addAwaited adds a task to a set, together with all tasks that it waits for, directly or indirectly.
func (b *Board) addAwaited(seen map[Unit]bool, first Unit) {
	for next := []Unit{first}; len(next) > 0; {
		u := shift(&next)
		if seen[u] {
			continue
		}
		seen[u] = true
		for _, awaited := range b.waits.byTask[u].awaited {
			next = append(next, Unit{Task: awaited})
		}
		if s := b.deps.successors[u]; s != nil {
			next = append(next, s.after...)
		}
		if w := b.managed.byUnit[u]; w != nil {
			next = slices.AppendSeq(next, maps.Keys(w.pending))
		}
	}
}
