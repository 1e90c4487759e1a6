package board

import "slices"

// A task that waits for other tasks lends its slots; see [task.Registration].Lent. Its process stays in
// memory, so two rules keep the number of such tasks low:
//
//   - While any worker lends a slot, each level of [task.Spec].Depth counts as a priority level. Trees of
//     tasks therefore run depth-first.
//   - A worker with many loans accepts only the children of other tasks; see [placement.TakesOnlyChildren].

// anyLending reports whether a live worker has lent a slot.
func (t *workerTable) anyLending() bool {
	return slices.ContainsFunc(t.sorted(), func(w *worker) bool { return w.alive && w.reg.Lent > 0 })
}
