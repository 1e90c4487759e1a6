package library

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// PendingSubmit has the fields of mw.PendingSubmit, which documents them.
type PendingSubmit struct {
	Handler string
	Payload json.RawMessage
	Labels  map[string]string
}

// SubmitHooks holds the functions that run before each submit. It is safe for concurrent use.
type SubmitHooks struct {
	mu    sync.Mutex
	hooks []func(context.Context, PendingSubmit) error
}

// Add appends a hook.
func (h *SubmitHooks) Add(hook func(context.Context, PendingSubmit) error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.hooks = append(h.hooks, hook)
}

// Run returns the specs with the labels that the hooks have set. It does not change its arguments.
func (h *SubmitHooks) Run(ctx context.Context, specs ...task.Spec) ([]task.Spec, error) {
	h.mu.Lock()
	hooks := h.hooks
	h.mu.Unlock()
	if len(hooks) == 0 {
		return specs, nil
	}
	labelled := slices.Clone(specs)
	for i, spec := range specs {
		pending := PendingSubmit{Handler: spec.Handler, Payload: spec.Payload, Labels: make(map[string]string)}
		maps.Copy(pending.Labels, spec.Labels)
		for _, hook := range hooks {
			if err := hook(ctx, pending); err != nil {
				return nil, err
			}
		}
		labelled[i].Labels = fitTrace(spec, pending.Labels)
	}
	return labelled, nil
}

// fitTrace returns the labels from a spec's hooks, without the trace labels that would make the submit fail. The spec's
// own trace labels stay as they are.
func fitTrace(spec task.Spec, hooked map[string]string) map[string]string {
	labels := records.WithTraceOf(hooked, spec.Labels)
	for _, name := range append([]string{records.TraceParentLabel}, slices.Sorted(maps.Keys(hooked))...) {
		value, isSet := hooked[name]
		if _, isKept := labels[name]; isKept || !isSet {
			continue
		}
		extended := map[string]string{name: value}
		maps.Copy(extended, labels)
		if acceptsLabels(spec, extended) {
			labels = extended
		}
	}
	return labels
}

// acceptsLabels reports whether a task can have these labels. The steps of a workflow inherit them.
func acceptsLabels(spec task.Spec, labels map[string]string) bool {
	rejects := func(step task.Step) bool {
		return task.Spec{Handler: "any", Labels: step.Spec.Labels}.WithLabels(labels).Validate() != nil
	}
	if spec.Workflow != nil && slices.ContainsFunc(spec.Workflow.Plan, rejects) {
		return false
	}
	return !rejects(task.Step{})
}
