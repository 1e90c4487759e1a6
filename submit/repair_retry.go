package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// ErrWouldSkip reports that a retry would be skipped immediately, because one of its dependencies ended in the wrong
// state and has not been retried. It wraps [ErrNotAgain], which is the error for a workflow in that situation.
var ErrWouldSkip = fmt.Errorf("%w", ErrNotAgain)

// A RetriedError reports that the failed elements of an array have already been retried.
type RetriedError struct{ ID, As task.ID }

func (e *RetriedError) Error() string {
	return fmt.Sprintf("the failed elements of %s were already retried as %s", e.ID, e.As)
}

// retryBatch is the number of tasks that a bulk retry reads and submits at a time. Specs can be large.
const retryBatch = 100

// RetryTargets selects the tasks of a retry.
type RetryTargets struct {
	IDs     []task.ID
	Matched bool // a filter has matched the tasks, as opposed to a user who has named them
	Changes retries.Changes
}

// Retry submits finished tasks again as new tasks. A new task keeps only a unique key; see
// [Repairer.Resubmit]. It depends on the retries of its original's dependencies. Dependencies
// are retried before their dependents, whatever the order of the targets. Targets that overlap, such as a
// workflow and its step, share one new task. A step that a later run of its workflow has repeated is retried in that run.
//
// Retry calls the report function with each new task or error, and stops if that function returns an
// error. Tasks that a user named are reported in the given order, and arrays among them are retried
// with all elements. Tasks that a filter matched are submitted in batches; if a batch fails, Retry
// returns its error. A matched array is retried with only its unsuccessful elements, and is not
// reported if another retry of the same call includes those elements.
func (c *Repairer) Retry(ctx context.Context, targets RetryTargets, report func(Rerun, error) error) error {
	ctx = caller.Inheriting(ctx) // A retry keeps the owner of the original.
	r := retrier{repairCall: c.newCall(targets.Matched), matched: targets.Matched, changes: targets.Changes, retries: make(map[task.ID]task.ID), partial: make(map[task.ID]task.ID)}
	r.steps, r.plans = newStepResolver(c), make(map[task.ID][]retries.Decision)
	r.report = func(target task.ID, as *Handle, refusal error) error {
		return report(Rerun{Of: target, As: as, Plan: r.plans[target]}, refusal)
	}
	merged, covers, err := r.mergeOverlaps(ctx, targets.IDs)
	if err != nil {
		return err
	}
	if targets.IDs = merged; !targets.Matched {
		r.report = func(target task.ID, as *Handle, refusal error) (err error) {
			for i := 0; i < len(covers[target]) && err == nil; i++ {
				err = report(Rerun{Of: covers[target][i], As: as, Plan: r.plans[target]}, refusal)
			}
			return err
		}
	}
	order, arrays, err := c.retryOrder(ctx, targets.IDs)
	if err != nil {
		return err
	}
	if !targets.Matched {
		return r.retryNamed(ctx, targets.IDs, order)
	}
	r.arrays, r.merged = arrays, make(map[task.ID]bool)
	sorted := make([]task.ID, len(order))
	for i, index := range order {
		sorted[i] = targets.IDs[index]
	}
	for batch := range slices.Chunk(sorted, retryBatch) {
		if err := r.retryMany(ctx, batch); err != nil {
			return err
		}
	}
	return nil
}

// retryOrder returns the indexes of ids, sorted by [retries.Roots.Compare]. It also returns the
// unsuccessful arrays among them, by the first run of their family.
func (c *Repairer) retryOrder(ctx context.Context, ids []task.ID) (order []int, arrays map[task.ID][]task.ID, err error) {
	roots, arrays := make(retries.Roots), make(map[task.ID][]task.ID)
	for batch := range slices.Chunk(ids, retryBatch) {
		tasks, err := c.client.Specs(ctx, batch)
		if err != nil {
			return nil, nil, err
		}
		for _, t := range tasks {
			if roots.Add(t.ID, t.Spec); t.Spec.Array != nil && !t.Ended.IsZero() && t.State != string(task.StatusDone) {
				arrays[roots[t.ID]] = append(arrays[roots[t.ID]], t.ID)
			}
		}
	}
	order = make([]int, len(ids))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(i, j int) int { return roots.Compare(ids[i], ids[j]) })
	return order, arrays, nil
}

// RetrySpec returns the spec for a retry of t, or the reason why t cannot be retried.
func RetrySpec(t Task) (task.Spec, error) {
	spec, err := t.Repeat()
	if t.Spec.Workflow != nil && !t.SpecGone { // A workflow is retried through its steps.
		err = nil
	}
	if err == nil && t.Ended.IsZero() {
		err = NotEndedError(t.ID)
	}
	return spec, err
}

// A retrier holds the state of one call of [Repairer.Retry].
type retrier struct {
	*repairCall
	report  func(of task.ID, as *Handle, err error) error
	matched bool
	steps   *stepResolver

	changes retries.Changes
	planned map[task.ID]*lineage // The plan of a resume, by the run to retry.
	resumes map[task.ID]bool     // The workflows that are resumed in place of their selected steps.
	from    map[task.ID][]string // The successful steps that those workflows repeat.

	retries map[task.ID]task.ID // Maps each task to its retry, if that includes all elements.
	partial map[task.ID]task.ID // Maps each family's first run to a retry of its unsuccessful elements.
	pending []task.Spec         // The next batch.

	plans map[task.ID][]retries.Decision // The plan of each retried workflow. It is nil in a resume.

	arrays map[task.ID][]task.ID // The unsuccessful arrays that a filter matched, by family.
	merged map[task.ID]bool      // The families whose arrays share one retry.
}

// recordRetry notes a retry that includes all elements of its original.
func (r *retrier) recordRetry(of task.ID, as *Handle) {
	r.retries[of] = as.ID()
	r.submitted[as.ID()] = true
}

// retryNamed submits the tasks in the given order, and then reports them in the order of ids. An error
// that is not specific to one task stops it, and is reported last.
func (r *retrier) retryNamed(ctx context.Context, ids []task.ID, order []int) error {
	handles, errs, fatal := make([]*Handle, len(ids)), make([]error, len(ids)), -1
	for _, i := range order {
		handles[i], errs[i] = r.resubmit(ctx, ids[i])
		if err := errs[i]; err != nil && !isRefusal(err) && !errors.Is(err, taskstore.ErrNoTask) {
			fatal = i
			break
		}
	}
	for i, id := range ids {
		if i != fatal && (handles[i] != nil || errs[i] != nil) {
			if err := r.report(id, handles[i], errs[i]); err != nil {
				return err
			}
		}
	}
	if fatal < 0 {
		return nil
	}
	return r.report(ids[fatal], handles[fatal], errs[fatal])
}

func isRefusal(err error) bool {
	return errors.Is(err, ErrNotAgain) || errors.Is(err, ErrNotEnded)
}

// resubmit retries one task. It returns a nil handle and no error if nothing is left to retry.
func (r *retrier) resubmit(ctx context.Context, id task.ID) (h *Handle, err error) {
	t, err := r.client.loadTask(ctx, id)
	if err != nil {
		return nil, err
	}
	if t.Spec.Workflow != nil {
		return r.repeatWorkflow(ctx, t)
	}
	if link := retries.LinkOf(id, t.Spec); len(r.arrays[link.FamilyRoot()]) > 1 && t.State != string(task.StatusDone) {
		if r.merged[link.FamilyRoot()] {
			return nil, nil
		}
		if h, err = r.resubmitFamily(ctx, link); err != nil || h != nil {
			r.merged[link.FamilyRoot()] = true
			return h, err
		}
	}
	spec, err := r.prepare(ctx, t)
	if err != nil {
		return nil, err
	}
	if spec.Array != nil {
		return r.resubmitArray(ctx, id, spec)
	}
	h, err = r.resubmitSpec(ctx, t.Spec, spec, Elements{})
	if err != nil {
		return nil, fmt.Errorf("retry %s: %w", id, err)
	}
	r.recordRetry(id, h)
	return h, nil
}

// resubmitFamily submits one retry for several matched runs of an array, because a rule against
// concurrent runs would refuse all but the first of separate retries. It returns a nil handle and no
// error if no remaining run has all of the elements to retry.
func (r *retrier) resubmitFamily(ctx context.Context, member retries.Link) (*Handle, error) {
	family, err := r.settledWhole(ctx, member, false)
	if errors.Is(err, taskstore.ErrNoTask) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var rest []array.Range
	matched := r.arrays[member.FamilyRoot()]
	for i, run := range family {
		if slices.Contains(matched, run.ID) {
			rest = append(rest, family[i:].Outcome().Unsuccessful()...)
		}
	}
	if rest = retries.Merge(rest); len(rest) == 0 || !slices.ContainsFunc(family, func(run retries.Run) bool { return run.ID == member.ID }) {
		return nil, nil
	}
	for _, source := range slices.Backward(family) {
		if source.Status == "" || !source.Includes(rest) {
			continue
		}
		t, err := r.client.loadTask(ctx, source.ID)
		if err != nil {
			return nil, err
		}
		spec, err := r.prepare(ctx, t)
		if err != nil {
			return nil, err
		}
		a, err := r.client.Array(ctx, source.ID)
		if err != nil {
			return nil, err
		}
		h, err := r.resubmitElements(ctx, a, rest, spec, source)
		r.partial[member.FamilyRoot()] = idOf(h)
		return h, err
	}
	return nil, nil
}

func (r *retrier) resubmitArray(ctx context.Context, id task.ID, spec task.Spec) (*Handle, error) {
	a, ranges, err := r.openArray(ctx, id)
	if errors.Is(err, taskstore.ErrNoTask) {
		err = fmt.Errorf("%s %w: %w", id, ErrNotAgain, ErrElementsGone)
	}
	if err != nil {
		return nil, err
	}
	family, err := r.settledFamily(ctx, id)
	if err != nil {
		return nil, err
	}
	all := retries.Count(ranges)
	narrows := r.matched && !r.repeats(id)
	if rest := family.Outcome().Unsuccessful(); narrows && len(rest) > 0 {
		ranges = rest
	} else if narrows && r.partial[spec.RetryRoot] != "" && family[0].Status != task.StatusDone {
		return nil, nil
	}
	var h *Handle
	hasNewSource := spec.Source(task.EachItem) != a.Spec.Source(task.EachItem)
	if hasNewSource && retries.Count(ranges) == spec.Array.Count {
		h, err = r.resubmitFanOut(ctx, a, spec)
	} else {
		h, err = r.resubmitElements(ctx, a, ranges, spec, family[0])
	}
	if err == nil {
		r.partial[spec.RetryRoot] = h.ID()
		if retries.Count(ranges) == all {
			r.recordRetry(id, h)
		}
	}
	return h, err
}

// resubmitFanOut submits the retry of a whole fan-out whose source has been retried. The retry has no items.
// When the source has finished, the master compares the new list with the old list.
func (c *repairCall) resubmitFanOut(ctx context.Context, a *Array, spec task.Spec) (h *Handle, err error) {
	if concurrencyLimit(spec) > 0 {
		err = c.checkNoOtherRun(ctx, spec)
	}
	if err == nil {
		spec.EachJobs, spec.EachMaxFails = spec.Array.Together, spec.Array.MaxFails
		h, err = c.resubmitSpec(ctx, a.Spec, workflow.WithArray(spec, nil), Elements{})
	}
	if err != nil {
		return nil, fmt.Errorf("retry %s: %w", a.ID(), err)
	}
	return h, nil
}

// prepare returns the spec for a retry of t, with updated dependencies.
func (r *retrier) prepare(ctx context.Context, t Task) (task.Spec, error) {
	spec, err := RetrySpec(t)
	if err == nil {
		err = r.steps.checkCurrent(ctx, t)
	}
	if err != nil {
		return spec, err
	}
	spec.After = slices.Clone(spec.After)
	for i, a := range spec.After {
		if as := r.partial[a.Task]; as != "" && cmp.Or(a.If, task.IfDone) != task.IfDone {
			spec.After[i].Task = as
		}
		if a.Each == task.EachItem && r.planned != nil && r.retries[a.Task] != "" {
			spec = workflow.WithArray(spec, nil) // The items may change.
			spec.RetryFresh = true
		}
	}
	onlyCompletes := r.matched && !r.repeats(t.ID) && t.State != string(task.StatusDone)
	if spec, err = r.withNewestInputs(ctx, spec, onlyCompletes); err != nil {
		return spec, err
	}
	return r.renewDependencies(ctx, r.change(t, spec), r.retries)
}

// renewDependencies replaces each dependency of a retry that was itself retried.
func (c *repairCall) renewDependencies(ctx context.Context, spec task.Spec, renewed map[task.ID]task.ID) (_ task.Spec, err error) {
	if len(spec.After) == 0 {
		return spec, nil
	}
	var unmet string
	if spec.After, unmet, err = c.renew(ctx, spec.After, renewed); err == nil && unmet != "" {
		err = fmt.Errorf("%s %w: %s", spec.RetryOf, ErrWouldSkip, unmet)
	}
	return spec, err
}

func (r *retrier) retryMany(ctx context.Context, ids []task.ID) error {
	tasks, err := r.client.Specs(ctx, ids)
	for i := 0; i < len(ids) && err == nil; i++ {
		if len(tasks) > 0 && tasks[0].ID == ids[i] {
			err = r.enqueue(ctx, tasks[0])
			tasks = tasks[1:]
		} else {
			err = r.report(ids[i], nil, fmt.Errorf("submit: %s: %w", ids[i], taskstore.ErrNoTask))
		}
	}
	if err != nil {
		return err
	}
	return r.flush(ctx)
}

// enqueue adds a retry of t to the pending batch. If t may depend on a task in the batch, the batch is
// submitted first, because t needs the new ID.
func (r *retrier) enqueue(ctx context.Context, t Task) error {
	mayBePending := func(a task.After) bool { return task.CompareIDs(a.Task, r.pending[0].RetryRoot) >= 0 }
	if len(r.pending) > 0 && slices.ContainsFunc(t.Spec.After, mayBePending) {
		if err := r.flush(ctx); err != nil {
			return err
		}
	}
	// A batch can neither carry an array's values nor check the rules against concurrent runs.
	if t.Spec.Array != nil || t.Spec.Workflow != nil || t.Spec.Unique || t.Spec.KeyFor != 0 || t.Spec.Singleton || t.Spec.Schedule != "" {
		h, err := r.resubmit(ctx, t.ID)
		if err == nil && h == nil {
			return nil
		}
		return r.report(t.ID, h, err)
	}
	spec, err := r.prepare(ctx, t)
	if isRefusal(err) {
		return r.report(t.ID, nil, err)
	}
	r.pending = append(r.pending, spec)
	return err
}

func (r *retrier) flush(ctx context.Context) error {
	specs := r.pending
	if r.pending = nil; len(specs) == 0 {
		return nil
	}
	handles, err := r.client.SubmitMany(ctx, specs)
	for i, h := range handles {
		if h == nil {
			continue
		}
		r.recordRetry(specs[i].RetryOf, h)
		if err := r.report(specs[i].RetryOf, h, nil); err != nil {
			return err
		}
	}
	if err != nil {
		return fmt.Errorf("retry: %w", err)
	}
	return nil
}
