package submit

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// This file decides what a filter does with a failed child: it repairs the child alone or through its parent, or leaves
// the failure to the parent.

// A childRole is the part of a failed child in a repair.
type childRole int

const (
	repairedAlone childRole = iota
	repairedByParent
	leftToParent
)

// A parentRun is a task that has submitted a selected task, or an ancestor of such a task.
type parentRun struct {
	*work
	last       task.Attempt // the last finished attempt
	retries    int
	shape      *task.Array
	hasJournal bool

	// These fields are read on demand.
	runs    lookup.Family
	entries *childJournal
}

// A parentResolver reads each parent once.
type parentResolver struct {
	*repairCall
	parents map[task.ID]*parentRun // nil for a parent that is not stored
}

// redirectToParents replaces each listed child with the ancestor through which it is repaired, or gives it a refusal.
func (c *repairCall) redirectToParents(ctx context.Context, found map[task.ID]*work, how retries.PlanRequest) error {
	if !how.Matched || c.children.depth > 0 || len(how.From) > 0 || how.File != nil {
		return nil
	}
	x := parentResolver{c, make(map[task.ID]*parentRun)}
	if err := x.readAncestors(ctx, slices.Collect(maps.Values(found))); err != nil {
		return err
	}
	for id, w := range found {
		switch top, err := x.topmost(ctx, w); {
		case err == nil:
			found[id] = top
		case isRefusal(err), isNeedless(err):
			w.refusal = err
		default:
			return err
		}
	}
	return nil
}

// parentID returns the task or the array that has submitted w or its workflow, or "". For an element, it also returns
// the element's number.
func (w *work) parentID() (id task.ID, number string) {
	if w.workflow != nil {
		return w.workflow.parentID()
	}
	whole, number, _ := strings.Cut(string(w.parent), ".")
	if _, isValid := task.ID(whole).Seq(); !isValid {
		return "", ""
	}
	return task.ID(whole), number
}

// readAncestors reads one generation at a time, in batches.
func (x parentResolver) readAncestors(ctx context.Context, generation []*work) error {
	for len(generation) > 0 {
		var ids []task.ID
		for _, w := range generation {
			id, _ := w.parentID()
			if _, isRead := x.parents[id]; id != "" && !isRead && w.state != task.StatusDone {
				ids, x.parents[id] = append(ids, id), nil
			}
		}
		generation = nil
		for batch := range slices.Chunk(ids, retryBatch) {
			read, err := x.readParents(ctx, batch)
			if err != nil {
				return err
			}
			generation = append(generation, read...)
		}
	}
	return nil
}

func (x parentResolver) readParents(ctx context.Context, ids []task.ID) ([]*work, error) {
	found, err := x.readWork(ctx, ids)
	if err != nil {
		return nil, err
	}
	snapshots, err := fetch(ctx, x.client, "read the parents", func(s *coordinator.Session) ([]taskstore.Snapshot, error) {
		return taskstore.LoadEach(ctx, s, ids, taskstore.Parts{Attempts: 1})
	})
	if err != nil {
		return nil, err
	}
	var journals []task.ID
	for _, w := range found {
		journals = append(journals, w.journal)
	}
	hasJournal, err := x.withJournals(ctx, journals)
	for _, t := range snapshots {
		if w := found[t.ID]; w != nil {
			x.parents[t.ID] = &parentRun{work: w, last: t.Last().Attempt, retries: t.Spec.Retries, shape: t.Spec.Array, hasJournal: hasJournal[w.journal]}
		}
	}
	return slices.Collect(maps.Values(found)), err
}

// topmost returns w, or the highest ancestor that has failed with it.
func (x parentResolver) topmost(ctx context.Context, w *work) (*work, error) {
	for range task.MaxDepth + 1 { // The limit ends a cycle in hand-written specs.
		id, number := w.parentID()
		p := x.parents[id]
		if p == nil || !mayRepairWith(ctx, w.owner, p.owner) || w.ended.IsZero() || w.state == task.StatusDone {
			break
		}
		child := w
		if w.workflow != nil {
			child = w.workflow
		}
		role, run, err := x.roleOf(ctx, w, child, p, number)
		switch {
		case err != nil:
			return nil, err
		case role == leftToParent:
			return nil, needlessError(fmt.Sprintf("%s needs no repair, because its parent %s has handled the failure", child.ID, p.ID))
		case role == repairedAlone:
			x.children.needed[p.FamilyRoot()] = append(x.children.needed[p.FamilyRoot()], w.ID)
			return w, nil
		}
		x.children.listed[child.ID], w = true, run
	}
	return w, nil
}

// roleOf returns the role of the failed work w, and the run of the parent through which it may be repaired. The child is w or
// its workflow.
func (x parentResolver) roleOf(ctx context.Context, w, child *work, p *parentRun, number string) (_ childRole, run *work, err error) {
	if number != "" {
		status, err := x.elementStatus(ctx, p, number)
		return p.ordinaryRole(child, status), p.work, err
	}
	if !p.hasJournal {
		return p.ordinaryRole(child, p.state), p.work, nil
	}
	if run, err = x.waitingRun(ctx, p, child); err != nil {
		return 0, nil, err
	}
	if p.entries == nil {
		if p.entries, err = x.readChildJournal(ctx, p.journal, run.ID, nil); err != nil {
			return 0, nil, err
		}
	}
	effect := p.entries.effectOf(w)
	if step := p.entries.stepAt(child.submitted); effect == notRecorded && step != nil && !child.keepsKey {
		isOfEarlierTry := step.Took > 0 && child.ended.Before(step.At.Add(-time.Duration(step.Took)))
		switch {
		case step.Failed && step.Rerun:
			effect = endedParent
		case !step.Done || isOfEarlierTry:
			effect = wasHandled
		}
	} else if effect == notRecorded && run.state.IsFailure() {
		return p.ordinaryRole(child, run.state), run, nil
	}
	// The child of a failed gather must not run alone, because an ancestor may submit the whole function again.
	isGathered := effect == notRead && len(p.entries.awaited) > 0 && (child.state.IsFailure() || child.state == task.StatusSkipped)
	switch {
	case (effect == endedParent || isGathered) && run.state.IsFailure():
		return repairedByParent, run, nil
	case effect == wasHandled, effect == endedParent && run.state == task.StatusDone:
		return leftToParent, run, nil
	}
	return repairedAlone, run, nil
}

// ordinaryRole returns the role of a child that no journal has recorded, given the status of its parent. Each run and each
// attempt of such a parent replaces its failed children, except for a child with its own idempotency key.
func (p *parentRun) ordinaryRole(child *work, status task.Status) childRole {
	isReplaced := p.last.Generation > 0 && child.submitted.Before(p.last.Started) || child.ended.Before(p.last.Started)
	switch {
	case child.keepsKey:
		return repairedAlone
	case status.IsFailure():
		return repairedByParent
	case status == "" && (p.retries > 0 || p.shape == nil && child.submitted.Before(p.last.Ended)):
		return leftToParent
	case status == task.StatusDone && p.shape == nil && isReplaced:
		return leftToParent
	}
	return repairedAlone
}

// elementStatus returns the status of an element of p, or "" while it is unfinished.
func (x parentResolver) elementStatus(ctx context.Context, p *parentRun, number string) (_ task.Status, err error) {
	if p.runs == nil {
		if p.runs, err = x.families.Family(ctx, p.ID, lookup.Everything); err != nil {
			return "", err
		}
	}
	n, _ := strconv.Atoi(number)
	for _, span := range p.runs[0].Elements {
		if p.shape != nil && hasNumber(*p.shape, span.Range, n) {
			return span.Status, nil
		}
	}
	return p.state, nil
}

func hasNumber(shape task.Array, r array.Range, n int) bool {
	first, last := shape.Number(r.First), shape.Number(r.Last)
	return min(first, last) <= n && n <= max(first, last)
}

// waitingRun returns the run of a durable function that has last needed the given run of its child. If the child has been
// retried since it was listed, the later runs of the function belong to that repair.
func (x parentResolver) waitingRun(ctx context.Context, p *parentRun, child *work) (_ *work, err error) {
	if p.runs == nil {
		if p.runs, err = x.families.Family(ctx, p.ID, lookup.Everything); err != nil {
			return nil, err
		}
	}
	if len(p.runs) == 1 {
		return p.work, nil
	}
	newer, err := fetch(ctx, x.client, "look for retries", func(s *coordinator.Session) (map[task.ID]retries.Link, error) {
		return x.families.Finder.Newer(ctx, s, map[task.ID]task.ID{child.FamilyRoot(): child.ID})
	})
	if err != nil {
		return nil, err
	}
	id, retry := p.ID, newer[child.FamilyRoot()].ID
	for _, run := range p.runs {
		if run.Status != task.StatusSkipped && (retry == "" || task.CompareIDs(run.ID, retry) < 0) {
			id = run.ID
		}
	}
	found, err := x.readWork(ctx, []task.ID{id})
	if w := found[id]; w != nil && w.journal == p.journal {
		return w, err
	}
	return p.work, err // The later run has started over.
}

// keepsKey reports whether a parent that submits the task again gets the same task, because of the user's idempotency key.
func keepsKey(spec task.Spec) bool {
	return taskstore.NeedsKeyRecord(&spec) || spec.KeyFor > 0
}
