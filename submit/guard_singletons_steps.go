package submit

import (
	"context"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// withoutDependents returns the earlier singletons that a step can wait for.
//
// A workflow is created before its steps and finishes after them. A step therefore must not wait for its workflow, or
// for a task that cannot start until that workflow has finished. Such a task cannot overlap with the step anyway. The
// result is an error if an earlier singleton can start before the workflow has finished, but can finish only later.
func (x *singletonSearch) withoutDependents(ctx context.Context, s *coordinator.Session, step *task.Spec, earlier []task.ID) ([]task.ID, error) {
	from, isStep := workflowOf(step).Seq()
	if !isStep || len(earlier) == 0 {
		return earlier, nil
	}
	var d dependents
	for isComplete := false; !isComplete; {
		if err := x.recent.extend(ctx, s, from, x.next); err != nil {
			return nil, fmt.Errorf("submit: look for dependents of %s: %w", step.StepOf, err)
		}
		d, isComplete = dependentsOf(step.StepOf, x.recent.tasks), true
		for id := range d.cannotFinish { // An older workflow has dependents of its own.
			if n, ok := id.Seq(); ok && n.Compare(from) < 0 {
				from, isComplete = n, false
			}
		}
	}
	var awaited []task.ID
	for _, id := range earlier {
		switch {
		case id == step.StepOf || d.cannotStart[id]:
		case d.cannotFinish[id]:
			const format = "submit: the step %s would deadlock: it must wait for the singleton %s, which has a step that waits for %s; submit the workflow again after %s has finished"
			return nil, fmt.Errorf(format, step.Step, id, step.StepOf, id)
		default:
			awaited = append(awaited, id)
		}
	}
	return awaited, nil
}

// workflowOf returns the workflow that waits for a task, or "". The retry of a step keeps StepOf, but runs on its own.
func workflowOf(spec *task.Spec) task.ID {
	if spec.HeldWith != spec.StepOf {
		return ""
	}
	return spec.StepOf
}

// A taskRange holds the unfinished tasks in a range of task numbers.
type taskRange struct {
	from, end task.Seq   // equal if nothing has been read
	tasks     []waitNode // oldest first
}

// A waitNode holds the fields of a task that determine which tasks it waits for.
type waitNode struct {
	id, stepOf, heldWith task.ID
	after                []task.ID // must finish before the task starts
	name                 singletonName
	isSingleton          bool
	behindOlder          bool
}

func newWaitNode(id task.ID, spec task.Spec) waitNode {
	n := waitNode{
		id: id, stepOf: workflowOf(&spec), heldWith: spec.HeldWith,
		name: singletonNameOf(&spec), isSingleton: spec.Singleton, behindOlder: spec.BehindOlder,
	}
	spec.HeldWith = "" // A step waits only for the start of its workflow.
	for _, a := range spec.Before() {
		n.after = append(n.after, a.Task)
	}
	return n
}

// extend reads the tasks that the range lacks between two task numbers.
func (r *taskRange) extend(ctx context.Context, s *coordinator.Session, from, end task.Seq) error {
	if r.from == r.end {
		r.from, r.end = end, end
	}
	if from.Compare(r.from) > 0 {
		from = r.from
	}
	older, err := readWaitNodes(ctx, s, from, r.from)
	if err != nil {
		return err
	}
	newer, err := readWaitNodes(ctx, s, r.end, end)
	if err != nil {
		return err
	}
	r.from, r.end, r.tasks = from, end, slices.Concat(older, r.tasks, newer)
	return nil
}

func readWaitNodes(ctx context.Context, s *coordinator.Session, from, end task.Seq) (nodes []waitNode, err error) {
	for from.Compare(end) < 0 {
		ids := idsFrom(from, min(int(end-from), 4*readsInFlight))
		tasks, err := readSpecs(ctx, s, ids, nil)
		if err != nil {
			return nil, err
		}
		for _, t := range tasks {
			if t.Ended.IsZero() {
				nodes = append(nodes, newWaitNode(t.ID, t.Spec))
			}
		}
		from += task.Seq(len(ids))
	}
	return nodes, nil
}

// A dependents value holds the tasks that wait for the end of a workflow, directly or indirectly.
type dependents struct {
	cannotStart  map[task.ID]bool
	cannotFinish map[task.ID]bool // also has the workflow itself, and the workflows with a step that cannot start
}

// dependentsOf finds the dependents of a workflow among tasks that are sorted oldest first.
func dependentsOf(workflow task.ID, tasks []waitNode) dependents {
	d := dependents{cannotStart: make(map[task.ID]bool), cannotFinish: map[task.ID]bool{workflow: true}}
	blocks := func(id task.ID) bool { return d.cannotFinish[id] }
	for found := -1; found < len(d.cannotStart); {
		found = len(d.cannotStart)
		blockedNames := make(map[singletonName]bool)
		for _, t := range tasks {
			if d.cannotStart[t.heldWith] || t.behindOlder && blockedNames[t.name] || slices.ContainsFunc(t.after, blocks) {
				d.cannotStart[t.id], d.cannotFinish[t.id] = true, true
				if t.stepOf != "" {
					d.cannotFinish[t.stepOf] = true
				}
			}
			if t.isSingleton && blocks(t.id) {
				blockedNames[t.name] = true
			}
		}
	}
	return d
}
