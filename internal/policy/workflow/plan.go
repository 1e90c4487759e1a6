package workflow

import (
	"slices"
	"strings"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// StepSpec returns the spec of a step of the workflow that has the given ID and spec. The idOf
// function returns the task of another step in the plan.
func StepSpec(id task.ID, workflow task.Spec, step task.Step, idOf func(step int) task.ID) task.Spec {
	spec := step.Spec.WithParams(workflow.Workflow.Params).WithLabels(workflow.Labels)
	spec.After = slices.Clip(spec.After)
	for _, a := range step.After {
		spec.After = append(spec.After, task.After{Task: idOf(a.Step), If: a.If, Each: a.Each, OrderOnly: a.OrderOnly})
	}
	if spec.Array != nil {
		shape := *spec.Array
		shape.Chosen = len(step.Chosen) > 0
		spec.Array = &shape
	}
	spec.Step, spec.StepOf, spec.HeldWith = step.Name, id, id
	spec.Owner, spec.ScheduledAt, spec.Depth = workflow.Owner, workflow.ScheduledAt, workflow.Depth
	parent, _, _ := strings.Cut(string(workflow.Parent), ".")
	spec.Ancestors = task.NewIDList(append(workflow.Ancestors.IDs(), task.ID(parent))...)
	return spec
}

// Recurring returns the spec that a schedule stores for a task with the given element data. A schedule
// has only one spec, so an array with such data becomes the only step of a workflow.
func Recurring(spec task.Spec, values [][]byte, chosen []array.Range) task.Spec {
	if len(values)+len(chosen) == 0 {
		return spec
	}
	step := task.Step{Name: "array", Spec: spec, Values: values, Chosen: Chosen(chosen)}
	return task.Spec{Owner: spec.Owner, Labels: spec.Labels, Workflow: &task.Workflow{Plan: []task.Step{step}}}
}

// NoResultsFile is the only file in an array's entry in $MW_STEPS if no element has a result.
const NoResultsFile = "empty"

// FileName returns the name of a step's entry in $MW_STEPS, or "" if the step's name is too long.
func FileName(step string) string {
	if step = strings.ReplaceAll(step, "/", "%2F"); step == "." || step == ".." {
		return strings.ReplaceAll(step, ".", "%2E")
	}
	if len(step) > 255 {
		return ""
	}
	return step
}

// Ranges converts [task.Step].Chosen.
func Ranges(chosen [][2]int) (ranges []array.Range) {
	for _, r := range chosen {
		ranges = append(ranges, array.Range{First: r[0], Last: r[1]})
	}
	return ranges
}

// Chosen is the inverse of [Ranges].
func Chosen(ranges []array.Range) (chosen [][2]int) {
	for _, r := range ranges {
		chosen = append(chosen, [2]int{r.First, r.Last})
	}
	return chosen
}

// A Znode is a path and its data.
type Znode struct {
	Path string
	Data []byte
}

// ElementZnodes returns the children that must exist before an array can start: its values and, if
// only some of its elements run, its initial progress.
func ElementZnodes(id task.ID, count int, values [][]byte, chosen []array.Range) (znodes []Znode) {
	for k, data := range values {
		znodes = append(znodes, Znode{array.ValuesPath(id, k), data})
	}
	if len(chosen) == 0 {
		return znodes
	}
	progress, next := array.NewProgress(count), 0
	for _, r := range append(slices.Clone(chosen), array.Range{First: count}) {
		progress.End(array.Range{First: next, Last: r.First - 1}, array.NotChosen)
		next = r.Last + 1
	}
	for k := range array.Blocks(count) {
		znodes = append(znodes, Znode{array.BlockPath(id, k), progress.Block(k)})
	}
	return znodes
}
