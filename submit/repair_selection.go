package submit

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// This file turns the IDs of a request into the work that a repair plans: one lineage for each family of runs.

// A work holds what a repair needs of a task. Specs are too large to keep.
type work struct {
	retries.Link
	owner     string
	schedule  string
	state     task.Status
	submitted time.Time
	ended     time.Time
	inputs    []task.After
	settings  retries.Changes // the settings that a repair can have changed, if the task is an array
	refusal   error

	isArray    bool // The task is an array, or may be an array.
	isWorkflow bool
	hasUploads bool

	step        string
	workflow    *work // the workflow of a step; nil if that workflow is not stored
	isTolerated bool  // The step is allowed to fail, and has failed.
	isOrdered   bool  // The task has an order key.

	parent   task.ID
	journal  task.ID // see [journal.Of]
	keepsKey bool    // see [keepsKey]
}

func newWork(t Task) *work {
	w := &work{
		Link: retries.LinkOf(t.ID, t.Spec), owner: t.Spec.Owner, schedule: t.Spec.Schedule, state: task.Status(t.State),
		submitted: t.Submitted, ended: t.Ended, inputs: inputsOf(t.Spec), step: t.Spec.Step,
		isArray: t.Spec.Array != nil || t.Spec.AwaitsItems() || t.SpecGone, isWorkflow: t.Spec.Workflow != nil,
		isOrdered: t.Spec.OrderKey != "", hasUploads: t.Spec.Uploads != nil,
		parent: t.Spec.Parent, journal: journal.Of(t.ID, &t.Spec), keepsKey: keepsKey(t.Spec),
	}
	w.isTolerated = w.state != task.StatusDone && t.Spec.Tolerates(w.state)
	if t.Spec.Array != nil {
		w.settings = retries.Changes{Needs: t.Spec.Needs, On: t.Spec.On, Timeout: new(t.Spec.Timeout)}
	}
	if t.Spec.Control != "" {
		_, w.refusal = t.Repeat()
	}
	return w
}

// readWork reads tasks, and the workflows of the steps among them. It omits the tasks that do not exist.
func (c *Repairer) readWork(ctx context.Context, ids []task.ID) (map[task.ID]*work, error) {
	all, workflows := make(map[task.ID]*work), make(map[task.ID]*work)
	for batch := range slices.Chunk(ids, retryBatch) {
		tasks, err := c.client.Specs(ctx, batch)
		if err != nil {
			return nil, err
		}
		var unread []task.ID
		for _, t := range tasks {
			if _, isRead := workflows[t.Spec.StepOf]; t.Spec.StepOf != "" && !isRead {
				workflows[t.Spec.StepOf], unread = nil, append(unread, t.Spec.StepOf)
			}
		}
		parents, err := c.client.Specs(ctx, unread)
		if err != nil {
			return nil, err
		}
		for _, t := range parents {
			workflows[t.ID] = newWork(t)
		}
		for _, t := range tasks {
			all[t.ID] = newWork(t)
			all[t.ID].workflow = workflows[t.Spec.StepOf]
		}
	}
	return all, nil
}

// A selection collects the lineages of one request.
type selection struct {
	*repairCall
	how    retries.PlanRequest
	steps  *stepResolver
	byRoot map[task.ID]*lineage

	// repeated holds the successful steps that run again, by the first run of their workflow.
	repeated map[task.ID][]selectedStep

	// hasSkipped caches whether an unfinished workflow has skipped steps.
	hasSkipped map[task.ID]bool
}

// A selectedStep is a step, and the ID by which the request has selected it.
type selectedStep struct {
	*work
	by task.ID
}

// selectLineages returns the lineages that the IDs stand for. It reports the IDs that stand for none.
func (c *repairCall) selectLineages(ctx context.Context, ids []task.ID, how retries.PlanRequest, report func(Rerun, error)) ([]*lineage, error) {
	found, err := c.readWork(ctx, ids)
	if err == nil {
		err = c.redirectToParents(ctx, found, how)
	}
	if err != nil {
		return nil, err
	}
	s := selection{
		repairCall: c, how: how, steps: newStepResolver(c.Repairer), byRoot: make(map[task.ID]*lineage),
		repeated: make(map[task.ID][]selectedStep), hasSkipped: make(map[task.ID]bool),
	}
	for _, id := range ids {
		var refusal error
		switch w := found[id]; {
		case w == nil:
			refusal = fmt.Errorf("submit: %s: %w", id, taskstore.ErrNoTask)
		case w.refusal != nil:
			refusal = w.refusal
		case w.isWorkflow:
			l := s.add(w, id)
			l.startsOver = how.StartsOver(l.member.state == task.StatusDone)
		case w.workflow != nil:
			refusal = s.addStep(ctx, selectedStep{w, id})
			if refusal != nil && !isRefusal(refusal) {
				return nil, refusal
			}
		case how.File != nil:
			return nil, errNoSteps(id)
		default:
			s.add(w, id)
		}
		if refusal != nil {
			report(Rerun{Of: id, Selected: []task.ID{id}}, refusal)
		}
	}
	for _, steps := range s.repeated {
		if err := s.addRepeatedSteps(ctx, steps); err != nil {
			return nil, err
		}
	}
	return slices.Collect(maps.Values(s.byRoot)), nil
}

// add selects the family of a run. The newest selected run stands for the family.
func (s *selection) add(w *work, by task.ID) *lineage {
	l := s.byRoot[w.FamilyRoot()]
	if l == nil {
		l = newLineage(w)
		l.origin, s.byRoot[w.FamilyRoot()] = l, l
	}
	if task.CompareIDs(w.ID, l.member.ID) > 0 {
		l.member = w
	}
	l.selectedBy = append(l.selectedBy, by)
	return l
}

// addStep selects a step's workflow, unless the step runs alone. The error may be a refusal.
func (s *selection) addStep(ctx context.Context, step selectedStep) error {
	if len(s.how.From) > 0 || s.how.File != nil {
		s.add(step.workflow, step.by)
		return nil
	}
	if adopts, err := s.adoptsSchedule(ctx, step.workflow); err != nil {
		return err
	} else if adopts {
		l := s.add(step.workflow, step.by)
		if s.how.StartsOver(step.state == task.StatusDone) {
			l.from = append(l.from, step.step)
		}
		return nil
	}
	if step.state == task.StatusDone && s.how.StartsOver(true) {
		var err error
		if step.work, err = s.inNewestRun(ctx, step.work); err != nil {
			return err
		}
		if step.state == task.StatusDone {
			root := step.workflow.FamilyRoot()
			s.repeated[root] = append(s.repeated[root], step)
			return nil
		}
	}
	switch isAlone, err := s.runsAlone(ctx, step.work); {
	case err != nil:
		return err
	case isAlone:
		s.add(step.work, step.by)
	default:
		l := s.add(step.workflow, step.by)
		if s.how.FromStart {
			l.from = append(l.from, step.step)
		}
	}
	return nil
}

// inNewestRun returns the finished task with which a later run of the workflow has repeated a step, or else the step.
func (s *selection) inNewestRun(ctx context.Context, step *work) (*work, error) {
	if s.how.Matched || s.how.ContinuesAfter != "" { // A step that has been repeated since does not run again.
		return step, nil
	}
	t, err := s.steps.replacement(ctx, step.workflow.ID, step.step, step.owner)
	if err != nil || t.Ended.IsZero() {
		return step, err
	}
	found, err := s.readWork(ctx, []task.ID{t.ID})
	if newer := found[t.ID]; newer != nil && newer.workflow != nil {
		return newer, err
	}
	return step, err
}

// runsAlone reports whether an unsuccessful step is repaired without a new run of its workflow.
func (s *selection) runsAlone(ctx context.Context, step *work) (bool, error) {
	switch {
	case step.state == task.StatusDone:
		return false, nil
	case step.isTolerated: // A new run of the workflow would reuse the failure.
		return s.how.StartsOver(true) && !s.how.Matched, nil
	case step.workflow.ended.IsZero():
		return true, s.checkNothingSkipped(ctx, step)
	case step.submitted.After(step.workflow.ended): // It may repeat a step of a successful workflow.
		o, err := s.Outcome(ctx, step.workflow.ID)
		return o.Succeeded(), err
	}
	return false, nil
}

// checkNothingSkipped refuses to repair a step of an unfinished workflow that has skipped steps, because only a new run
// can run those steps. A step with an order key is exempt, because the workflow may be waiting for that key.
func (s *selection) checkNothingSkipped(ctx context.Context, step *work) error {
	id := step.workflow.ID
	if step.ended.IsZero() || step.isOrdered {
		return nil
	}
	if _, isKnown := s.hasSkipped[id]; !isKnown {
		steps, err := s.client.Steps(ctx, id)
		if err != nil {
			return err
		}
		failed := make(map[task.ID]bool)
		for _, t := range steps {
			failed[t.ID] = isUnsuccessful(t) && t.State != string(task.StatusSkipped) && !t.Spec.Tolerates(task.Status(t.State))
		}
		needsFailedStep := func(a task.After) bool { return failed[a.Task] && needsSuccess(a) }
		s.hasSkipped[id] = slices.ContainsFunc(steps, func(t Task) bool { return slices.ContainsFunc(t.Spec.After, needsFailedStep) })
	}
	if s.hasSkipped[id] {
		const format = `%s has not ended, and only a new run can run its skipped steps; wait for it, or run "mw cancel %s" first`
		return conflictError(fmt.Sprintf(format, id, id.Short()))
	}
	return nil
}

// addRepeatedSteps selects successful steps of one workflow. Each step runs alone, unless the workflow gets a new run
// anyway, or a step needs a setup that its teardown has undone.
func (s *selection) addRepeatedSteps(ctx context.Context, steps []selectedStep) error {
	workflow := steps[0].workflow
	needsRun := s.byRoot[workflow.FamilyRoot()] != nil
	if !needsRun {
		var names []string
		for _, step := range steps {
			names = append(names, step.step)
		}
		call := s.newCall(false)
		call.original, call.reuse = true, true // The repair itself reports these refusals.
		preview, err := call.rerunWorkflow(ctx, workflow.ID, retries.PlanRequest{DryRun: true, From: names})
		isMoot := errors.Is(err, taskstore.ErrNoTask) || errors.Is(err, retries.ErrNoStep)
		if err != nil && !isRefusal(err) && !isMoot {
			return err
		}
		needsSetup := func(d retries.Decision) bool { return d.NeedsSetup && slices.Contains(names, d.Name) }
		needsRun = slices.ContainsFunc(preview.Plan, needsSetup) || errors.Is(err, errSuperseded) // The new run reports the refusal.
	}
	for _, step := range steps {
		if needsRun {
			l := s.add(step.workflow, step.by)
			l.from = append(l.from, step.step)
		} else {
			s.add(step.work, step.by)
		}
	}
	return nil
}
