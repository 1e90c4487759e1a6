package retries

import (
	"cmp"
	"slices"

	"github.com/mwqueue/mw/task"
)

// A Link holds the fields of a spec that place a task in its family.
type Link struct {
	ID   task.ID
	Of   task.ID // [task.Spec].RetryOf
	Root task.ID // [task.Spec].RetryRoot

	Partial   bool // [task.Spec].RetryPartial
	Remaining bool // [task.Spec].RetryRemaining
}

// LinkOf returns the link of a task.
func LinkOf(id task.ID, spec task.Spec) Link {
	return Link{id, spec.RetryOf, spec.RetryRoot, spec.RetryPartial, spec.RetryRemaining}
}

// IsRetry reports whether the task was submitted as a retry.
func (l Link) IsRetry() bool { return l.Of != "" || l.Root != "" }

// FamilyRoot returns the first run of the task's family. If a client has not recorded the root, it
// returns the task that was retried.
func (l Link) FamilyRoot() task.ID { return cmp.Or(l.Root, l.Of, l.ID) }

// Later returns the links that are newer than l and belong to its family. The links must be sorted
// oldest first.
func (l Link) Later(all []Link) (later []Link) {
	family := map[task.ID]bool{l.ID: true, l.FamilyRoot(): true}
	for _, next := range all {
		if (family[next.Of] || family[next.Root]) && task.CompareIDs(next.ID, l.ID) > 0 {
			family[next.ID] = true
			later = append(later, next)
		}
	}
	return later
}

// Roots maps tasks to the first runs of their families.
type Roots map[task.ID]task.ID

// Add records the family of a task.
func (r Roots) Add(id task.ID, spec task.Spec) { r[id] = LinkOf(id, spec).FamilyRoot() }

// Compare orders tasks by family, oldest first. Dependencies come before their dependents in this
// order, because a task can depend only on older families.
func (r Roots) Compare(a, b task.ID) int {
	return cmp.Or(task.CompareIDs(cmp.Or(r[a], a), cmp.Or(r[b], b)), task.CompareIDs(a, b))
}

// SinceStart omits the runs of a family that precede the last time at which its work started over, up to the given run.
// Work starts over with a run of all elements, and with any run that follows a success. A success of an omitted run
// does not excuse a later failure. The runs must be sorted oldest first.
func SinceStart(runs []Run, upTo task.ID) []Run {
	start := 0
	for i := 1; i < len(runs) && task.CompareIDs(runs[i].ID, upTo) <= 0; i++ {
		first := runs[start]
		isComplete := !runs[i].IsArray && !first.IsArray || first.Elements != nil && runs[i].Includes(first.Ranges())
		if isComplete || Resolve(first, runs[start+1:i]).Succeeded() {
			start = i
		}
	}
	return runs[start:]
}

// Successor returns the newest direct retry of a task, or else the newest of the later runs. The
// runs must be sorted oldest first.
func Successor(id task.ID, later []Link) task.ID {
	for _, l := range slices.Backward(later) {
		if l.Of == id {
			return l.ID
		}
	}
	if len(later) == 0 {
		return ""
	}
	return later[len(later)-1].ID
}

func links(runs []Run) []Link {
	all := make([]Link, len(runs))
	for i, r := range runs {
		all[i] = r.Link
	}
	return all
}

// HookStatus returns the status that selects the hook of a run that is ending, or "" if no hook is
// due. The "own" parameter is the run's outcome, and the "root" parameter is the outcome of the first
// run of its family. The success hook is due only if both have succeeded. A run that fails after its
// retries have completed its elements triggers no failure hook.
func HookStatus(status task.Status, own, root Outcome) task.Status {
	switch {
	case !own.Succeeded():
		return status
	case root.Succeeded():
		return task.StatusDone
	}
	return ""
}
