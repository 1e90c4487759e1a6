package api

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// These routes read tasks and wait for them.
var (
	ListTasks = Call[ListQuery, ops.TaskList]{
		Name: "listTasks", Method: "GET", Path: "/v1/tasks", Role: auth.Viewer,
		Summary: "List one page of tasks, newest first",
	}
	AllTasks = Stream[ListQuery, ops.Task, None]{
		Name: "allTasks", Method: "GET", Path: "/v1/tasks/all", Role: auth.Viewer,
		Summary: "Stream all matching tasks, newest first",
	}
	MatchTasks = Stream[ListQuery, TaskIDs, None]{
		Name: "matchTasks", Method: "GET", Path: "/v1/tasks/ids", Role: auth.Viewer,
		Summary: "Stream the IDs of all matching tasks, newest first",
	}
	LookupTasks = Call[Body[TaskIDs], Tasks]{
		Name: "lookupTasks", Method: "POST", Path: "/v1/tasks/lookup", Role: auth.Viewer,
		Summary: "Get several tasks by ID; missing tasks are omitted",
	}
	GetTask = Call[TaskQuery, ops.Details]{
		Name: "getTask", Method: "GET", Path: "/v1/tasks/{id}", Role: auth.Viewer,
		Summary: "Get a task with its attempts, and optionally wait until it has finished",
	}
	GetOutcome = Call[RefQuery, Outcome]{
		Name: "getOutcome", Method: "GET", Path: "/v1/tasks/{id}/outcome", Role: auth.Viewer,
		Summary: "Get the final state of a finished task",
	}
	GetProgress = Call[RefQuery, task.Progress]{
		Name: "getProgress", Method: "GET", Path: "/v1/tasks/{id}/progress", Role: auth.Viewer,
		Summary: "Get the last progress report of a running task",
	}
	ExplainTask = Call[TaskPath, ops.Explanation]{
		Name: "explainTask", Method: "GET", Path: "/v1/tasks/{id}/explanation", Role: auth.Viewer,
		Summary: "Explain why a task is not starting",
	}
	GetPendingReason = Call[Body[TaskIDs], ops.Reason]{
		Name: "getPendingReason", Method: "POST", Path: "/v1/tasks/pending-reason", Role: auth.Viewer, Audience: ForCLI,
		Summary: "Get the main reason why several tasks are waiting",
	}
	CountRunning = Call[Body[TaskIDs], Count]{
		Name: "countRunning", Method: "POST", Path: "/v1/tasks/running", Role: auth.Viewer, MaxBody: MaxBatchBody, Audience: ForCLI,
		Summary: "Count the running tasks and array elements among several tasks",
	}
	WaitTasks = Stream[Body[WaitRequest], Waited, Unfinished]{
		Name: "waitTasks", Method: "POST", Path: "/v1/tasks/wait", Role: auth.Viewer, MaxBody: MaxBatchBody,
		Summary: "Wait for several tasks, and stream each outcome as the task finishes",
	}
)

// These routes change tasks.
var (
	CancelTask = Call[CancelQuery, None]{
		Name: "cancelTask", Method: "POST", Path: "/v1/tasks/{id}/cancel", Role: auth.User, Own: true, Writes: true,
		Summary: "Cancel an unfinished task",
	}
	CancelTrees = Stream[Body[TreeRequest], None, None]{
		Name: "cancelTrees", Method: "POST", Path: "/v1/tasks/cancel-tree", Role: auth.User, Writes: true, MaxBody: MaxArrayBody,
		Summary: "Cancel tasks with their descendants, and end the stream when all of them have finished",
	}
	HoldTask = Call[TaskPath, None]{
		Name: "holdTask", Method: "POST", Path: "/v1/tasks/{id}/hold", Role: auth.User, Own: true, Writes: true,
		Summary: "Keep a task from starting until it is released",
	}
	ReleaseTask = Call[TaskPath, None]{
		Name: "releaseTask", Method: "POST", Path: "/v1/tasks/{id}/release", Role: auth.User, Own: true, Writes: true,
		Summary: "Release a held task, or end the pause of a workflow without opening its gates",
	}
	RemoveTask = Call[TaskPath, None]{
		Name: "removeTask", Method: "DELETE", Path: "/v1/tasks/{id}", Role: auth.User, Own: true, Once: true, Removed: "no_task",
		Summary: "Delete a finished task with its output",
	}
	RetryTask = Call[TaskPath, ops.Ref]{
		Name: "retryTask", Method: "POST", Path: "/v1/tasks/{id}/retry", Role: auth.User, Own: true, Once: true, Receipt: true, Status: http.StatusCreated,
		Summary: "Resume a task that did not succeed, or run a successful task again",
	}
	ControlTasks = Stream[Body[ControlRequest], TaskReport, None]{
		Name: "controlTasks", Method: "POST", Path: "/v1/tasks/control", Role: auth.User, Once: true, MaxBody: MaxArrayBody,
		Summary: "Cancel, hold, release or delete several tasks, and stream one report per task",
	}
	RetryTasks = Stream[Body[Repair], TaskReport, None]{
		Name: "retryTasks", Method: "POST", Path: "/v1/tasks/retry", Role: auth.User, Once: true, Receipt: true, MaxBody: MaxArrayBody, Bulk: true,
		Summary: "Retry several tasks, and stream one report per task and per dependent",
	}
	RequestCancel = Call[CancelRequestQuery, ops.Ref]{
		Name: "requestCancel", Method: "POST", Path: "/v1/tasks/{id}/cancel-requests", Role: auth.User, Own: true, Status: http.StatusAccepted, Audience: ForCLI, Writes: true,
		Summary: "Queue a cancel request without waiting for the active master",
	}
	AwaitCancel = Stream[CancelRequestPath, None, None]{
		Name: "awaitCancel", Method: "GET", Path: "/v1/tasks/{id}/cancel-requests/{request}", Role: auth.User, Own: true, Audience: ForCLI,
		Summary: "Wait until the active master has carried out a cancel request",
	}
)

// A TaskPath names one task.
type TaskPath struct {
	ID task.ID `path:"id" doc:"Either 42 or task-0000000042."`
}

// TaskID returns the task whose owner the server checks.
func (p TaskPath) TaskID() task.ID { return p.ID }

// A RefQuery names a task that the client has seen before.
type RefQuery struct {
	TaskPath
	Stamp string `query:"stamp" doc:"The stamp that the submit returned. If the ID belongs to another task after a restore, the status is 410."`
}

// A CancelCondition limits a cancellation.
type CancelCondition struct {
	UnlessRunning bool `query:"unless_running" doc:"Change nothing if a worker has the task or one of its elements. The error then has the code running. A workflow is refused with the code is_workflow."`
}

// A CancelQuery names a task to cancel.
type CancelQuery struct {
	TaskPath
	CancelCondition
}

// A CancelRequestQuery is like a [CancelQuery], for a task that the client has seen before.
type CancelRequestQuery struct {
	RefQuery
	CancelCondition
}

// NewRefQuery converts a reference to its HTTP form.
func NewRefQuery(ref ops.Ref) RefQuery { return RefQuery{TaskPath{ref.ID}, ref.Stamp} }

// Ref is the inverse of [NewRefQuery].
func (q RefQuery) Ref() ops.Ref { return ops.Ref{ID: q.ID, Stamp: q.Stamp} }

// MaxWait is the longest time for which [GetTask] blocks.
const MaxWait = time.Hour

// A TaskQuery selects what [GetTask] reads.
type TaskQuery struct {
	RefQuery
	Wait    time.Duration `query:"wait" doc:"Block until the task has finished, for at most this long (up to 1h). Check the state afterwards."`
	Retries bool          `query:"retries" doc:"Also look for a retry of the task."`
	Pending bool          `query:"pending" doc:"Also find out why the task is waiting."`
}

// WaitTime returns the time by which the server extends its timeout.
func (q TaskQuery) WaitTime() time.Duration { return q.Wait }

// states lists the values of the state filter.
var states = strings.Fields("waiting held assigned running cancelling done failed timed_out cancelled expired skipped lost dead retried unreadable")

// A ListQuery filters a list of tasks.
type ListQuery struct {
	States  []string `query:"state" doc:"States such as waiting, running, done or failed."`
	Name    string   `query:"name" doc:"Return only the tasks with this name."`
	Handler string   `query:"handler" doc:"Return only the tasks that call this handler."`
	Parent  task.ID  `query:"parent" doc:"Return only the tasks that this task has submitted."`
	Queue   string   `query:"queue" doc:"Return only the tasks in this queue."`
	Owner   string   `query:"owner" doc:"Return only the tasks of this owner."`
	Labels  []string `query:"label" split:"no" doc:"K=V for a label with that value, or K for any value. A task must match all."`
	Period
	Limit     int    `query:"limit" doc:"The size of a page, up to 10,000. Default: 50."`
	Cursor    string `query:"cursor" doc:"The \"next\" field of the previous page."`
	Requests  bool   `query:"requests" doc:"Include control requests, such as a request to cancel a task."`
	Brief     bool   `query:"brief" doc:"Omit each task's last attempt from a stream."`
	Workflows bool   `query:"workflows" doc:"Include workflows. A filter by name always includes them."`
}

// NewListQuery converts a query to its HTTP form.
func NewListQuery(q submit.Query) ListQuery {
	return ListQuery{
		States: q.States, Name: q.Name, Handler: q.Handler, Parent: q.Parent, Queue: q.Queue, Owner: q.Owner, Labels: q.Labels,
		Period: NewPeriod(q.Since, q.Until),
		Limit:  q.Limit, Cursor: string(q.Before), Requests: !q.NoControl, Workflows: q.Workflows, Brief: q.Brief,
	}
}

// Query is the inverse of [NewListQuery].
func (q ListQuery) Query() (submit.Query, error) { return q.QueryAt(time.Now()) }

// QueryAt is like [ListQuery.Query]. A relative period counts from now, unless the cursor has its origin.
func (q ListQuery) QueryAt(now time.Time) (submit.Query, error) {
	for _, state := range q.States {
		if !slices.Contains(states, state) {
			return submit.Query{}, fmt.Errorf("unknown state %.40q: want %s", state, strings.Join(states, ", "))
		}
	}
	page, err := q.Page(q.Cursor, now)
	if err != nil {
		return submit.Query{}, err
	}
	return submit.Query{
		States: q.States, Name: q.Name, Handler: q.Handler, Parent: q.Parent, Queue: q.Queue, Owner: q.Owner, Labels: q.Labels,
		Since: page.Since, Until: page.Until,
		Limit: min(q.Limit, MaxBatch), Before: page.Before, NoControl: !q.Requests, Workflows: q.Workflows, Brief: q.Brief,
	}, nil
}

// TaskIDs names several tasks.
type TaskIDs struct {
	IDs IDs `json:"ids"` // Tasks, each as 42, "42" or "task-0000000042".
}

// Tasks is a list of tasks.
type Tasks struct {
	Tasks []ops.Task `json:"tasks"` // The requested tasks that exist.
}

// A Count is a number of tasks.
type Count struct {
	Count int `json:"count"` // The number of tasks or array elements.
}

// An Outcome is the final state of a task.
type Outcome struct {
	ID       task.ID      `json:"id"`    // The task's ID.
	State    task.Status  `json:"state"` // The final state. Only done means success.
	Ended    time.Time    `json:"ended"` // When the task finished.
	Attempts int          `json:"attempts" doc:"The number of the last attempt, or 0."`
	Last     task.Attempt `json:"last,omitzero" doc:"The last attempt."`
	ExitCode int          `json:"exit_code" doc:"The exit code of \"mw submit\" for this outcome."`
	Message  string       `json:"message,omitempty" doc:"Why the task did not succeed, unless its command exited by itself."`
}

// NewOutcome converts a result to its JSON form.
func NewOutcome(r submit.Result) Outcome {
	return Outcome{r.ID, r.Status, r.Ended.UTC(), r.Attempts, r.Last, r.ExitCode(), r.Explain()}
}

// Result is the inverse of [NewOutcome].
func (o Outcome) Result() submit.Result {
	return submit.Result{ID: o.ID, Status: o.State, Ended: o.Ended, Attempts: o.Attempts, Last: o.Last}
}

// A WaitRequest names the tasks to wait for.
type WaitRequest struct {
	IDs  IDs       `json:"ids,omitempty"` // The tasks to wait for.
	Refs []ops.Ref `json:"refs,omitempty" doc:"Tasks as a submit returned them. They follow the tasks in \"ids\"."`
	Wait *Duration `json:"wait,omitempty" doc:"The longest time to wait. Default: no limit."`
}

// Waited reports that a task has finished, or that the server cannot wait for it.
type Waited struct {
	Index   int      `json:"index" doc:"The task's position in the request."`
	ID      task.ID  `json:"id"` // The task's ID.
	Stamp   string   `json:"stamp,omitempty" doc:"Sent first for an unfinished task that is in \"refs\" without a stamp."`
	Outcome *Outcome `json:"outcome,omitempty"` // Set if the task has finished.
	Error   *Problem `json:"error,omitempty"`   // Set if the server cannot wait for the task.
}

// Unfinished lists the tasks that had not finished when the wait ended.
type Unfinished struct {
	Unfinished []task.ID `json:"unfinished"` // The tasks that had not finished when the wait ended.
}

// Targets names the tasks of a bulk operation.
type Targets struct {
	IDs IDs `json:"ids"` // The tasks to apply the operation to.

	// Matched is true if the IDs come from a list, newest first. Tasks in the wrong state and tasks
	// of other owners are then skipped without a report. If all tasks belong to others, the status is 403.
	Matched bool `json:"matched,omitempty"`
}

// A ControlRequest applies one action to several tasks.
type ControlRequest struct {
	Action ops.Action `json:"action" doc:"One of cancel, hold, release and remove."`
	Targets
	Wait Duration `json:"wait,omitempty" doc:"The longest time to wait for the active master. Default: no limit."`

	ConfirmWithin Duration `json:"confirm_within,omitempty" doc:"For a cancellation, the longest time to wait after the requests are stored. The remaining tasks are reported as unconfirmed, and are still cancelled. Default: no limit."`
}

// A TreeRequest names the tasks to cancel with their descendants.
type TreeRequest struct {
	IDs     IDs  `json:"ids"`               // The tasks. They may have finished.
	Matched bool `json:"matched,omitempty"` // Skip missing tasks and the tasks of other owners, instead of refusing the request.
}

// A TaskReport is the result of a bulk operation for one task.
type TaskReport struct {
	ID    task.ID  `json:"id"` // The task that the operation was applied to.
	Retry *ops.Ref `json:"retry,omitempty" doc:"The new task."`
	Error *Problem `json:"error,omitempty"` // Set if the operation failed for this task.

	// In a dry run, Plan has every step. Otherwise it has up to 20 steps that wait or repeat successful work, and
	// up to 100 steps that are reused across a teardown.
	Plan []retries.Decision `json:"plan,omitempty"`
}

// A CancelRequestPath names a task and a request to cancel it.
type CancelRequestPath struct {
	RefQuery
	Request task.ID `path:"request" doc:"The ID of the cancel request."`
}
