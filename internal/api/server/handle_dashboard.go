package server

import (
	"context"
	"encoding/csv"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/ops/dashboard"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/submit"
)

func (s *Server) routeDashboard() {
	handle(s, api.SearchTasks, func(c *call, ctx context.Context, in api.SearchQuery) (dashboard.SearchResult, error) {
		filter, err := in.Filter(time.Now())
		if err != nil {
			return dashboard.SearchResult{}, err
		}
		return c.dashboard.Search(ctx, filter, c.mayRead)
	})
	handle(s, api.GetMetrics, func(c *call, ctx context.Context, in api.MetricsQuery) (dashboard.Metrics, error) {
		period, err := in.Period(time.Now())
		if err != nil {
			return dashboard.Metrics{}, err
		}
		return c.dashboard.Metrics(ctx, in.Queue, period)
	})
	handle(s, api.GetTimeline, func(c *call, ctx context.Context, in api.TimelineQuery) (dashboard.Timeline, error) {
		period, err := in.Period(time.Now())
		if err != nil {
			return dashboard.Timeline{}, err
		}
		return c.dashboard.Timeline(ctx, dashboard.TimelineFilter{Period: period, Worker: in.Worker, Exact: in.Exact, Queue: in.Queue, Offset: in.Offset})
	})
	handle(s, api.ListProblems, func(c *call, ctx context.Context, _ api.None) (dashboard.ClusterProblems, error) {
		return c.dashboard.Problems(ctx, c.mayRead)
	})
	handle(s, api.ListMasters, withoutInput(s.queue.Masters))
	handle(s, api.SearchWorkers, func(c *call, ctx context.Context, in api.WorkerQuery) (dashboard.WorkerPage, error) {
		return c.dashboard.Workers(ctx, in.Text, in.Exact, in.Offset, c.mayRead)
	})
	handle(s, api.SearchSchedules, func(c *call, ctx context.Context, in api.ScheduleQuery) (api.SchedulePage, error) {
		schedules, total, err := c.dashboard.Schedules(ctx, in.Text, in.Offset)
		for i, schedule := range schedules {
			schedules[i] = c.redactSchedule(schedule)
		}
		return api.SchedulePage{Schedules: schedules, Total: total}, err
	})
	handle(s, api.GetGraph, func(c *call, ctx context.Context, in api.GraphQuery) (dashboard.WorkflowGraph, error) {
		return c.dashboard.Graph(ctx, in.ID, dashboard.StepFilter{Text: in.Text, Group: in.Group, Node: in.Node, Offset: in.Offset}, c.mayRead)
	})
	handle(s, api.ListRuns, func(c *call, ctx context.Context, in api.RunsQuery) (dashboard.RunGrid, error) {
		return c.dashboard.Runs(ctx, in.Name, in.Cursor, in.Offset, c.mayRead)
	})
	handle(s, api.GetElementMap, func(c *call, ctx context.Context, in api.ElementMapQuery) (dashboard.ElementMap, error) {
		return c.dashboard.ElementMap(ctx, in.ID, in.From, in.Count, in.Retries)
	})
	handleDownload(s, api.ExportElements, (*call).exportElements)
	handle(s, api.CreateTicket, (*call).createTicket)
}

// exportElements writes the same table as "mw results -o csv --usage". It fails if a result is
// missing, because an empty cell would look like an empty result.
func (c *call) exportElements(ctx context.Context, in api.ExportQuery) error {
	repaired, s, err := c.selectInRuns(ctx, in.RefQuery, api.ElementFilter{Select: in.Select}, in.Retries)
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
	var columns []string
	err := read(ctx, s, func(r ops.ElementResult) error {
		if r.ResultMasked {
			c.warn(attempts.MaskedResultWarning)
		}
		names, cells, err := r.Cells(true)
		switch {
		case err != nil:
			return err
		case r.ResultMissing:
			return errors.Join(submit.ErrNoRecords, errors.New("the result of "+r.ID+" is missing"))
		case columns == nil:
			columns = names
			_ = out.Write(ops.EscapeFormulas(slices.Clone(names))) // The next write reports the same error.
		case !slices.Equal(names, columns):
			return invalidf("%s has other columns than earlier elements; use POST /v1/tasks/%s/elements/results", r.ID, s.ID.Short())
		}
		return out.Write(ops.EscapeFormulas(cells))
	})
	if err != nil {
		return err
	}
	out.Flush()
	return out.Error()
}
