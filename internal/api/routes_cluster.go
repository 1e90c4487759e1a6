package api

import (
	"net/http"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// These routes read and manage the cluster.
var (
	GetSummary = Call[None, ops.Summary]{
		Name: "getSummary", Method: "GET", Path: "/v1/cluster", Role: auth.Viewer,
		Summary: "Summarize the servers, masters, workers and backlog",
	}
	GetOverview = Call[None, ops.Overview]{
		Name: "getOverview", Method: "GET", Path: "/v1/cluster/overview", Role: auth.Viewer, Audience: ForCLI,
		Summary: "Get the tasks, workers and queues for a dashboard",
	}
	ListServers = Call[None, Servers]{
		Name: "listServers", Method: "GET", Path: "/v1/cluster/servers", Role: auth.Viewer,
		Summary: "List the coordination servers",
	}
	GetMaster = Call[None, Master]{
		Name: "getMaster", Method: "GET", Path: "/v1/cluster/master", Role: auth.Viewer, Audience: ForCLI,
		Summary: "Check whether a master is active",
	}
	ListEvents = Download[EventQuery]{
		Name: "listEvents", Method: "GET", Path: "/v1/events", Role: auth.Viewer, Media: MediaEvents, Event: "Event",
		Summary: "Stream the cluster's events as server-sent events",
	}

	ListWorkers = Call[None, Workers]{
		Name: "listWorkers", Method: "GET", Path: "/v1/workers", Role: auth.Viewer,
		Summary: "List the workers",
	}
	ListNodes = Call[None, Workers]{
		Name: "listNodes", Method: "GET", Path: "/v1/nodes", Role: auth.Viewer,
		Summary: "List the workers with their free GPUs and drain reasons, and the nodes that are down",
	}
	RemoveNode = Call[Name, None]{
		Name: "removeNode", Method: "DELETE", Path: "/v1/nodes/{name}", Role: auth.Admin, Once: true, Removed: "no_worker",
		Summary: "Remove a node that is down",
	}
	DeclareDead = Call[Named[ops.Death], Drained]{
		Name: "declareNodeDead", Method: "POST", Path: "/v1/nodes/{name}/dead", Role: auth.Admin, Writes: true,
		Summary: "Declare a node dead, so that its tasks run elsewhere without waiting for their tolerance",
	}
	DrainWorker = Call[Named[task.Drain], Drained]{
		Name: "drainWorker", Method: "PUT", Path: "/v1/workers/{name}/drain", Role: auth.Admin,
		Summary: "Drain or undrain one worker instance, or all instances with a name",
	}

	ListQueues = Call[None, Queues]{
		Name: "listQueues", Method: "GET", Path: "/v1/queues", Role: auth.Viewer,
		Summary: "List the queues",
	}
	UpdateQueue = Call[Named[ops.QueueUpdate], ops.QueueInfo]{
		Name: "updateQueue", Method: "PATCH", Path: "/v1/queues/{name}", Role: auth.Admin,
		Summary: "Pause or resume a queue, or change its settings",
	}
	ResumeRestored = Call[None, None]{
		Name: "resumeRestored", Method: "DELETE", Path: "/v1/restore-pause", Role: auth.Admin, Writes: true,
		Summary: "Resume the queues and schedules that a restore has paused",
	}

	ListLimits = Call[None, Limits]{
		Name: "listLimits", Method: "GET", Path: "/v1/limits", Role: auth.Viewer,
		Summary: "List the concurrency limits and rate limits",
	}
	SetLimit = Call[Named[task.Limit], None]{
		Name: "setLimit", Method: "PUT", Path: "/v1/limits/{name}", Role: auth.Admin,
		Summary: "Create or replace a concurrency limit or a rate limit",
	}
	RemoveLimit = Call[Name, None]{
		Name: "removeLimit", Method: "DELETE", Path: "/v1/limits/{name}", Role: auth.Admin, Once: true, Removed: "no_limit",
		Summary: "Remove a limit",
	}
)

// These routes manage schedules. A user can change only their own schedules.
var (
	ListSchedules = Call[None, Schedules]{
		Name: "listSchedules", Method: "GET", Path: "/v1/schedules", Role: auth.Viewer,
		Summary: "List the schedules",
	}
	GetSchedule = Call[Name, ops.Schedule]{
		Name: "getSchedule", Method: "GET", Path: "/v1/schedules/{name}", Role: auth.Viewer,
		Summary: "Get a schedule",
	}
	PutSchedule = Call[Named[ScheduleRequest], Replaced]{
		Name: "putSchedule", Method: "PUT", Path: "/v1/schedules/{name}", Role: auth.User, OwnSchedule: true,
		Summary: "Create or replace a schedule",
	}
	Reschedule = Call[Named[ops.Timing], None]{
		Name: "reschedule", Method: "PUT", Path: "/v1/schedules/{name}/timing", Role: auth.User, OwnSchedule: true,
		Summary: "Change when a schedule runs, and keep its task",
	}
	PauseSchedule = Call[Named[Pause], None]{
		Name: "pauseSchedule", Method: "POST", Path: "/v1/schedules/{name}/pause", Role: auth.User, OwnSchedule: true, Writes: true,
		Summary: "Pause a schedule",
	}
	ResumeSchedule = Call[Name, None]{
		Name: "resumeSchedule", Method: "POST", Path: "/v1/schedules/{name}/resume", Role: auth.User, OwnSchedule: true, Writes: true,
		Summary: "Resume a paused schedule",
	}
	RunSchedule = Call[Named[ExtraRun], ops.Ref]{
		Name: "runSchedule", Method: "POST", Path: "/v1/schedules/{name}/run", Role: auth.User, OwnSchedule: true, Once: true, Receipt: true, Status: http.StatusCreated,
		Summary: "Submit a schedule's task immediately",
	}
	Backfill = Stream[Named[ops.Backfill], ops.BackfillRun, None]{
		Name: "backfill", Method: "POST", Path: "/v1/schedules/{name}/backfill", Role: auth.User, OwnSchedule: true, Once: true, Receipt: true, Bulk: true,
		Summary: "Submit runs of a schedule for past times, and stream one report per time",
	}
	DeleteSchedule = Call[Name, None]{
		Name: "deleteSchedule", Method: "DELETE", Path: "/v1/schedules/{name}", Role: auth.User, OwnSchedule: true, Once: true, Removed: "no_schedule",
		Summary: "Delete a schedule",
	}
)

// These routes manage tokens.
var (
	WhoAmI = Call[None, auth.Token]{
		Name: "whoAmI", Method: "GET", Path: "/v1/whoami",
		Summary: "Describe the caller's token",
	}
	ListTokens = Call[None, Tokens]{
		Name: "listTokens", Method: "GET", Path: "/v1/tokens", Role: auth.Admin,
		Summary: "List the tokens, without their secrets",
	}
	CreateToken = Call[Body[auth.Token], NewToken]{
		Name: "createToken", Method: "POST", Path: "/v1/tokens", Role: auth.Admin, Once: true, Status: http.StatusCreated,
		Summary: "Create a token",
	}
	RevokeToken = Call[Name, None]{
		Name: "revokeToken", Method: "DELETE", Path: "/v1/tokens/{name}", Role: auth.Admin, Once: true, Removed: "no_token",
		Summary: "Revoke a token",
	}
	RevokeWithWork = Stream[Name, None, ops.StoppedWork]{
		Name: "revokeWithWork", Method: "DELETE", Path: "/v1/tokens/{name}/work", Role: auth.Admin, Once: true,
		Summary: "Revoke a token, delete its schedules and cancel its tasks",
	}
)

// A Name is a request for the object with that name.
type Name struct {
	Name string `path:"name" doc:"The name of the object, such as a queue, schedule or worker."`
}

// Named is a request with a body for the object with that name.
type Named[T any] struct {
	Name string `path:"name" doc:"The name of the object, such as a queue, schedule or worker."`
	Body T
}

// Servers lists the coordination servers.
type Servers struct {
	Servers []ops.Server `json:"servers"` // The coordination servers.
}

// Master reports whether a master is active.
type Master struct {
	Active bool `json:"active"` // The cluster has an active master.
}

// An EventQuery selects a part of the event stream.
type EventQuery struct {
	Since  string `query:"since" doc:"An event's ID, an RFC 3339 time, or a duration before now such as 10m. Default: now."`
	Follow *bool  `query:"follow" doc:"If false, the stream ends with the event \"end\" after the past events. Default: true."`
	LastID string `header:"Last-Event-ID" doc:"The ID of the last event that the client received. It overrides since."`
}

// An Event is the data of a server-sent event.
type Event struct {
	submit.Event
	Cursor string `json:"cursor" doc:"The event's ID."`
}

// These server-sent events end a stream. The data of an error is a [Problem].
const (
	EventEnd   = "end"
	EventError = "problem" // Browsers reserve the name "error" for connection failures.
)

// Workers lists the workers.
type Workers struct {
	Workers []ops.Worker `json:"workers"` // One entry per worker instance.
}

// Drained lists the worker instances that were drained or undrained.
type Drained struct {
	Workers []ops.DrainResult `json:"workers"` // The instances that were drained or undrained.
}

// Queues lists the queues.
type Queues struct {
	Queues  []ops.QueueInfo `json:"queues"` // The queues with their settings and task counts.
	Counted bool            `json:"counted" doc:"False if no master provided the task counts."`
}

// Limits lists the limits.
type Limits struct {
	Limits  []ops.Limit `json:"limits"` // The concurrency limits and rate limits.
	Counted bool        `json:"counted" doc:"False if no master provided the usage."`
}

// Schedules lists the schedules.
type Schedules struct {
	Schedules []ops.Schedule `json:"schedules"` // The cluster's recurring tasks.
}

// A ScheduleRequest defines a recurring task. Exactly one of "task", "workflow" and "spec" is required.
type ScheduleRequest struct {
	Cron     string       `json:"cron" doc:"A cron expression, or a text such as @every 10m."`
	Zone     string       `json:"zone,omitempty" doc:"An IANA time zone. Default: UTC."`
	Overlap  string       `json:"overlap,omitempty" doc:"What happens while the previous task is unfinished: skip, queue or replace."`
	Missed   string       `json:"missed,omitempty" doc:"What happens to overdue runs: run_once, skip or all."`
	Jitter   Duration     `json:"jitter,omitempty" doc:"Delay each run by a random time of up to this duration."`
	Workflow *Workflow    `json:"workflow,omitempty"` // The workflow that each run submits.
	Task     *TaskRequest `json:"task,omitempty"`     // The task that each run submits.
	Spec     *task.Spec   `json:"spec,omitempty" doc:"The task in its stored form."`
}

// Replaced holds the previous schedule, if there was a different one.
type Replaced struct {
	Replaced *ops.Schedule `json:"replaced,omitempty"` // The previous schedule, if it was different.
}

// A Pause sets how long a schedule is paused.
type Pause struct {
	For Duration `json:"for,omitempty" doc:"Default: until the schedule is resumed."`
}

// Tokens lists the tokens.
type Tokens struct {
	Tokens []auth.Token `json:"tokens"` // The tokens, without their secrets.
}

// A NewToken holds the secret of a new token. It cannot be read again.
type NewToken struct {
	Token string `json:"token"` // The bearer token. It cannot be read again.
}

// An ExtraRun holds the settings of a run that is started by hand.
type ExtraRun struct {
	Params map[string]Text `json:"params,omitempty" doc:"Values that override the workflow's parameters in this run."`
}
