package board

import "github.com/mwqueue/mw/task"

// Started returns the tasks that may have run. Every other task below the result's Next is certain to have no attempt
// and no finished element. A standby cannot be certain, so its result is empty. For the below parameter, see [Board.Named].
func (b *Board) Started(below task.Seq) (started task.Named) {
	if !b.leading {
		return task.Named{}
	}
	for u, r := range b.units.all() {
		if r.listing != 0 && u.Task.Compare(below) < 0 {
			started.Tree, started.Next = b.roots[task.TasksPath], u.Task+1
		}
		if !b.hasNeverRun(u, r) {
			started.Tasks = append(started.Tasks, u.Task)
		}
	}
	return started
}

// hasNeverRun reports whether a task had not run when this term read it, and has not been assigned since.
func (b *Board) hasNeverRun(u Unit, r *record) bool {
	return r.readAt != 0 && r.isPending() && r.attempts == 0 && r.holders == 0 && b.arrays.byTask[u.Task] == nil
}
