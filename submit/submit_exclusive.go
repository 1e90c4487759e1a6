package submit

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// excludeConflicts prepares the submit of a task that must not overlap certain other tasks, even if they are
// submitted concurrently. It sets the batch's guard. For any other task, it makes no request.
func (sub *submission) excludeConflicts(ctx context.Context, s *coordinator.Session) (err error) {
	precondition, singleton := lookup.PreconditionOf(ctx), sub.singleton
	if precondition == nil && singleton == nil {
		return nil
	}
	if singleton != nil && singleton.session != s { // The slow search comes first, so that the guard rarely fails.
		if err := singleton.searchAll(ctx, sub.c, s); err != nil {
			return err
		}
	}
	if sub.b.guard, err = lookup.ExclusionGuard(ctx, s); err != nil {
		return fmt.Errorf("submit: %w", err)
	}
	if precondition != nil {
		if err := precondition(ctx); err != nil {
			return err
		}
	}
	if singleton == nil {
		return nil
	}
	if err := singleton.searchNew(ctx, s); err != nil {
		return fmt.Errorf("submit: look for tasks named %.100q: %w", singleton.spec.Name, err)
	}
	return sub.b.waitFor(slices.Concat(singleton.spec.Behind.IDs(), singleton.missed))
}

// A singletonSearch finds the singletons that a new singleton must wait for, but that its After field lacks. The
// caller fills in that field, so it misses the tasks that are submitted at the same time.
type singletonSearch struct {
	spec   task.Spec
	missed []task.ID

	session *coordinator.Session // A later session may see a recreated /tasks, so it searches again.
	next    task.Seq             // the first number that has not been searched
}

func (x *singletonSearch) searchAll(ctx context.Context, c *Client, s *coordinator.Session) (err error) {
	if x.next, _, err = taskstore.Counter(ctx, s); err != nil {
		return fmt.Errorf("submit: %w", err)
	}
	x.missed = nil
	// The caller's search has covered all tasks up to the newest dependency. In a long chain, that is a recent task.
	if len(x.spec.After) > 0 {
		newest, _ := slices.MaxFunc(x.spec.After, func(a, b task.After) int { return task.CompareIDs(a.Task, b.Task) }).Task.Seq()
		if x.next.Near(newest)-newest <= readsInFlight {
			x.next, x.session = newest+1, s
			return nil
		}
	}
	unfinished := []string{StateWaiting, StateHeld, StateAssigned, StateCancelling}
	for t, err := range c.All(ctx, Query{Name: x.spec.Name, States: unfinished, NoControl: true, Brief: true}) {
		if err != nil {
			return err
		}
		x.consider(t.ID, t.Spec)
	}
	x.session = s
	return nil
}

// searchNew reads the tasks that were created since the last search. It may add finished tasks, which delay nothing.
func (x *singletonSearch) searchNew(ctx context.Context, s *coordinator.Session) error {
	end, _, err := taskstore.Counter(ctx, s)
	if err != nil {
		return err
	}
	for end = end.Near(x.next); x.next.Compare(end) < 0; {
		ids := idsFrom(x.next, min(int(end-x.next), 4*readsInFlight))
		for i, got := range taskstore.Specs(ctx, s, ids...) {
			if got.Err != nil && !errors.Is(got.Err, coordinator.ErrNoNode) && !errors.Is(got.Err, coordinator.ErrNoAuth) {
				return got.Err
			}
			spec, _ := task.ParseSpec(got.Bytes) // A missing or invalid spec is no singleton.
			x.consider(ids[i], spec)
		}
		x.next += task.Seq(len(ids))
	}
	return nil
}

func (x *singletonSearch) consider(id task.ID, other task.Spec) {
	conflicts := other.Singleton && other.Name == x.spec.Name && other.Owner == x.spec.Owner && !shareOrderKey(x.spec, other)
	if conflicts && !slices.ContainsFunc(x.spec.After, func(a task.After) bool { return a.Task == id }) {
		x.missed = append(x.missed, id)
	}
}

// waitFor makes the batch's only task wait until the given tasks have finished. It sets the field Behind, which
// changes neither the task's seal nor the digest of its idempotency key.
func (b *batch) waitFor(ids []task.ID) error {
	spec, err := task.ParseSpec(b.specs[0]) // A debounced submit has rewritten the spec.
	if err != nil {
		return fmt.Errorf("submit: %w", err)
	}
	if spec.Debounce != nil {
		ids = slices.DeleteFunc(ids, func(id task.ID) bool { return slices.Contains(spec.Debounce.Follows, id) })
	}
	slices.SortFunc(ids, task.CompareIDs)
	if ids = slices.Compact(ids); len(ids) > task.MaxAfter {
		return fmt.Errorf("submit: %d singletons named %.100q are unfinished, but a task can wait for at most %d", len(ids), spec.Name, task.MaxAfter)
	}
	spec.Behind = task.NewIDList(ids...)
	b.specs[0] = spec.Encode()
	b.ops[0] = createTaskOp(&spec, b.specs[0])
	return nil
}
