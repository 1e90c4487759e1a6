package server

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/condition"
	"github.com/mwqueue/mw/internal/policy/unversioned"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func (s *Server) routeWorkflows() {
	handle(s, api.SubmitWorkflow, func(c *call, ctx context.Context, in api.Submission[api.Workflow]) (api.SubmittedWorkflow, error) {
		spec, err := c.parseWorkflow(ctx, in.Body, false)
		if err != nil {
			return api.SubmittedWorkflow{}, err
		}
		created, err := c.submitWorkflow(ctx, api.SpecSubmission[task.Spec]{Submission: api.Submission[task.Spec]{Key: in.Key, Body: spec}, Join: in.Body.Join})
		out := api.SubmittedWorkflow{ID: created.ID, Tasks: make(map[string]ops.Ref)}
		for i, ref := range created.Steps {
			out.Tasks[spec.Workflow.Plan[i].Name] = ref
		}
		return out, err
	})
	handle(s, api.SubmitWorkflowSpec, (*call).submitWorkflow)
	handle(s, api.ListSteps, func(c *call, ctx context.Context, in api.StepsQuery) (api.Steps, error) {
		list, err := c.queue.FindSteps(ctx, in.ID, in.StepQuery)
		for i := range list.Steps {
			list.Steps[i].Task = c.redactTask(list.Steps[i].Task)
		}
		return api.Steps{StepList: list}, err
	})
}

// parseWorkflow converts a request to a spec with a plan, and resolves its dependencies. Only a schedule stores
// the inserted parameters.
func (c *call) parseWorkflow(ctx context.Context, w api.Workflow, isScheduled bool) (task.Spec, error) {
	if err := checkBatch(len(w.Tasks)); err != nil {
		return task.Spec{}, err
	}
	var x expansion
	version, err := specVersion(c.r, w)
	if version >= 2 {
		x, err = expandWorkflow(&w)
	}
	if err != nil {
		return task.Spec{}, invalid(err)
	}
	names := slices.Sorted(maps.Keys(w.Tasks))
	indexes := make(map[string]int, len(names))
	for i, name := range names {
		indexes[name] = i
	}
	plan := make([]task.Step, len(names))
	for i, name := range names {
		m, after, err := c.parseStep(ctx, w.Tasks[name], task.Spec{Version: version, ItemIn: x.itemIn[name]}, indexes)
		if err != nil {
			return task.Spec{}, fmt.Errorf("%.80s: %w", name, err)
		}
		m.Spec.Name = cmp.Or(m.Spec.Name, name)
		plan[i] = task.Step{Name: name, Spec: m.Spec, After: after, Values: m.Elements.Values, Chosen: workflow.Chosen(m.Elements.Chosen)}
	}
	var schedules []string
	w.After = slices.DeleteFunc(w.After, func(reference string) bool {
		name, isSchedule := strings.CutPrefix(reference, "schedule=")
		if isSchedule {
			schedules = append(schedules, name)
		}
		return isSchedule
	})
	m, _, err := c.parseStep(ctx, w.Options(), task.Spec{Version: version}, nil)
	if err != nil {
		return task.Spec{}, err
	}
	spec := m.Spec
	spec.Workflow, spec.Handler, spec.Env = &task.Workflow{Params: spec.Env, Plan: plan}, "", nil
	spec.AfterSchedules, spec.WaitTimeout = schedules, task.Duration(w.WaitTimeout)
	if isScheduled {
		spec.Workflow.Inserted = x.inserted
	}
	var unconfirmed error
	if version >= 2 && w.Version == 0 {
		unconfirmed = unversioned.Check(spec, x.defaults, "")
	}
	if version >= 2 {
		spec, err = workflow.PrepareVersion2(spec, x.defaults)
	} else {
		spec, err = workflow.Prepare(spec)
	}
	if err == nil && spec.Version >= 2 {
		err = applyStepSettings(&spec, w, indexes)
	}
	if err := cmp.Or(err, unconfirmed); err != nil {
		return spec, invalid(err)
	}
	if w.Join {
		return spec, ops.CheckJoin(spec)
	}
	return spec, nil
}

// applyStepSettings applies the fields "hooks" and "delays-from-submit" to a prepared workflow.
func applyStepSettings(spec *task.Spec, w api.Workflow, indexes map[string]int) error {
	if w.DelaysFromSubmit {
		workflow.CountDelaysFromSubmit(spec.Workflow.Plan)
	}
	for name, at := range w.Hooks {
		owner := spec
		if i, isStep := indexes[name]; isStep {
			owner = &spec.Workflow.Plan[i].Spec
		} else if name != "" {
			return fmt.Errorf(`"hooks": there is no step %.60q`, name)
		}
		workflow.PlaceHooks(owner, workflow.HookDefaults{Dir: at.Dir, Queue: at.Queue})
	}
	return nil
}

func (c *call) submitWorkflow(ctx context.Context, in api.SpecSubmission[task.Spec]) (ops.WorkflowRef, error) {
	spec := in.Body
	if spec.Workflow == nil {
		return ops.WorkflowRef{}, invalidf(`the spec has no field "workflow"`)
	}
	if in.Join {
		ctx = submit.WithJoin(ctx)
	}
	if err := c.admitSpec(ctx, &spec); err != nil {
		return ops.WorkflowRef{}, err
	}
	spec.Key = cmp.Or(spec.Key, in.Key)
	if err := c.reserveKeys(spec.Key, len(spec.Workflow.Plan)); err != nil {
		return ops.WorkflowRef{}, err
	}
	needsReceipt := c.keyExpires(spec) || slices.ContainsFunc(spec.Workflow.Plan, func(s task.Step) bool { return c.keyExpires(s.Spec) })
	created, err := submitOnce(ctx, c, needsReceipt, func(ctx context.Context, out *ops.WorkflowRef) (_ effect, err error) {
		*out, err = c.queue.SubmitWorkflow(ctx, spec)
		return effectIf(isCreated(out.Ref), finalEffect), err
	})
	created.Joined = created.Joined || c.replayed
	_, err = c.submitted([]ops.Ref{created.Ref}, err)
	return created, err
}

// admitSteps applies [call.admitSpec] to the steps of a valid workflow.
func (c *call) admitSteps(ctx context.Context, w *task.Workflow) error {
	if err := checkBatch(len(w.Plan)); err != nil {
		return err
	}
	if err := condition.CheckPlan(w); err != nil {
		return invalid(err)
	}
	for i, step := range w.Plan {
		if err := c.admitFields(ctx, &w.Plan[i].Spec); err != nil {
			return fmt.Errorf("%.80s: %w", step.Name, err)
		}
	}
	return nil
}
