package submit

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// This file applies a client's comparisons of its local files with their uploads.
//
// The planner may run on a master, and only the planner knows all work of a repair. A repair that has uploads therefore
// takes two requests. The first submits nothing, and fails with an [UncomparedError]. The second has the comparisons.

// An UncomparedError asks a client to compare its local files with uploads, and to repeat the request; see
// [retries.LocalInputs]. Nothing was submitted.
type UncomparedError struct {
	Uploads map[string]task.ID // a task with each upload, by the name of the comparison
}

func (e *UncomparedError) Error() string {
	return fmt.Sprintf("%d uploads have not been compared with the local files", len(e.Uploads))
}

// maxUncompared limits the size of an [UncomparedError], which must fit into a receipt.
const maxUncompared = 5000

// comparisonOf returns the comparison of a task's upload. If the client has yet to make it, it is added to c.uncompared.
func (c *choices) comparisonOf(t Task) retries.Comparison {
	name := retries.UploadName(t.ID, t.Spec)
	if name == "" || !c.local.CanCompare || c.original {
		return retries.Comparison{}
	}
	found, isCompared := c.local.Compared[name]
	if !isCompared && len(c.uncompared) < maxUncompared {
		if c.uncompared == nil {
			c.uncompared = make(map[string]task.ID)
		}
		c.uncompared[name] = t.ID
	}
	c.hasPresent = c.hasPresent || found.Found
	return found
}

// checkCompared returns an error unless the client has made all comparisons that the repair has needed so far.
func (c *choices) checkCompared() error {
	if len(c.uncompared) > 0 && !c.hasSubmitted {
		return &UncomparedError{c.uncompared}
	}
	return nil
}

// findLaterUpload records in c.laterUploads the run that has replaced the files of an array, if any. The retry of an array
// is derived from its first run, and would otherwise return to the old files. A retry of only some of the unsuccessful
// elements does not count, and neither do the runs of a step, whose workflow holds its files.
func (c *repairCall) findLaterUpload(ctx context.Context, id task.ID, runs lookup.Family) error {
	for _, run := range slices.Backward(runs) {
		if run.Partial || !run.IsArray || task.CompareIDs(run.ID, id) <= 0 {
			continue
		}
		found, err := c.client.SpecsByID(ctx, id, run.ID)
		first, later := found[id].Spec, found[run.ID].Spec
		if first.StepOf != "" || first.Uploads == nil || later.Uploads == nil || later.Owner != first.Owner {
			return err
		}
		hasOtherInputs := first.Inputs != nil && later.Inputs != nil &&
			(later.Inputs.Files != first.Inputs.Files || later.Inputs.ElementFiles != first.Inputs.ElementFiles)
		if hasOtherInputs || len(first.Uploads.Script) > 0 && !bytes.Equal(later.Stdin, first.Stdin) {
			c.laterUploads[run.FamilyRoot()] = found[run.ID]
		}
		return err
	}
	return nil
}

// presentFiles holds what replaces the uploads of a task. A nil field replaces nothing.
type presentFiles struct {
	inputs *task.Inputs
	script task.Stdin
}

func (f *presentFiles) apply(spec task.Spec) task.Spec {
	if f.inputs != nil {
		spec.Inputs = f.inputs
	}
	if f.script != nil {
		spec.Stdin = f.script
	}
	return spec
}

// mayReplace reports whether the caller may apply a comparison to a task: only its owner may, with the kind of credentials
// that has submitted it.
func mayReplace(ctx context.Context, spec task.Spec, found retries.Comparison) bool {
	who := caller.From(ctx)
	switch {
	case spec.Inputs != nil && found.Present != nil && spec.Inputs.Namespace != blobstore.NamespaceOf(ctx):
		return false
	case found.Script != nil:
		return who.Verified == (spec.Seal != "") && (spec.Owner == who.Name || spec.Owner == "" && !who.Verified)
	}
	return found.Present != nil || spec.Owner == who.Name // A client uploads nothing for another owner.
}

// presentInputs returns the files with which a task runs again, or nil if they stay the same. The error is a refusal.
func (c *choices) presentInputs(ctx context.Context, t Task) (_ *presentFiles, outdates bool, _ error) {
	var kept *presentFiles
	if later, ok := c.laterUploads[retries.LinkOf(t.ID, t.Spec).FamilyRoot()]; ok {
		t, kept = later, &presentFiles{inputs: later.Spec.Inputs}
		if len(later.Spec.Uploads.Script) > 0 {
			kept.script = later.Spec.Stdin
		}
	}
	found := c.comparisonOf(t)
	what := "its input"
	if t.Spec.Step != "" {
		what = "the input of the step " + t.Spec.Step
	}
	switch {
	case found.Changed == "":
		return kept, false, nil
	case found.NeedsSubmit != "":
		const format = "%s %w: its script %.300s has changed since the upload, and %.300s; submit the script again, or pass --original to run the old text"
		return nil, false, fmt.Errorf(format, t.ID, ErrDefinitionChanged, found.Changed, found.NeedsSubmit)
	case c.current && !mayReplace(ctx, t.Spec, found):
		const format = "%s %w with --current: only its owner can replace its inputs, with the kind of credentials that has submitted it"
		return nil, false, fmt.Errorf(format, t.ID, ErrNotAgain)
	case !c.current || found.Present == nil && found.Script == nil:
		const format = "%s %w: %s has changed since the upload: %.300s; pass --current to upload the present files, or --original to use the old upload"
		return nil, false, fmt.Errorf(format, t.ID, ErrDefinitionChanged, what, found.Changed)
	case t.Spec.EncryptedEnv != "":
		return nil, false, fmt.Errorf("%s %w with --current: its exported variables are valid only with its old inputs; submit it again", t.ID, ErrNotAgain)
	}
	files := cmp.Or(kept, &presentFiles{})
	if found.Script != nil {
		files.script = found.Script
	}
	if present := found.Present; present != nil && t.Spec.Inputs != nil {
		in := *t.Spec.Inputs
		in.Files, in.FilesDigest = present.Files, present.FilesDigest
		in.ElementFiles, in.ElementFilesDigest = present.ElementFiles, present.ElementFilesDigest
		files.inputs = &in
	}
	return files, found.Outdates, nil
}

// compareUploads applies the comparisons to a lineage and its node.
func (c *repairCall) compareUploads(ctx context.Context, l *lineage, n *retries.Node, how retries.PlanRequest) error {
	if err := c.findLaterUpload(ctx, n.Task, l.runs); err != nil {
		return err
	}
	isIdle := n.State == retries.NodeSucceeded && n.Forced == "" && len(n.After) == 0 && !c.current && !l.member.isWorkflow
	mayHaveUploads := l.member.hasUploads || !l.isSelected() || l.member.isWorkflow && len(l.runs) > 1
	if !c.local.CanCompare || c.original || isIdle || !mayHaveUploads || l.isSelected() && how.File != nil {
		return nil
	}
	if l.member.isWorkflow {
		return c.collectStepUploads(ctx, l, n.Task, how)
	}
	found, err := c.client.SpecsByID(ctx, n.Task)
	if err != nil {
		return err
	}
	present, outdates, refusal := c.presentInputs(ctx, found[n.Task])
	if refusal != nil {
		l.refusal = refusal
	}
	l.hasPresentFiles = present != nil
	if present != nil && outdates && (l.isSelected() || n.State == retries.NodeUnsuccessful) {
		n.Forced, l.hasNewInputs = "inputs changed", true
	}
	return nil
}

// collectStepUploads asks for the comparisons that the repair of a workflow needs. That repair reports any refusal.
func (c *repairCall) collectStepUploads(ctx context.Context, l *lineage, id task.ID, how retries.PlanRequest) error {
	found, err := c.client.SpecsByID(ctx, id, l.runs[len(l.runs)-1].ID)
	if err != nil || found[id].Spec.Uploads == nil && found[l.runs[len(l.runs)-1].ID].Spec.Uploads == nil {
		return err
	}
	r := workflowRepair{c: c.Repairer, call: c, PlanRequest: l.workflowRequest(how)}
	r.DryRun = true
	steps, err := r.findRun(ctx, id)
	for _, t := range steps {
		c.comparisonOf(t)
	}
	if isRefusal(err) || errors.Is(err, ErrSucceeded) || errors.Is(err, taskstore.ErrNoTask) {
		return nil
	}
	return err
}

// compareUploads applies the comparisons to the steps of a workflow that has no correction.
func (r *workflowRepair) compareUploads(ctx context.Context) error {
	isReplaced := false
	for _, s := range r.steps {
		present, outdates, err := r.call.presentInputs(ctx, s.old)
		if err != nil {
			return err
		}
		if s.inputFiles = present; present != nil && outdates {
			s.node.Forced = "inputs changed"
		}
		isReplaced = isReplaced || present != nil
	}
	if !isReplaced {
		return nil
	}
	return r.authorizeFile(ctx)
}

// replaceInputs gives a new step its present files. The submit then seals the step and its hooks with r.key.
func (r *workflowRepair) replaceInputs(s *repairStep, spec *task.Spec) error {
	if s.inputFiles == nil {
		return nil
	}
	for status, hook := range map[task.Status]*task.Spec{task.StatusDone: spec.OnSuccess, task.StatusFailed: spec.OnFailure} {
		if r.key != nil && hook != nil && !r.hasSealedHook(s.old, status) {
			return fmt.Errorf("%s %w: %w", s.old.ID, ErrNotAgain, seal.ErrInvalid)
		}
	}
	*spec = s.inputFiles.apply(seal.Remove(*spec))
	return nil
}

// withPresentInputs gives the retry of a task the files that the request has chosen, and renews a valid seal.
func (c *repairCall) withPresentInputs(ctx context.Context, retry task.Spec) (task.Spec, error) {
	present, _, err := c.presentInputs(ctx, Task{ID: retry.RetryRoot, Spec: retry})
	if present == nil {
		return retry, err
	}
	changed := present.apply(retry)
	if retry.Seal == "" {
		return changed, nil
	}
	key, err := c.client.sealKey(ctx)
	if errors.Is(err, coordinator.ErrNoAuth) {
		const format = "%s %w: it has a verified owner and its inputs were replaced, so retry it with a token or a master's access file"
		return retry, fmt.Errorf(format, retry.RetryRoot, ErrNotAgain)
	}
	if later, ok := c.laterUploads[retry.RetryRoot]; ok && err == nil && key.Verify(later.Spec) != nil {
		return retry, fmt.Errorf("%s %w: %w", later.ID, ErrNotAgain, seal.ErrInvalid)
	}
	return key.Reseal(changed, retry), err
}
