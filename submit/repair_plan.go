package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// A lineage is a task, an array or a workflow, with its retries. It is selected, or downstream of a selected lineage.
type lineage struct {
	member     *work
	selectedBy []task.ID                // the IDs in the request that stand for the lineage
	origin     *lineage                 // a selected lineage upstream of this lineage, or the lineage itself
	after      map[task.ID][]task.After // the dependencies of each run
	wasSkipped bool
	answered   bool // the caller gets a report about this lineage or its dependents
	isReported bool // the caller has received the new task of this lineage, or the refusal

	startsOver bool     // nothing is reused
	isRepaired bool     // the dependents run again too; false if successful work is repeated
	from       []string // the selected steps of a workflow that run again in any case

	inputs     []*lineage // the lineages on which a run depends
	lastRetry  task.ID    // the newest retry that was submitted completely, if any
	retriedAs  task.ID    // the new run, if another repair has submitted it
	hasNewTask bool       // this repair has submitted the lineage, or a dependent of which it is the origin

	runs     lookup.Family
	node     int // the position in the plan, plus 1; 0 if the lineage is refused
	decision retries.Decision

	refusal     error      // the refusal of the new task, if the plan needs that task; see [choices]
	replacement *task.Spec // the present definition of a selected run of a schedule; see [repairCall.compareTask]

	hasPresentFiles bool // the new task receives a new upload
	hasNewInputs    bool // that upload outdates the successful elements
}

func newLineage(member *work) *lineage {
	return &lineage{member: member, after: map[task.ID][]task.After{member.ID: member.inputs}}
}

func (l *lineage) isSelected() bool { return len(l.selectedBy) > 0 }

// repair plans the selected lineages and their dependents, and submits the plan.
func (c *repairCall) repair(ctx context.Context, selected []*lineage, how retries.PlanRequest, report func(Rerun, error)) error {
	refuse := func(l *lineage, err error) error {
		if !isRefusal(err) && !errors.Is(err, taskstore.ErrNoTask) {
			return err
		}
		if l.isSelected() || !isRefusal(err) {
			l.origin.answered = true
			report(Rerun{Of: l.member.ID, Selected: l.selectedBy}, err)
		}
		return nil
	}
	byRun, err := c.readSelected(ctx, selected, how, refuse)
	if err == nil {
		err = c.addDependents(ctx, byRun)
	}
	if err != nil {
		return err
	}
	all := slices.Compact(slices.SortedFunc(maps.Values(byRun), byFirstRun))
	var nodes []retries.Node
	for _, l := range all {
		n, err := c.readNode(ctx, l, byRun, how)
		if err == nil {
			nodes = append(nodes, n)
			l.node = len(nodes)
		} else if err := refuse(l, err); err != nil {
			return err
		}
	}
	if err := c.checkCompared(); err != nil {
		return err
	}
	if how.Current && !c.isBulk && len(selected) == 1 && selected[0].node > 0 {
		if err := c.checkHasPresent(ctx, selected[0].member); err != nil {
			return refuse(selected[0], err)
		}
	}
	var planned []*lineage
	plan := retries.Plan(nodes)
	for _, l := range all {
		isOwnPlanner := l.isSelected() && l.member.isWorkflow // The plan of its steps decides whether anything runs.
		if l.retriedAs == "" && l.node > 0 && l.origin.node > 0 && (plan[l.node-1].Runs() || isOwnPlanner) {
			l.decision, l.origin.answered, planned = plan[l.node-1], true, append(planned, l)
			c.lastPlanned[l.member.FamilyRoot()] = l.newestRun()
		}
	}
	for _, l := range all {
		if l.isSelected() && !l.answered && l.retriedAs == "" {
			report(Rerun{Of: l.member.ID, Selected: l.selectedBy}, fmt.Errorf("%s %w", l.member.ID, ErrSucceeded))
		}
	}
	if err := c.submitPlanned(ctx, planned, how, report); err != nil {
		return err
	}
	c.reportRetried(ctx, all, how, report)
	return nil
}

// byFirstRun orders lineages such that dependencies come first, because a task can depend only on older families.
func byFirstRun(a, b *lineage) int {
	return task.CompareIDs(a.member.FamilyRoot(), b.member.FamilyRoot())
}

// readSelected reads the runs of the selected lineages, and returns the lineages by the ID of each run. It passes the
// errors to the refuse function, and stops if that function returns an error.
func (c *Repairer) readSelected(ctx context.Context, selected []*lineage, how retries.PlanRequest, refuse func(*lineage, error) error) (map[task.ID]*lineage, error) {
	slices.SortFunc(selected, byFirstRun)
	retried, err := c.retriedAmong(ctx, selected)
	if err != nil {
		return nil, err
	}
	byRun := make(map[task.ID]*lineage)
	for _, l := range selected {
		w := l.member
		if w.IsRetry() || w.isArray || w.ended.IsZero() || retried[w.ID] {
			err = c.readRuns(ctx, l, how.DryRun)
		} else { // A repair of many plain failures needs no request per task.
			l.runs, err = lookup.Family{{Link: w.Link, Status: w.state}}, nil
		}
		if err != nil {
			if err := refuse(l, err); err != nil {
				return nil, err
			}
			continue
		}
		hasSucceeded := w.state == task.StatusDone && l.currentRuns().Outcome().Succeeded()
		if !w.isWorkflow {
			l.startsOver = how.StartsOver(hasSucceeded)
		}
		l.isRepaired = !hasSucceeded || !l.startsOver && !w.isWorkflow
		byRun[w.FamilyRoot()] = l
		for _, run := range l.runs {
			byRun[run.ID] = l
		}
	}
	return byRun, nil
}

// retriedAmong returns the set of tasks that have a retry, for the members of the given lineages, which are sorted.
func (c *Repairer) retriedAmong(ctx context.Context, sorted []*lineage) (map[task.ID]bool, error) {
	if len(sorted) == 0 {
		return nil, nil
	}
	ids := make([]task.ID, len(sorted))
	for i, l := range sorted {
		ids[i] = l.member.ID
	}
	first, _ := sorted[0].member.FamilyRoot().Seq()
	return fetch(ctx, c.client, "look for retries", func(s *coordinator.Session) (map[task.ID]bool, error) {
		unindexed, err := c.families.Finder.Unindexed(ctx, s, first, lookup.Everything)
		if err != nil {
			return nil, err
		}
		indexed, err := lookup.Indexed(ctx, s, ids...)
		retried := make(map[task.ID]bool)
		for _, link := range slices.Concat(unindexed, indexed) {
			retried[link.Of], retried[link.Root] = true, true
		}
		return retried, err
	})
}

// readRuns reads the family of a lineage, and the dependencies of each run.
func (c *Repairer) readRuns(ctx context.Context, l *lineage, isDryRun bool) (err error) {
	if l.runs, err = c.settledWhole(ctx, l.member.Link, isDryRun); err != nil {
		return fmt.Errorf("submit: %s: %w", l.member.ID, err)
	}
	var unread []task.ID
	for _, run := range l.runs {
		if _, isRead := l.after[run.ID]; !isRead {
			unread = append(unread, run.ID)
		}
	}
	runs, err := c.client.Specs(ctx, unread)
	for _, t := range runs {
		l.after[t.ID] = inputsOf(t.Spec)
	}
	return err
}

// currentRuns returns the runs whose outcome is the present state of the lineage.
func (l *lineage) currentRuns() lookup.Family {
	current := currentRuns(l.runs, l.after)
	if !l.isSelected() {
		return current
	}
	if l.member.step != "" { // Earlier runs of the workflow may have had another definition.
		first := slices.MinFunc(l.selectedBy, task.CompareIDs)
		if i := slices.IndexFunc(current, func(run retries.Run) bool { return run.ID == first }); i > 0 && l.member.state != task.StatusDone {
			current = current[i:]
		}
	}
	current = retries.SinceStart(current, l.member.ID)
	if fresh := current.Outcome().Current; fresh != "" && l.member.step == "" { // The array has started over with new inputs.
		current = current[slices.IndexFunc(current, func(run retries.Run) bool { return run.ID == fresh }):]
	}
	return current
}

// readNode returns the planner's input for a lineage. The lineages upstream of it must have been read.
func (c *repairCall) readNode(ctx context.Context, l *lineage, byRun map[task.ID]*lineage, how retries.PlanRequest) (n retries.Node, err error) {
	if l.runs == nil {
		if err := c.readRuns(ctx, l, how.DryRun); err != nil {
			return n, err
		}
	}
	if err := c.findOtherRepair(ctx, l, byRun, how); err != nil || l.retriedAs != "" {
		l.isReported = true
		return retries.Node{State: retries.NodeAccepted}, err
	}
	current := l.currentRuns()
	o := current.Outcome()
	if err := c.checkEnded(ctx, l, o); err != nil {
		return n, err
	}
	if n.Task, err = c.runToRepeat(ctx, l, o); err != nil {
		return n, err
	}
	isUnneeded := o.Status == task.StatusSkipped && !l.wasSkipped
	if !l.isSelected() && (isUnneeded || !l.wasSkipped && len(current) == len(l.runs)) {
		n.State = retries.NodeAccepted // No selected task has caused its state.
	}
	n.Name = n.Task.Short()
	n.SetOutcome(o)
	if n.State == retries.NodeAccepted && o.Status == task.StatusCancelled {
		return n, nil
	}
	if l.startsOver {
		n.Forced = retries.Requested
	}
	for _, a := range l.after[n.Task] {
		if input := byRun[a.Task]; input != nil && input.node > 0 && (input.isRepaired || l.isSelected()) {
			n.After = append(n.After, retries.Edge{Node: input.node - 1, ElementWise: a.Each == task.EachElement})
		}
	}
	if l.isSelected() && l.member.schedule != "" && !l.member.isWorkflow && l.member.step == "" {
		if err := c.compareTask(ctx, l, &n); err != nil {
			return n, err
		}
	}
	err = c.compareUploads(ctx, l, &n, how)
	return n, err
}

// checkEnded refuses a lineage with the given outcome while it may still succeed, or is already being repeated.
func (c *Repairer) checkEnded(ctx context.Context, l *lineage, o retries.Outcome) error {
	unfinished := o.Decider
	if o.Status != "" {
		i := slices.IndexFunc(l.runs, func(run retries.Run) bool { return run.Status == "" })
		if i < 0 || !l.startsOver {
			return nil
		}
		unfinished = l.runs[i].ID
	}
	if l.member.isWorkflow {
		return c.unfinishedRunError(ctx, unfinished)
	}
	return NotEndedError(unfinished)
}

// runToRepeat returns the run from which the new task of a lineage is derived.
func (c *Repairer) runToRepeat(ctx context.Context, l *lineage, o retries.Outcome) (task.ID, error) {
	switch {
	case l.member.isWorkflow && l.isSelected():
		return l.member.ID, nil
	case o.IsArray && l.startsOver:
		full, _, err := c.fullRun(ctx, cmp.Or(o.Current, o.Task))
		if errors.Is(err, ErrNoArray) { // a fan-out that never got its items
			return o.Decider, nil
		}
		if err != nil {
			return "", err
		}
		return full.ID(), nil
	case o.IsArray && o.Elements != nil:
		return o.Task, nil // Only the first run has the values of all elements.
	}
	return o.Decider, nil
}
