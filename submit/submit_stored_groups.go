package submit

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/task"
)

// This file finds the workflows that release 1.0.0 has stored, so that a repeated submit returns their steps. Such a
// workflow is a group of tasks without a workflow object, and a [task.ControlStart] request holds its idempotency key.

// groupExpiry is the expiry of a stored start request. The digest of the request's key covers it.
const groupExpiry = 24 * time.Hour

// mayBeStoredGroup reports whether err is a conflict with a start request, and a group can stand for the workflow.
func (t *workflowSubmit) mayBeStoredGroup(ctx context.Context, err error) bool {
	used, isUsed := errors.AsType[*KeyUsedError](err)
	if !isUsed || !needsNoObject(*t.workflow) {
		return false
	}
	found, _ := t.c.SpecsByID(ctx, used.Task) // after an error, the caller reports that the key is in use
	return found[used.Task].Spec.Control == task.ControlStart
}

// needsNoObject reports whether a group behaves like the workflow, apart from having no ID.
func needsNoObject(spec task.Spec) bool {
	fansOut := func(s task.Step) bool {
		return slices.ContainsFunc(s.After, func(a task.StepAfter) bool { return a.Each != "" })
	}
	plain := task.Spec{Key: spec.Key, Name: spec.Name, Owner: spec.Owner, Parent: spec.Parent, Ancestors: spec.Ancestors, Depth: spec.Depth}
	plan := spec.Workflow.Plan
	spec.Workflow = nil
	return string(spec.Encode()) == string(plain.Encode()) && !slices.ContainsFunc(plan, fansOut)
}

// findStoredGroup returns the tasks of the group that holds the workflow's key, in the order of the plan. It creates
// nothing, so it fails if the group is incomplete. The conflict is the error of the workflow's own submit.
func (t *workflowSubmit) findStoredGroup(ctx context.Context, conflict error) ([]*Handle, error) {
	digest, err := t.groupDigest()
	if err != nil {
		return nil, err
	}
	// A submit checks the key before any other guard, so this submit either finds the request or fails.
	request := task.Spec{Control: task.ControlStart, Held: true, Expire: task.Duration(groupExpiry), Key: t.key, Payload: digest}
	refuse := newCondition(func(context.Context) error { return conflict })
	start, err := t.c.submitOne(ctx, request, submitOptions{Guards: []guard{refuse}})
	if err != nil {
		return nil, err
	}
	r, err := start.Result(ctx)
	switch {
	case errors.Is(err, ErrNotEnded):
		return nil, fmt.Errorf("%w; that submit is not complete, so wait for it or cancel it", conflict)
	case err != nil:
		return nil, err
	case r.Status != task.StatusDone:
		return nil, fmt.Errorf("%w: the request to start them, %s, ended in the state %q", ErrNotStarted, start.id, r.Status)
	}
	for i, step := range t.steps {
		if t.handles[i] != nil { // The step has its own key.
			continue
		}
		id, err := t.c.TaskWithKey(ctx, cmp.Or(step.spec.Key, t.key+"/"+step.name))
		if err != nil {
			return nil, fmt.Errorf("step %s: %w", step.name, err)
		}
		t.handles[i] = t.c.joinedHandle(id)
	}
	return t.handles, nil
}

// groupDigest returns the payload of the start request, which distinguishes different groups with the same key.
func (t *workflowSubmit) groupDigest() (json.RawMessage, error) {
	sum := sha256.New()
	for i, step := range t.steps {
		elements, err := digestElements(step.elements)
		if err != nil {
			return nil, fmt.Errorf("submit: %s: %w", step.name, err)
		}
		var edges []string
		for _, a := range t.workflow.Workflow.Plan[i].After {
			edges = append(edges, fmt.Sprintf("{%d %s}", a.Step, a.If))
		}
		fmt.Fprintf(sum, "%q %s %v %s\n", step.name, workflow.AsWritten(step.spec).WithoutFileMetadata().Encode(), edges, elements)
	}
	return json.Marshal(hex.EncodeToString(sum.Sum(nil)[:16]))
}
