package submit

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// This file handles work that another repair has already given a new run, before the plan or during its submit. That
// repair may have been interrupted, so this repair still submits the dependents that have no new run.

// A needlessError explains why a filter or a listing leaves a task alone.
type needlessError string

func (e needlessError) Error() string { return string(e) }
func (e needlessError) Unwrap() error { return ErrSucceeded }

func isNeedless(err error) bool { return errors.Is(err, ErrSucceeded) }

// newestRun returns the newest run that the plan has considered.
func (l *lineage) newestRun() task.ID { return l.runs[len(l.runs)-1].ID }

// findOtherRepair sets l.retriedAs if the plan must leave l to an existing retry. The lineages upstream of it must have
// been read.
func (c *Repairer) findOtherRepair(ctx context.Context, l *lineage, byRun map[task.ID]*lineage, how retries.PlanRequest) (err error) {
	for _, after := range l.after {
		for _, a := range after {
			if input := byRun[a.Task]; input != nil && input != l {
				l.inputs = append(l.inputs, input)
			}
		}
	}
	runs, err := c.withoutAbandoned(ctx, l)
	if err != nil || len(runs) == 0 {
		return err
	}
	newest := runs[len(runs)-1]
	if newest.IsRetry() {
		l.lastRetry = newest.ID
	}
	onlyContinues := !l.startsOver && len(how.From) == 0 && len(l.from) == 0 && how.File == nil && !how.Current
	isBeingRepaired := onlyContinues && l.isRepaired && newest.Status == ""
	if l.isSelected() && (how.Matched || isBeingRepaired) && l.isReplacedIn(runs) || l.followsOtherRepair() || how.HasSubmitted(l.lastRetry) {
		l.retriedAs = newest.ID
	}
	return nil
}

// withoutAbandoned returns the runs of a lineage, except for the retries that have ended partly submitted.
func (c *Repairer) withoutAbandoned(ctx context.Context, l *lineage) (runs lookup.Family, _ error) {
	for _, run := range l.runs {
		isAbandoned := run.Unstored && run.Status != ""
		mayBeAbandoned := run.IsRetry() && run.Status != "" && run.Status != task.StatusDone
		if mayBeAbandoned && !isAbandoned && (l.member.isWorkflow || run.IsArray) {
			t, err := c.client.Handle(run.ID).load(ctx, taskstore.Parts{})
			if err != nil {
				return nil, err
			}
			isAbandoned = isPartlySubmitted(t)
		}
		if !isAbandoned || run.ID == l.member.ID {
			runs = append(runs, run)
		}
	}
	return runs, nil
}

// isReplacedIn reports whether each selected run of l has a later run. For an unsuccessful array, the later runs must
// include all unsuccessful elements.
func (l *lineage) isReplacedIn(runs lookup.Family) bool {
	for i, run := range runs {
		if run.ID != l.member.ID && !slices.Contains(l.selectedBy, run.ID) {
			continue
		}
		hasOtherElements := run.IsArray && run.Status != task.StatusDone && runs[i:].Outcome().ReplacedBy == ""
		if i == len(runs)-1 || run.Status == "" || hasOtherElements {
			return false
		}
	}
	return task.CompareIDs(runs[len(runs)-1].ID, l.member.ID) > 0
}

// followsOtherRepair reports whether the repair that has retried a dependency of l has retried l too.
func (l *lineage) followsOtherRepair() bool {
	return l.lastRetry != "" && slices.ContainsFunc(l.inputs, func(input *lineage) bool {
		return input.retriedAs != "" && task.CompareIDs(l.lastRetry, input.retriedAs) > 0
	})
}

// reportRetried reports the lineages that were left to another repair. A named task is refused, unless this repair has
// completed the other repair.
func (c *Repairer) reportRetried(ctx context.Context, all []*lineage, how retries.PlanRequest, report func(Rerun, error)) {
	for _, l := range all {
		rerun := Rerun{Of: l.member.ID, Selected: l.selectedBy, RetriedAs: l.retriedAs}
		switch {
		case l.retriedAs == "":
		case how.Matched, how.HasSubmitted(l.retriedAs):
			report(rerun, needlessError(fmt.Sprintf("%s was already retried as %s", l.member.ID, l.retriedAs)))
		case !l.isSelected() || l.hasNewTask:
		case l.member.isWorkflow:
			report(rerun, c.unfinishedRunError(ctx, l.retriedAs))
		default:
			report(rerun, NotEndedError(l.retriedAs))
		}
	}
}

// leaveToOtherRepair notes that another repair has given a planned lineage its new run.
func (r *retrier) leaveToOtherRepair(l *lineage, run task.ID) {
	l.retriedAs = run
	r.useRun(l, run)
}

// useRun makes the dependents of a planned lineage depend on a run that this retrier has not submitted.
func (r *retrier) useRun(l *lineage, run task.ID) {
	l.isReported, r.submitted[run] = true, true
	for _, earlier := range l.runs {
		if earlier.ID == run {
			continue
		}
		r.partial[earlier.ID] = run
		if l.decision.Action == retries.ActionRun {
			r.retries[earlier.ID] = run
		}
	}
}

// submitUnlessRetried submits the new run of a lineage with the given function, and reports the result. If a concurrent
// repair has caused a refusal, it leaves the lineage to that repair instead.
func (r *retrier) submitUnlessRetried(ctx context.Context, l *lineage, submit func() (Rerun, error)) {
	for root := l.member.FamilyRoot(); ; {
		rerun, refusal := submit()
		if r.how.DryRun || !isRefusal(refusal) && !isNeedless(refusal) {
			r.reportRerun(l, rerun, refusal)
			return
		}
		other, isAbandoned, err := r.concurrentRun(ctx, root)
		switch {
		case err != nil:
			r.reportRerun(l, rerun, err)
		case isAbandoned:
			r.lastPlanned[root] = other.ID
			continue
		case other.ID == "" || other.Partial:
			r.reportRerun(l, rerun, refusal)
		default:
			r.leaveToOtherRepair(l, other.ID)
		}
		return
	}
}

// concurrentRun returns the run that a family has got since the plan was made, if any, when its submit has ended.
func (c *repairCall) concurrentRun(ctx context.Context, root task.ID) (run retries.Link, isAbandoned bool, err error) {
	newer, err := fetch(ctx, c.client, "look for retries", func(s *coordinator.Session) (map[task.ID]retries.Link, error) {
		return c.families.Finder.Newer(ctx, s, map[task.ID]task.ID{root: c.lastPlanned[root]})
	})
	if run = newer[root]; err == nil && run.ID != "" {
		isAbandoned, err = c.client.discardIfAbandoned(ctx, run.ID)
	}
	return run, isAbandoned, err
}

// submitRetries submits plain retries in batches, except those that a concurrent repair has submitted.
func (r *retrier) submitRetries(ctx context.Context, specs []task.Spec) error {
	for len(specs) > 0 {
		handles, err := r.client.submit(ctx, slices.Clone(specs), submitOptions{LastPlanned: r.lastPlanned})
		outdated, isOutdated := errors.AsType[outdatedPlanError](err)
		var rest []task.Spec
		for i, spec := range specs {
			if i < len(handles) && handles[i] != nil {
				r.recordRetry(spec.RetryOf, handles[i])
				r.report(spec.RetryOf, handles[i], nil)
			} else if other, ok := outdated[spec.RetryRoot]; ok {
				r.leaveToOtherRepair(r.planned[spec.RetryOf], other.ID)
			} else {
				rest = append(rest, spec)
			}
		}
		if err != nil && !isOutdated {
			return fmt.Errorf("retry: %w", err)
		}
		specs = rest
	}
	return nil
}
