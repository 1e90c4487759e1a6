package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// orderedSpecs returns the specs in a run that have an order key: those of its planned steps, or its own.
func orderedSpecs(run *task.Spec) (specs []*task.Spec) {
	if run.OrderKey != "" {
		specs = append(specs, run)
	}
	for i := 0; run.Workflow != nil && i < len(run.Workflow.Plan); i++ {
		if spec := &run.Workflow.Plan[i].Spec; spec.OrderKey != "" {
			specs = append(specs, spec)
		}
	}
	return specs
}

// replaceBlockers prepares a new run for a scheduled time whose earlier runs were unsuccessful. If such a run, or one
// of its steps, blocks an order key, its counterpart in the new run becomes its retry, and so takes its place in the
// order. replaceBlockers reports whether it has changed a step.
func (c *Repairer) replaceBlockers(ctx context.Context, run task.Spec, earlier []task.ID) (_ task.Spec, changedStep bool, _ error) {
	if len(earlier) == 0 || len(orderedSpecs(&run)) == 0 {
		return run, false, nil
	}
	var old []Task
	for _, id := range earlier {
		tasks, err := c.orderedTasks(ctx, id)
		if err != nil {
			return run, false, err
		}
		old = append(old, tasks...)
	}
	places, err := c.placesOf(ctx, slices.DeleteFunc(old, func(t Task) bool { return t.Spec.Owner != run.Owner }))
	if err != nil {
		return run, false, err
	}
	if run.Workflow == nil {
		plan := []task.Step{{Spec: run}}
		_, err = retries.TakePlaces(plan, places)
		return plan[0].Spec, false, err
	}
	w := *run.Workflow
	w.Plan, run.Workflow = slices.Clone(w.Plan), &w
	if changedStep, err = retries.TakePlaces(w.Plan, places); err == nil {
		err = retries.CheckOrder(w.Plan)
	}
	if err != nil {
		return run, false, InvalidError(fmt.Sprintf(`%v, or repair the failed run with "mw resume"`, err))
	}
	return run, changedStep, nil
}

// placesOf returns the places of the old tasks that have an order key.
func (c *Repairer) placesOf(ctx context.Context, old []Task) (places []retries.Place, _ error) {
	for _, t := range old {
		if t.ID == "" || t.Spec.OrderKey == "" {
			continue
		}
		blocker, err := c.blockerOf(ctx, t.ID)
		if err != nil {
			return nil, err
		}
		places = append(places, retries.Place{
			Key: t.Spec.OrderKey, Step: t.Spec.Step, Position: cmp.Or(orderPosition(&t.Spec), t.ID),
			Task: cmp.Or(blocker, t.ID), Blocks: blocker != "",
		})
	}
	return places, nil
}

// withoutBlockedRuns removes the runs that cannot finish before a repair from a schedule's pending runs, which are
// sorted oldest first. They wait for an order key that the repair unblocks, or for a run that does. The overlap
// policy cannot apply to them, because the repair and those runs would wait for each other.
func (c *Repairer) withoutBlockedRuns(ctx context.Context, repair task.Spec, pending []task.ID) (rest []task.ID, _ error) {
	if len(pending) == 0 {
		return nil, nil
	}
	places, err := c.blockedPlaces(ctx, repair)
	if err != nil {
		return nil, err
	}
	return c.newCall(false).withoutRunsBehind(ctx, repair.Owner, places, pending)
}

// withoutRunsBehind removes the runs that wait for a repair with the given places in the order of each key, and the runs
// that wait for such a run.
func (c *repairCall) withoutRunsBehind(ctx context.Context, owner string, places map[string]task.ID, pending []task.ID) (rest []task.ID, err error) {
	if len(places) == 0 {
		return pending, nil
	}
	followsBlockedRun := false
	for _, id := range pending {
		tasks, isKnown := c.ordered[id]
		if !isKnown {
			if tasks, err = c.orderedTasks(ctx, id); err != nil {
				return nil, err
			}
			c.ordered[id] = tasks
		}
		isBehind, isAhead := false, false
		for _, t := range tasks {
			place := places[t.Spec.OrderKey]
			if place == "" || t.Spec.Owner != owner {
				continue
			}
			position := cmp.Or(orderPosition(&t.Spec), t.ID)
			if position == "" || task.CompareIDs(position, place) > 0 {
				isBehind = true
			} else {
				isAhead = true
			}
		}
		if isBehind || followsBlockedRun && !isAhead {
			followsBlockedRun = true
		} else {
			rest = append(rest, id)
		}
	}
	return rest, nil
}

// blockedPlaces returns the first position in the order of each key whose blocker a repair replaces.
func (c *Repairer) blockedPlaces(ctx context.Context, repair task.Spec) (map[string]task.ID, error) {
	places := make(map[string]task.ID)
	for _, spec := range orderedSpecs(&repair) {
		if spec.RetryOf == "" {
			continue
		}
		blocker, err := c.blockerOf(ctx, spec.RetryOf)
		if err != nil {
			return nil, err
		}
		position, first := orderPosition(spec), places[spec.OrderKey]
		if blocker != "" && (first == "" || task.CompareIDs(position, first) < 0) {
			places[spec.OrderKey] = position
		}
	}
	return places, nil
}

// takenPlaces returns the first position that a retry takes in the order of each key. The retry holds that position even
// while it waits for other runs.
func takenPlaces(retry *task.Spec) map[string]task.ID {
	places := make(map[string]task.ID)
	for _, spec := range orderedSpecs(retry) {
		position, first := orderPosition(spec), places[spec.OrderKey]
		if position != "" && (first == "" || task.CompareIDs(position, first) < 0) {
			places[spec.OrderKey] = position
		}
	}
	return places
}

// orderPosition returns the task whose place in the order a retry takes, or "" for a first run.
func orderPosition(spec *task.Spec) task.ID { return cmp.Or(spec.RetryRoot, spec.RetryOf) }

// blockerOf returns the task or its newest retry if that run blocks its order key, and otherwise "".
func (c *Repairer) blockerOf(ctx context.Context, id task.ID) (blocker task.ID, err error) {
	blocks := false
	err = c.client.withSession(ctx, func(s *coordinator.Session) (err error) {
		if blocker, err = c.newestFinished(ctx, s, id); err == nil {
			blocks, err = blocksOrderKey(ctx, s, blocker)
		}
		return err
	})
	if err != nil || !blocks {
		return "", err
	}
	return blocker, nil
}

// newestFinished returns the finished retry that has replaced a task, or else the task itself.
func (c *Repairer) newestFinished(ctx context.Context, s *coordinator.Session, id task.ID) (task.ID, error) {
	o, err := c.families.Finder.Outcome(ctx, s, id, lookup.Everything)
	if errors.Is(err, lookup.ErrNoTask) || errors.Is(err, lookup.ErrDamaged) || errors.Is(err, coordinator.ErrNoAuth) {
		return id, nil
	}
	if err != nil || o.Status == "" {
		return id, err
	}
	return o.Decider, nil
}

// blocksOrderKey reports whether a task has failed and still blocks its order key.
func blocksOrderKey(ctx context.Context, s *coordinator.Session, id task.ID) (bool, error) {
	isRelease := func(name string) bool { return name == records.OrderReleasedName }
	t, err := taskstore.Load(ctx, s, id, taskstore.Parts{Children: isRelease})
	if errors.Is(err, taskstore.ErrNoTask) {
		return false, nil
	}
	if err != nil || t.Place != taskstore.Live || !t.Status.IsFailure() {
		return false, err
	}
	_, isReleased := t.Children[records.OrderReleasedName]
	return t.Spec.OrderKey != "" && !t.Spec.OrderContinue && !t.Spec.AllowFailure && !isReleased, nil
}

// orderedTasks returns the tasks of a run that have an order key. A step that has not been created yet has no ID.
func (c *Repairer) orderedTasks(ctx context.Context, run task.ID) ([]Task, error) {
	tasks, err := c.client.Specs(ctx, []task.ID{run})
	if err == nil && len(tasks) == 1 && tasks[0].Spec.Workflow != nil {
		workflow := tasks[0]
		tasks, err = c.client.Steps(ctx, run)
		if len(tasks) == 0 && workflow.Ended.IsZero() {
			for _, step := range workflow.Spec.Workflow.Plan {
				step.Spec.Owner = workflow.Spec.Owner
				tasks = append(tasks, Task{Spec: step.Spec})
			}
		}
	}
	if errors.Is(err, taskstore.ErrNoTask) {
		return nil, nil
	}
	return slices.DeleteFunc(tasks, func(t Task) bool { return t.Spec.OrderKey == "" }), err
}
