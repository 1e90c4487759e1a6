package worker

import "github.com/mwqueue/mw/task"

// allocation returns what a finished attempt has occupied; see [task.Attempt].Allocation.
func (w *Worker) allocation(a *attempt, outcome task.Outcome) *task.Allocation {
	slots := w.cfg.Slots
	if a.spec.Nodes > 1 {
		slots = int(a.assignment.nodeSlots.Load())
	}
	occupied := a.assigned.Allocation(&a.spec, slots)
	if occupied == nil {
		if outcome == task.OutcomeDone || a.spec.Retries == 0 {
			return nil
		}
		occupied = new(a.spec.Allocation()) // An edit may add resources before the retry.
	}
	if a.spec.MaxMemory > 0 {
		occupied.Memory = max(occupied.Memory, a.assignment.raisedMemory.Load())
	}
	w.commands.mu.Lock()
	defer w.commands.mu.Unlock()
	occupied.Timeout = task.Duration(a.timeout())
	return occupied
}
