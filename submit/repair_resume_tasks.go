package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// A lineage is a task outside any workflow, with its retries. It is selected, or downstream of a selected task.
type lineage struct {
	member     retries.Link
	owner      string
	selected   bool
	wasSkipped bool
	after      map[task.ID][]task.After // the dependencies of each run
	origin     *lineage                 // a selected lineage upstream of this lineage, or the lineage itself
	answered   bool                     // the caller gets a report about this lineage or its dependents

	runs     lookup.Family
	node     int // the position in the plan, plus 1; 0 if the lineage has an unfinished run
	decision retries.Decision

	// These fields apply to a selected run of a schedule; see [Repairer.compareTask].
	schedule        string
	changedSchedule string
	replacement     *task.Spec
}

// resumeTasks resumes tasks that are not steps. It returns the first runs of the families that run again.
func (c *repairCall) resumeTasks(ctx context.Context, selected []work, how retries.PlanRequest, report func(Rerun, error)) (map[task.ID]bool, error) {
	covered := make(map[task.ID]bool)
	if len(selected) == 0 {
		return covered, nil
	}
	byRun, err := c.findDependents(ctx, selected)
	if err != nil {
		return nil, err
	}
	all := slices.Compact(slices.SortedFunc(maps.Values(byRun), func(a, b *lineage) int {
		return task.CompareIDs(a.member.FamilyRoot(), b.member.FamilyRoot())
	}))
	var nodes []retries.Node
	for _, l := range all {
		n, err := c.readNode(ctx, l, byRun, how.DryRun)
		if err == nil && l.schedule != "" {
			err = c.compareTask(ctx, l, &n, how.Current)
		}
		switch {
		case err == nil:
			nodes = append(nodes, n)
			l.node = len(nodes)
		case !isRefusal(err) && !errors.Is(err, taskstore.ErrNoTask):
			return nil, err
		case l.selected || !isRefusal(err):
			l.origin.answered = true
			report(Rerun{Of: l.member.ID}, err)
		}
	}
	var ids []task.ID
	plan, planned := retries.Plan(nodes), make(map[task.ID]*lineage)
	for _, l := range all {
		if l.node > 0 && plan[l.node-1].Runs() && (l.origin.node > 0 || l.selected) {
			l.decision, l.origin.answered, covered[l.member.FamilyRoot()] = plan[l.node-1], true, true
			ids, planned[l.decision.Task] = append(ids, l.decision.Task), l
			c.lastPlanned[l.member.FamilyRoot()] = l.runs[len(l.runs)-1].ID
		}
	}
	for _, l := range all {
		if l.selected && !l.answered {
			report(Rerun{Of: l.member.ID}, fmt.Errorf("%s %w", l.member.ID, ErrSucceeded))
		}
	}
	return covered, c.submitPlanned(ctx, ids, planned, how, report)
}

// findDependents returns the lineages of the selected tasks and of everything downstream, by the ID of each run.
func (c *Repairer) findDependents(ctx context.Context, selected []work) (map[task.ID]*lineage, error) {
	byRun, first := make(map[task.ID]*lineage), selected[0].FamilyRoot()
	for _, w := range selected {
		root := w.FamilyRoot()
		l := cmp.Or(byRun[root], &lineage{member: w.Link, owner: w.owner, schedule: w.schedule, selected: true, after: make(map[task.ID][]task.After)})
		if l.origin, byRun[root], byRun[w.ID] = l, l, l; task.CompareIDs(root, first) < 0 {
			first = root
		}
	}
	type candidate struct {
		retries.Link
		owner   string
		after   []task.After
		skipped bool
	}
	var later []candidate
	for t, err := range c.all(ctx, "", "") {
		if err != nil {
			return nil, err
		}
		if task.CompareIDs(t.ID, first) < 0 {
			break
		}
		if link := retries.LinkOf(t.ID, t.Spec); t.Spec.StepOf == "" && (link.IsRetry() || len(t.Spec.After) > 0) {
			later = append(later, candidate{link, t.Spec.Owner, inputsOf(t.Spec), wasSkipped(t)})
		}
	}
	for _, c := range slices.Backward(later) {
		l := byRun[c.FamilyRoot()]
		for _, a := range c.after {
			// Another user's finished work never runs again.
			if input := byRun[a.Task]; l == nil && input != nil && (input.owner == c.owner || c.skipped && !caller.From(ctx).Verified) {
				l = &lineage{member: c.Link, owner: c.owner, origin: input.origin, after: make(map[task.ID][]task.After)}
			}
		}
		if l != nil {
			byRun[c.ID], byRun[c.FamilyRoot()], l.after[c.ID] = l, l, c.after
			l.wasSkipped = l.wasSkipped || c.skipped && slices.ContainsFunc(c.after, needsSuccess)
		}
	}
	return byRun, nil
}

// inputsOf returns a task's dependencies, except those that only prevent concurrent runs.
func inputsOf(spec task.Spec) []task.After {
	if !spec.Singleton && spec.Schedule == "" && spec.Debounce == nil {
		return spec.After
	}
	return slices.DeleteFunc(slices.Clone(spec.After), func(a task.After) bool { return a.If == task.IfAny })
}

// wasSkipped reports whether a task or some of its elements may have been skipped.
func wasSkipped(t Task) bool {
	return t.State == string(task.StatusSkipped) || t.State == string(task.StatusFailed) && t.Spec.Source(task.EachElement) != ""
}

// readNode returns the planner's input for a lineage. The lineages upstream of it must have been read.
func (c *Repairer) readNode(ctx context.Context, l *lineage, byRun map[task.ID]*lineage, isDryRun bool) (n retries.Node, err error) {
	if l.runs, err = c.settledWhole(ctx, l.member, isDryRun); err != nil {
		return n, fmt.Errorf("submit: %s: %w", l.member.ID, err)
	}
	current := currentRuns(l.runs, l.after)
	o := current.Outcome()
	if o.Status == "" {
		return n, NotEndedError(o.Decider)
	}
	if n.Task = o.Decider; o.IsArray && o.Elements != nil {
		n.Task = o.Task // Only the first run has the values of all elements.
	}
	isUnneeded := o.Status == task.StatusSkipped && !l.wasSkipped
	if !l.selected && (isUnneeded || !l.wasSkipped && len(current) == len(l.runs)) {
		n.State = retries.NodeAccepted // No selected task has caused its state.
	}
	n.Name = n.Task.Short()
	n.SetOutcome(o)
	if n.State == retries.NodeAccepted && o.Status == task.StatusCancelled {
		return n, nil
	}
	for _, a := range l.after[n.Task] {
		if input := byRun[a.Task]; input != nil && input.node > 0 {
			n.After = append(n.After, retries.Edge{Node: input.node - 1, ElementWise: a.Each == task.EachElement})
		}
	}
	return n, nil
}

// submitPlanned retries the given runs in order.
func (c *repairCall) submitPlanned(ctx context.Context, ids []task.ID, planned map[task.ID]*lineage, how retries.PlanRequest, report func(Rerun, error)) error {
	r := retrier{repairCall: c, matched: true, changes: how.Changes, planned: planned, retries: make(map[task.ID]task.ID), partial: make(map[task.ID]task.ID)}
	r.steps = newStepResolver(c.Repairer)
	submitted := false
	r.report = func(of task.ID, as *Handle, err error) error {
		l := planned[of]
		if submitted && !l.selected && errors.Is(err, ErrWouldSkip) { // A dependent may also need another task that has failed.
			return nil
		}
		if as != nil {
			submitted = true
			for _, run := range l.runs {
				if r.partial[run.ID] = as.ID(); r.retries[of] == as.ID() {
					r.retries[run.ID] = as.ID()
				}
			}
		}
		report(Rerun{Of: of, As: as, Plan: []retries.Decision{l.decision}, ChangedSchedule: l.changedSchedule}, err)
		return nil
	}
	apply := r.retryMany
	if how.DryRun {
		apply = r.previewMany
	}
	for batch := range slices.Chunk(ids, retryBatch) {
		if err := apply(ctx, batch); err != nil {
			return err
		}
	}
	return nil
}

// previewMany is the dry run of [retrier.retryMany].
func (r *retrier) previewMany(ctx context.Context, ids []task.ID) error {
	tasks, err := r.client.Specs(ctx, ids)
	for i := 0; i < len(tasks) && err == nil; i++ {
		spec, refusal := RetrySpec(tasks[i])
		r.change(tasks[i], spec)
		err = r.report(tasks[i].ID, nil, refusal)
	}
	return err
}

// change applies the gates of t and the retrier's changes to the retry of t, and records the gates in the plan.
func (r *retrier) change(t Task, spec task.Spec) task.Spec {
	l, skipped := r.planned[t.ID], t.State == string(task.StatusSkipped)
	isReplaced := l != nil && l.replacement != nil
	if isReplaced {
		spec = *l.replacement
	}
	if skipped || l != nil && (!l.selected || t.State == string(task.StatusCancelled)) {
		spec = retries.KeepGates(spec, t.Spec, t.Submitted, time.Now())
	}
	if l != nil {
		if spec.Journal = l.decision.Journal(t.ID, &t.Spec); isReplaced && !isSameCall(spec, t.Spec) {
			spec.Journal = ""
		}
		if l.decision.Held, l.decision.At = spec.Held, spec.At; skipped || l.decision.Repeats {
			return spec
		}
	}
	return r.changes.Apply(spec)
}

// repeats reports whether the plan runs a task again although all or part of it has succeeded.
func (r *retrier) repeats(id task.ID) bool {
	return r.planned[id] != nil && r.planned[id].decision.Repeats
}
