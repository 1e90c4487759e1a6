package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/internal/client/create"
	"github.com/mwqueue/mw/internal/client/read"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/store/pastruns"
	"github.com/mwqueue/mw/task"
)

// Resubmit submits a spec that [read.Task.Repeat] has derived from the spec "original". For an array, e holds
// the elements, and the result may be both a Ref and an error if only some of them were stored.
//
// Resubmit keeps the original's rules against concurrent runs. The retry takes over a unique key, and
// the retry of a singleton waits for the unfinished tasks with its name. The error wraps [read.ErrNotEnded] if
// an unfinished task holds the original's reusable key, or belongs to a schedule that allows no overlap, or is
// another run of an array that has a concurrency limit.
func (c *Repairer) Resubmit(ctx context.Context, original, spec task.Spec, e create.Elements) (Ref, error) {
	ctx = caller.Inheriting(ctx) // a retry keeps the owner of the original
	guards, err := c.scheduleGuards(ctx, &spec, false)
	if err != nil {
		return Ref{}, err
	}
	if isHeld, err := c.isKeyHeldInOrder(ctx, original); err != nil {
		return Ref{}, err
	} else if isHeld { // The holder may be waiting for this retry, which therefore runs without the idempotency key.
		original.Unique, original.KeyFor = false, 0
	}
	if key := original.Key; original.KeyFor != 0 {
		guards = append(guards, create.Condition(func(ctx context.Context) error { return c.checkKeyHolder(ctx, key) }))
	}
	if spec.Array != nil && concurrencyLimit(spec) > 0 && spec.RetryRoot != "" {
		guards = append(guards, create.Condition(func(ctx context.Context) error { return c.checkNoOtherRun(ctx, spec) }))
	}
	if spec.Singleton {
		spec.After, err = c.afterNamesakes(ctx, spec)
	}
	if err == nil { // a submit cannot find the original of a partial retry
		spec, err = c.client.RenewSeal(ctx, spec, original)
	}
	if err != nil {
		return Ref{}, err
	}
	if original.Unique && original.KeyFor == 0 && task.HasKeyNode(original.Key) {
		spec.Key, spec.Unique = original.Key, true
	}
	h, err := c.client.Create(ctx, spec, e, guards)
	for finished := task.ID(""); ; {
		used, ok := errors.AsType[*create.KeyUsedError](err)
		if !ok {
			break
		}
		if err := c.checkKeyHolder(ctx, used.Key); err != nil {
			return Ref{}, err
		}
		// The holder may have just finished and released the key. If not, it keeps the key, as with --key.
		if used.Task == finished {
			spec.Key, spec.Unique = "", false
		}
		finished = used.Task
		h, err = c.client.Create(ctx, spec, e, guards)
	}
	if err == nil && h.Joined && spec.Unique {
		return Ref{}, keyConflict(h.ID, spec.Key)
	}
	submittedRuns(ctx).add(spec.Schedule, h.ID)
	return h, err
}

// resubmitWorkflow submits a new run of the workflow "original". The plan of the spec holds the steps that run
// again, unless the master is to create the steps.
func (c *Repairer) resubmitWorkflow(ctx context.Context, original, spec task.Spec, reused []task.ID, hasSteps bool, guards []create.Guard) (h Ref, err error) {
	// A unique key prevents two concurrent reruns.
	spec.Key, spec.Unique = "mw:rerun:"+string(spec.RetryRoot), true
	if original.Unique {
		spec.Key = original.Key
	}
	if hasSteps {
		h, err = c.client.CreateWorkflow(ctx, spec, reused, guards)
	} else {
		h, err = c.client.Create(ctx, spec, create.Elements{}, guards)
	}
	switch {
	case err != nil:
		return Ref{}, err
	case h.Joined:
		return Ref{}, conflictError(fmt.Sprintf("%s, another run of this workflow, has not ended", h.ID))
	}
	submittedRuns(ctx).add(spec.Schedule, h.ID)
	return h, nil
}

// scheduleRuns holds the runs that one call of [Repairer.Resume] or [Repairer.Retry] has submitted, by schedule. The
// call submits them one at a time. The nil value records nothing.
type scheduleRuns map[string][]task.ID

type scheduleRunsKey struct{}

// withScheduleRuns returns a context in which the retries of a schedule's runs queue up behind each other.
func withScheduleRuns(ctx context.Context) context.Context {
	return context.WithValue(ctx, scheduleRunsKey{}, make(scheduleRuns))
}

func submittedRuns(ctx context.Context) scheduleRuns {
	runs, _ := ctx.Value(scheduleRunsKey{}).(scheduleRuns)
	return runs
}

func (runs scheduleRuns) add(schedule string, id task.ID) {
	if runs != nil && schedule != "" && id != "" {
		runs[schedule] = append(runs[schedule], id)
	}
}

// scheduleGuards returns the guards of a retry's schedule, or an error if one of them already refuses the retry.
func (c *Repairer) scheduleGuards(ctx context.Context, retry *task.Spec, reusesData bool) ([]create.Guard, error) {
	if retry.Schedule == "" {
		return nil, nil
	}
	s, err := c.client.Schedule(ctx, retry.Schedule)
	switch who := caller.From(ctx); {
	case err != nil && !errors.Is(err, create.ErrNoSchedule):
		return nil, err
	case err != nil, who.Verified && s.Owner() != retry.Owner && s.Owner() != who.Name: // the name may have passed to another owner
		return nil, nil
	}
	var guards []create.Guard
	if (reusesData || isForMissingWork(ctx)) && !retry.ScheduledAt.IsZero() && pastruns.IsScheduled(s, retry.ScheduledAt) {
		isMissing := func(ctx context.Context) error { return c.checkTimeIsMissing(ctx, s, retry, reusesData) }
		if err := isMissing(ctx); err != nil {
			return nil, err
		}
		guards = append(guards, create.Condition(isMissing))
	}
	if s.Overlap == "" {
		return guards, nil
	}
	claim, err := c.claimRun(ctx, retry)
	if err != nil {
		return nil, err
	}
	return append(guards, claim), nil
}

// claimRun returns the guard of a schedule that forbids overlapping runs. It returns an error while a run of that
// schedule is unfinished, unless the same repair has submitted that run. It makes the retry wait for such runs.
func (c *Repairer) claimRun(ctx context.Context, retry *task.Spec) (*create.RunClaim, error) {
	own := submittedRuns(ctx)[retry.Schedule]
	if retry.OrderKey == "" && len(own) > 0 { // An order key already runs the retries one at a time.
		retry.Behind = task.NewIDList(own...)
		retry.Expire *= task.Duration(len(own) + 1) // Each earlier run may use its whole time.
	}
	return c.creator.ClaimRun(ctx, retry.Schedule, func(ctx context.Context, pending []task.ID) error {
		pending = slices.DeleteFunc(slices.Clone(pending), func(id task.ID) bool { return slices.Contains(own, id) })
		pending, err := c.outsideOrder(ctx, *retry, pending...)
		if err == nil {
			pending, err = c.WithoutBlockedRuns(ctx, *retry, pending)
		}
		if err == nil && len(pending) > 0 {
			err = conflictError(fmt.Sprintf("%s has not ended, and the schedule %s allows no overlap", pending[0], retry.Schedule))
		}
		return err
	})
}

// concurrencyLimit returns how many elements of an array may run concurrently, in total or per worker, or 0.
func concurrencyLimit(spec task.Spec) int { return cmp.Or(spec.Array.Together, spec.Array.PerWorker) }

// checkNoOtherRun refuses the retry of an array with a concurrency limit while a run of its family is unfinished,
// because each run would use the whole limit.
func (c *Repairer) checkNoOtherRun(ctx context.Context, retry task.Spec) error {
	runs, err := c.families.Runs(ctx, retry.RetryRoot)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(runs, func(r retries.Run) bool { return r.Status == "" }); i >= 0 {
		const format = "%s has not ended, and a retry would exceed its concurrency limit of %d; wait for it first"
		return conflictError(fmt.Sprintf(format, runs[i].ID, concurrencyLimit(retry)))
	}
	return nil
}

// checkKeyHolder returns an error if an unfinished task holds the idempotency key.
func (c *Repairer) checkKeyHolder(ctx context.Context, key string) error {
	holder, err := c.client.KeyHolder(ctx, key)
	if holder.ID != "" && holder.Ended.IsZero() {
		return keyConflict(holder.ID, key)
	}
	return err
}

func keyConflict(holder task.ID, key string) error {
	return conflictError(fmt.Sprintf("%s holds the key %.100q; wait until that task has finished", holder, caller.UnscopedKey(key)))
}

// outsideOrder returns the tasks that do not share a retry's order key. Only those tasks can overlap with the
// retry. The others may be waiting for it, so they must not prevent it.
func (c *Repairer) outsideOrder(ctx context.Context, retry task.Spec, ids ...task.ID) ([]task.ID, error) {
	if retry.OrderKey == "" || len(ids) == 0 {
		return ids, nil
	}
	found, err := c.byID(ctx, ids...)
	return slices.DeleteFunc(slices.Clone(ids), func(id task.ID) bool { return create.ShareOrderKey(retry, found[id].Spec) }), err
}

// isKeyHeldInOrder reports whether an unfinished task with the same order key holds the spec's idempotency key.
func (c *Repairer) isKeyHeldInOrder(ctx context.Context, spec task.Spec) (bool, error) {
	if spec.OrderKey == "" || !spec.Unique && spec.KeyFor == 0 {
		return false, nil
	}
	holder, err := c.client.KeyHolder(ctx, spec.Key)
	return holder.Ended.IsZero() && create.ShareOrderKey(spec, holder.Spec), err
}

// A conflictError reports that a retry would run concurrently with a task that excludes it.
type conflictError string

func (e conflictError) Error() string { return string(e) }
func (e conflictError) Unwrap() error { return read.ErrNotEnded }
