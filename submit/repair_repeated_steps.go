package submit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A repetition describes the manual retries of a step that had already succeeded. An outcome ignores such retries,
// because a success is final, but their data replaces the data of the step.
type repetition struct {
	newest  Task   // the newest retry of the whole step, or zero
	partial []Task // the later retries of some elements
	done    Task   // the newest successful retry of the whole step, or zero
}

// repetitionOf reads the retries of a successful step. A cancelled or skipped retry does not count.
func (c *Repairer) repetitionOf(ctx context.Context, step Task) (rep repetition, _ error) {
	family, err := c.families.Family(ctx, step.ID, lookup.Everything)
	if err != nil {
		return rep, fmt.Errorf("submit: %s: %w", step.ID, err)
	}
	elements := family[0].Counts.All()
	if retries.Earlier(step.ID, step.Spec) != "" { // earlier runs hold the other elements
		elements = step.Spec.Array.Count
	}
	for i := len(family) - 1; i > 0 && rep.done.ID == ""; i-- {
		run := family[i]
		if run.Status == task.StatusCancelled || run.Status == task.StatusSkipped {
			continue
		}
		t, err := c.client.loadTask(ctx, run.ID)
		switch {
		case errors.Is(err, taskstore.ErrNoTask):
		case err != nil:
			return rep, err
		case t.Spec.StepOf != step.Spec.StepOf: // another run of the workflow
		case t.Spec.Array != nil && run.Counts.All() < elements:
			if rep.newest.ID == "" {
				rep.partial = append(rep.partial, t)
			}
		default:
			if rep.newest.ID == "" {
				rep.newest = t
			}
			if t.State == string(task.StatusDone) {
				rep.done = t
			}
		}
	}
	return rep, nil
}

// readRepetitions makes the new run use the newest data of each step that was retried after its success.
func (r *workflowRepair) readRepetitions(ctx context.Context) error {
	isReusable := func(s *repairStep) bool { return s.node.Forced == "" && s.old.State == string(task.StatusDone) }
	var done []Task
	for _, s := range r.steps {
		if isReusable(s) {
			done = append(done, s.old)
		}
	}
	index, err := r.c.indexOf(ctx, done, func(Task) bool { return true })
	if err != nil {
		return err
	}
	for _, s := range r.steps {
		if isReusable(s) && len(index.laterRuns(s.old)) > 0 {
			if err := r.readRepetition(ctx, s); err != nil {
				return err
			}
		}
	}
	return r.findOutdatedInputs(ctx)
}

func (r *workflowRepair) readRepetition(ctx context.Context, s *repairStep) error {
	rep, err := r.c.repetitionOf(ctx, s.old)
	if err != nil {
		return err
	}
	for _, t := range append(rep.partial, rep.newest) {
		if t.ID != "" && t.Ended.IsZero() {
			return conflictError(fmt.Sprintf("%s, a retry of the step %s, has not ended; wait for it, or cancel it", t.ID, s.node.Name))
		}
	}
	switch {
	case rep.newest.ID == "":
	case rep.newest.State != string(task.StatusDone):
		s.node.Forced = "its retry did not succeed"
		return nil
	default:
		s.repeatedAs, s.outcome = rep.newest, retries.Outcome{Status: task.StatusDone, Decider: rep.newest.ID}
	}
	if !slices.ContainsFunc(r.steps, func(o *repairStep) bool { return o.reads(s) }) {
		return nil
	}
	passesFiles := slices.ContainsFunc(r.steps, func(o *repairStep) bool { return o.reads(s) && o.inheritsFiles() })
	for _, t := range rep.partial {
		hasResults, err := r.c.mayHaveResults(ctx, t.ID)
		if err != nil {
			return err
		}
		if hasResults || passesFiles {
			const format = "%s %w: %s has repeated successful elements of the step %s, but later steps would read their old data; add --from %[4]s"
			return fmt.Errorf(format, r.old.ID, ErrNotAgain, t.ID, s.node.Name)
		}
	}
	return nil
}

// reads reports whether s depends on the step input, other than as a teardown.
func (s *repairStep) reads(input *repairStep) bool {
	return !s.definition().Finally && slices.ContainsFunc(s.after, func(e repairEdge) bool { return e.step == input })
}

func (s *repairStep) inheritsFiles() bool {
	in := s.definition().Inputs
	return in != nil && in.Inherit
}

// findOutdatedInputs marks the dependencies through which a step has received data that a retry has changed since.
func (r *workflowRepair) findOutdatedInputs(ctx context.Context) error {
	for _, s := range r.steps {
		for i, e := range s.after {
			if e.step.repeatedAs.ID == "" || e.Task == "" {
				continue
			}
			received, err := r.receivedRun(ctx, s, e)
			if err != nil {
				return err
			}
			if s.after[i].hasNewData, err = r.c.dataDiffers(ctx, received, e.step.repeatedAs, s.inheritsFiles()); err != nil {
				return err
			}
		}
	}
	return nil
}

// receivedRun returns the run of a repeated dependency whose data the step s has received.
func (r *workflowRepair) receivedRun(ctx context.Context, s *repairStep, e repairEdge) (task.ID, error) {
	latest := s.reusedAs()
	if latest == s.old.ID || s.old.Spec.Array != nil && s.repeatedAs.ID == "" && !s.outcome.Superseded {
		return e.Task, nil
	}
	found, err := r.c.client.SpecsByID(ctx, latest)
	if slices.ContainsFunc(found[latest].Spec.After, func(a task.After) bool { return a.Task == e.step.repeatedAs.ID }) {
		return e.step.repeatedAs.ID, err
	}
	return e.Task, err
}

// dataDiffers reports whether a retry may pass another result than an earlier run. Files count if withFiles is set.
func (c *Repairer) dataDiffers(ctx context.Context, earlier task.ID, retry Task, withFiles bool) (bool, error) {
	if earlier == retry.ID {
		return false, nil
	}
	if retry.Spec.Array != nil {
		hasResults, err := c.mayHaveResults(ctx, earlier, retry.ID)
		return hasResults || withFiles, err
	}
	old, err := c.client.loadTask(ctx, earlier)
	if errors.Is(err, taskstore.ErrNoTask) {
		return true, nil
	}
	a, b := old.Last, retry.Last
	sameResult := bytes.Equal(a.Result, b.Result) && a.Artifacts.Result == b.Artifacts.Result
	sameFiles := a.Artifacts.Files == b.Artifacts.Files && a.Artifacts.Passed == b.Artifacts.Passed
	return !sameResult || withFiles && !sameFiles, err
}

// mayHaveResults reports whether an element of the given arrays may have a result.
func (c *Repairer) mayHaveResults(ctx context.Context, ids ...task.ID) (found bool, _ error) {
	parts := taskstore.Parts{Children: func(name string) bool { return name == taskstore.Results.Name(0) }}
	err := c.client.withSession(ctx, func(s *coordinator.Session) error {
		arrays, err := taskstore.LoadEach(ctx, s, ids, parts)
		found = slices.ContainsFunc(arrays, func(t taskstore.Snapshot) bool {
			isKnown := t.Place == taskstore.Live && t.Counts != nil && t.Counts.HasAllResults()
			return !isKnown || len(t.Children) > 0
		})
		return err
	})
	return found, err
}

// withNewestInputs makes the retry of a step depend on the retries that have repeated its successful dependencies.
// An array keeps the source of its items. If the list has changed, the retry is therefore refused, unless it is
// limited to selected elements, such as the unsuccessful ones. If the source's retry is unfinished, or the client
// cannot read both lists, the array depends on that retry, and the master compares them; see [repairCall.resubmitFanOut].
func (c *Repairer) withNewestInputs(ctx context.Context, spec task.Spec, selectsElements bool) (task.Spec, error) {
	if spec.StepOf == "" || len(spec.After) == 0 {
		return spec, nil
	}
	ids := make([]task.ID, len(spec.After))
	for i, a := range spec.After {
		ids[i] = a.Task
	}
	inputs, err := c.client.Specs(ctx, ids)
	if err != nil {
		return spec, err
	}
	inputs = slices.DeleteFunc(inputs, func(t Task) bool { return t.Spec.StepOf == "" || t.State != string(task.StatusDone) })
	index, err := c.indexOf(ctx, inputs, func(Task) bool { return true })
	if err != nil {
		return spec, err
	}
	spec.After = slices.Clone(spec.After)
	for _, input := range inputs {
		if len(index.laterRuns(input)) == 0 {
			continue
		}
		rep, err := c.repetitionOf(ctx, input)
		if err != nil {
			return spec, err
		}
		for i, a := range spec.After {
			if a.Task != input.ID || rep.newest.ID == "" {
				continue
			}
			switch {
			case a.Each != task.EachItem || spec.Array == nil, !selectsElements && rep.newest.Ended.IsZero():
				spec.After[i].Task = rep.newest.ID
			case !selectsElements && rep.done.ID != "":
				compared, err := c.checkSameItems(ctx, spec, input.ID, rep.done)
				if err != nil {
					return spec, err
				}
				if !compared {
					spec.After[i].Task = rep.done.ID
				}
			}
		}
	}
	return spec, nil
}

// listStallLimit is how long a retry waits for a blob store that does not respond. The master then compares the lists.
const listStallLimit = 5 * time.Second

// checkSameItems refuses the retry of a fan-out if a successful retry of its source has produced other items.
// It reports false if either list is unavailable.
func (c *Repairer) checkSameItems(ctx context.Context, fanOut task.Spec, source task.ID, repeated Task) (compared bool, _ error) {
	old, err := c.client.loadTask(ctx, source)
	if errors.Is(err, taskstore.ErrNoTask) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	if h := old.Last.Artifacts.Result; h != "" && h == repeated.Last.Artifacts.Result {
		return true, nil
	}
	var results [2][]byte
	for i, last := range []task.Attempt{old.Last, repeated.Last} {
		last, err := blobstore.LoadResult(ctx, c.client.Blobs().PromptStore(listStallLimit), last)
		if err != nil || last.Outcome == "" || last.ResultBytes > 0 {
			return false, context.Cause(ctx) // The master can wait for an upload, or for the blob store.
		}
		results[i] = last.Result
	}
	oldItems, _ := workflow.ItemsFor(fanOut, results[0])
	newItems, _ := workflow.ItemsFor(fanOut, results[1]) // An invalid list matches nothing.
	if bytes.Equal(results[0], results[1]) || workflow.SameItems(oldItems, newItems) {
		return true, nil
	}
	const format = `%s %w: %s has changed its list of items; use "mw resume --from %s %s" for the new list, or "mw retry %s" for the old list`
	elements := RangeName(fanOut.RetryOf, *fanOut.Array, array.Range{Last: fanOut.Array.Count - 1})
	return true, fmt.Errorf(format, fanOut.RetryOf, ErrNotAgain, repeated.ID, fanOut.Step, fanOut.StepOf.Short(), elements)
}
