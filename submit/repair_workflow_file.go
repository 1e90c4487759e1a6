package submit

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/task"
)

// authorizeFile checks that the caller may replace the workflow's commands. The new steps get seals only if
// the old steps have valid seals, because they inherit the old run's parameters and results.
func (r *workflowRepair) authorizeFile(ctx context.Context) (err error) {
	var proofs []task.Spec
	who, old := caller.From(ctx), r.old.Spec
	for _, s := range r.steps {
		if !s.old.SpecGone {
			proofs = append(proofs, s.old.Spec)
		}
	}
	if len(proofs) == 0 {
		proofs = append(proofs, old)
	}
	switch isSealed := slices.ContainsFunc(proofs, func(s task.Spec) bool { return s.Seal != "" }); {
	case who.Verified && who.Name != old.Owner, !who.Verified && isSealed:
		return fmt.Errorf("%s %w with %s: only its owner %q can change its steps, with a token", r.old.ID, ErrNotAgain, r.correction(), old.Owner)
	case !isSealed:
		return nil
	}
	if r.key, err = r.c.client.sealKey(ctx); err != nil {
		return err
	}
	isForeign := func(s task.Spec) bool { return s.Owner != old.Owner || r.key.Verify(s) != nil }
	provesParams := func(s task.Spec) bool { return !isForeign(s.WithParams(old.Workflow.Params)) }
	if slices.ContainsFunc(proofs, isForeign) || !slices.ContainsFunc(proofs, provesParams) || r.Current && isForeign(*r.File) {
		return fmt.Errorf("%s %w: %w", r.old.ID, ErrNotAgain, seal.ErrInvalid)
	}
	return nil
}

// correction names the source of the corrected workflow.
func (r *workflowRepair) correction() string {
	switch {
	case r.Current:
		return "its schedule's present definition"
	case r.File == nil:
		return "other input files"
	}
	return "a file"
}

// checkSecrets refuses a corrected workflow that would silently lose a secret that the run was given in addition to
// its file. The command "mw resume" passes such secrets itself.
func (r *workflowRepair) checkSecrets() error {
	if r.Current { // A schedule stores the effects of its flags.
		return nil
	}
	provided := make(map[string]bool)
	for _, step := range r.File.Workflow.Plan {
		for variable := range step.Spec.Secrets {
			provided[variable] = true
		}
		for variable := range step.Spec.Env {
			provided[variable] = true
		}
	}
	given, cause := r.commonSecrets(), "which may have come from --secret"
	if o := r.old.Spec.Overrides; o != nil {
		given, cause = o.Secrets, "which came from --secret"
	}
	for _, variable := range slices.Sorted(maps.Keys(given)) {
		if !provided[variable] {
			const format = "%s %w with this file: its steps had the secret %s, %s; add \"secret: {%s: %[3]s}\" to the file, or submit the file instead"
			return fmt.Errorf(format, r.old.ID, ErrNotAgain, given[variable], cause, variable)
		}
	}
	return nil
}

// commonSecrets returns the secrets that all steps of the old run have.
func (r *workflowRepair) commonSecrets() (common map[string]string) {
	for i, s := range r.steps {
		if i == 0 {
			common = maps.Clone(s.old.Spec.Secrets)
		}
		maps.DeleteFunc(common, func(variable, name string) bool { return s.old.Spec.Secrets[variable] != name })
	}
	return common
}

// keepParams adds the old run's parameters to a corrected workflow that lacks them.
func (r *workflowRepair) keepParams() {
	file, w := *r.File, *r.File.Workflow
	if len(r.old.Spec.Workflow.Params) > 0 {
		w.Params = maps.Clone(r.old.Spec.Workflow.Params)
		maps.Copy(w.Params, file.Workflow.Params)
	}
	file.Workflow, r.File = &w, &file
}

// checkValues verifies the stored values of an array before they get a new seal.
func (r *workflowRepair) checkValues(a *Array, values [][]byte) error {
	if r.key == nil {
		return nil
	}
	valid := r.key.Verify(a.Spec) == nil && a.Spec.Owner == r.old.Spec.Owner
	for k, block := range values {
		valid = valid && seal.CoversValues(a.Spec.Seal, k, sha256.Sum256(block))
	}
	if !valid {
		return fmt.Errorf("%s %w: %w", a.ID(), ErrNotAgain, seal.ErrInvalid)
	}
	return nil
}

// applyFile replaces r.steps with the steps of the corrected workflow. It returns the steps that were dropped.
func (r *workflowRepair) applyFile(ctx context.Context) (dropped []retries.Decision, err error) {
	old, plan := r.steps, slices.Clone(r.File.Workflow.Plan)
	byName, byKey := make(map[string]*repairStep), make(map[string]*repairStep)
	for _, s := range old {
		byName[s.node.Name], byKey[s.old.Spec.Key] = s, s
	}
	delete(byKey, "")
	r.steps = make([]*repairStep, len(plan))
	for i := range plan {
		step := &plan[i]
		step.Spec.Key = caller.ScopedKey(ctx, step.Spec.Key)
		s := cmp.Or(byKey[step.Spec.Key], byName[step.Name])
		if s == nil || s.file != nil {
			s = &repairStep{node: retries.Node{Forced: "new step"}}
		}
		r.steps[i], s.file, s.node.Name = s, step, step.Name
	}
	for _, s := range r.steps {
		if sameEdges := r.replaceEdges(s); s.old.ID == "" {
			continue
		} else if !sameEdges {
			s.node.Forced = "dependencies changed"
		} else if s.node.Forced, err = r.compare(ctx, s); err != nil {
			return nil, err
		}
	}
	absence := "not in the file"
	if r.Current {
		absence = "not in the schedule"
	}
	for _, s := range old {
		if s.file == nil {
			r.dropped = append(r.dropped, s.old)
			dropped = append(dropped, retries.Decision{Name: s.node.Name, Task: s.old.ID, Action: retries.ActionDrop, Reason: absence})
		}
	}
	if len(dropped) == len(old) && len(old) > 0 {
		if r.Current {
			return nil, r.present.refuseReuse()
		}
		return nil, fmt.Errorf("%s %w with this file, which has none of its steps; submit the file instead", r.old.ID, ErrNotAgain)
	}
	return dropped, nil
}

// markUnrequested sets [retries.Decision].Unrequested.
func (r *workflowRepair) markUnrequested(plan []retries.Decision) {
	isRequested := make(map[*repairStep]bool)
	for i, s := range r.steps {
		isRequested[s] = slices.Contains(r.From, s.node.Name) || slices.ContainsFunc(s.after, func(e repairEdge) bool { return isRequested[e.step] })
		plan[i].Unrequested = (plan[i].Repeats || s.node.Forced != "") && !isRequested[s]
	}
}

// replaceEdges gives a step the dependencies from the file, and reports whether they are unchanged.
func (r *workflowRepair) replaceEdges(s *repairStep) (same bool) {
	old := s.after
	same = len(old) == len(s.file.After) && slices.Equal(s.external, s.file.Spec.After)
	s.after, s.external = nil, s.file.Spec.After
	for _, a := range s.file.After {
		e := repairEdge{After: task.After{If: a.If, Each: a.Each}, step: r.steps[a.Step]}
		i := slices.IndexFunc(old, func(o repairEdge) bool {
			return o.step == e.step && o.Each == e.Each && cmp.Or(o.If, task.IfDone) == cmp.Or(e.If, task.IfDone)
		})
		if same = same && i >= 0; i >= 0 {
			e = old[i]
		}
		s.after = append(s.after, e)
	}
	return same
}

// compare describes how the file changes the work of a step. It returns "" if the old results stay valid.
func (r *workflowRepair) compare(ctx context.Context, s *repairStep) (change string, err error) {
	const unknown = "the history has not kept its definition"
	spec, err := r.c.client.shrink(ctx, s.file.Spec.WithParams(r.comparedParams(s)))
	switch {
	case err != nil || s.old.SpecGone:
		return unknown, err
	case workDigest(spec) != workDigest(s.old.Spec), !spec.AllowFailure && s.old.Spec.Tolerates(s.node.Status):
		return "changed", nil
	case spec.Array == nil:
		return "", nil
	}
	a, ranges, err := r.c.fullRun(ctx, s.old.ID)
	if errors.Is(err, ErrNotAgain) {
		return unknown, nil
	}
	if err != nil {
		return "", err
	}
	stored, given := Elements{Chosen: ranges}, Elements{Values: s.file.Values, Chosen: workflow.Ranges(s.file.Chosen)}
	if stored.Values, err = storedValues(ctx, a); err != nil {
		return "", err
	}
	if len(given.Chosen) == 0 {
		given.Chosen = workflow.Ranges([][2]int{{0, spec.Array.Count - 1}})
	}
	before, storedErr := digestElements(stored)
	after, err := digestElements(given)
	if before != after {
		change = "elements changed"
	}
	return change, cmp.Or(storedErr, err)
}

// workDigest identifies what a step computes, as opposed to when and where the step runs.
func workDigest(spec task.Spec) string {
	if spec.ItemFormat == "lines" { // Without a format, the same lines are the items.
		spec.ItemFormat = ""
	}
	if spec.Source(task.EachItem) != "" {
		spec.Array, spec.After = nil, nil
	}
	work := seal.Covered(workflow.AsWritten(spec))
	work.Name, work.Labels, work.Webhook, work.Schedule, work.Signal = "", nil, "", "", nil
	work.AllowFailure, work.Finally = false, false
	if a := work.Array; a != nil {
		work.Array = &task.Array{Count: a.Count, First: a.First, Step: a.Step}
	}
	return task.DigestSpec(work.Encode())
}

// corrected returns the file's definition of the step, as a retry of the old step.
func (s *repairStep) corrected() task.Step {
	step, old := *s.file, s.old.Spec
	if s.old.ID == "" {
		return step
	}
	spec, link := &step.Spec, old.Again(s.old.ID)
	spec.RetryOf, spec.RetryRoot = link.RetryOf, link.RetryRoot
	if s.action == retries.ActionRun && len(step.Chosen) > 0 {
		spec.RetryOf = "" // the old array must not supply the elements that the file omits
	}
	if !spec.Unique || spec.KeyFor != 0 { // the old step still holds the key
		spec.Key, spec.Unique, spec.KeyFor = "", false, 0
	}
	if spec.Delay > 0 && spec.Delay == old.Delay {
		spec.Delay = 0
		*spec = retries.KeepGates(*spec, task.Spec{Delay: old.Delay}, s.old.Submitted, time.Now())
	}
	return step
}

// correctWorkflow applies the file's parameters, hooks and other settings to the spec of the new run. The old
// settings are the defaults, because they may have come from flags or from a schedule.
func (r *workflowRepair) correctWorkflow(ctx context.Context, spec task.Spec) task.Spec {
	file := r.File
	spec.OnSuccess, spec.OnFailure = cmp.Or(file.OnSuccess, spec.OnSuccess), cmp.Or(file.OnFailure, spec.OnFailure)
	spec.Webhook, spec.Queue = cmp.Or(file.Webhook, spec.Webhook), cmp.Or(file.Queue, spec.Queue)
	spec.WorkflowTimeout, spec.Overrides = cmp.Or(file.WorkflowTimeout, spec.WorkflowTimeout), cmp.Or(spec.Overrides, file.Overrides)
	spec.Requires = slices.Compact(slices.Sorted(slices.Values(slices.Concat(spec.Requires, file.Requires))))
	spec.Uploads = file.Uploads
	spec.Version, spec.AfterSchedules, spec.WaitTimeout = file.Version, file.AfterSchedules, file.WaitTimeout
	spec.Workflow, spec.Labels = file.Workflow, file.WithLabels(spec.Labels).Labels
	if spec = seal.Remove(spec).WithParams(file.Workflow.Params); r.key == nil {
		return spec
	}
	sealed := r.key.Seal(spec, nil, seal.SubmitterFrom(ctx).Token)
	if file.OnSuccess != nil || r.hasSealedHook(r.old, task.StatusDone) {
		spec.OnSuccess = sealed.OnSuccess
	}
	if file.OnFailure != nil || r.hasSealedHook(r.old, task.StatusFailed) {
		spec.OnFailure = sealed.OnFailure
	}
	return spec
}

// hasSealedHook reports whether a task has a hook for the given status, with a seal that r.key verifies.
func (r *workflowRepair) hasSealedHook(t Task, status task.Status) bool {
	hook, _ := task.ParseSpec(t.Spec.Hook(t.ID, status, 0, task.Attempt{})) // a missing hook has no seal
	return r.key.Verify(hook) == nil
}
