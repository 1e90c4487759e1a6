package submit

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// This file repairs the children of a task before the task itself, so that its new run waits for their new runs.

// A childRepairs holds the state of a call's nested repairs.
type childRepairs struct {
	request retries.PlanRequest
	depth   int

	repaired  map[task.ID]task.ID   // the new run of each family, or in a dry run the repeated run, by its first run
	requested map[task.ID][]task.ID // the IDs with which the request has selected a family, by its first run
	listed    map[task.ID]bool      // the runs of children for which a filter has selected their parents
	needed    map[task.ID][]task.ID // the selected children that must precede a parent, by the parent's first run

	// reports holds the results of nested repairs. They follow the reports of the parents, which callers expect first.
	reports []func(report func(Rerun, error))
}

func newChildRepairs() childRepairs {
	return childRepairs{
		repaired: make(map[task.ID]task.ID), requested: make(map[task.ID][]task.ID),
		listed: make(map[task.ID]bool), needed: make(map[task.ID][]task.ID),
	}
}

// A resumedParent is a task or a step that is about to get a new run.
type resumedParent struct {
	id, root task.ID
	journal  task.ID // empty if the new run continues no journal
	owner    string
	ended    time.Time
	from     []string // the handled failures that run again
}

// repairChildren repairs the children that the given parents need. It returns the refusals of the parents whose
// children cannot run again.
func (c *repairCall) repairChildren(ctx context.Context, parents []resumedParent, isDryRun bool) (map[task.ID]error, error) {
	var journals []task.ID
	for _, p := range parents {
		if p.journal != "" {
			journals = append(journals, p.journal)
		}
	}
	hasJournal, err := c.withJournals(ctx, journals)
	if err != nil || c.children.depth > task.MaxDepth {
		return nil, err
	}
	refusals := make(map[task.ID]error)
	parentOf, causedFailure := make(map[task.ID]task.ID), make(map[task.ID][]task.ID)
	var ids []task.ID
	for _, p := range parents {
		var causes, others []task.ID
		if hasJournal[p.journal] {
			if causes, others, err = c.reopenChildren(ctx, p, isDryRun); isRefusal(err) {
				refusals[p.id] = err
				continue
			} else if err != nil {
				return nil, err
			}
		}
		for _, id := range causes {
			causedFailure[id] = append(causedFailure[id], p.id)
		}
		for _, id := range slices.Concat(causes, others, c.children.needed[p.root]) {
			ids, parentOf[id] = append(ids, id), p.id
		}
	}
	if len(ids) == 0 {
		return refusals, nil
	}
	return refusals, c.repairNested(ctx, ids, isDryRun, func(r Rerun, err error) {
		for _, id := range r.Selected {
			if err != nil && !isNeedless(err) {
				for _, parent := range causedFailure[id] {
					refusals[parent] = fmt.Errorf("%s needs its child %s: %w", parent, id, err)
				}
			}
		}
		if isDryRun && len(r.Selected) > 0 {
			for i := range r.Plan {
				r.Plan[i].Reason += "; child of " + parentOf[r.Selected[0]].Short()
			}
		}
		c.children.addReport(r, err)
	})
}

// repairNested repairs children as if a filter had listed them, so that no child is retried twice.
func (c *repairCall) repairNested(ctx context.Context, ids []task.ID, isDryRun bool, report func(Rerun, error)) error {
	how := c.children.request
	how.Matched, how.DryRun = true, isDryRun
	how.Retry, how.From, how.File, how.Current, how.Renewed = false, nil, nil, false, nil
	c.children.depth++
	defer func() { c.children.depth-- }()
	selected, err := c.selectLineages(ctx, ids, how, report)
	if err != nil {
		return err
	}
	isRepaired := func(l *lineage) bool { return c.children.repaired[l.member.FamilyRoot()] != "" }
	return c.repair(ctx, slices.DeleteFunc(selected, isRepaired), how, report)
}

// addReport keeps the new task of a child. The request itself reports the refusals of the children that it has selected.
func (c *childRepairs) addReport(r Rerun, err error) {
	r.Selected = nil
	if err == nil {
		r.Selected = c.requested[r.root]
	}
	if err == nil || r.As != nil || r.RetriedAs != "" && c.request.Matched || c.request.HasSubmitted(r.RetriedAs) {
		c.reports = append(c.reports, func(report func(Rerun, error)) { report(r, err) })
	}
}

// flushReports passes on the reports of nested repairs, unless the caller is itself nested.
func (c *childRepairs) flushReports(report func(Rerun, error)) {
	if c.depth > 0 {
		return
	}
	for _, send := range c.reports {
		send(report)
	}
	c.reports = nil
}

// reopenChildren makes the next run of a function read the outcomes of its [repairCall.failedChildren] again, and
// returns those children.
func (c *repairCall) reopenChildren(ctx context.Context, p resumedParent, isDryRun bool) (causes, unread []task.ID, _ error) {
	j, err := c.readChildJournal(ctx, p.journal, p.id, p.from)
	if err == nil && len(j.reopened) > len(p.from) && !isDryRun { // The request has marked p.from.
		err = c.withSnapshot(ctx, p.id, func(s *coordinator.Session, t *taskstore.Snapshot) error {
			return durable.SetReruns(ctx, s, t.ID, &t.Spec, j.reopened)
		})
	}
	if err != nil || len(j.awaited) == 0 {
		return nil, nil, err
	}
	return c.failedChildren(ctx, p, j)
}

// failedChildren returns the runs to repair for the children whose failures have ended a function. It also returns the
// failed children that the function has yet to read, such as the others of a gather.
func (c *repairCall) failedChildren(ctx context.Context, p resumedParent, j *childJournal) (causes, unread []task.ID, _ error) {
	var ids []task.ID
	awaited := make(map[task.ID]awaitedFailure)
	for _, f := range j.awaited {
		ids, awaited[f.id] = append(ids, f.id), f
	}
	for _, id := range j.children {
		if j.effects[id] == notRead {
			ids = append(ids, id)
		}
	}
	for batch := range slices.Chunk(ids, retryBatch) {
		tasks, err := c.client.Specs(ctx, batch)
		if err != nil {
			return nil, nil, err
		}
		tasks = slices.DeleteFunc(tasks, func(t Task) bool {
			f, isCause := awaited[t.ID]
			isChild := !isCause || slices.Contains(j.children, t.ID) || t.Spec.Parent != "" || t.Spec.Ancestors != ""
			isUnwanted := !isCause && t.State == string(task.StatusCancelled)
			return !isUnsuccessful(t) || !mayRepairWith(ctx, t.Spec.Owner, p.owner) || !isChild || isUnwanted || isCause && j.isSubmittedAgain(f, t)
		})
		newest, err := c.Newest(ctx, tasks)
		if err != nil {
			return nil, nil, err
		}
		for i, t := range tasks {
			if _, isCause := awaited[t.ID]; isCause {
				causes = append(causes, c.children.runToRepair(p, t, newest[i]))
			} else {
				unread = append(unread, c.children.runToRepair(p, t, newest[i]))
			}
		}
	}
	return causes, unread, nil
}

// mayRepairWith reports whether the repair of one owner's task may include a relative with another owner. The API has checked a
// verified caller's permission only for the first owner. Without tokens, a child has the owner of its worker's process.
func mayRepairWith(ctx context.Context, owner, other string) bool {
	return owner == other || !caller.From(ctx).Verified
}

// runToRepair returns the newest run of a child if that run is to be repaired, and otherwise the first run, which a nested
// repair skips. A filter does not repair a failure that is newer than the parent's failure, unless it has listed it.
func (c *childRepairs) runToRepair(p resumedParent, first, newest Task) task.ID {
	isUnlisted := c.request.Matched && newest.Submitted.After(p.ended) && !c.listed[cmp.Or(newest.Spec.StepOf, newest.ID)]
	if !isUnsuccessful(newest) || isUnlisted {
		return first.ID
	}
	return newest.ID
}

// repairChildrenOf repairs the children of the planned tasks, and returns the refusals of those tasks.
func (r *retrier) repairChildrenOf(ctx context.Context, ids []task.ID, tasks map[task.ID]Task) (map[task.ID]error, error) {
	var parents []resumedParent
	for _, id := range ids {
		t, l := tasks[id], r.planned[id]
		spec, err := RetrySpec(t)
		if t.ID == "" || err != nil || t.Spec.Workflow != nil || r.children.repaired[l.member.FamilyRoot()] != "" {
			continue
		}
		if r.checkChoices(ctx, t) != nil { // The parent reports its refusal later.
			continue
		}
		p := resumedParent{id: id, root: l.member.FamilyRoot(), journal: r.change(t, spec).Journal, owner: t.Spec.Owner, ended: t.Ended}
		if l.isSelected() {
			p.from = r.how.From
		}
		parents = append(parents, p)
	}
	return r.repairChildren(ctx, parents, r.how.DryRun)
}

// repairChildren repairs the children of the steps in the spec of a workflow's new run.
func (r *workflowRepair) repairChildren(ctx context.Context, run task.Spec) error {
	var parents []resumedParent
	for _, step := range run.Workflow.Plan {
		if spec := step.Spec; spec.RetryRoot != "" {
			id := cmp.Or(spec.RetryOf, spec.RetryRoot)
			parents = append(parents, resumedParent{id: id, root: spec.RetryRoot, journal: spec.Journal, owner: r.old.Spec.Owner, ended: r.old.Ended})
		}
	}
	refusals, err := r.call.repairChildren(ctx, parents, r.DryRun)
	for _, p := range parents {
		err = cmp.Or(err, refusals[p.id])
	}
	return err
}
