package taskstore

import (
	"slices"
	"strings"

	"github.com/mwqueue/mw/task"
)

// MaxAncestors limits [task.Spec].Ancestors, because a task that submits its own successor has no bound on its depth.
const MaxAncestors = 64

// Ancestry returns the ancestors that a spec names, oldest first.
func Ancestry(spec *task.Spec) []task.Seq {
	return sortedNumbers(append(spec.Ancestors.IDs(), spec.Parent, spec.StepOf))
}

// AncestorsBelow returns the value of [task.Spec].Ancestors for the children of a task. It includes the first run of a
// resumed task, because all runs share their children.
func AncestorsBelow(parent *task.Spec) task.IDList {
	numbers := sortedNumbers(append(parent.Ancestors.IDs(), parent.Parent, parent.StepOf, parent.Journal))
	ids := make([]task.ID, min(len(numbers), MaxAncestors))
	for i := range ids {
		ids[i] = numbers[i].TaskID()
	}
	return task.NewIDList(ids...)
}

// sortedNumbers omits invalid and repeated IDs. An element stands for its array.
func sortedNumbers(ids []task.ID) (numbers []task.Seq) {
	for _, id := range ids {
		whole, _, _ := strings.Cut(string(id), ".")
		if n, ok := task.ParseSeq(whole); ok {
			numbers = append(numbers, n)
		}
	}
	slices.SortFunc(numbers, task.Seq.Compare)
	return slices.Compact(numbers)
}
