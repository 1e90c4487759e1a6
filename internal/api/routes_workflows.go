package api

import (
	"net/http"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/task"
)

// These routes submit and inspect workflows. The routes under /v1/tasks accept a workflow's ID too.
var (
	SubmitWorkflow = Call[Submission[Workflow], SubmittedWorkflow]{
		Name: "submitWorkflow", Method: "POST", Path: "/v1/workflows", Role: auth.User, Status: http.StatusCreated, MaxBody: MaxArrayBody,
		Summary: "Submit tasks that depend on each other, either all or none",
	}
	SubmitWorkflowSpec = Call[SpecSubmission[task.Spec], ops.WorkflowRef]{
		Name: "submitWorkflowSpec", Method: "POST", Path: "/v1/specs/workflow", Role: auth.User, Status: http.StatusCreated, MaxBody: MaxArrayBody, Audience: ForCLI,
		Summary: "Submit a workflow in its stored form",
	}
	ResumeTask = Stream[Resume, ops.Rerun, None]{
		Name: "resumeTask", Method: "POST", Path: "/v1/tasks/{id}/resume", Role: auth.User, Own: true, Once: true, Receipt: true,
		Summary: "Submit again what did not succeed in a workflow, array or task, and stream the new tasks",
	}
	ResumeTasks = Stream[Body[Repair], ResumeReport, None]{
		Name: "resumeTasks", Method: "POST", Path: "/v1/tasks/resume", Role: auth.User, Once: true, Receipt: true, MaxBody: MaxArrayBody, Bulk: true,
		Summary: "Resume workflows, arrays and tasks, or stream the plan for doing so",
	}
	ListSteps = Call[StepsQuery, Steps]{
		Name: "listSteps", Method: "GET", Path: "/v1/tasks/{id}/steps", Role: auth.Viewer,
		Summary: "List the steps of a workflow with their states and durations",
	}
)

// A Workflow is a set of named tasks. Their dependency fields can contain those names.
type Workflow struct {
	Version  int       `json:"version,omitempty" doc:"Optional, as in a workflow file. 2 confirms the present meaning of the few forms that version 1 read differently."`
	Defaults *Defaults `json:"defaults,omitempty" doc:"The settings of all hooks, and of the steps that lack their own."`

	Hooks            map[string]Defaults `json:"hooks,omitempty" doc:"The settings of single steps' hooks, by step, in place of defaults. The empty name stands for the workflow's own hooks."`
	DelaysFromSubmit bool                `json:"delays-from-submit,omitempty" doc:"Count each step's delay from the submit, instead of from the end of its dependencies."`

	Name   string                 `json:"name,omitempty"` // The workflow's display name.
	Key    string                 `json:"key,omitempty" doc:"The workflow's idempotency key. It overrides the header."`
	Unique string                 `json:"unique,omitempty" doc:"An idempotency key that is in use only while the workflow is unfinished."`
	Join   bool                   `json:"join,omitempty" doc:"Accept the unfinished holder of a unique key of the workflow or a step, even if it differs. Default: respond with key_used."`
	Params map[string]Text        `json:"params,omitempty" doc:"Environment variables for all tasks and hooks. Outside command lines and conditions, $(mw.params.NAME) stands for a parameter."`
	Tasks  map[string]TaskRequest `json:"tasks"` // The steps, by name.

	Description string `json:"description,omitempty" doc:"A comment for readers. It is not stored."`

	Timeout Duration        `json:"timeout,omitempty" doc:"The time limit of the whole workflow, from its start."`
	Secret  map[string]Text `json:"secret,omitempty" doc:"Environment variables for all tasks and hooks, each with the name of a stored secret."`

	WaitTimeout Duration `json:"wait-timeout,omitempty" doc:"The time limit of the wait for the schedules in after. At the limit, the workflow expires."`

	OptionalSecret map[string]Text `json:"optional-secret,omitempty" doc:"Like secret, but a variable stays unset if its secret does not exist."`

	Debouncing
	Lineage

	After     List   `json:"after,omitempty" doc:"Start after these tasks have succeeded: IDs or key=K. schedule=NAME waits for that schedule's latest time."`
	OnFailure string `json:"on-failure,omitempty" doc:"A command line that is submitted if the workflow fails."`
	OnSuccess string `json:"on-success,omitempty" doc:"A command line that is submitted if the workflow succeeds."`

	OnFailureHandler string `json:"on-failure-handler,omitempty" doc:"A handler that is submitted if the workflow fails, instead of a command line."`

	Label   map[string]Text `json:"label,omitempty" doc:"Labels of the workflow, which its tasks inherit."`
	Webhook string          `json:"webhook,omitempty" doc:"A URL to which the workflow's final state is posted."`
}

// Defaults holds the settings that the steps and the hooks of a workflow share.
type Defaults struct {
	Dir   string `json:"dir,omitempty" doc:"An absolute working directory on the worker."`
	Queue string `json:"queue,omitempty" doc:"The queue's name."`
}

// Options returns the settings of the whole workflow, as a task with a placeholder handler.
func (w Workflow) Options() TaskRequest {
	return TaskRequest{Handler: "workflow", Name: w.Name, Key: w.Key, Unique: w.Unique, Debouncing: w.Debouncing, Env: w.Params, After: w.After, OnFailure: w.OnFailure, OnSuccess: w.OnSuccess,
		Label: w.Label, Webhook: w.Webhook, Lineage: w.Lineage, Timeout: w.Timeout, Secret: w.Secret, OnFailureHandler: w.OnFailureHandler,
		OptionalSecret: w.OptionalSecret}
}

// SubmittedWorkflow identifies a workflow, and its tasks by name.
type SubmittedWorkflow struct {
	ID    task.ID            `json:"id"` // The workflow's ID, which the task routes accept.
	Tasks map[string]ops.Ref `json:"tasks" doc:"Empty if the unique key matched an existing workflow, or if the key matched a finished workflow whose steps are gone."`
}

// A Resume names the task to resume, with optional new settings.
type Resume struct {
	TaskPath
	Body retries.Changes
}

// A Repair selects the work to retry or resume. Work that several IDs select runs once.
type Repair struct {
	IDs      IDs             `json:"ids" doc:"Workflows, steps, arrays or tasks."`
	Changes  retries.Changes `json:"changes,omitzero" doc:"New settings for the unsuccessful tasks."`
	From     []string        `json:"from,omitempty" doc:"Steps that run again even if they have succeeded. For a durable function, the failed steps that run again."`
	DryRun   bool            `json:"dry_run,omitempty" doc:"Return the plan, and submit nothing."`
	Workflow *Workflow       `json:"workflow,omitempty" doc:"A corrected workflow, with all parameters. Its changed steps run again."`
	Spec     *task.Spec      `json:"spec,omitempty" doc:"A corrected workflow in its stored form."`
	Current  bool            `json:"current,omitempty" doc:"Correct scheduled runs with the present definition of their schedules."`
	Original bool            `json:"original,omitempty" doc:"Run scheduled runs with their original definition, although their schedules have changed."`
	Reuse    bool            `json:"reuse,omitempty" doc:"Reuse successful steps, although a cleanup may have removed their work."`

	FromStart bool `json:"from_start,omitempty" doc:"Run all of the work again, and reuse nothing."`
	Retry     bool `json:"retry,omitempty" doc:"Run successful work again from the start. The route for retries implies this."`

	// Matched is true if the IDs come from a list. Tasks of other owners, and tasks that have been retried since, are then
	// skipped, and a child that has failed with its parent stands for that parent. If all tasks belong to others, the status is 403.
	Matched bool `json:"matched,omitempty"`

	ContinuesAfter task.ID `json:"continues_after,omitempty" doc:"Complete an interrupted request, before which this task was the newest. Work with a later retry is skipped."`

	Local retries.LocalInputs `json:"local,omitzero" doc:"Only for the mw command, which compares its local files with their uploads."`
}

// NewRepair returns the request for the given tasks and options.
func NewRepair(ids []task.ID, how retries.PlanRequest) Repair {
	return Repair{
		IDs: ids, Changes: how.Changes, From: how.From, DryRun: how.DryRun, Spec: how.File, Current: how.Current,
		Original: how.Original, Reuse: how.Reuse, FromStart: how.FromStart, Retry: how.Retry, Matched: how.Matched, Local: how.Local,
	}
}

// PlanRequest returns the options of the request, given its corrected workflow.
func (r Repair) PlanRequest(file *task.Spec) retries.PlanRequest {
	return retries.PlanRequest{
		ContinuesAfter: r.ContinuesAfter,
		Changes:        r.Changes, From: r.From, DryRun: r.DryRun, File: file, Current: r.Current,
		Original: r.Original, Reuse: r.Reuse, FromStart: r.FromStart, Retry: r.Retry, Matched: r.Matched, Local: r.Local,
	}
}

// A ResumeReport holds a new task, a plan or a refusal.
type ResumeReport struct {
	ops.Rerun
	Error *Problem `json:"error,omitempty" doc:"Why the task was not resumed."`
}

// A StepsQuery names a workflow, and selects its steps.
type StepsQuery struct {
	TaskPath
	ops.StepQuery
}

// Steps lists the steps of a workflow, each after its dependencies.
type Steps struct{ ops.StepList }
