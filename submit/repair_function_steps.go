package submit

import (
	"cmp"
	"context"
	"fmt"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// repairFromSteps is like [repairCall.repair], but first marks the failed steps in how.From in the journals of the
// selected functions, so that they run again. It removes the marks of the functions that it does not resume.
func (c *repairCall) repairFromSteps(ctx context.Context, selected []*lineage, how retries.PlanRequest, report func(Rerun, error)) error {
	marked := make(map[task.ID]bool)
	err := c.markFailedSteps(ctx, selected, how, marked)
	if err == nil {
		err = c.repair(ctx, selected, how, func(r Rerun, err error) {
			if r.As != nil {
				delete(marked, r.Of)
			}
			report(r, err)
		})
	}
	for id := range marked {
		err = cmp.Or(err, c.withSnapshot(ctx, id, func(s *coordinator.Session, t *taskstore.Snapshot) error {
			return durable.SetReruns(ctx, s, id, &t.Spec, nil)
		}))
	}
	return err
}

// markFailedSteps adds each run whose journal it has changed to the marked set.
func (c *repairCall) markFailedSteps(ctx context.Context, selected []*lineage, how retries.PlanRequest, marked map[task.ID]bool) error {
	for _, l := range selected {
		w := l.member
		if w.isWorkflow {
			continue
		}
		o, err := c.Outcome(ctx, w.ID)
		if err != nil {
			return err
		}
		var invalid error
		err = c.withSnapshot(ctx, o.Decider, func(s *coordinator.Session, t *taskstore.Snapshot) error {
			listing, err := durable.List(ctx, s, journal.Of(t.ID, &t.Spec))
			if err != nil {
				return err
			}
			keys, err := durable.FindFailures(listing.Entries, how.From)
			if !c.reuse && o.Failed() {
				l.refusal = checkLaterEffects(w.ID, listing.Entries, keys)
			}
			switch {
			case len(listing.Entries) == 0:
				invalid = errNoSteps(w.ID)
			case err != nil:
				invalid = InvalidError(fmt.Sprintf("%s: %v", w.ID, err))
			case o.Failed() && !how.DryRun && l.refusal == nil:
				marked[t.ID] = true
				return durable.SetReruns(ctx, s, t.ID, &t.Spec, keys)
			}
			return nil
		})
		if err = cmp.Or(err, invalid); err != nil {
			return err
		}
	}
	return nil
}

func errNoSteps(id task.ID) error {
	return InvalidError(fmt.Sprintf("%s is not a workflow, so it has no steps to choose or correct; resume it without --from and --file", id))
}

// withSnapshot calls an idempotent function with a task. It repeats the call after a lost session or reply.
func (c *Repairer) withSnapshot(ctx context.Context, id task.ID, use func(*coordinator.Session, *taskstore.Snapshot) error) error {
	err := c.client.Update(ctx, nil, func(s *coordinator.Session) error {
		t, err := taskstore.Load(ctx, s, id, taskstore.Parts{})
		if err != nil {
			return err
		}
		return use(s, &t)
	})
	if err != nil {
		return fmt.Errorf("%s: %w", id, err)
	}
	return nil
}
