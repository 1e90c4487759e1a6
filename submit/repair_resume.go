package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// A Rerun pairs a task with the new task that repeats it.
type Rerun struct {
	Of   task.ID
	As   *Handle // nil in a dry run, and after a refusal
	Plan []retries.Decision

	ChangedSchedule string   // the run's schedule, if it has changed and the new task keeps the old definition
	KeptParams      []string // the parameters whose old values replace those of the schedule's present definition
}

// Resume repairs finished tasks, arrays and workflows as [retries.Plan] decides. Work that several IDs
// select runs once. The report function receives each new task and each refusal. A refusal wraps
// [ErrSucceeded] if there is nothing to run.
//
// A workflow gets one new run; see [Repairer.Workflow]. Resuming a step resumes its workflow.
// Any other task is retried together with its dependents.
//
// The new tasks keep their owners. A verified caller resumes only the dependents that have the task's
// owner, because the API has checked the caller's permission only for that owner.
func (c *Repairer) Resume(ctx context.Context, ids []task.ID, how retries.PlanRequest, report func(Rerun, error)) error {
	if err := how.Changes.Validate(); err != nil {
		return InvalidError(err.Error())
	}
	if how.File != nil && (how.File.Workflow == nil || len(how.File.Workflow.Plan) == 0) {
		return InvalidError("the corrected workflow has no steps")
	}
	if how.File != nil && how.Current {
		return InvalidError("a resume uses either a corrected workflow or the schedule's present definition")
	}
	selected, err := c.readWork(ctx, ids)
	if err != nil {
		return err
	}
	var tasks, workflows []work
	for _, id := range ids {
		switch w, exists := selected[id]; {
		case !exists:
			report(Rerun{Of: id}, fmt.Errorf("submit: %s: %w", id, taskstore.ErrNoTask))
		case w.refusal != nil:
			report(Rerun{Of: id}, w.refusal)
		case w.workflow.ID != "":
			workflows = append(workflows, w)
		case how.File != nil:
			return errNoSteps(id)
		case how.Current && w.schedule == "":
			report(Rerun{Of: id}, errNotScheduled(id))
		default:
			tasks = append(tasks, w)
		}
	}
	resume := c.newCall(true)
	covered, err := resume.resumeFunctions(caller.Inheriting(ctx), tasks, how, report)
	if err != nil {
		return err
	}
	slices.SortFunc(workflows, func(a, b work) int { return task.CompareIDs(a.workflow.FamilyRoot(), b.workflow.FamilyRoot()) })
	for _, w := range workflows {
		if root := w.workflow.FamilyRoot(); !covered[root] && ctx.Err() == nil {
			covered[root] = true
			rerun, err := resume.rerunWorkflow(ctx, w.workflow.ID, how)
			if errors.Is(err, retries.ErrNoStep) {
				err = InvalidError(err.Error())
			}
			report(rerun, err)
		}
	}
	return context.Cause(ctx)
}

// A work identifies what a selected task stands for.
type work struct {
	retries.Link
	workflow retries.Link // the task itself, the workflow whose step it is, or zero
	owner    string
	schedule string
	step     string
	state    task.Status
	isArray  bool
	refusal  error
}

// readWork reads the selected tasks. It omits the tasks that do not exist.
func (c *Repairer) readWork(ctx context.Context, ids []task.ID) (map[task.ID]work, error) {
	all, workflows := make(map[task.ID]work), make(map[task.ID]retries.Link)
	for batch := range slices.Chunk(ids, retryBatch) {
		tasks, err := c.client.Specs(ctx, batch)
		if err != nil {
			return nil, err
		}
		for _, t := range tasks {
			w := work{Link: retries.LinkOf(t.ID, t.Spec), owner: t.Spec.Owner, schedule: t.Spec.Schedule, step: t.Spec.Step, state: task.Status(t.State), isArray: t.Spec.Array != nil}
			switch of := t.Spec.StepOf; {
			case t.Spec.Control != "":
				_, w.refusal = t.Repeat()
			case t.Spec.Workflow != nil:
				w.workflow = w.Link
			case of != "" && workflows[of].ID == "":
				parent, err := c.client.loadTask(ctx, of)
				if err != nil && !errors.Is(err, taskstore.ErrNoTask) {
					return nil, err
				}
				workflows[of] = retries.LinkOf(of, parent.Spec)
				fallthrough
			default:
				w.workflow = workflows[of]
			}
			all[t.ID] = w
		}
	}
	return all, nil
}

// resumeFunctions is like resumeTasks, but first marks the failed steps in how.From, so that they run again. It removes
// the marks of the tasks that it does not resume.
func (c *repairCall) resumeFunctions(ctx context.Context, selected []work, how retries.PlanRequest, report func(Rerun, error)) (map[task.ID]bool, error) {
	if len(how.From) == 0 {
		return c.resumeTasks(ctx, selected, how, report)
	}
	marked := make(map[task.ID]bool)
	err := c.markFailedSteps(ctx, selected, how, marked)
	var covered map[task.ID]bool
	if err == nil {
		covered, err = c.resumeTasks(ctx, selected, how, func(r Rerun, err error) {
			if r.As != nil {
				delete(marked, r.Of)
			}
			report(r, err)
		})
	}
	for id := range marked {
		err = cmp.Or(err, c.withSnapshot(ctx, id, func(s *coordinator.Session, t *taskstore.Snapshot) error {
			return durable.SetReruns(ctx, s, id, &t.Spec, nil)
		}))
	}
	return covered, err
}

// markFailedSteps adds each run whose journal it has changed to the marked set.
func (c *Repairer) markFailedSteps(ctx context.Context, selected []work, how retries.PlanRequest, marked map[task.ID]bool) error {
	for _, w := range selected {
		o, err := c.Outcome(ctx, w.ID)
		if err != nil {
			return err
		}
		var invalid error
		err = c.withSnapshot(ctx, o.Decider, func(s *coordinator.Session, t *taskstore.Snapshot) error {
			l, err := durable.List(ctx, s, journal.Of(t.ID, &t.Spec))
			if err != nil {
				return err
			}
			keys, err := durable.FindFailures(l.Entries, how.From)
			switch {
			case len(l.Entries) == 0:
				invalid = errNoSteps(w.ID)
			case err != nil:
				invalid = InvalidError(fmt.Sprintf("%s: %v", w.ID, err))
			case o.Failed() && !how.DryRun:
				marked[t.ID] = true
				return durable.SetReruns(ctx, s, t.ID, &t.Spec, keys)
			}
			return nil
		})
		if err = cmp.Or(err, invalid); err != nil {
			return err
		}
	}
	return nil
}

func errNoSteps(id task.ID) error {
	return InvalidError(fmt.Sprintf("%s is not a workflow, so it has no steps to choose or correct; resume it without --from and --file", id))
}

// withSnapshot calls an idempotent function with a task. It repeats the call after a lost session or reply.
func (c *Repairer) withSnapshot(ctx context.Context, id task.ID, use func(*coordinator.Session, *taskstore.Snapshot) error) error {
	err := c.client.Update(ctx, nil, func(s *coordinator.Session) error {
		t, err := taskstore.Load(ctx, s, id, taskstore.Parts{})
		if err != nil {
			return err
		}
		return use(s, &t)
	})
	if err != nil {
		return fmt.Errorf("%s: %w", id, err)
	}
	return nil
}

// A ResumeSeries resumes the runs of one schedule for a backfill. If the schedule forbids overlapping runs, each new run
// waits for the unfinished runs, like any run of a backfill. It is not safe for concurrent use.
type ResumeSeries struct{ call *repairCall }

// NewSeries returns a ResumeSeries that has resumed nothing.
func (c *Repairer) NewSeries() ResumeSeries { return ResumeSeries{c.newCall(true)} }

// Resume resumes a workflow that the caller has found to be the newest run of its time. It fails with the error of the
// isNewest function, which is atomic with the submit and may be called several times. See [Repairer.Workflow] for
// the other errors.
func (s ResumeSeries) Resume(ctx context.Context, id task.ID, how retries.PlanRequest, isNewest func(context.Context) error) (Rerun, error) {
	s.call.isNewest = isNewest
	return s.call.rerunWorkflow(ctx, id, how)
}
