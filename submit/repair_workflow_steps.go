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
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A repairStep is a step of the workflow that is being repaired.
type repairStep struct {
	node       retries.Node
	old        Task            // zero for a new step
	outcome    retries.Outcome // counts manual retries
	wasHeld    bool            // "mw hold" of the step itself was in effect when the step ended
	file       *task.Step      // the corrected definition, if any
	inputFiles *presentFiles   // the present files, if they replace the upload
	after      []repairEdge
	external   []task.After

	repeatedAs Task // the manual retry that has repeated the step after its success, if any

	action retries.Action
	index  int // the position in the new run's plan, if the step runs

	restores bool // see [task.Spec].Restores
}

// A repairEdge is a dependency on another step.
type repairEdge struct {
	task.After
	step *repairStep

	hasNewData bool // a retry of the successful dependency has changed the data that the dependent received
}

func needsSuccess(a task.After) bool { return cmp.Or(a.If, task.IfDone) == task.IfDone }

// readSteps fills in r.steps.
func (r *workflowRepair) readSteps(ctx context.Context, tasks []Task) error {
	finished, done := make([]workflow.FinishedStep, len(tasks)), make(map[task.ID]bool)
	for i, t := range tasks {
		if t.State == "" {
			return fmt.Errorf("%s %w: its step %s has been deleted", r.old.ID, ErrNotAgain, t.ID)
		}
		status := task.Status(t.State)
		finished[i] = workflow.FinishedStep{ID: t.ID, Status: status, Last: t.Last, After: t.Spec.After, Tolerated: t.Spec.Tolerates(status)}
		done[t.ID] = status == task.StatusDone || finished[i].Tolerated
		r.steps = append(r.steps, &repairStep{old: t, node: retries.Node{Name: cmp.Or(t.Spec.Step, t.Spec.Name, t.ID.Short()), Task: t.ID}})
	}
	if err := cmp.Or(r.readEdges(ctx), r.readHolds(ctx)); err != nil {
		return err
	}
	unneeded := workflow.Unneeded(finished, func(id task.ID) bool { return done[id] })
	for _, s := range r.steps {
		if done[s.old.ID] || unneeded[s.old.ID] {
			s.node.State = retries.NodeAccepted
		}
		if err := r.readOutcome(ctx, s); err != nil {
			return err
		}
	}
	r.markUndone()
	return nil
}

// markUndone marks the setups of the finally steps that have run. Even a failed teardown may have undone its setup.
func (r *workflowRepair) markUndone() {
	for _, s := range r.steps {
		for _, e := range s.after {
			if s.isSetup(e) && s.hasRun() && e.step.hasRun() {
				e.step.node.UndoneBy = s.node.Name
			}
		}
	}
}

// definition returns the spec with which the step runs again.
func (s *repairStep) definition() *task.Spec {
	if s.file != nil {
		return &s.file.Spec
	}
	return &s.old.Spec
}

// isSetup reports whether s is a finally step that undoes the dependency. Version 1 lists such a dependency under
// "after". The other kinds of dependency only order the step or pass data to it.
func (s *repairStep) isSetup(e repairEdge) bool {
	if d := s.definition(); d.Version >= 2 {
		return slices.Contains(d.Undoes, e.step.node.Name)
	}
	isAfter := needsSuccess(e.After) && e.Each == ""
	return s.definition().Finally && isAfter && !e.step.definition().Finally
}

// hasRun reports whether the step's command has started, and has not skipped itself.
func (s *repairStep) hasRun() bool {
	counts := array.ParseCounts(s.old.Last.Elements)
	hasStarted := s.old.Last.Worker != "" || s.old.Attempts > 1 || counts.Done+counts.Failures()+counts.Cancelled > 0
	return s.outcome.Succeeded() || hasStarted && s.old.State != string(task.StatusSkipped)
}

// readEdges links the steps. A dependency on any run of a step counts as a dependency on that step.
func (r *workflowRepair) readEdges(ctx context.Context) error {
	byID := make(map[task.ID]*repairStep)
	for _, s := range r.steps {
		byID[s.old.ID], byID[retries.LinkOf(s.old.ID, s.old.Spec).FamilyRoot()] = s, s
	}
	var others []task.ID
	for _, s := range r.steps {
		for _, a := range s.old.Spec.After {
			if _, known := byID[a.Task]; !known {
				byID[a.Task], others = nil, append(others, a.Task)
			}
		}
	}
	found, err := r.c.client.Specs(ctx, others)
	for _, t := range found {
		byID[t.ID] = byID[retries.LinkOf(t.ID, t.Spec).FamilyRoot()]
	}
	for _, s := range r.steps {
		for _, a := range s.old.Spec.After {
			if a.OrderOnly { // The new run derives its own.
				continue
			}
			if input := byID[a.Task]; input != nil && input != s {
				s.after = append(s.after, repairEdge{After: a, step: input})
			} else {
				s.external = append(s.external, a)
			}
		}
	}
	return err
}

func (r *workflowRepair) readHolds(ctx context.Context) error {
	steps := slices.DeleteFunc(slices.Clone(r.steps), func(s *repairStep) bool { return !isUnsuccessful(s.old) })
	ids := make([]task.ID, len(steps))
	for i, s := range steps {
		ids[i] = s.old.ID
	}
	return r.c.client.withSession(ctx, func(s *coordinator.Session) error {
		found, err := taskstore.LoadEach(ctx, s, ids, taskstore.Parts{Children: func(name string) bool { return name == task.HeldName }})
		for i, t := range found {
			data, exists := t.Children[task.HeldName]
			isPaused := string(data) == records.BulkPaused
			steps[i].wasHeld, r.wasPaused = exists && task.ParseHeld(data) && !isPaused, r.wasPaused || isPaused
		}
		return err
	})
}

func (r *workflowRepair) readOutcome(ctx context.Context, s *repairStep) error {
	id := s.old.ID
	if s.old.State == string(task.StatusDone) {
		s.outcome = retries.Outcome{Status: task.StatusDone, Decider: id}
		s.node.SetOutcome(s.outcome)
		return nil
	}
	family, err := r.c.families.Family(ctx, id, lookup.Everything)
	if err != nil {
		return fmt.Errorf("submit: %s: %w", id, err)
	}
	if s.outcome = family.Outcome(); s.outcome.Status == "" {
		return conflictError(fmt.Sprintf("%s has not ended", s.outcome.Decider))
	}
	s.node.SetOutcome(s.outcome)
	if retries.Earlier(id, s.old.Spec) != "" {
		_, ranges, err := r.c.fullRun(ctx, id)
		s.node.Elements = retries.Count(ranges)
		return err
	}
	return nil
}

// reusedAs returns the task that stands for the step if the step does not run again.
func (s *repairStep) reusedAs() task.ID {
	if s.outcome.Succeeded() {
		return s.outcome.Decider
	}
	return s.old.ID
}

// nodes sorts r.steps topologically, and returns the input of the planner.
func (r *workflowRepair) nodes() (nodes []retries.Node) {
	var sorted []*repairStep
	position := make(map[*repairStep]int)
	var visit func(*repairStep)
	visit = func(s *repairStep) {
		if _, seen := position[s]; seen {
			return
		}
		position[s] = 0
		n := s.node
		n.Conditional, n.Finally = s.definition().If != "", s.definition().Finally
		n.OutlivesSetup, n.Restores = s.definition().Version >= 2, s.old.Spec.Restores
		for _, e := range s.after {
			visit(e.step)
			if s.isSetup(e) {
				nodes[position[e.step]].Teardown = s.node.Name
			}
			n.Conditional = n.Conditional || e.If == task.IfFailed
			sawFailure := !needsSuccess(e.After) || e.step.old.Spec.AllowFailure
			wasRepaired := e.step.repeatedAs.ID == "" && e.Task != "" && task.CompareIDs(e.Task, e.step.reusedAs()) < 0
			outdated := sawFailure && wasRepaired && !e.step.old.Spec.Restores || e.hasNewData
			n.After = append(n.After, retries.Edge{
				Node: position[e.step], ElementWise: e.Each == task.EachElement, Outdated: outdated, AcceptsSkip: e.If == task.IfAny,
				TornDown: s.isSetup(e) && s.outcome.Succeeded(),
			})
		}
		position[s], sorted, nodes = len(sorted), append(sorted, s), append(nodes, n)
	}
	for _, s := range r.steps {
		visit(s)
	}
	r.steps = sorted
	return nodes
}

// newStep returns the step of the new run that replaces s.
func (r *workflowRepair) newStep(ctx context.Context, s *repairStep) (step task.Step, err error) {
	if s.file != nil {
		step = s.corrected()
	} else {
		if step.Spec, err = s.old.Repeat(); err != nil {
			return step, err
		}
		step.Spec = retries.KeepGates(step.Spec, s.old.Spec, s.old.Submitted, time.Now())
		if s.old.Spec.Unique && s.old.Spec.KeyFor == 0 {
			step.Spec.Key, step.Spec.Unique = s.old.Spec.Key, true
		}
		if err := r.replaceInputs(s, &step.Spec); err != nil {
			return step, err
		}
	}
	step.Name, step.Spec.RetryPartial, step.Spec.Held = s.node.Name, false, step.Spec.Held || s.wasHeld
	if s.node.Forced != "" || s.node.State == retries.NodeUnsuccessful && s.node.Status != task.StatusSkipped {
		step.Spec = r.Changes.Apply(step.Spec)
	}
	if err := r.linkDependencies(ctx, s, &step); err != nil {
		return step, err
	}
	switch hasArray := step.Spec.Array != nil; {
	case s.file != nil && hasArray && s.action == retries.ActionComplete:
		step.Chosen = workflow.Chosen(s.outcome.Unsuccessful())
	case s.file == nil && hasArray, s.action == retries.ActionComplete:
		err = r.copyElements(ctx, s, &step)
	}
	return step, err
}

// journalOf returns the journal of a step's latest run, so that the resumed step can continue it.
func (r *workflowRepair) journalOf(ctx context.Context, s *repairStep, d retries.Decision) (task.ID, error) {
	if r.FromStart || slices.Contains(r.From, s.node.Name) {
		return "", nil
	}
	latest := s.old
	if id := s.outcome.Decider; id != "" && id != latest.ID {
		found, err := r.c.client.SpecsByID(ctx, id)
		if err != nil {
			return "", err
		}
		latest = found[id]
	}
	return d.Journal(latest.ID, &latest.Spec), nil
}

// linkDependencies makes a new step depend on the tasks that stand for its dependencies in the new run.
func (r *workflowRepair) linkDependencies(ctx context.Context, s *repairStep, step *task.Step) (err error) {
	if step.After, step.Spec.After = nil, nil; len(s.external) > 0 {
		if step.Spec.After, err = r.renew(ctx, cmp.Or(s.old.ID, r.old.ID), s.external); err != nil {
			return err
		}
	}
	for _, e := range s.after {
		input, a := e.step, e.After
		if input.action == retries.ActionRun || input.action == retries.ActionComplete && a.Each != task.EachElement {
			step.After = append(step.After, task.StepAfter{Step: input.index, If: a.If, Each: a.Each})
			if a.Each == task.EachItem {
				step.Spec = workflow.WithArray(step.Spec, nil)
			}
			continue
		}
		if a.Task = input.reusedAs(); input.old.Spec.Array != nil && input.repeatedAs.ID == "" && needsSuccess(a) && !input.old.Spec.AllowFailure {
			a.Task = input.old.ID // an array counts its retries, but a retry may lack elements
			if retries.Earlier(a.Task, input.old.Spec) != "" && (a.Each == task.EachElement || input.old.Spec.RetryOf == "") {
				full, _, err := r.c.fullRun(ctx, a.Task)
				if err != nil {
					return err
				}
				a.Task = full.ID()
			}
		}
		if a.Each == task.EachItem && a.Task != e.Task && s.action == retries.ActionRun { // a manual retry has new items
			step.Spec = workflow.WithArray(step.Spec, nil)
		}
		step.Spec.After = append(step.Spec.After, a)
	}
	for _, setup := range s.indirectSetups() {
		if !slices.ContainsFunc(step.After, func(a task.StepAfter) bool { return a.Step == setup.index }) {
			step.After = append(step.After, task.StepAfter{Step: setup.index, OrderOnly: true})
		}
	}
	return nil
}

// indirectSetups returns the undone setups that run again, and on which a step of version 2 depends through reused
// steps. A reused step has finished, so it cannot make the step wait for them.
func (s *repairStep) indirectSetups() (setups []*repairStep) {
	if d := s.definition(); d.Version < 2 || d.Finally {
		return nil
	}
	seen := make(map[*repairStep]bool)
	for queue := []*repairStep{s}; len(queue) > 0; queue = queue[1:] {
		for _, e := range queue[0].after {
			switch input := e.step; {
			case seen[input]:
			case input.action == retries.ActionReuse:
				queue = append(queue, input)
			case input.restores:
				setups = append(setups, input)
			}
			seen[e.step] = true
		}
	}
	return setups
}

// renew updates the dependencies of a task on tasks outside the workflow.
func (r *workflowRepair) renew(ctx context.Context, of task.ID, after []task.After) ([]task.After, error) {
	var elementWise []task.After
	if i := slices.IndexFunc(after, func(a task.After) bool { return a.Each == task.EachElement }); i >= 0 {
		elementWise, after = after[i:i+1], slices.Concat(after[:i], after[i+1:])
	}
	renewed, unmet, err := r.call.renew(ctx, after, r.Renewed)
	if err != nil || unmet == "" {
		return slices.Concat(renewed, elementWise), err
	}
	if slices.ContainsFunc(after, func(a task.After) bool { return a.If == task.IfFailed }) && of != r.old.ID {
		return slices.Concat(after, elementWise), nil // the step handles a failure that has not happened, so it may be skipped
	}
	return nil, fmt.Errorf("%s %w: %s; retry the dependency first", of, errUnmetDependency, unmet)
}

// copyElements stores the elements that must run again in a step that is an array.
func (r *workflowRepair) copyElements(ctx context.Context, s *repairStep, step *task.Step) error {
	a, ranges, err := r.c.fullRun(ctx, s.old.ID)
	if err != nil {
		return err
	}
	if s.action == retries.ActionComplete {
		ranges = s.outcome.Unsuccessful()
	}
	shape, e, err := a.Again(ctx, ranges)
	if err != nil {
		return err
	}
	if shape.Chosen = retries.Count(ranges) < shape.Count; shape.Chosen { // otherwise readers ignore the earlier runs
		step.Chosen = workflow.Chosen(ranges)
	}
	if s.file != nil {
		shape.Together, shape.MaxFails = step.Spec.EachJobs, step.Spec.EachMaxFails
	}
	step.Spec.Array, step.Values = &shape, e.Values
	return r.checkValues(a, e.Values)
}

// fullRun returns the newest run of an array that has all elements, starting from the given run. If the search ends at a
// run that is not stored, the error wraps [ErrNotAgain], and the result is the largest run so far, or nil.
func (c *Repairer) fullRun(ctx context.Context, id task.ID) (full *Array, ranges []array.Range, _ error) {
	for id != "" {
		a, own, err := c.openArray(ctx, id)
		if errors.Is(err, ErrNoArray) && full != nil { // a fan-out that never got its items
			break
		}
		if errors.Is(err, taskstore.ErrNoTask) {
			err = fmt.Errorf("%s %w: %v", id, ErrNotAgain, ErrElementsGone) // Wrapping would change the API's stable code.
		}
		if err != nil {
			return full, ranges, err
		}
		if full == nil || retries.Count(own) > retries.Count(ranges) {
			full, ranges = a, own
		}
		if retries.Count(own) == a.Spec.Array.Count {
			break
		}
		id = retries.Earlier(id, a.Spec)
	}
	return full, ranges, nil
}
