package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// These errors refuse a repair until the user has made a choice. Both wrap [ErrNotAgain].
var (
	// ErrDefinitionChanged reports that a repair would run code that the user has replaced. The request must choose
	// the current or the original definition.
	ErrDefinitionChanged = fmt.Errorf("%w", ErrNotAgain)

	// ErrCleanedWork reports that a repair would reuse work that a cleanup may have removed. The request must repeat
	// that work, or confirm the reuse.
	ErrCleanedWork = fmt.Errorf("%w", ErrNotAgain)
)

// choices holds the user's answers to these refusals. They apply to all work of a repair, including the dependents.
type choices struct {
	current, original, reuse bool

	// isBulk is true if the request has a filter or several IDs. Work that has no present definition is then repaired as
	// it is, even if the request asks for the present definition.
	isBulk bool

	local        retries.LocalInputs
	uncompared   map[string]task.ID // the uploads that the client has yet to compare
	laterUploads map[task.ID]Task   // by the first run of an array; see [repairCall.findLaterUpload]
	hasPresent   bool               // some of the work has local files
	hasSubmitted bool               // the client cannot repeat the request, so the repair asks for no further comparisons

	newestRuns map[task.ID]*workflowRepair // caches [repairCall.newestRun]
}

func newChoices(ids []task.ID, how retries.PlanRequest) choices {
	isBulk := how.Matched || len(ids) > 1 || how.Local.NamesOthers
	return choices{
		current: how.Current, original: how.Original, reuse: how.Reuse, isBulk: isBulk,
		local: how.Local, laterUploads: make(map[task.ID]Task),
	}
}

// checkHasPresent refuses the choice of the present definition if that choice cannot affect the named work.
func (c *repairCall) checkHasPresent(ctx context.Context, w *work) error {
	if c.hasPresent || w.schedule != "" || w.workflow != nil && w.workflow.schedule != "" {
		return nil
	}
	hasJournal, err := c.withJournals(ctx, []task.ID{w.journal}) // A child may have local files.
	if err != nil || hasJournal[w.journal] {
		return err
	}
	return errNoPresent(w.ID)
}

// checkChoices refuses the new task of a planned lineage that needs a choice, or whose dependency does.
func (r *retrier) checkChoices(ctx context.Context, t Task) error {
	for _, a := range inputsOf(t.Spec) {
		if r.undecided[a.Task] {
			return fmt.Errorf("%s %w: the repair of its dependency %s was refused", t.ID, ErrWouldSkip, a.Task)
		}
	}
	if refusal := r.planned[t.ID].refusal; refusal != nil {
		return refusal
	}
	return r.checkLoneStep(ctx, t)
}

// recordUndecided notes a refusal that also applies to the dependents of a lineage.
func (r *retrier) recordUndecided(l *lineage, err error) {
	isBlocked := slices.ContainsFunc(l.after[l.decision.Task], func(a task.After) bool { return r.undecided[a.Task] })
	if errors.Is(err, ErrDefinitionChanged) || errors.Is(err, ErrCleanedWork) || err != nil && isBlocked {
		for _, run := range l.runs {
			r.undecided[run.ID] = true
		}
	}
}

// checkLoneStep refuses a step, or some of its elements, that would run without a new run of its workflow. It accepts any other task.
func (c *repairCall) checkLoneStep(ctx context.Context, t Task) error {
	if t.Spec.StepOf == "" {
		return nil
	}
	r, err := c.newestRun(ctx, t.Spec.StepOf)
	switch {
	case r == nil:
		return err
	case r.hasChangedSchedule && c.current:
		const format = `%s %w with --current, because the schedule %s has changed its whole workflow; use "mw retry --current %s"`
		return fmt.Errorf(format, t.ID, ErrNotAgain, r.old.Spec.Schedule, r.old.ID.Short())
	case r.hasChangedSchedule && !c.original:
		return errChangedSchedule(t.ID, r.old.Spec.Schedule)
	case c.reuse:
		return nil
	}
	return r.checkCleanedInputs(ctx, t)
}

// newestRun reads the newest run of a workflow without its steps, and compares it with its schedule. It returns nil if the
// run is not stored.
func (c *repairCall) newestRun(ctx context.Context, workflow task.ID) (*workflowRepair, error) {
	if r, isKnown := c.newestRuns[workflow]; isKnown {
		return r, nil
	}
	r := &workflowRepair{c: c.Repairer, call: c}
	family, err := c.families.Family(ctx, workflow, lookup.Everything)
	if err == nil {
		r.old, err = c.client.loadTask(ctx, family[len(family)-1].ID)
	}
	switch {
	case errors.Is(err, taskstore.ErrNoTask), err == nil && (r.old.SpecGone || r.old.Spec.Workflow == nil):
		r, err = nil, nil
	case err == nil:
		err = r.compareWithSchedule(ctx)
	}
	if err != nil {
		return nil, err
	}
	if c.newestRuns == nil {
		c.newestRuns = make(map[task.ID]*workflowRepair)
	}
	c.newestRuns[workflow] = r
	return r, nil
}

// adoptsSchedule reports whether the request chooses the present definition of a workflow whose schedule has changed.
func (c *repairCall) adoptsSchedule(ctx context.Context, workflow *work) (bool, error) {
	if !c.current || workflow.schedule == "" {
		return false, nil
	}
	r, err := c.newestRun(ctx, workflow.ID)
	return r != nil && r.hasChangedSchedule, err
}

// checkElements refuses elements that run on their own, if they need a choice that the request has not made.
func (c *repairCall) checkElements(ctx context.Context, t Task) error {
	_, _, refusal := c.presentInputs(ctx, t)
	if err := cmp.Or(c.checkCompared(), refusal); err != nil {
		return err
	}
	if c.current && !c.isBulk && !c.hasPresent && t.Spec.Schedule == "" && t.Spec.StepOf == "" {
		return errNoPresent(t.ID)
	}
	if t.Spec.StepOf != "" || t.Spec.Schedule == "" {
		return c.checkLoneStep(ctx, t)
	}
	l := newLineage(newWork(t))
	err := c.compareTask(ctx, l, &retries.Node{Task: t.ID})
	return cmp.Or(err, l.refusal)
}
