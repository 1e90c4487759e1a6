package server

import (
	"context"
	"encoding/csv"
	"errors"
	"io"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/ops/dashboard"
	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/submit"
)

// These routes are not in package api, so that the Go library does not link package dashboard.
var (
	searchTasksRoute = api.Call[api.SearchQuery, dashboard.SearchResult]{
		Name: "searchTasks", Method: "GET", Path: "/v1/tasks/search", Role: auth.Viewer, Audience: api.ForUI,
		Summary: "Search and count tasks, and get one page of summaries",
	}
	getMetricsRoute = api.Call[api.MetricsQuery, dashboard.Metrics]{
		Name: "getMetrics", Method: "GET", Path: "/v1/cluster/metrics", Role: auth.Viewer, Audience: api.ForUI,
		Summary: "Get the backlog, throughput, failures and waiting times over a period",
	}
	getTimelineRoute = api.Call[api.TimelineQuery, dashboard.Timeline]{
		Name: "getTimeline", Method: "GET", Path: "/v1/cluster/timeline", Role: auth.Viewer, Audience: api.ForUI,
		Summary: "Get the attempts of each worker over a period",
	}
	listProblemsRoute = api.Call[api.None, dashboard.ClusterProblems]{
		Name: "listProblems", Method: "GET", Path: "/v1/cluster/problems", Role: auth.Viewer, Audience: api.ForUI,
		Summary: "List the current problems of the cluster, and recent failures",
	}
	searchWorkersRoute = api.Call[api.WorkerQuery, dashboard.WorkerPage]{
		Name: "searchWorkers", Method: "GET", Path: "/v1/cluster/workers", Role: auth.Viewer, Audience: api.ForUI,
		Summary: "Get one page of workers with their load and recent failures",
	}
	getGraphRoute = api.Call[api.GraphQuery, dashboard.WorkflowGraph]{
		Name: "getGraph", Method: "GET", Path: "/v1/tasks/{id}/graph", Role: auth.Viewer, Audience: api.ForUI,
		Summary: "Get a workflow's graph and one page of its steps",
	}
	listRunsRoute = api.Call[api.RunsQuery, dashboard.RunGrid]{
		Name: "listRuns", Method: "GET", Path: "/v1/schedules/{name}/runs", Role: auth.Viewer, Audience: api.ForUI,
		Summary: "Get a schedule's recent runs with the states of their steps",
	}
	previewBackfillRoute = api.Call[api.BackfillQuery, ops.BackfillPreview]{
		Name: "previewBackfill", Method: "GET", Path: "/v1/schedules/{name}/backfill", Role: auth.User, OwnSchedule: true, Audience: api.ForUI,
		Summary: "List the times that a backfill would run or omit",
	}
	getElementMapRoute = api.Call[api.ElementMapQuery, dashboard.ElementMap]{
		Name: "getElementMap", Method: "GET", Path: "/v1/tasks/{id}/elements/map", Role: auth.Viewer, Audience: api.ForUI,
		Summary: "Count an array's elements by state, in cells of consecutive elements",
	}
)

func (s *Server) routeDashboard() {
	handle(s, searchTasksRoute, func(c *call, ctx context.Context, in api.SearchQuery) (dashboard.SearchResult, error) {
		now := time.Now()
		filter, err := parseFilter(in, now)
		if err != nil {
			return dashboard.SearchResult{}, err
		}
		result, err := c.dashboard.Search(ctx, filter, c.mayRead)
		result.Next = in.NextCursor(result.Next, in.Cursor, now)
		return result, err
	})
	handle(s, getMetricsRoute, func(c *call, ctx context.Context, in api.MetricsQuery) (dashboard.Metrics, error) {
		period, err := parsePeriod(in.PeriodQuery, time.Now())
		if err != nil {
			return dashboard.Metrics{}, err
		}
		return c.dashboard.Metrics(ctx, in.Queue, period)
	})
	handle(s, getTimelineRoute, func(c *call, ctx context.Context, in api.TimelineQuery) (dashboard.Timeline, error) {
		period, err := parsePeriod(in.PeriodQuery, time.Now())
		if err != nil {
			return dashboard.Timeline{}, err
		}
		filter := dashboard.TimelineFilter{Period: period, Worker: in.Worker, Exact: in.Exact, Queue: in.Queue, Offset: in.Offset}
		return c.dashboard.Timeline(ctx, filter, c.mayRead)
	})
	handle(s, listProblemsRoute, func(c *call, ctx context.Context, _ api.None) (dashboard.ClusterProblems, error) {
		return c.dashboard.Problems(ctx, c.mayRead)
	})
	handle(s, api.ListMasters, withoutInput(s.queue.Masters))
	handle(s, searchWorkersRoute, func(c *call, ctx context.Context, in api.WorkerQuery) (dashboard.WorkerPage, error) {
		return c.dashboard.Workers(ctx, in.Text, in.Exact, in.Offset, c.mayRead)
	})
	handle(s, api.SearchSchedules, func(c *call, ctx context.Context, in api.ScheduleQuery) (api.SchedulePage, error) {
		schedules, total, err := c.dashboard.Schedules(ctx, in.Text, in.Offset)
		for i, schedule := range schedules {
			schedules[i] = c.redactSchedule(schedule)
		}
		return api.SchedulePage{Schedules: schedules, Total: total}, err
	})
	handle(s, getGraphRoute, func(c *call, ctx context.Context, in api.GraphQuery) (dashboard.WorkflowGraph, error) {
		return c.dashboard.Graph(ctx, in.ID, dashboard.StepFilter{Text: in.Text, Group: in.Group, Node: in.Node, Offset: in.Offset}, c.mayRead)
	})
	handle(s, listRunsRoute, func(c *call, ctx context.Context, in api.RunsQuery) (dashboard.RunGrid, error) {
		return c.dashboard.Runs(ctx, in.Name, dashboard.RunPage{ByTime: in.ByTime, Cursor: in.Cursor, StepOffset: in.Offset}, c.mayRead)
	})
	handle(s, previewBackfillRoute, func(c *call, ctx context.Context, in api.BackfillQuery) (ops.BackfillPreview, error) {
		var steps []string
		if in.Step != "" {
			steps = []string{in.Step}
		}
		return ops.PreviewBackfill(ctx, c.queue, in.Name, in.From, in.To, in.All, steps)
	})
	handle(s, getElementMapRoute, func(c *call, ctx context.Context, in api.ElementMapQuery) (dashboard.ElementMap, error) {
		return c.dashboard.ElementMap(ctx, in.ID, in.From, in.Count, in.Retries)
	})
	handleDownload(s, api.ExportElements, (*call).exportElements)
	handle(s, api.CreateTicket, (*call).createTicket)
}

// exportElements writes the same table as "mw results -o csv --usage". It fails if a result or a
// column is missing, because the table would look complete.
func (c *call) exportElements(ctx context.Context, in api.ExportQuery) error {
	repaired, s, err := c.selectInRuns(ctx, in.RefQuery, api.ElementFilter{Select: in.Select}, in.Retries)
	if err == nil && in.Value != "" {
		s, err = c.queue.WithValue(ctx, s, in.Value)
	}
	if err != nil {
		return err
	}
	c.asAttachment("array-" + in.ID.Short() + ".csv")
	return c.sendMeasured(func(w io.Writer) error { return c.writeElementsCSV(ctx, s, repaired != nil, w) })
}

func (c *call) writeElementsCSV(ctx context.Context, s ops.Selection, withRetries bool, w io.Writer) error {
	read := c.queue.ElementResults
	if withRetries {
		read = c.queue.MergedResults
	}
	out := csv.NewWriter(w)
	table := ops.ResultTable{Usage: true}
	err := read(ctx, s, func(r ops.ElementResult) error {
		if r.ResultMasked {
			return secret.MaskedError("the result of " + r.ID)
		}
		if r.ResultMissing {
			return errors.Join(submit.ErrNoRecords, errors.New("the result of "+r.ID+" is missing"))
		}
		rows, err := table.Rows(r)
		for _, row := range rows {
			err = errors.Join(err, out.Write(ops.EscapeFormulas(row)))
		}
		return err
	})
	if err != nil {
		return err
	}
	if omission := table.Omission(); omission != "" {
		return errors.New(omission)
	}
	out.Flush()
	return out.Error()
}

// parsePeriod parses a query. The default is the hour that ends at the parameter "to".
func parsePeriod(q api.PeriodQuery, now time.Time) (p dashboard.Period, err error) {
	if p.From, p.To, err = q.Times(now); p.To.IsZero() {
		p.To = now.UTC()
	}
	if p.From.IsZero() {
		p.From = p.To.Add(-time.Hour)
	}
	if err == nil && p.To.Sub(p.From) < time.Millisecond {
		err = ops.InvalidError("the period is empty: from must be earlier than to")
	}
	return p, err
}

// parseFilter converts a query to a filter.
func parseFilter(q api.SearchQuery, now time.Time) (dashboard.Filter, error) {
	page, err := q.Page(q.Cursor, now)
	if err != nil {
		return dashboard.Filter{}, invalid(err)
	}
	from, to, err := q.Times(now)
	return dashboard.Filter{
		Text: q.Text, States: q.States, Labels: q.Labels, Kind: q.Kind, Owner: q.Owner, Queue: q.Queue, Schedule: q.Schedule, Worker: q.Worker, FailedOn: q.FailedOn,
		DependentsOf: q.DependentsOf, DependenciesOf: q.DependenciesOf, RetryRoot: q.RetryRoot, From: from, To: to, ByEnd: q.ByEnd, Cursor: page.Before, Limit: q.Limit, OnlyIDs: q.OnlyIDs,
		Handler: q.Handler, FailedLike: q.FailedLike, Since: page.Since, Until: page.Until,
	}, err
}
