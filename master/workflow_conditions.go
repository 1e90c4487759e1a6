package master

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/dependency"
	"github.com/mwqueue/mw/internal/policy/condition"
	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/internal/syntax/jsonfields"
	"github.com/mwqueue/mw/master/board"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// An unknownFactError reports that an input of a condition will never be available.
type unknownFactError struct{ error }

// decide evaluates the condition of a task whose dependencies are met. It records a true condition in the
// spec, so that the task's attempts and later masters do not evaluate it again.
func (j jobRunner) decide(ctx context.Context, id task.ID, spec task.Spec, stored coordinator.Got) (board.JobResult, error) {
	fail := func(why error) (board.JobResult, error) {
		return ending(task.StatusFailed, "cannot evaluate its condition: %v", why), nil
	}
	if needed, err := j.hasWorkToUndo(ctx, spec); err != nil || !needed {
		return skipping(id, "no step that it undoes has succeeded"), err
	}
	c, err := condition.CompileVersion(cmp.Or(spec.If, "true"), spec.Version)
	if err != nil {
		return fail(err)
	}
	var facts condition.Facts
	if spec.If != "" {
		facts, err = j.readFacts(ctx, c, spec)
	}
	if _, isUnknown := errors.AsType[unknownFactError](err); isUnknown || dependency.IsPermanent(err) {
		return fail(err)
	} else if err != nil {
		return board.JobResult{}, err
	}
	var doubt string
	if spec.IfMet, doubt, err = c.Evaluate(facts); err != nil {
		return fail(err)
	}
	if !spec.IfMet {
		result := skipping(id, "its condition is false")
		warning.Add(result.Attempt, task.Warning{Code: warning.Condition, Message: doubt})
		return result, nil
	}
	data := jsonfields.KeepUnknown[task.Spec](stored.Bytes, spec.Encode())
	ops := []coordinator.Op{coordinator.SetOp(task.Path(id), data, stored.Stat.Version)}
	ops = append(ops, taskstore.EarlyWarnings{}.Adding(id, task.Warning{Code: warning.Condition, Message: doubt})...)
	if err = j.term.Write(ctx, ops...); isDefinite(err) {
		return fail(err)
	}
	return board.JobResult{}, err
}

// hasWorkToUndo reports whether a step in [task.Spec].Undoes, or one of its elements, has succeeded. It returns true if
// the list is empty.
func (j jobRunner) hasWorkToUndo(ctx context.Context, spec task.Spec) (bool, error) {
	if len(spec.Undoes) == 0 {
		return true, nil
	}
	for _, a := range spec.After {
		f, err := j.readOutcome(ctx, a.Task)
		if err != nil {
			return false, err
		}
		hasSuccess := f.Status == task.StatusDone || array.ParseCounts(f.Last().Elements).Done > 0
		if hasSuccess && slices.Contains(spec.Undoes, f.Spec.Step) {
			return true, nil
		}
	}
	return false, nil
}

// startDelay gives a step whose dependencies are met its start time; see [task.Spec].DelayAfter.
func (j jobRunner) startDelay(ctx context.Context, job board.Job, spec task.Spec, stored coordinator.Got) (board.JobResult, error) {
	var ended time.Time
	for _, a := range spec.After {
		f, err := j.readOutcome(ctx, a.Task)
		if err != nil {
			return board.JobResult{}, err
		}
		ended = laterOf(ended, f.Ended)
	}
	if ended.IsZero() {
		ended = job.Now
	}
	spec.At = ended.Add(time.Duration(spec.DelayAfter)).UTC()
	data := jsonfields.KeepUnknown[task.Spec](stored.Bytes, spec.Encode())
	err := j.term.Write(ctx, coordinator.SetOp(task.Path(job.Unit.ID()), data, stored.Stat.Version))
	if isDefinite(err) {
		return ending(task.StatusFailed, "cannot start its delay: %v", err), nil
	}
	return board.JobResult{}, err
}

// conditionWarnings returns the warnings that decide has stored for a task.
func (j jobRunner) conditionWarnings(ctx context.Context, id task.ID, spec task.Spec) (taskstore.EarlyWarnings, error) {
	if !spec.IfMet {
		return taskstore.EarlyWarnings{}, nil
	}
	return taskstore.ReadEarlyWarnings(ctx, j.s, id)
}

// skipping returns the result that skips a job's task because of the given task.
func skipping(because task.ID, why string) board.JobResult {
	result := ending(task.StatusSkipped, "%s", why)
	result.Attempt.SkippedFor = because
	return result
}

// readFacts reads the inputs of a task's condition. A step has its parameters in its environment.
func (j jobRunner) readFacts(ctx context.Context, c *condition.Condition, spec task.Spec) (condition.Facts, error) {
	facts := condition.Facts{Params: spec.Env, Steps: make(map[string]condition.Step), Scheduled: condition.ScheduledAt(spec.ScheduledAt)}
	for _, a := range spec.After { // The workflow's own steps come last, so their names override others.
		if a.Each == task.EachElement || a.OrderOnly {
			continue
		}
		f, err := j.readOutcome(ctx, a.Task)
		if err != nil {
			return facts, err
		}
		if f.Status == "" {
			return facts, unknownFactError{fmt.Errorf("its dependency %s has been deleted", a.Task)}
		}
		name, step := cmp.Or(f.Spec.Step, f.Spec.Name), condition.Step{State: condition.StateOf(f.Status)}
		if slices.Contains(c.Results, name) {
			if step.Result, err = j.resultText(ctx, f); err != nil {
				return facts, fmt.Errorf("the result of %.60s: %w", name, err)
			}
		}
		if facts.Steps[name] = step; !slices.Contains(facts.States, step.State) {
			facts.States = append(facts.States, step.State)
		}
	}
	slices.Sort(facts.States)
	return facts, nil
}

// readOutcome is like loadTask, but returns the retry that has succeeded in the task's place, if any.
func (j jobRunner) readOutcome(ctx context.Context, id task.ID) (taskstore.Snapshot, error) {
	f, err := j.loadTask(ctx, id)
	if err != nil || f.Status == task.StatusDone || f.Status == "" {
		return f, err
	}
	switch o, err := j.retries.Outcome(ctx, j.s, id, lookup.Everything); {
	case err == nil && o.Succeeded():
		f, err = j.loadTask(ctx, o.Decider)
		f.Status = task.StatusDone
		return f, err
	case err != nil && !errors.Is(err, lookup.ErrNoTask):
		return f, err
	}
	return f, nil
}

// resultText returns a task's result without surrounding white space.
func (j jobRunner) resultText(ctx context.Context, f taskstore.Snapshot) (string, error) {
	var problem string
	switch a := f.Last().Attempt; {
	case len(a.Elements) > 0:
		problem = "an array has no single result"
	case f.Spec.Version >= 2 && f.Status != task.StatusDone:
		return "", nil
	case a.ResultMasked:
		problem = secret.MaskedError("it").Error()
	case a.ResultBytes > task.MaxResult:
		problem = fmt.Sprintf("it has more than %d KiB; decide in an earlier step", task.MaxResult>>10)
	case a.ResultBytes > 0 && a.Artifacts.Result == "", f.Status == task.StatusDone && a.Outcome == "":
		problem = "it is no longer stored; run that step again"
	default:
		result, err := j.loadResult(ctx, a)
		return strings.TrimSpace(string(result)), err
	}
	return "", unknownFactError{errors.New(problem)}
}

// allowsFailure reports whether a task in /tasks or the history has [task.Spec].AllowFailure.
func (r reader) allowsFailure(ctx context.Context, id task.ID) (bool, error) {
	spec, err := dependency.Reader{Session: r.s}.ReadSpec(ctx, id)
	return spec.AllowFailure, unlessGone(err)
}
