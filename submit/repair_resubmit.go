package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// Resubmit submits a spec that [Task.Repeat] has derived from the spec "original". For an array, e holds
// the elements, and the result may be both a handle and an error if only some of them were stored.
//
// Resubmit keeps the original's rules against concurrent runs. The retry takes over a unique key, and
// the retry of a singleton waits for the unfinished tasks with its name. The error wraps [ErrNotEnded] if
// an unfinished task holds the original's reusable key, or belongs to a schedule that allows no overlap, or is
// another run of an array that has a concurrency limit.
func (c *Repairer) Resubmit(ctx context.Context, original, spec task.Spec, e Elements) (*Handle, error) {
	return c.newCall(false).resubmitSpec(ctx, original, spec, e)
}

// resubmitSpec implements [Repairer.Resubmit].
func (c *repairCall) resubmitSpec(ctx context.Context, original, spec task.Spec, e Elements) (*Handle, error) {
	ctx = caller.Inheriting(ctx) // a retry keeps the owner of the original
	guards, err := c.scheduleGuards(ctx, &spec, false)
	if err != nil {
		return nil, err
	}
	if isHeld, err := c.isKeyHeldInOrder(ctx, original); err != nil {
		return nil, err
	} else if isHeld { // The holder may be waiting for this retry, which therefore runs without the idempotency key.
		original.Unique, original.KeyFor = false, 0
	}
	if key := original.Key; original.KeyFor != 0 {
		guards = append(guards, newCondition(func(ctx context.Context) error { return c.checkKeyHolder(ctx, key) }))
	}
	if spec.Array != nil && concurrencyLimit(spec) > 0 && spec.RetryRoot != "" {
		guards = append(guards, newCondition(func(ctx context.Context) error { return c.checkNoOtherRun(ctx, spec) }))
	}
	if spec.Singleton {
		spec.After, err = c.afterNamesakes(ctx, spec)
	}
	if err == nil { // a submit cannot find the original of a partial retry
		spec, err = c.client.renewSeal(ctx, spec, original)
	}
	if err == nil {
		spec, err = c.withPresentInputs(ctx, spec)
	}
	if err != nil {
		return nil, err
	}
	if original.Unique && original.KeyFor == 0 && task.HasKeyNode(original.Key) {
		spec.Key, spec.Unique = original.Key, true
	}
	o := submitOptions{Guards: guards, LastPlanned: c.lastPlanned}
	h, err := c.submit(ctx, spec, e, o)
	for finished := task.ID(""); ; {
		used, ok := errors.AsType[*KeyUsedError](err)
		if !ok {
			break
		}
		if err := c.checkKeyHolder(ctx, used.Key); err != nil {
			return nil, err
		}
		// The holder may have just finished and released the key. If not, it keeps the key, as with --key.
		if used.Task == finished {
			spec.Key, spec.Unique = "", false
		}
		finished = used.Task
		h, err = c.submit(ctx, spec, e, o)
	}
	if err == nil && h.Joined() && spec.Unique {
		return nil, keyConflict(h.ID(), spec.Key)
	}
	c.recordRun(spec.Schedule, h)
	return h, err
}

// submit submits a task, or an array with the given elements.
func (c *Repairer) submit(ctx context.Context, spec task.Spec, e Elements, o submitOptions) (*Handle, error) {
	if spec.Array == nil {
		return c.client.submitOne(ctx, spec, o)
	}
	a, err := c.client.submitArrayWith(ctx, spec, e, o)
	if a == nil {
		return nil, err
	}
	return a.Handle, RollBackArray(ctx, a, err)
}

// resubmitWorkflow submits a new run of the workflow "original". The plan of the spec holds the steps that run
// again, unless the master is to create the steps.
func (c *repairCall) resubmitWorkflow(ctx context.Context, original, spec task.Spec, reused []task.ID, hasSteps bool, o submitOptions) (h *Handle, err error) {
	o.LastPlanned = c.lastPlanned
	if original.Unique {
		spec.Key, spec.Unique = original.Key, true
	}
	if hasSteps {
		h, _, err = c.client.submitWorkflowWith(ctx, spec, reused, o)
	} else {
		h, err = c.client.submitOne(ctx, spec, o)
	}
	switch {
	case err != nil:
		return nil, err
	case h.Joined():
		return nil, conflictError(fmt.Sprintf("%s, another run of this workflow, has not ended", h.ID()))
	}
	c.recordRun(spec.Schedule, h)
	return h, nil
}

// scheduleGuards returns the guards of a retry's schedule, or an error if one of them already refuses the retry.
func (c *repairCall) scheduleGuards(ctx context.Context, retry *task.Spec, reusesData bool) ([]guard, error) {
	if retry.Schedule == "" {
		return nil, nil
	}
	s, err := c.client.scheduleRecord(ctx, retry.Schedule)
	switch who := caller.From(ctx); {
	case err != nil && !errors.Is(err, ErrNoSchedule):
		return nil, err
	case err != nil, who.Verified && s.Owner() != retry.Owner && s.Owner() != who.Name: // the name may have passed to another owner
		return nil, nil
	}
	var guards []guard
	if c.isNewest != nil {
		guards = append(guards, newCondition(c.isNewest))
	} else if (reusesData || c.onlyMissing) && !retry.ScheduledAt.IsZero() && lookup.IsScheduled(s, retry.ScheduledAt) {
		isMissing := func(ctx context.Context) error { return c.checkTimeIsMissing(ctx, s, retry, reusesData) }
		if err := isMissing(ctx); err != nil {
			return nil, err
		}
		guards = append(guards, newCondition(isMissing))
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
// schedule is unfinished, unless [repairCall.admittedRuns] has that run. It makes the retry wait for such runs.
func (c *repairCall) claimRun(ctx context.Context, retry *task.Spec) (*runClaim, error) {
	own, err := c.admittedRuns(ctx, retry.Schedule)
	if err != nil {
		return nil, err
	}
	if retry.OrderKey == "" && len(own) > 0 { // An order key already runs the retries one at a time.
		ahead, err := c.withoutRunsBehind(ctx, retry.Owner, takenPlaces(retry), own)
		if err != nil {
			return nil, err
		}
		retry.Behind = task.NewIDList(ahead...)
		retry.Expire *= task.Duration(len(own) + 1) // Each earlier run may use its whole time.
	}
	return c.client.claimRun(ctx, retry.Schedule, func(ctx context.Context, pending []task.ID) error {
		pending = slices.DeleteFunc(slices.Clone(pending), func(id task.ID) bool { return slices.Contains(own, id) })
		pending, err := c.outsideOrder(ctx, *retry, pending...)
		if err == nil {
			pending, err = c.withoutBlockedRuns(ctx, *retry, pending)
		}
		if err == nil && len(pending) > 0 {
			err = conflictError(fmt.Sprintf("%s has not ended, and the schedule %s allows no overlap", pending[0], retry.Schedule))
		}
		return err
	})
}

// admittedRuns returns the runs of a schedule that do not prevent a retry: the call's own runs, or in a [ResumeSeries], all
// unfinished runs.
func (c *repairCall) admittedRuns(ctx context.Context, schedule string) ([]task.ID, error) {
	if c.isNewest == nil {
		return c.scheduleRuns[schedule], nil
	}
	claim, err := c.client.claimRun(ctx, schedule, func(context.Context, []task.ID) error { return nil })
	if err != nil {
		return nil, err
	}
	return claim.pendingRuns(), nil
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
	holder, err := c.client.keyHolder(ctx, key)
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
	found, err := c.client.SpecsByID(ctx, ids...)
	return slices.DeleteFunc(slices.Clone(ids), func(id task.ID) bool { return shareOrderKey(retry, found[id].Spec) }), err
}

// isKeyHeldInOrder reports whether an unfinished task with the same order key holds the spec's idempotency key.
func (c *Repairer) isKeyHeldInOrder(ctx context.Context, spec task.Spec) (bool, error) {
	if spec.OrderKey == "" || !spec.Unique && spec.KeyFor == 0 {
		return false, nil
	}
	holder, err := c.client.keyHolder(ctx, spec.Key)
	return holder.Ended.IsZero() && shareOrderKey(spec, holder.Spec), err
}

// A conflictError reports that a retry would run concurrently with a task that excludes it.
type conflictError string

func (e conflictError) Error() string { return string(e) }
func (e conflictError) Unwrap() error { return ErrNotEnded }

// checkTimeIsMissing refuses a retry if a later run from another family, such as a backfill, has succeeded for the
// same scheduled time or is unfinished. It allows the retry of a successful run, which is a deliberate repetition,
// unless the retry reuses data that the later run has replaced.
func (c *Repairer) checkTimeIsMissing(ctx context.Context, s task.Schedule, retry *task.Spec, reusesData bool) error {
	root := cmp.Or(retry.RetryRoot, retry.RetryOf)
	template, _ := task.ParseSpec([]byte(s.Spec))
	var runs lookup.PastRunIndex
	for t, err := range c.all(ctx, cmp.Or(template.Name, retry.Schedule), "") {
		if err != nil {
			return err
		}
		if task.CompareIDs(t.ID, root) < 0 {
			break
		}
		isForeign := t.Spec.Owner != "" && template.Owner != "" && t.Spec.Owner != template.Owner
		if t.Spec.Schedule != retry.Schedule || isForeign {
			continue
		}
		run := lookup.NewPastRun(t.ID, &t.Spec)
		if t.State == string(task.StatusExpired) && run.At.Equal(retry.ScheduledAt) { // A brief listing has no attempts.
			if t, err = c.client.loadTask(ctx, t.ID); err != nil {
				return err
			}
		}
		if !t.Ended.IsZero() {
			run = run.Ended(task.Status(t.State), t.Attempts, t.Last)
		}
		if run.ID == retry.RetryOf && run.Status == task.StatusDone && !reusesData {
			return nil
		}
		runs.Add(run)
	}
	err := c.client.withSession(ctx, func(s *coordinator.Session) (err error) {
		runs.Expired, err = lookup.ReadPastRuns(ctx, s, retry.Schedule)
		return err
	})
	if err != nil {
		return err
	}
	runs.Expired = runs.Expired.Since(retry.RetryOf)
	at := retry.ScheduledAt.Format(time.RFC3339)
	switch state, other := runs.State(retry.ScheduledAt); {
	case other.Root == root:
		return nil
	case state == lookup.RunUnfinished:
		return conflictError(fmt.Sprintf("%s, another run of the schedule %s for %s, has not ended; wait for it instead", other.ID, retry.Schedule, at))
	case state == lookup.RunSucceeded:
		const format = `%s %w: %s has since succeeded for %s; to run that time again, use "mw retry --from-start %s"`
		return fmt.Errorf(format, retry.RetryOf, errSuperseded, cmp.Or(string(other.ID), "another run"), at, retry.RetryOf.Short())
	}
	return nil
}

// errSuperseded reports that a later run has succeeded for the same scheduled time.
var errSuperseded = fmt.Errorf("%w", ErrNotAgain)

// afterNamesakes returns the dependencies of a singleton's retry, plus the unfinished tasks that have its name.
func (c *Repairer) afterNamesakes(ctx context.Context, retry task.Spec) ([]task.After, error) {
	after := slices.Clone(retry.After)
	owner := ""
	if who := c.client.Caller(ctx); who.Verified || who.Name != retry.Owner {
		owner = retry.Owner
	}
	var namesakes []Task
	for t, err := range c.all(ctx, retry.Name, owner) {
		if err != nil {
			return nil, err
		}
		isListed := slices.Contains(after, task.After{Task: t.ID, If: task.IfAny})
		if t.Ended.IsZero() && !isListed && !shareOrderKey(retry, t.Spec) {
			namesakes = append(namesakes, t)
		}
	}
	after = append(after, AfterNamesakes(retry.Owner, namesakes)...)
	return after, c.checkNoCycle(ctx, retry, namesakes)
}

// checkNoCycle returns an error if one of the awaited tasks would in turn wait for the retry. A task that needs the
// success of a dependency also waits for that dependency's retries.
func (c *Repairer) checkNoCycle(ctx context.Context, retry task.Spec, awaited []Task) error {
	seen := make(map[task.ID]bool)
	for len(awaited) > 0 {
		needs := make(map[task.ID]task.ID) // maps each dependency that must succeed to one of its dependents
		var ids []task.ID
		for _, t := range awaited {
			for _, a := range t.Spec.After {
				if cmp.Or(a.If, task.IfDone) == task.IfDone {
					needs[a.Task] = t.ID
				}
				ids = append(ids, a.Task)
			}
		}
		slices.SortFunc(ids, task.CompareIDs)
		dependencies, err := c.client.Specs(ctx, slices.Compact(ids))
		if err != nil {
			return err
		}
		awaited = nil
		for _, t := range dependencies {
			if t.Ended.IsZero() && !seen[t.ID] {
				seen[t.ID], awaited = true, append(awaited, t)
			}
			if needs[t.ID] == "" || retries.LinkOf(t.ID, t.Spec).FamilyRoot() != cmp.Or(retry.RetryRoot, retry.RetryOf) {
				continue
			}
			switch o, err := c.families.Outcome(ctx, t.ID, lookup.Everything); {
			case errors.Is(err, taskstore.ErrNoTask):
			case err != nil:
				return err
			case o.Status == "":
				const format = "%s is waiting for %s or its retries, so another retry of this singleton would deadlock; wait until %s has finished"
				return conflictError(fmt.Sprintf(format, needs[t.ID], t.ID, cmp.Or(o.Decider, t.ID)))
			}
		}
	}
	return nil
}
