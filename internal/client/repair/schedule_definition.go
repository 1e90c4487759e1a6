package repair

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/client"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/task"
)

// This file compares the run of a schedule with that schedule's present definition. A resume either reports a
// difference, or uses the present definition as a correction; see [retries.PlanRequest].Current.

// presentDefinition returns the spec that the schedule of a run would submit for the run's time. The error wraps
// [client.ErrNotAgain] if there is none.
func (c *Repairer) presentDefinition(ctx context.Context, run client.Task) (task.Spec, error) {
	name := run.Spec.Schedule
	if name == "" {
		return task.Spec{}, errNotScheduled(run.ID)
	}
	refuse := func(problem string) (task.Spec, error) {
		return task.Spec{}, fmt.Errorf("%s %w with --current: the schedule %s %s", run.ID, client.ErrNotAgain, name, problem)
	}
	s, err := c.client.Schedule(ctx, name)
	switch {
	case errors.Is(err, client.ErrNoSchedule):
		return refuse("has been removed; omit the flag, or pass a workflow with --file")
	case err != nil:
		return task.Spec{}, err
	case s.Validate() != nil:
		return refuse("is broken; correct it first")
	case s.Owner() != run.Spec.Owner:
		return refuse("has another owner than the run; " + freshRunAdvice(run.Spec))
	}
	s.Jitter = 0
	spec, err := task.ParseSpec(s.RunAt(name, run.Spec.ScheduledAt))
	if unknown := spec.Unknown(task.Words()); err == nil && len(unknown) > 0 {
		return refuse("is too new: " + task.UnknownText("this mw", unknown))
	}
	return spec, err
}

func errNotScheduled(id task.ID) error {
	return fmt.Errorf("%s %w with --current: no schedule has submitted it; omit the flag, or correct a workflow with --file", id, client.ErrNotAgain)
}

// errOtherKind refuses a present definition that cannot continue a run.
func errOtherKind(run client.Task) error {
	const format = "%s %w with --current: the present definition of the schedule %s can reuse nothing of it; %s"
	return fmt.Errorf(format, run.ID, client.ErrNotAgain, run.Spec.Schedule, freshRunAdvice(run.Spec))
}

// freshRunAdvice names the command that runs the time of a run from the start.
func freshRunAdvice(run task.Spec) string {
	return fmt.Sprintf(`run "mw cron backfill %s --all --from %s --to %[2]s" instead`, run.Schedule, run.ScheduledAt.Format(time.RFC3339))
}

// asRetryOf returns a schedule's present definition as the retry of one of its runs.
func asRetryOf(present task.Spec, run client.Task) task.Spec {
	present.RetryRoot = run.Spec.Again(run.ID).RetryRoot
	return present.Again(run.ID)
}

// compareWithSchedule sets r.File if the request asks for the present definition. It sets r.changedSchedule if the
// request ignores a change.
func (r *workflowRepair) compareWithSchedule(ctx context.Context) error {
	if r.old.Spec.Schedule == "" && !r.Current {
		return nil
	}
	r.definition = r.old.Spec.Workflow.Digest
	if len(r.old.Spec.Workflow.Plan) > 0 {
		r.definition = definitionDigest(r.old.Spec)
	}
	present, err := r.c.presentDefinition(ctx, r.old)
	switch {
	case isRefusal(err) && !r.Current:
		return nil
	case err != nil:
		return err
	case r.Current && present.Workflow == nil:
		return errOtherKind(r.old)
	case r.Current:
		r.File, r.definition = &present, definitionDigest(present)
	case r.File != nil: // The user has chosen between the file and the present definition.
		r.definition = definitionDigest(present)
	case r.definition != "" && r.definition != definitionDigest(present):
		r.changedSchedule = present.Schedule
	}
	return nil
}

// keepRunParams gives the present definition the parameter values of the old run, which may have come from a flag. A
// value that the schedule has inserted into its steps is part of the definition.
func (r *workflowRepair) keepRunParams() {
	w, old := *r.File.Workflow, r.old.Spec.Workflow.Params
	w.Params = maps.Clone(w.Params)
	for _, name := range slices.Sorted(maps.Keys(w.Params)) {
		if value, wasSet := old[name]; wasSet && value != w.Params[name] && !slices.Contains(w.Inserted, name) {
			w.Params[name], r.keptParams = value, append(r.keptParams, name)
		}
	}
	r.File.Workflow = &w
}

// compareTask is like [workflowRepair.compareWithSchedule] for a task or array, whose node it updates.
func (c *Repairer) compareTask(ctx context.Context, l *lineage, n *retries.Node, useCurrent bool) error {
	first := l.member.FamilyRoot()
	found, err := c.client.SpecsByID(ctx, first, n.Task)
	newest := found[n.Task]
	if err != nil || newest.ID == "" || newest.SpecGone { // The retry reports that the run is missing.
		return err
	}
	present, err := c.presentDefinition(ctx, newest)
	switch {
	case isRefusal(err) && !useCurrent:
		return nil
	case err != nil:
		return err
	case isBasedOn(newest, present), isBasedOn(found[first], present) && !useCurrent: // A resume may have changed the resources.
	case !useCurrent:
		l.changedSchedule = l.schedule
	case present.Workflow != nil || present.Array != nil || newest.Spec.Array != nil:
		return errOtherKind(newest)
	default:
		l.replacement = new(asRetryOf(present, newest))
		if workDigest(*l.replacement) != workDigest(newest.Spec) {
			n.Forced = "changed"
		}
	}
	return nil
}

// isBasedOn reports whether a task or array has the given definition. After an edit, only its work is compared.
func isBasedOn(run client.Task, definition task.Spec) bool {
	if run.Spec.Edited != nil {
		return workDigest(run.Spec) == workDigest(definition)
	}
	return run.ID != "" && definitionDigest(run.Spec) == definitionDigest(definition)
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
		w.Plan[i].Spec = task.Spec{Shell: definitionDigest(step.Spec)}
	}
	spec.Workflow, spec.Priority, spec.Queue = &w, 0, "" // An edit of the run can change the last two.
	return task.DigestSpec(spec.WithParams(w.Params).Encode())
}
