package placement

import (
	"slices"

	"github.com/mwqueue/mw/task"
)

// BindingCapability is the capability of masters and workers to keep verified owners out of each other's Unix accounts.
const BindingCapability = "bound_account"

// IsBoundToOther reports whether the task would run in a Unix account that belongs to another verified owner.
func (r *Requirements) IsBoundToOther(w *task.Registration) bool {
	if w.BoundOwner == "" || !r.IsSealed || r.Owner == w.BoundOwner {
		return false
	}
	return r.Demand.Handler == "" || slices.Contains(w.Programs, r.Demand.Handler)
}
