package submit

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// ErrNotStarted reports that an earlier submit of a workflow with the same key was cancelled, or remained
// incomplete for too long. None of its tasks has run or will run.
var ErrNotStarted = errors.New("submit: an earlier submit with this idempotency key was cancelled or left incomplete, so none of its tasks ran")

// SubmitWorkflow submits a spec that has a [task.Workflow] with a plan, and returns the steps in the order of the
// plan. All steps are held until the last one is stored, so an incomplete workflow never starts. The "reused"
// parameter lists existing tasks that count as further steps.
//
// If the spec's key matches a workflow, SubmitWorkflow returns that workflow, and adds its missing steps. If the key
// is unique, or the workflow has finished and a step is gone, it returns no steps. The error is a [KeyUsedError] if the key of the workflow or of a step belongs to
// different work; see [WithJoin] for the exception. If the key matches a workflow that release 1.0.0 has stored, the
// workflow's handle is nil, because that release stores only the steps.
//
// A step without its own key gets the key "KEY/NAME". A step with its own key may already exist, for example from an
// earlier call. Its dependents then depend on the existing task.
//
// After an error, no task runs unless the error wraps [coordinator.ErrUnknownOutcome]. Without a key, the tasks
// already submitted are cancelled.
func (c *Client) SubmitWorkflow(ctx context.Context, spec task.Spec, reused ...task.ID) (w *Handle, steps []*Handle, err error) {
	if err := checkSizes(&spec); err != nil {
		return nil, nil, err
	}
	return c.submitWorkflowWith(ctx, spec, reused, submitOptions{})
}

// submitWorkflowWith is like [Client.SubmitWorkflow], with options.
func (c *Client) submitWorkflowWith(ctx context.Context, spec task.Spec, reused []task.ID, o submitOptions) (w *Handle, steps []*Handle, err error) {
	if spec.Workflow == nil || len(spec.Workflow.Plan)+len(reused) == 0 {
		return nil, nil, errors.New("submit: the workflow has no steps")
	}
	if err := spec.Validate(); err != nil {
		return nil, nil, fmt.Errorf("submit: %w", err)
	}
	if err := c.recordAncestors(ctx, &spec, make(ancestorCache)); err != nil {
		return nil, nil, err
	}
	requested := spec
	var inherited time.Time
	if spec.Version >= 2 && spec.ScheduledAt.IsZero() {
		if inherited, err = c.timeOf(ctx, spec.Parent); err != nil {
			return nil, nil, err
		}
		spec.ScheduledAt = cmp.Or(inherited, time.Now().UTC().Truncate(time.Second))
	}
	t := &workflowSubmit{
		c: c, steps: plannedSteps(spec.Workflow, spec.Labels), handles: make([]*Handle, len(spec.Workflow.Plan)),
		workflow: &spec, options: o, stepOptions: submitOptions{StepKey: o.StepKey},
	}
	if !spec.Unique {
		t.key = spec.Key
	}
	if err := t.findExisting(ctx); err != nil {
		return nil, nil, err
	}
	untraced, _ := withoutStepTraces(spec)
	stored, err := withoutPlan(untraced)
	if err == nil {
		stored, err = c.sealHooks(ctx, stored)
	}
	if err == nil {
		stored, err = c.keepWorkflowOwner(ctx, stored)
	}
	if err != nil {
		return nil, nil, err
	}
	if spec.Unique && spec.Debounce == nil {
		if t.start, err = t.submitUnique(ctx, stored); err == nil {
			err = t.checkJoinedTime(ctx, inherited)
		}
	} else {
		t.start, err = t.submitStart(ctx, stored)
	}
	var holder task.ID // a task with the unique key that may never start
	switch {
	case t.mayBeStoredGroup(ctx, err):
		steps, err = t.findStoredGroup(ctx, err)
		return nil, steps, err
	case err != nil:
	case t.start.joined && spec.Unique:
		holder, t.handles = t.start.id, nil
	default:
		if err = t.completeWorkflow(ctx, reused); mayStartOver(spec, err) {
			holder = t.start.id
		} else if err != nil { // A conflict over a step's key discards nothing.
			return nil, nil, err
		}
	}
	if spec.Unique {
		var isFreed bool
		if isFreed, err = c.discardHolder(ctx, &o, holder, err); isFreed {
			return c.submitWorkflowWith(ctx, requested, reused, o)
		}
	}
	if err != nil {
		return nil, nil, err
	}
	return t.start, t.handles, nil
}

// A workflowSubmit holds the state of the submit of one workflow.
type workflowSubmit struct {
	c        *Client
	workflow *task.Spec
	key      string // the workflow's idempotency key; empty if that key is unique
	steps    []plannedStep

	start   *Handle   // the workflow's own task, which holds the steps until it has a manifest
	handles []*Handle // one per step; nil until the step's task exists

	options     submitOptions // apply to the workflow, but not to its steps
	stepOptions submitOptions
}

// submitStart creates the workflow's own task.
func (t *workflowSubmit) submitStart(ctx context.Context, request task.Spec) (*Handle, error) {
	var keyForms, missing []task.Spec
	if request.Key != "" {
		for _, form := range digestedForms(*t.workflow) {
			stored, err := withoutPlan(form)
			if err != nil {
				return nil, err
			}
			keyForms = append(keyForms, t.c.owned(ctx, stored))
		}
	}
	for i, step := range t.steps {
		if t.handles[i] == nil {
			missing = append(missing, t.c.owned(ctx, step.spec))
		}
	}
	request = t.c.owned(ctx, request)
	if err := validate(request); err != nil {
		return nil, fmt.Errorf("submit: %w", err)
	}
	h, err := t.c.creator.createStart(ctx, request, keyForms, missing, t.options)
	return resolveUnknown(ctx, h, err)
}

// rollBack handles a failed submit by cancelling the workflow, which discards all submitted steps. A workflow with
// an idempotency key is left in place, because a repeated call can complete it.
func (t *workflowSubmit) rollBack(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		err = fmt.Errorf("submit: %w", context.Cause(ctx))
	}
	if t.key != "" || errors.Is(err, errAbandoned) {
		return err
	}
	return t.start.rollBack(ctx, err)
}

// withoutPlan returns the spec that a client stores for a workflow whose steps it creates.
func withoutPlan(spec task.Spec) (_ task.Spec, err error) {
	w := *spec.Workflow
	if isRerun := spec.Unique && spec.RetryRoot != ""; spec.Key != "" && !isRerun { // The plan of a resumed run lacks the reused steps.
		if w.Digest, err = digestPlan(w.Plan); err != nil {
			return spec, err
		}
	}
	w.Plan, spec.Workflow = nil, &w
	return spec.WithParams(w.Params), nil
}

// digestPlan returns the [task.Workflow].Digest by which a submit with a key recognizes its steps.
func digestPlan(plan []task.Step) (string, error) {
	sum := sha256.New()
	for _, step := range plan {
		elements, err := digestElements(Elements{Values: step.Values, Chosen: workflow.Ranges(step.Chosen)})
		if err != nil {
			return "", fmt.Errorf("submit: %s: %w", step.Name, err)
		}
		fmt.Fprintf(sum, "%q %s %v %s\n", step.Name, task.DigestSpec(step.DigestedSpec().Encode()), digestedEdges(step.After), elements)
	}
	return hex.EncodeToString(sum.Sum(nil)[:16]), nil
}

// withoutStepTraces returns a workflow whose steps have no trace labels of their own, and whether it has removed any.
func withoutStepTraces(spec task.Spec) (_ task.Spec, differs bool) {
	w := *spec.Workflow
	w.Plan = slices.Clone(w.Plan)
	for i, step := range w.Plan {
		w.Plan[i].Spec.Labels = records.WithoutTrace(step.Spec.Labels)
		differs = differs || len(w.Plan[i].Spec.Labels) < len(step.Spec.Labels)
	}
	spec.Workflow = &w
	return spec, differs
}

// digestedForms is like [workflow.KeyForms]. A digest stored by release 1.4.0 or earlier covers the traces of the steps.
func digestedForms(spec task.Spec) []task.Spec {
	untraced, differs := withoutStepTraces(spec)
	forms := workflow.KeyForms(untraced)
	if differs {
		forms = slices.Concat(forms, []task.Spec{untraced, spec}, workflow.KeyForms(spec))
	}
	return forms
}

// digestedEdges returns the fields of each dependency on which stored digests depend.
func digestedEdges(after []task.StepAfter) (edges []any) {
	for _, a := range after {
		edges = append(edges, fmt.Sprintf("{%d %s %s}", a.Step, a.If, a.Each))
	}
	return edges
}

// timeOf returns the [task.Spec].ScheduledAt of a task or of an element's array, or the zero time if it has none.
func (c *Client) timeOf(ctx context.Context, id task.ID) (time.Time, error) {
	whole, _, _ := strings.Cut(string(id), ".")
	if _, isValid := task.ID(whole).Seq(); !isValid {
		return time.Time{}, nil
	}
	found, err := c.SpecsByID(ctx, task.ID(whole))
	return found[task.ID(whole)].Spec.ScheduledAt, err
}

// completeWorkflow creates the missing steps of the workflow t.start, and then its manifest.
func (t *workflowSubmit) completeWorkflow(ctx context.Context, reused []task.ID) error {
	if t.start.joined {
		if found, err := t.findSteps(ctx); found || err != nil {
			return err
		}
	}
	if t.start.joined && t.workflow.Version >= 2 { // The missing steps get the time of the interrupted submit.
		first, err := t.c.timeOf(ctx, t.start.id)
		if err != nil {
			return err
		}
		t.workflow.ScheduledAt = first
	}
	var own []task.ID
	existed := slices.Clone(t.handles)
	levels, _ := t.workflow.Workflow.Levels() // the spec has been validated
	for _, level := range levels {
		if err := t.submit(ctx, level); err != nil {
			return t.rollBack(ctx, t.start.orAbandoned(ctx, err))
		}
	}
	for i, h := range t.handles {
		if existed[i] == nil || task.CompareIDs(h.id, t.start.id) > 0 {
			own = append(own, h.id)
		} else {
			reused = append(slices.Clip(reused), h.id)
		}
	}
	m, err := t.withIndex(ctx, workflow.NewManifest(own, reused))
	if err != nil {
		return t.rollBack(ctx, err)
	}
	manifest := coordinator.CreateOp(workflow.ManifestPath(t.start.id), m.Encode(), coordinator.Persistent)
	if err := t.start.createChildrenWithGrace(ctx, lastWrite(t.start.id, *t.workflow, manifest)); err != nil {
		return t.rollBack(ctx, fmt.Errorf("submit: start %s: %w", t.start.id, err))
	}
	return nil
}

// withIndex adds the index to the manifest of a large workflow.
func (t *workflowSubmit) withIndex(ctx context.Context, m workflow.Manifest) (workflow.Manifest, error) {
	if m.Len() <= workflow.MaxUnindexed {
		return m, nil
	}
	created := make(map[task.ID]string)
	for i, h := range t.handles {
		if !h.joined {
			created[h.id] = t.steps[i].name
		}
	}
	return fetch(ctx, t.c, "index the steps of "+string(t.start.id), func(s *coordinator.Session) (workflow.Manifest, error) {
		return taskstore.IndexSteps(ctx, s, m, created)
	})
}

// findSteps fills in the handles of a workflow that an earlier submit has completed. It returns false
// if the steps must be found or created through their idempotency keys.
func (t *workflowSubmit) findSteps(ctx context.Context) (found bool, err error) {
	r, err := t.start.Result(ctx)
	if err != nil && !errors.Is(err, ErrNotEnded) {
		return false, err
	}
	steps, err := t.c.Steps(ctx, t.start.id)
	switch {
	case err != nil:
		return false, err
	case len(steps) == 0 && r.Last.ResultBytes > 0: // A key record has no room for a long manifest.
		t.handles = nil
		return true, nil
	case len(steps) == 0 && r.Status != "":
		return false, fmt.Errorf("%w: the workflow %s ended in the state %q", ErrNotStarted, t.start.id, r.Status)
	case len(steps) == 0:
		return false, nil
	}
	byName, byKey := make(map[string]task.ID), make(map[string]task.ID)
	for _, s := range steps {
		byName[s.Spec.Step], byKey[caller.UnscopedKey(s.Spec.Key)] = s.ID, s.ID
	}
	for i, step := range t.steps {
		id := byName[step.name]
		if step.spec.Key != "" {
			id = byKey[step.spec.Key]
		}
		if known := t.handles[i]; id == "" && known != nil { // A key record lacks the text of its key.
			id = known.id
		}
		if id == "" && r.Status != "" {
			t.handles = nil
			return true, nil
		}
		if id == "" {
			return false, fmt.Errorf("submit: step %s of the workflow %s: %w", step.name, t.start.id, ErrNoTask)
		}
		t.handles[i] = t.c.joinedHandle(id)
	}
	return true, nil
}
