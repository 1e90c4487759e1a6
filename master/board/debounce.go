package board

import "github.com/mwqueue/mw/task"

// A replacement is a debounced task's request to cancel an earlier task with the same key. The newer
// task depends on the earlier task, so it does not matter for safety whether the request succeeds. Nothing
// is stored: a new master derives the requests from the specs again.
type replacement struct{ old, by Unit }

// addReplacements queues the replacements of a task that is waiting for its predecessors.
func (b *Board) addReplacements(u Unit, r *record, s *task.Spec) {
	if s.Debounce == nil || !b.leading || r.attempts > 0 || r.holders > 0 {
		return
	}
	for _, id := range s.Debounce.Replaces {
		if n, _ := id.Seq(); n.Compare(u.Task) < 0 {
			b.replacements = append(b.replacements, replacement{Unit{Task: n}, u})
		}
	}
}

// executeReplacements cancels the replaced tasks that are still waiting.
func (p *planner) executeReplacements() {
	todo := p.b.replacements
	p.b.replacements = nil
	for _, c := range todo {
		if p.budget <= 0 || !p.replace(c) {
			p.b.replacements = append(p.b.replacements, c)
		}
	}
}

// replace plans the next read or move of a replacement, and reports whether the replacement is over.
func (p *planner) replace(c replacement) (over bool) {
	b, r := p.b, p.b.units.get(c.old)
	if r == nil || r.isFinal() || r.holders > 0 || r.state == directive {
		return true
	}
	array, managed := b.arrays.byTask[c.old.Task], b.managed.byUnit[c.old]
	switch {
	case array != nil && array.hasBegun, managed != nil && (managed.started || managed.stop != ""):
		return true
	case !r.isPending() && r.state != dispatched: // a read or move is outstanding
	case r.readAt == 0:
		b.reads.refresh(c.old, r)
	case managed != nil && managed.isDue && r.state == awaitingDeps: // the job shows whether the workflow has started
	case b.suspended[c.old]: // the task has started
		return true
	default:
		why := "replaced by " + string(c.by.ID())
		p.add(Move{Kind: Replace, Unit: c.old, Attempt: int(r.attempts) + 1, Why: why})
		return true
	}
	return false
}
