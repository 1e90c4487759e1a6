package board

import "github.com/mwqueue/mw/internal/policy/placement"

// A task that waits for other tasks lends its slots; see [task.Registration].Lent. Its process stays in
// memory, so two rules keep the number of such tasks low:
//
//   - While any worker lends a slot, each level of [task.Spec].Depth counts as a priority level. Trees of
//     tasks therefore run depth-first.
//   - A worker with many loans accepts only the children of other tasks; see [placement.TakesOnlyChildren].

// anyLending reports whether a live worker has lent a slot.
func (t *workerTable) anyLending() bool { return t.totals.lending > 0 }

// acceptsDepth reports whether the worker's loans allow it to take a unit of the class.
func (c *capacity) acceptsDepth(of *class) bool {
	return of.depth > 0 || !placement.TakesOnlyChildren(c.reg)
}
