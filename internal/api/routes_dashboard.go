package api

import (
	"fmt"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/syntax/notation"
	"github.com/mwqueue/mw/task"
)

// These routes serve dashboards such as the web UI. The size of their responses is bounded. Package server declares
// the routes that respond with the types of package dashboard, which no Go client calls.
var (
	ListMasters = Call[None, ops.Masters]{
		Name: "listMasters", Method: "GET", Path: "/v1/cluster/masters", Role: auth.Viewer,
		Summary: "List the active master and its standbys",
	}
	SearchSchedules = Call[ScheduleQuery, SchedulePage]{
		Name: "searchSchedules", Method: "GET", Path: "/v1/cluster/schedules", Role: auth.Viewer, Audience: ForUI,
		Summary: "Get one page of schedules",
	}
	ExportElements = Download[ExportQuery]{
		Name: "exportElements", Method: "GET", Path: "/v1/tasks/{id}/elements/csv", Role: auth.User, Own: true, Viewable: true, Media: "text/csv",
		Summary: "Download the values, states, results and resource usage of an array's elements as CSV",
	}
	CreateTicket = Call[Body[TicketRequest], Ticket]{
		Name: "createDownloadTicket", Method: "POST", Path: "/v1/download-tickets", Role: auth.User, Viewable: true,
		Summary: "Get a ticket that replaces the token in one download, for one minute",
	}
)

// A ZnodeQuery names a znode.
type ZnodeQuery struct {
	Path string `query:"path" doc:"The znode's path, relative to the chroot. Default: the root."`
}

// TicketParameter is the query parameter that holds a [Ticket].
const TicketParameter = "ticket"

// A TicketRequest names a download.
type TicketRequest struct {
	URL string `json:"url" doc:"The path and query of a task's output, result, file, archive or CSV file. It starts with /v1/."`
}

// A Ticket authenticates requests for one URL. Browsers need it, because a link cannot carry a header.
type Ticket struct {
	Ticket  string    `json:"ticket" doc:"Add it to the URL as the query parameter ticket."`
	Expires time.Time `json:"expires" doc:"The download must start before this time."`
}

// A PeriodQuery selects a range of time.
type PeriodQuery struct {
	From string `query:"from" doc:"An RFC 3339 time, or a duration before now such as 1h."`
	To   string `query:"to" doc:"Like from. Default: now."`
}

// Times parses the query. A time is zero if its parameter is missing.
func (q PeriodQuery) Times(now time.Time) (from, to time.Time, err error) {
	parse := func(name, text string) (t time.Time) {
		if text == "" {
			return t
		}
		t, parseErr := time.Parse(time.RFC3339, text)
		if ago, durationErr := notation.ParseDuration(text); durationErr == nil && ago >= 0 {
			t, parseErr = now.Add(-ago), nil
		}
		if parseErr != nil || t.Year() < 1971 || t.Year() > 2200 {
			err = ops.InvalidError(fmt.Sprintf("%s is %.40q, want a time such as 2026-01-31T08:00:00Z or a duration such as 1h", name, text))
		}
		return t.UTC()
	}
	from, to = parse("from", q.From), parse("to", q.To)
	return from, to, err
}

// A SearchQuery filters tasks. Its PeriodQuery is the period of a chart, and applies to the time of submission.
type SearchQuery struct {
	Period
	PeriodQuery
	Text           string   `query:"q" doc:"Words that the name, command or error must contain, in any case, or an ID."`
	States         []string `query:"state" doc:"States or groups, such as waiting, active, done or failed."`
	Kind           string   `query:"kind" doc:"One of task, array and workflow."`
	Handler        string   `query:"handler" doc:"Return only the tasks that call this handler."`
	Owner          string   `query:"owner" doc:"Return only the tasks of this owner."`
	Queue          string   `query:"queue" doc:"Return only the tasks in this queue."`
	Worker         string   `query:"worker" doc:"The name or instance of a worker that ran an attempt."`
	FailedOn       string   `query:"failed_on" doc:"Like worker, for attempts that failed, timed out or were lost."`
	Labels         []string `query:"label" doc:"KEY or KEY=VALUE."`
	Schedule       string   `query:"schedule" doc:"Return only the runs of this schedule."`
	DependentsOf   task.ID  `query:"dependents_of" doc:"Select the tasks that depend on this task."`
	DependenciesOf task.ID  `query:"dependencies_of" doc:"Select the tasks on which this task depends."`
	RetryRoot      task.ID  `query:"retry_root" doc:"Select this task and all of its retries."`
	FailedLike     task.ID  `query:"failed_like" doc:"Select the unresolved failures that the list of problems groups with this task."`
	ByEnd          bool     `query:"ended" doc:"Return only finished tasks, and apply from and to to their end instead of their submission."`
	Limit          int      `query:"limit" doc:"The size of a page, up to 500, or up to 10,000 with ids. Default: 50."`
	Cursor         string   `query:"cursor" doc:"The field next of the previous page."`
	OnlyIDs        bool     `query:"ids" doc:"Return only the IDs."`
}

// A MetricsQuery selects a period and a queue.
type MetricsQuery struct {
	PeriodQuery
	Queue string `query:"queue" doc:"Default: all queues."`
}

// A TimelineQuery selects the lanes of a timeline.
type TimelineQuery struct {
	MetricsQuery
	Worker string `query:"worker" doc:"A part of the worker's name."`
	Exact  bool   `query:"exact" doc:"The parameter worker is the whole name."`
	Offset int    `query:"offset" doc:"The number of lanes to skip. A page has 20 lanes."`
}

// A WorkerQuery selects a page of workers.
type WorkerQuery struct {
	Text   string `query:"q" doc:"A part of the worker's name, host, state or labels."`
	Exact  bool   `query:"exact" doc:"The parameter q is the whole name."`
	Offset int    `query:"offset" doc:"The number of workers to skip. A page has 50 workers."`
}

// A ScheduleQuery selects a page of schedules.
type ScheduleQuery struct {
	Text   string `query:"q" doc:"A part of the schedule's name or owner."`
	Offset int    `query:"offset" doc:"The number of schedules to skip. A page has 50 schedules."`
}

// A SchedulePage is one page of schedules.
type SchedulePage struct {
	Schedules []ops.Schedule `json:"schedules"` // One page of schedules.
	Total     int            `json:"total"`     // The number of matches on all pages.
}

// A GraphQuery selects a workflow and a page of its steps.
type GraphQuery struct {
	TaskPath
	Text   string    `query:"q" doc:"A part of the step's name."`
	Group  ops.Group `query:"group" doc:"One of waiting, active, done, failed and closed."`
	Node   *int      `query:"node" doc:"The position of a node of the graph."`
	Offset int       `query:"offset" doc:"The number of steps to skip. A page has 50 steps."`
}

// A RunsQuery selects a part of a schedule's grid of runs and steps.
type RunsQuery struct {
	Name   string `path:"name" doc:"The schedule's name."`
	ByTime bool   `query:"by_time" doc:"Order the runs by their scheduled time instead of their submission."`
	Cursor string `query:"cursor" doc:"The field next of the previous page. A page has 20 runs."`
	Offset int    `query:"offset" doc:"The number of steps to skip. A page has 50 steps."`
}

// A BackfillQuery selects past times of a schedule, like the flags of "mw cron backfill".
type BackfillQuery struct {
	Name string `path:"name" doc:"The schedule's name."`
	From string `query:"from" doc:"The start of the period: a date, or a date and time, in the schedule's time zone."`
	To   string `query:"to" doc:"The inclusive end of the period. A date means the end of that day. Default: now."`
	All  bool   `query:"all" doc:"Also run the times that have already succeeded."`
	Step string `query:"step" doc:"Run only this step and its dependents again, and reuse the other steps."`
}

// An ElementMapQuery selects consecutive elements.
type ElementMapQuery struct {
	TaskPath
	WithRetries
	From  int `query:"from" doc:"The position of the first element, starting at 0."`
	Count int `query:"count" doc:"Default: all remaining elements."`
}

// An ExportQuery selects the elements to export.
type ExportQuery struct {
	RefQuery
	WithRetries
	Conditions
	Select []string `query:"select" doc:"Element numbers, ranges such as 10-20, or states such as failed. Default: all."`
	Value  string   `query:"value" doc:"A text that the element's value must contain, ignoring case."`
}
