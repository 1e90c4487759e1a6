package submit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// This file refuses the repairs that would build on work that a cleanup may have removed; see [ErrCleanedWork].

// checkReuse refuses a plan that reuses such work. The parameter "ran" holds the steps of the old run, including those that a
// correction drops.
func (r *workflowRepair) checkReuse(ctx context.Context, ran []*repairStep, reuses []retries.Reuse) error {
	if r.call.reuse || len(reuses) == 0 {
		return nil
	}
	var names []string
	if cleanup := unlistedCleanup(ran); cleanup != "" {
		for _, reuse := range reuses {
			names = append(names, r.steps[reuse.Node].node.Name)
		}
		return errUnlistedCleanup(r.old.ID, cleanup, names)
	}
	var first retries.Reuse
	for _, reuse := range reuses {
		if reuse.Setup == "" || len(names) > maxNamedSteps || len(names) > 0 && reuse.Teardown != first.Teardown {
			continue
		}
		passes, err := r.passesData(ctx, r.steps[reuse.Node])
		if err != nil {
			return err
		}
		if passes {
			continue
		}
		if len(names) == 0 {
			first = reuse
		}
		names = append(names, r.steps[reuse.Node].node.Name)
	}
	if len(names) == 0 {
		return nil
	}
	const format = "%s %w: it would reuse %s, which ran after %s, and passed on no result or outputs, so %s may have removed that work; " +
		"repeat the work with --from STEP, or pass --reuse if it still exists; if %[5]s removes it, add the step to its undoes"
	return fmt.Errorf(format, r.old.ID, ErrCleanedWork, stepList(names), first.Setup, first.Teardown)
}

// unlistedCleanup returns the name of a finally step that has run, and does not state what it undoes, or "".
func unlistedCleanup(steps []*repairStep) string {
	for _, s := range steps {
		if s.old.Spec.Finally && s.old.Spec.Version >= 2 && s.hasRun() && !s.old.Spec.StatesUndoes() && !s.definition().StatesUndoes() {
			return s.node.Name
		}
	}
	return ""
}

func errUnlistedCleanup(id task.ID, cleanup string, reused []string) error {
	const format = "%s %w: it would reuse %s, but the finally step %s has run, and may have removed that work; " +
		"repeat the work with --from STEP, or pass --reuse if it still exists; " +
		`list the steps whose work %[4]s removes under undoes, or write "undoes: []" if it removes nothing`
	return fmt.Errorf(format, id, ErrCleanedWork, stepList(reused), cleanup)
}

// maxNamedSteps limits the steps that a refusal names.
const maxNamedSteps = 10

func stepList(names []string) string {
	if len(names) > maxNamedSteps {
		return strings.Join(names[:maxNamedSteps], ", ") + " and other steps"
	}
	return strings.Join(names, ", ")
}

// passesData reports whether a successful step, or each of its successful elements, is known to have a result or outputs.
func (r *workflowRepair) passesData(ctx context.Context, s *repairStep) (bool, error) {
	spec := s.old.Spec
	isResult := func(data []byte) bool { // A function without a return value has the result null.
		return len(data) > 0 && (spec.Handler == "" || string(bytes.TrimSpace(data)) != "null")
	}
	if len(spec.Outputs) > 0 || spec.ResultRequired {
		return true, nil
	}
	if spec.Array == nil {
		t, err := s.old, error(nil)
		if id := s.reusedAs(); id != t.ID {
			t, err = r.c.client.loadTask(ctx, id)
		}
		return isResult(t.Last.Result) || t.Last.ResultBytes > 0, err
	}
	runs := []task.ID{s.old.ID}
	if earlier := retries.Earlier(s.old.ID, spec); earlier != "" {
		runs = append(runs, retries.LinkOf(s.old.ID, spec).FamilyRoot())
	}
	for _, id := range append(runs, s.outcome.Retries()...) {
		if hasSuccess, passes, err := r.c.elementsHaveResults(ctx, id, isResult); hasSuccess || err != nil {
			return passes, err
		}
	}
	return spec.Array.Count == 0, nil
}

// elementsHaveResults reports whether an array has successful elements, and whether all of them are known to have a result.
func (c *Repairer) elementsHaveResults(ctx context.Context, id task.ID, isResult func([]byte) bool) (hasSuccess, all bool, _ error) {
	a, err := c.client.Array(ctx, id)
	var progress *array.Progress
	if err == nil {
		progress, err = a.Progress(ctx)
	}
	if errors.Is(err, taskstore.ErrNoTask) || errors.Is(err, ErrNoArray) {
		return false, false, nil
	}
	if err != nil {
		return false, false, err
	}
	done := slices.Collect(progress.Ranges(0, func(l array.Letter) bool { return l.Status() == task.StatusDone }))
	if len(done) == 0 {
		return false, false, nil
	}
	errNoResult := errors.New("the element has no result")
	err = a.Rows(ctx, progress, done, func(row Row) error {
		if !isResult(row.Result) {
			return errNoResult
		}
		return nil
	})
	return true, err == nil || errors.Is(err, ErrNoRecords), context.Cause(ctx)
}

// checkCleanedInputs refuses a step that runs alone, if a cleanup may have removed the work of the steps before it.
func (r *workflowRepair) checkCleanedInputs(ctx context.Context, t Task) error {
	if t.Spec.Version < 2 || t.Spec.Finally || len(t.Spec.After) == 0 {
		return nil
	}
	if err := r.readGraph(ctx); err != nil {
		return err
	}
	i := slices.IndexFunc(r.steps, func(s *repairStep) bool { return s.node.Name == t.Spec.Step })
	if i < 0 {
		return nil
	}
	var names []string
	seen := make(map[*repairStep]bool)
	for queue := r.steps[i : i+1 : i+1]; len(queue) > 0; queue = queue[1:] {
		for _, e := range queue[0].after {
			input := e.step
			if seen[input] {
				continue
			}
			seen[input], queue = true, append(queue, input)
			if input.node.UndoneBy != "" {
				const format = `%s %w: it needs the step %s, which %s has undone; repeat both steps with "mw retry --from %s %s", ` +
					"or pass --reuse if the work that is listed under undoes still exists"
				return fmt.Errorf(format, t.ID, ErrCleanedWork, input.node.Name, input.node.UndoneBy, t.Spec.Step, r.old.ID.Short())
			}
			if input.hasRun() {
				names = append(names, input.node.Name)
			}
		}
	}
	if cleanup := unlistedCleanup(r.steps); cleanup != "" && len(names) > 0 {
		return errUnlistedCleanup(t.ID, cleanup, names)
	}
	return nil
}

// readGraph fills in the steps of r.old with their dependencies, but without their retries. It leaves r.steps empty if the
// workflow has no finally step.
func (r *workflowRepair) readGraph(ctx context.Context) error {
	if r.steps != nil {
		return nil
	}
	tasks, err := r.c.client.Steps(ctx, r.old.ID)
	if err != nil && !errors.Is(err, taskstore.ErrNoTask) {
		return err
	}
	r.steps = []*repairStep{}
	if !slices.ContainsFunc(tasks, func(t Task) bool { return t.Spec.Finally }) {
		return nil
	}
	for _, t := range tasks {
		r.steps = append(r.steps, &repairStep{old: t, node: retries.Node{Name: t.Spec.Step}, outcome: retries.Outcome{Status: task.Status(t.State)}})
	}
	err = r.readEdges(ctx)
	r.markUndone()
	return err
}

// checkLaterEffects refuses to run the failed steps of a durable function again, if a later call has taken effect. That call may
// be a compensation, which the repair does not undo.
func checkLaterEffects(id task.ID, entries []journal.Entry, failed []journal.Key) error {
	first := slices.IndexFunc(entries, func(e journal.Entry) bool { return slices.Contains(failed, e.Key) })
	var later []string
	for _, e := range entries[first+1:] {
		hasEffect := e.Kind == journal.Step && !e.Failed || e.IsAnnounced()
		if e.Done && !e.Cancelled && hasEffect && !slices.Contains(failed, e.Key) {
			later = append(later, e.Label())
		}
	}
	if first < 0 || len(later) == 0 {
		return nil
	}
	const format = "%s %w: %s would run again, but these later calls stay in effect, and may have undone earlier steps: %s; " +
		"pass --reuse to continue anyway, or use --from-start"
	return fmt.Errorf(format, id, ErrCleanedWork, entries[first].Key.Label(), stepList(later))
}
