package retries

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/task"
)

// A Place is the position of a finished task in the order of its order key.
type Place struct {
	Key      string
	Step     string  // empty for a task that is no step
	Position task.ID // the task's first run
	Task     task.ID // the run that a new step repeats in order to take the place
	Blocks   bool
}

// TakePlaces turns new steps into retries, so that they take the places of an earlier run in the order of each blocked
// key. A step takes the place that has its name. A blocker whose name is gone passes its place to a remaining step
// with its key. TakePlaces reports whether it has changed a step. It returns an error if such steps outnumber those
// blockers, because later runs would overtake the step that gets no place.
func TakePlaces(plan []task.Step, places []Place) (changed bool, _ error) {
	blocked := make(map[string]bool)
	for _, p := range places {
		blocked[p.Key] = blocked[p.Key] || p.Blocks
	}
	places = slices.DeleteFunc(slices.Clone(places), func(p Place) bool { return !blocked[p.Key] })
	slices.SortStableFunc(places, func(a, b Place) int { return task.CompareIDs(a.Position, b.Position) })
	taken := make(map[task.ID]bool)
	assign := func(fits func(Place, *task.Step) bool) {
		for _, p := range places {
			for i := 0; i < len(plan) && !taken[p.Position]; i++ {
				if step := &plan[i]; step.Spec.OrderKey == p.Key && positionOf(step) == "" && fits(p, step) {
					step.Spec.RetryOf, step.Spec.RetryRoot, taken[p.Position] = p.Task, p.Position, true
				}
			}
		}
	}
	assign(func(p Place, step *task.Step) bool { return p.Blocks && p.Step == step.Name })
	assign(func(p Place, step *task.Step) bool { return p.Step == step.Name })
	renamed := slices.DeleteFunc(slices.Clone(places), func(p Place) bool { return !p.Blocks || taken[p.Position] })
	assign(func(p Place, _ *task.Step) bool { return p.Blocks })
	for _, p := range renamed {
		for i := range plan {
			if step := &plan[i]; step.Spec.OrderKey == p.Key && positionOf(step) == "" {
				const format = "%s blocks the order key %.60q, and several new steps, such as %s, could take its place; keep the name of the blocking step"
				return false, fmt.Errorf(format, cmp.Or(p.Step, string(p.Task)), p.Key, step.Name)
			}
		}
	}
	return len(taken) > 0, nil
}

// CheckOrder returns an error if a step would hold its order key while it waits for a step that needs the key.
func CheckOrder(plan []task.Step) error {
	checked := map[string]bool{"": true}
	for i := range plan {
		if key := plan[i].Spec.OrderKey; !checked[key] && positionOf(&plan[i]) != "" {
			if err := checkOrderOf(plan, key); err != nil {
				return err
			}
			checked[key] = true
		}
	}
	return nil
}

func checkOrderOf(plan []task.Step, key string) (err error) {
	last := make(map[int]*task.Step) // of each step and its ancestors, the last in the key's order
	var visit func(int) *task.Step
	visit = func(i int) *task.Step {
		if _, seen := last[i]; seen || i < 0 || i >= len(plan) {
			return last[i]
		}
		step := &plan[i]
		last[i] = nil
		for _, a := range step.After {
			if input := visit(a.Step); input != nil && (last[i] == nil || comesBefore(last[i], input)) {
				last[i] = input
			}
		}
		if step.Spec.OrderKey != key {
			return last[i]
		}
		if err == nil && last[i] != nil && comesBefore(step, last[i]) {
			const format = "the step %s keeps its place in the order key %.60q, so it would hold the key while it waits for the step %s; remove order-key from %[3]s"
			err = fmt.Errorf(format, step.Name, key, last[i].Name)
		}
		last[i] = step
		return step
	}
	for i := range plan {
		visit(i)
	}
	return err
}

// comesBefore reports whether step a has an earlier place than step b. A step without a place goes to the end.
func comesBefore(a, b *task.Step) bool {
	return positionOf(a) != "" && (positionOf(b) == "" || task.CompareIDs(positionOf(a), positionOf(b)) < 0)
}

func positionOf(step *task.Step) task.ID { return cmp.Or(step.Spec.RetryRoot, step.Spec.RetryOf) }
