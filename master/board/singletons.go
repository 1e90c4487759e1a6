package board

import (
	"cmp"
	"slices"
)

// A singletonTable makes a task with task.Spec.BehindOlder wait for all older singletons with its owner and name.
//
// The spec of such a task lists only its nearest predecessors, and those may be cancelled while an older singleton
// runs. Each term therefore derives the order from the specs, once the [orderBarrier] shows that no unread task can
// come first. A backlog takes linear space.
type singletonTable struct {
	backlogs map[singletonName][]Unit // the unfinished singletons, oldest first
	tasks    map[Unit]*singleton
	heads    []Unit // waiting tasks that are the oldest known of their names; entries may be stale
}

type singletonName struct{ owner, name string }

type singleton struct {
	name  singletonName
	waits bool // an older singleton may be unfinished
	after int  // the barrier position after all older tasks
}

func newSingletonTable() singletonTable {
	return singletonTable{backlogs: make(map[singletonName][]Unit), tasks: make(map[Unit]*singleton)}
}

// blocks reports whether a task must wait for older singletons. A task that has had an attempt is never blocked.
func (t *singletonTable) blocks(u Unit, r *record) bool {
	s := t.tasks[u]
	return s != nil && s.waits && r.attempts == 0
}

// joinSingletons registers an unfinished singleton. It is idempotent.
func (b *Board) joinSingletons(u Unit, a *Answer) {
	t, spec := &b.singletons, &a.Spec
	if t.tasks[u] != nil || u.IsRange() {
		return
	}
	s := &singleton{name: singletonName{cmp.Or(a.Holder, spec.Owner), spec.Name}, waits: spec.BehindOlder}
	if s.waits {
		s.after = b.barrierEnd()
	}
	t.tasks[u] = s
	i, _ := slices.BinarySearchFunc(t.backlogs[s.name], u, Unit.compare)
	t.backlogs[s.name] = slices.Insert(t.backlogs[s.name], i, u)
	if i == 0 {
		b.singletonIsOldest(u)
	}
}

// leaveSingletons removes a finished or deleted task, if it is a singleton.
func (b *Board) leaveSingletons(u Unit) {
	t := &b.singletons
	s := t.tasks[u]
	if s == nil {
		return
	}
	delete(t.tasks, u)
	backlog := t.backlogs[s.name]
	switch i, _ := slices.BinarySearchFunc(backlog, u, Unit.compare); {
	case len(backlog) == 1:
		delete(t.backlogs, s.name)
	case i == 0:
		t.backlogs[s.name] = backlog[1:]
		b.singletonIsOldest(backlog[1])
	default:
		t.backlogs[s.name] = slices.Delete(backlog, i, i+1)
	}
}

// singletonIsOldest queues a task for [Board.unblockSingletons].
func (b *Board) singletonIsOldest(u Unit) {
	if b.leading && b.singletons.tasks[u].waits {
		b.singletons.heads = append(b.singletons.heads, u)
	}
}

// resetSingletons renews the barrier positions at the start and end of a term. Call it after [Board.resetOrder].
func (b *Board) resetSingletons() {
	t := &b.singletons
	t.heads = nil
	for _, s := range t.tasks {
		if s.waits {
			s.after = b.barrierEnd()
		}
	}
	for _, backlog := range t.backlogs {
		b.singletonIsOldest(backlog[0])
	}
	slices.SortFunc(t.heads, Unit.compare)
}

// unblockSingletons lets the oldest singleton of each name start, as far as the barrier allows.
func (b *Board) unblockSingletons() {
	t := &b.singletons
	if len(t.heads) == 0 || !b.advanceBarrier() {
		return
	}
	heads := t.heads
	t.heads = nil
	for _, u := range heads {
		switch s := t.tasks[u]; {
		case s == nil || !s.waits || t.backlogs[s.name][0] != u:
		case !b.order.barrier.hasPassed(s.after):
			t.heads = append(t.heads, u)
		default:
			s.waits = false
			if r := b.units.get(u); r.state == awaitingDeps && !b.classes.of(r).isManaged {
				b.enqueue(u, r)
			}
		}
	}
}
