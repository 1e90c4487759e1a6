package submit

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// Outcome returns the state of a task, counting its retries.
func (c *Repairer) Outcome(ctx context.Context, id task.ID) (retries.Outcome, error) {
	o, err := c.families.Outcome(ctx, id, lookup.Everything)
	if err != nil {
		err = fmt.Errorf("submit: %s: %w", id, err)
	}
	return o, err
}

// Successor returns the newest retry that replaces a task, or "" if there is none. For an unsuccessful array, the
// retries must include all unsuccessful elements.
func (c *Repairer) Successor(ctx context.Context, of task.ID) (task.ID, error) {
	family, err := c.families.Family(ctx, of, lookup.Nearby)
	if errors.Is(err, taskstore.ErrNoTask) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("submit: look for a retry of %s: %w", of, err)
	}
	if family[0].Status != task.StatusDone {
		return family.Outcome().ReplacedBy, nil
	}
	for _, run := range slices.Backward(family) {
		if run.Of == of {
			return run.ID, nil
		}
	}
	return "", nil
}

// Representative returns the task that stands for a task's work, and whose results a reader should use. For a single
// task, that is the run that decides its outcome. For an array, it is the first run, because a retry may lack
// elements. A workflow or step is represented in the workflow's newest run.
func (c *Repairer) Representative(ctx context.Context, of task.ID) (task.ID, error) {
	id, err := c.counterpart(ctx, of)
	if err != nil {
		return "", err
	}
	o, err := c.families.Outcome(ctx, id, lookup.Everything)
	if err == nil && o.IsArray && o.Root != id && id == of { // a retry has taken over a unique key
		o, err = c.families.Outcome(ctx, o.Root, lookup.Everything)
	}
	switch {
	case errors.Is(err, taskstore.ErrNoTask):
		return id, nil
	case o.IsArray && !o.Superseded:
		return o.Task, err
	case o.IsArray:
		return o.ReplacedBy, err
	}
	return o.Decider, err
}

// FollowRetries updates the handles that a submit has returned. If an idempotency key matched an
// unsuccessful task whose retry is unfinished or has succeeded, the handle is replaced with a handle
// of that retry. Arrays and nil handles are left unchanged.
func (c *Client) FollowRetries(ctx context.Context, handles []*Handle) error {
	var joined []task.ID
	for _, h := range handles {
		if h != nil && h.Joined() {
			joined = append(joined, h.ID())
		}
	}
	if len(joined) == 0 {
		return nil
	}
	tasks, err := c.SpecsByID(ctx, joined...)
	if err != nil {
		return err
	}
	for i, h := range handles {
		if h == nil || !isUnsuccessful(tasks[h.ID()]) {
			continue
		}
		o, err := c.Repairer().Outcome(ctx, h.ID())
		if err != nil {
			return err
		}
		if !o.IsArray && !o.Failed() {
			handles[i] = c.joinedHandle(o.Decider)
		}
	}
	return nil
}

// Newest returns, for each task, the run whose state is the present state of the task's work: the task itself, or
// the run that has resumed or retried it. Tasks without retries share their requests. A zero Task stays zero.
func (c *Repairer) Newest(ctx context.Context, tasks []Task) ([]Task, error) {
	newest := slices.Clone(tasks)
	index, err := c.indexOf(ctx, tasks, func(t Task) bool { return !t.Ended.IsZero() })
	if err != nil {
		return nil, err
	}
	for i, t := range tasks {
		if t.Ended.IsZero() || len(index.laterRuns(t)) == 0 {
			continue
		}
		id, err := c.counterpart(ctx, t.ID)
		var o retries.Outcome
		if err == nil {
			o, err = c.Outcome(ctx, id)
		}
		if err == nil && o.Decider != t.ID {
			t, err = c.client.loadTask(ctx, o.Decider)
		}
		switch {
		case err == nil:
			newest[i] = t
		case !errors.Is(err, taskstore.ErrNoTask):
			return nil, err
		}
	}
	return newest, nil
}

// Distinct returns the given tasks, which must be sorted newest first, such that each piece of work appears once.
// It omits a task that a complete retry has replaced. It also omits the retries of an array that
// still supplies elements, because that array's outcome counts them.
func (c *Repairer) Distinct(ctx context.Context, tasks iter.Seq2[Task, error]) (ids []task.ID, err error) {
	omit, repeatedIn := make(map[task.ID]bool), make(map[task.ID]task.ID)
	var arrays []task.ID // the arrays that may need retries
	for t, err := range tasks {
		if err != nil {
			return nil, err
		}
		ids = append(ids, t.ID)
		if root := retries.LinkOf(t.ID, t.Spec).FamilyRoot(); t.Spec.StepOf != "" {
			if run := repeatedIn[root]; run != "" && run != t.Spec.StepOf {
				omit[t.ID] = true // A later run of the workflow has repeated the whole step.
			} else if t.Spec.Array == nil || !t.Spec.Array.Chosen {
				repeatedIn[root] = t.Spec.StepOf
			}
		}
		if (t.Spec.Array != nil || t.Elements != nil) && t.State != string(task.StatusDone) {
			arrays = append(arrays, t.ID)
		} else if t.Retried() {
			omit[t.ID] = true
		}
	}
	for _, id := range slices.Backward(arrays) {
		if omit[id] {
			continue
		}
		family, err := c.families.Family(ctx, id, lookup.Everything)
		if err != nil {
			return nil, fmt.Errorf("submit: %s: %w", id, err)
		}
		first, o := family[0], family.Outcome()
		omit[id] = o.Superseded
		for _, run := range family[1:] {
			if o.Superseded && run.ID == o.ReplacedBy { // this run stands for the later runs
				break
			}
			// A retry of some elements must not hide a later run that has others.
			if !first.IsRetry() || run.Elements != nil && first.Includes(run.Ranges()) {
				omit[run.ID] = true
			}
		}
	}
	return slices.DeleteFunc(ids, func(id task.ID) bool { return omit[id] }), nil
}

// counterpart maps a workflow to its newest run, and a step to its counterpart in that run.
// A success is not final here, because a resume can repeat successful work.
func (c *Repairer) counterpart(ctx context.Context, id task.ID) (task.ID, error) {
	found, err := c.client.Specs(ctx, []task.ID{id})
	if err != nil || len(found) == 0 {
		return id, err
	}
	spec, workflow := found[0].Spec, id
	if spec.Workflow == nil {
		if workflow = spec.StepOf; workflow == "" {
			return c.runWithNewestInputs(ctx, found[0])
		}
	}
	family, err := c.families.Family(ctx, workflow, lookup.Everything)
	if errors.Is(err, taskstore.ErrNoTask) {
		return id, nil
	}
	for i := len(family) - 1; i > 0 && err == nil; i-- {
		var named StepSelection
		if named, err = c.client.StepsNamed(ctx, family[i].ID, spec.Step); named.Total > 0 && workflow == id {
			return family[i].ID, nil
		}
		if k := slices.IndexFunc(named.Steps, func(s Task) bool { return s.Spec.Step == spec.Step }); k >= 0 {
			return c.fullRunOf(ctx, named.Steps[k])
		}
	}
	return id, err
}

// runWithNewestInputs returns t, or the complete run with which a resume has replaced t's outdated results.
func (c *Repairer) runWithNewestInputs(ctx context.Context, t Task) (task.ID, error) {
	if len(inputsOf(t.Spec)) == 0 || t.Ended.IsZero() {
		return t.ID, nil
	}
	family, err := c.families.Family(ctx, t.ID, lookup.Everything)
	if errors.Is(err, taskstore.ErrNoTask) {
		return t.ID, nil
	}
	if err != nil || len(family) == 1 {
		return t.ID, err
	}
	ids := make([]task.ID, len(family))
	for i, run := range family {
		ids[i] = run.ID
	}
	runs, err := c.client.Specs(ctx, ids)
	after := make(map[task.ID][]task.After)
	for _, run := range runs {
		after[run.ID] = inputsOf(run.Spec)
	}
	return currentRuns(family, after)[0].ID, err
}

// currentRuns omits the runs of a family that precede a complete run with other dependencies. Their successes are outdated.
func currentRuns(family lookup.Family, after map[task.ID][]task.After) lookup.Family {
	current := family
	for i, run := range family {
		isComplete := !run.IsArray || current[0].Elements != nil && run.Includes(current[0].Ranges())
		if isComplete && !slices.Equal(after[run.ID], after[current[0].ID]) {
			current = family[i:]
		}
	}
	return current
}

// fullRunOf returns t, or the array that t completes. If that array has left the history, it returns the remaining
// run with the most elements.
func (c *Repairer) fullRunOf(ctx context.Context, t Task) (task.ID, error) {
	if retries.Earlier(t.ID, t.Spec) == "" {
		return t.ID, nil
	}
	full, ranges, err := c.fullRun(ctx, t.ID)
	if root := t.Spec.RetryRoot; errors.Is(err, ErrNotAgain) && root != "" {
		first, all, rootErr := c.fullRun(ctx, root)
		if retries.Count(all) > retries.Count(ranges) {
			full = first
		}
		if !errors.Is(rootErr, ErrNoArray) {
			err = rootErr
		}
	}
	switch {
	case err != nil && !errors.Is(err, ErrNotAgain):
		return "", err
	case full == nil:
		return t.ID, nil
	}
	return full.ID(), nil
}

// indexOf returns an index that has the retries of the selected tasks.
func (c *Repairer) indexOf(ctx context.Context, tasks []Task, selects func(Task) bool) (*retryIndex, error) {
	x := new(retryIndex)
	var oldest task.ID
	for _, t := range tasks {
		if selects(t) && (oldest == "" || task.CompareIDs(t.ID, oldest) < 0) {
			oldest = t.ID
		}
	}
	if oldest == "" {
		return x, nil
	}
	return fetch(ctx, c.client, "look for retries", func(s *coordinator.Session) (*retryIndex, error) {
		if err := x.addUnindexed(ctx, s, c.families.Finder, oldest); err != nil {
			return nil, err
		}
		return x, x.addIndexed(ctx, s, tasks, selects)
	})
}

// MarkRetried sets RetriedAs on the unsuccessful steps of a workflow that were retried on their own, because the workflow
// counts those retries. A step that a later run of the workflow has repeated still explains the state of this run.
func (c *Repairer) MarkRetried(ctx context.Context, steps []Task) error {
	x, err := c.indexOf(ctx, steps, isUnsuccessful)
	if err != nil {
		return err
	}
	var ids []task.ID
	successors := make([]task.ID, len(steps))
	for i, t := range steps {
		if !isUnsuccessful(t) || len(x.laterRuns(t)) == 0 {
			continue
		}
		if successors[i], err = c.Successor(ctx, t.ID); err != nil {
			return err
		}
		if successors[i] != "" {
			ids = append(ids, successors[i])
		}
	}
	if len(ids) == 0 {
		return nil
	}
	found, err := c.client.SpecsByID(ctx, ids...)
	for i, id := range successors {
		if of := found[id].Spec.StepOf; of == "" || of == steps[i].Spec.StepOf {
			steps[i].RetriedAs = id
		}
	}
	return err
}

// Replaced returns the run that a retry replaces, or "", for a view that cannot read the retry's family. The last of
// several partial retries of an array has no single original, but completes the first run.
func Replaced(retry task.Spec) task.ID {
	if retry.RetryOf == "" && !retry.RetryPartial {
		return retry.RetryRoot
	}
	return retry.RetryOf
}
