package submit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/task"
)

// This file compares the run of a schedule with that schedule's present definition. If they differ, a repair is refused
// until the request chooses one of them. The present definition acts as a correction; see [retries.PlanRequest].Current.

// A presentDefinition is the spec that the schedule of a run would submit for the run's time.
type presentDefinition struct {
	task.Spec
	run      Task
	isManual bool // the run's time is not on the schedule's timetable
}

// readDefinition returns an error that wraps [ErrNotAgain] if the run has no present definition.
func (c *Repairer) readDefinition(ctx context.Context, run Task) (d presentDefinition, err error) {
	name := run.Spec.Schedule
	if name == "" {
		return d, errNoPresent(run.ID)
	}
	s, err := c.client.scheduleRecord(ctx, name)
	d.run, d.isManual = run, !lookup.IsScheduled(s, run.Spec.ScheduledAt)
	switch {
	case errors.Is(err, ErrNoSchedule):
		return d, d.refuse("has been removed; omit the flag, or pass a workflow with --file")
	case err != nil:
		return d, err
	case s.Validate() != nil:
		return d, d.refuse("is broken; correct it first")
	case s.Owner() != run.Spec.Owner:
		return d, d.refuse("has another owner than the run; omit the flag")
	}
	s.Jitter = 0
	d.Spec, err = task.ParseSpec(s.RunAt(name, run.Spec.ScheduledAt))
	if unknown := d.Unknown(task.Words()); err == nil && len(unknown) > 0 {
		return d, d.refuse("is too new: " + task.UnknownText("this mw", unknown))
	}
	return d, err
}

func errNoPresent(id task.ID) error {
	const format = "%s %w with --current: no schedule has submitted it, and it has no recorded input files on this machine; " +
		"omit the flag, or correct a workflow with --file"
	return fmt.Errorf(format, id, ErrNotAgain)
}

func errChangedSchedule(id task.ID, schedule string) error {
	const format = "%s %w: the schedule %s has changed since that run; pass --current to use its present definition, or --original to use the old one"
	return fmt.Errorf(format, id, ErrDefinitionChanged, schedule)
}

// refuseChange returns the error for a request that has not chosen between the run's definition and d.
func (d presentDefinition) refuseChange() error {
	if d.canContinue() {
		return errChangedSchedule(d.run.ID, d.Schedule)
	}
	const format = `%s %w: the schedule %s has changed since that run, so much that --current could reuse nothing; ` +
		`run "%s" to use its present definition, or pass --original to use the old one`
	return fmt.Errorf(format, d.run.ID, ErrDefinitionChanged, d.Schedule, d.rerunCommand())
}

// canContinue reports whether the definition and the run are both workflows, or both single tasks.
func (d presentDefinition) canContinue() bool {
	return (d.Workflow != nil) == (d.run.Spec.Workflow != nil) && d.Array == nil && d.run.Spec.Array == nil
}

func (d presentDefinition) refuse(problem string) error {
	return fmt.Errorf("%s %w with --current: the schedule %s %s", d.run.ID, ErrNotAgain, d.run.Spec.Schedule, problem)
}

// refuseReuse returns the error for a definition that cannot continue the run.
func (d presentDefinition) refuseReuse() error {
	return d.refuse(`has changed so that nothing can be reused; run "` + d.rerunCommand() + `" instead`)
}

// rerunCommand returns the command that starts a new run for the run's time.
func (d presentDefinition) rerunCommand() string {
	if d.isManual {
		return "mw cron run " + d.Schedule
	}
	return fmt.Sprintf("mw cron backfill %s --all --from %s --to %[2]s", d.Schedule, d.ScheduledAt.Format(time.RFC3339))
}

// asRetry returns the definition as the retry of the run.
func (d presentDefinition) asRetry() task.Spec {
	d.RetryRoot = d.run.Spec.Again(d.run.ID).RetryRoot
	return d.Again(d.run.ID)
}

// changedParams returns the sorted names of the parameters for which the run of a workflow has another value.
func (d presentDefinition) changedParams() (names []string) {
	for _, name := range slices.Sorted(maps.Keys(d.Workflow.Params)) {
		if value, isSet := d.run.Spec.Workflow.Params[name]; isSet && value != d.Workflow.Params[name] {
			names = append(names, name)
		}
	}
	return names
}

// hasOwnParams reports whether a flag may have chosen the run's parameters. Releases before 1.6.0 do not record that.
func (d presentDefinition) hasOwnParams() bool {
	return d.isManual || workflow.HasOwnParams(d.run.Spec)
}

// compareWithSchedule sets r.hasChangedSchedule, and r.File if the request asks for the present definition. It clears r.Current if
// that does not concern the run's schedule.
func (r *workflowRepair) compareWithSchedule(ctx context.Context) (err error) {
	if r.old.Spec.Schedule == "" {
		r.Current = false
		return nil
	}
	if r.digest, err = r.c.definitionOf(ctx, r.old.Spec); err != nil {
		return err
	}
	r.present, err = r.c.readDefinition(ctx, r.old)
	if isRefusal(err) && (!r.Current || r.call.isBulk) {
		r.Current = false
		return nil
	}
	if err != nil {
		return err
	}
	d := r.present
	r.hasChangedSchedule = d.Workflow == nil || r.digest != "" && r.digest != definitionDigest(d.Spec) ||
		!d.hasOwnParams() && len(d.changedParams()) > 0
	switch {
	case r.Current && r.call.isBulk && !r.hasChangedSchedule && r.digest != "":
		r.Current = false
	case r.Current && d.Workflow == nil:
		return d.refuseReuse()
	case r.Current:
		r.File, r.digest = &d.Spec, definitionDigest(d.Spec)
	case r.File != nil: // The user has chosen between the file and the present definition.
		r.digest = definitionDigest(d.Spec)
	}
	return nil
}

// definitionOf returns the digest of the definition on which the run of a workflow is based, or "" if that is unknown.
func (c *Repairer) definitionOf(ctx context.Context, run task.Spec) (string, error) {
	if len(run.Workflow.Plan) == 0 && run.Workflow.Digest == "" && run.RetryRoot != "" { // An older release has resumed it.
		found, err := c.client.SpecsByID(ctx, run.RetryRoot)
		first := found[run.RetryRoot]
		if err != nil || first.SpecGone || first.Spec.Workflow == nil {
			return "", err
		}
		run = first.Spec
	}
	if len(run.Workflow.Plan) > 0 {
		return definitionDigest(run), nil
	}
	return run.Workflow.Digest, nil
}

// keepOwnParams gives the present definition the values of a run that has its own parameters. A value that the schedule
// has inserted into its steps is part of the definition.
func (r *workflowRepair) keepOwnParams() {
	if !r.present.hasOwnParams() {
		return
	}
	w := *r.File.Workflow
	w.Params = maps.Clone(w.Params)
	for _, name := range r.present.changedParams() {
		if !slices.Contains(w.Inserted, name) {
			w.Params[name], r.keptParams = r.old.Spec.Workflow.Params[name], append(r.keptParams, name)
		}
	}
	r.File.Workflow = &w
}

// hasOwnParams reports whether a correction of a scheduled run leaves it with parameters that a flag has chosen.
func (r *workflowRepair) hasOwnParams() bool {
	if r.old.Spec.Schedule == "" || r.File == nil {
		return false
	}
	for name, old := range r.old.Spec.Workflow.Params {
		if !r.Current && r.File.Workflow.Params[name] != old {
			return true
		}
	}
	return workflow.HasOwnParams(r.old.Spec)
}

// comparedParams returns the parameters with which a step's new definition is compared with its old task. Every step
// receives every parameter. With the present definition, a new parameter changes no step, and neither does a new value
// if the request names the steps to run.
func (r *workflowRepair) comparedParams(s *repairStep) map[string]string {
	if !r.Current {
		return r.File.Workflow.Params
	}
	params := make(map[string]string)
	for name, value := range r.File.Workflow.Params {
		old, wasSet := s.old.Spec.Env[name]
		if len(r.From) > 0 {
			value = old
		}
		if wasSet {
			params[name] = value
		}
	}
	return params
}

// compareTask is like [workflowRepair.compareWithSchedule] for a task or array, whose node it updates.
func (c *repairCall) compareTask(ctx context.Context, l *lineage, n *retries.Node) error {
	if c.original {
		return nil
	}
	found, err := c.client.SpecsByID(ctx, l.member.FamilyRoot(), n.Task)
	first, newest := found[l.member.FamilyRoot()], found[n.Task]
	if err != nil || newest.ID == "" || newest.SpecGone { // The retry reports that the run is missing.
		return err
	}
	present, err := c.readDefinition(ctx, newest)
	hasSameWork := func(t Task) bool { return workDigest(t.Spec) == workDigest(present.Spec) }
	switch {
	case isRefusal(err) && (!c.current || c.isBulk):
		return nil
	case err != nil:
		return err
	case isBasedOn(newest, present.Spec):
	case !c.current: // A repair may have changed the resources, so the first run shows whether the schedule has.
		if !hasSameWork(newest) || hasSameWork(first) && !isBasedOn(first, present.Spec) {
			l.refusal = present.refuseChange()
		}
	case !present.canContinue():
		return present.refuseReuse()
	default:
		if l.replacement = new(present.asRetry()); !hasSameWork(newest) {
			n.Forced = "changed"
		}
	}
	return nil
}

// isBasedOn reports whether a task or array has the given definition. After an edit, only its work is compared.
func isBasedOn(run Task, definition task.Spec) bool {
	if run.Spec.Edited != nil {
		return workDigest(run.Spec) == workDigest(definition)
	}
	return definitionDigest(run.Spec) == definitionDigest(definition)
}

// isSameCall reports whether two specs call the same function with the same arguments, and can thus share a journal.
func isSameCall(a, b task.Spec) bool {
	return a.Handler == b.Handler && bytes.Equal(a.Payload, b.Payload)
}

// definitionDigest identifies the definition from which a schedule has made a run. It ignores what differs between the
// runs of one definition, such as their time and their parameters.
func definitionDigest(run task.Spec) string {
	spec := seal.Remove(run).Again("")
	spec.RetryRoot, spec.RetryPartial, spec.After, spec.Edited = "", false, nil, nil
	spec.ScheduledAt, spec.Expire, spec.Requires, spec.Labels = time.Time{}, 0, nil, nil
	if spec.Inputs != nil {
		spec.Inputs = new(*spec.Inputs)
		spec.Inputs.Namespace = ""
	}
	if run.Workflow == nil {
		return task.DigestSpec(spec.Encode())
	}
	w := task.Workflow{Params: make(map[string]string), Plan: slices.Clone(run.Workflow.Plan)}
	for name := range run.Workflow.Params {
		w.Params[name] = ""
	}
	for i, step := range w.Plan {
		w.Plan[i].Spec = task.Spec{Shell: definitionDigest(step.DigestedSpec())}
	}
	spec.Workflow, spec.Priority, spec.Queue = &w, 0, "" // An edit of the run can change the last two.
	return task.DigestSpec(spec.WithParams(w.Params).Encode())
}
