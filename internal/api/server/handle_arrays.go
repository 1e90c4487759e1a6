package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

func (s *Server) routeArrays() {
	handle(s, api.ListElements, (*call).listElements)
	handle(s, api.CountElements, func(c *call, ctx context.Context, in api.RefQuery) (array.Counts, error) {
		s, err := c.queue.OpenArray(ctx, in.Ref())
		if err != nil {
			return array.Counts{}, err
		}
		return c.queue.ElementCounts(ctx, s)
	})
	handle(s, api.GetElementFailures, func(c *call, ctx context.Context, in api.TaskPath) (api.ElementFailures, error) {
		f, err := c.queue.ElementFailures(ctx, in.ID)
		if f == nil || ctx.Err() != nil {
			return api.ElementFailures{}, cmp.Or(err, ctx.Err())
		}
		return api.ElementFailures{Failures: *f, Incomplete: api.NewProblem(err)}, nil
	})
	handle(s, api.GetElementValues, (*call).getElementValues)
	handle(s, api.SelectElements, withElements(func(_ *call, _ context.Context, s ops.Selection) (api.Selection, error) {
		return api.NewSelection(s), nil
	}))
	handle(s, api.LookupElements, func(c *call, ctx context.Context, in api.ElementReadQuery) (ops.ElementList, error) {
		repaired, s, err := c.selectStatesInRuns(ctx, in.RefQuery, in.Body, in.Retries)
		if err != nil {
			return ops.ElementList{}, err
		}
		if n := ops.Count(s.Ranges); n > api.MaxBatch {
			return ops.ElementList{}, invalidf("the request selects %d elements, the maximum is %d", n, api.MaxBatch)
		}
		return c.visibleElements(ctx, repaired, s)
	})
	handle(s, api.RetryElements, func(c *call, ctx context.Context, in api.ElementQuery) (ops.Ref, error) {
		return withElements(func(c *call, ctx context.Context, s ops.Selection) (ops.Ref, error) {
			how := retries.PlanRequest{Current: in.Body.Current, Original: in.Body.Original, Reuse: in.Body.Reuse, Local: in.Body.Local}
			for _, changes := range in.Body.Changes {
				how.Changes = how.Changes.Then(changes)
			}
			return c.queue.RetryElements(ctx, s, how)
		})(c, ctx, in)
	})
	handleStream(s, api.ReadElementResults, (*call).readElementResults)
	handleStream(s, api.ReadElementOutputs, (*call).readElementOutputs)
	handleStream(s, api.ReadLiveOutput, (*call).readLiveOutput)
	handleStream(s, api.FollowElements, (*call).followElements)
	handleStream(s, api.WaitElements, (*call).waitElements)
	handleStream(s, api.CancelElements, (*call).cancelElements)
}

// withElements adapts a handler that needs the selected elements.
func withElements[Out any](serve func(*call, context.Context, ops.Selection) (Out, error)) func(*call, context.Context, api.ElementQuery) (Out, error) {
	return func(c *call, ctx context.Context, in api.ElementQuery) (out Out, err error) {
		s, err := c.selectElements(ctx, in.RefQuery, in.Body)
		if err != nil {
			return out, err
		}
		return serve(c, ctx, s)
	}
}

func (c *call) cancelElements(ctx context.Context, in api.ElementQuery, send func(api.ElementReport) error) (api.None, error) {
	s, err := c.selectElements(ctx, in.RefQuery, in.Body)
	if err != nil {
		return acknowledge(err)
	}
	s.ConfirmWithin = task.Duration(in.Body.ConfirmWithin)
	return acknowledge(c.queue.CancelElements(ctx, s, func(name string, err error) error {
		return send(api.ElementReport{ID: name, Error: api.NewProblem(err)})
	}))
}

func (c *call) selectElements(ctx context.Context, of api.RefQuery, f api.ElementFilter) (ops.Selection, error) {
	if f.Positions != nil {
		if f.Select != nil {
			return ops.Selection{}, invalidf(`give "select" or "positions", not both`)
		}
		s, err := c.queue.OpenArray(ctx, of.Ref())
		if err != nil {
			return s, err
		}
		s.Ranges, s.ByState = f.Positions.Ranges(), f.ByState
		return s, invalid(f.Positions.Check(s.Shape.Count))
	}
	which, err := parseSelections(of.ID, f.Select)
	if err != nil {
		return ops.Selection{}, err
	}
	return c.queue.Select(ctx, of.ID, which...)
}

func parseSelections(id task.ID, texts []string) (which []array.Selection, err error) {
	which = make([]array.Selection, len(texts))
	for i, text := range texts {
		if which[i], err = array.ParseSelection(id.Short() + "." + text); err != nil {
			return nil, invalid(err)
		}
	}
	return slices.Compact(which), nil
}

// listElements returns one page. The cursor is the position at which the page starts.
func (c *call) listElements(ctx context.Context, in api.ElementPageQuery) (page api.ElementPage, err error) {
	limit := cmp.Or(in.Limit, 100)
	if limit > api.MaxBatch {
		return page, invalidf("limit is %d, the maximum is %d", limit, api.MaxBatch)
	}
	repaired, s, err := c.selectStatesInRuns(ctx, in.RefQuery, api.ElementFilter{Select: in.Select}, in.Retries)
	if err == nil && in.Value != "" {
		s, err = c.withValue(ctx, s, in.Value)
	}
	if err != nil {
		return page, err
	}
	page.Total = ops.Count(s.Ranges)
	s.Ranges = api.RangesFrom(s.Ranges, in.Cursor)
	head := s.Head(limit)
	if ops.Count(s.Ranges) > limit {
		page.Next = head.Ranges[len(head.Ranges)-1].Last + 1
	}
	page.ElementList, err = c.visibleElements(ctx, repaired, head)
	return page, err
}

// withValue narrows a selection by value. Values are private, and the result would reveal them.
func (c *call) withValue(ctx context.Context, s ops.Selection, text string) (ops.Selection, error) {
	if err := c.checkReader(ctx, s.ID); err != nil {
		return s, fmt.Errorf("search by value: %w", err)
	}
	return c.queue.WithValue(ctx, s, text)
}

// visibleElements returns the part of the selected elements that the caller may read. The repaired array is optional.
func (c *call) visibleElements(ctx context.Context, repaired *ops.RepairedArray, s ops.Selection) (list ops.ElementList, err error) {
	runs := []task.ID{s.ID}
	if repaired != nil {
		runs = repaired.Runs
		list, err = repaired.Elements(ctx, c.queue, s)
	} else {
		list, err = c.queue.Elements(ctx, s)
	}
	if err != nil {
		return ops.ElementList{}, err
	}
	switch err := c.checkReader(ctx, runs...); {
	case err == nil:
		return list, nil
	case !errors.Is(err, api.ErrForbidden):
		return ops.ElementList{}, err
	}
	for i, e := range list.Elements {
		list.Elements[i] = publicElement(e)
	}
	return list, nil
}

func (c *call) getElementValues(ctx context.Context, in api.ValuesQuery) (out api.ElementValues, err error) {
	s, err := c.queue.OpenArray(ctx, in.Ref())
	if err == nil && in.From >= s.Shape.Count {
		err = invalidf("from is %d, but the array has %d elements", in.From, s.Shape.Count)
	}
	for position := in.From; err == nil && position < s.Shape.Count && len(out.Values) < api.MaxValues; position++ {
		var text string
		text, err = c.queue.ElementValue(ctx, s, position)
		out.Values = append(out.Values, task.Tail(text))
	}
	return out, err
}

func (c *call) readElementResults(ctx context.Context, in api.ElementReadQuery, send func(ops.ElementResult) error) (api.None, error) {
	switch repaired, s, err := c.selectInRuns(ctx, in.RefQuery, in.Body, in.Retries); {
	case err != nil:
		return acknowledge(err)
	case repaired != nil:
		return acknowledge(c.queue.MergedResults(ctx, s, send))
	default:
		return acknowledge(c.queue.ElementResults(ctx, s, send))
	}
}

func (c *call) readElementOutputs(ctx context.Context, in api.ElementReadQuery, send func(api.ElementLogEntry) error) (api.MissingOutputs, error) {
	repaired, s, err := c.selectInRuns(ctx, in.RefQuery, in.Body, in.Retries)
	parts := []ops.Selection{s}
	if err == nil && repaired != nil {
		parts, err = ops.SplitByRun(ctx, c.queue, s)
	}
	if err != nil {
		return api.MissingOutputs{}, err
	}
	buffer := make([]byte, maxFrameData)
	copyStream := func(stream submit.Stream, from io.Reader) {
		// The error is ignored: a failed write cancels ctx, and ElementOutputs returns read errors.
		_, _ = io.CopyBuffer(frameWriter(func(data []byte) error { return send(api.ElementLogEntry{Stream: stream, Data: data}) }), from, buffer)
	}
	sendOutput := func(e ops.ElementOutput, stdout, stderr io.Reader) error {
		if err := send(api.ElementLogEntry{Element: &e}); err != nil {
			return err
		}
		copyStream(submit.Stdout, stdout)
		copyStream(submit.Stderr, stderr)
		return nil
	}
	var missing []array.Range
	for i := 0; i < len(parts) && ctx.Err() == nil; i++ {
		gaps, cause := c.queue.ElementOutputs(ctx, parts[i], sendOutput)
		missing, err = append(missing, gaps...), cmp.Or(err, cause)
	}
	return api.MissingOutputs{Missing: api.NewPositions(missing), Cause: api.NewProblem(err)}, ctx.Err()
}

func (c *call) readLiveOutput(ctx context.Context, in api.LiveQuery, send func(api.LivePiece) error) (end api.LiveEnd, err error) {
	if err := checkStream(in.Stream); err != nil {
		return end, err
	}
	if in.Position < 0 || in.Attempt < 0 || in.From < 0 {
		return end, invalidf("position, attempt and from must not be negative")
	}
	s, err := c.queue.OpenArray(ctx, in.Ref())
	if err != nil {
		return end, err
	}
	q := submit.LiveQuery{
		Position: in.Position, Worker: in.Worker, Attempt: in.Attempt,
		Stream: cmp.Or(in.Stream, submit.Stdout), From: int64(in.From), Follow: in.Follow,
	}
	end.Found, err = c.queue.LiveOutput(ctx, s, q, func(offset int64, data []byte) error {
		return send(api.LivePiece{Offset: offset, Data: data})
	})
	return end, err
}

func (c *call) followElements(ctx context.Context, in api.FollowQuery, send func(api.FinishedElements) error) (api.Outcome, error) {
	s, err := c.queue.OpenArray(ctx, in.Ref())
	if err != nil {
		return api.Outcome{}, err
	}
	r, err := c.queue.FollowElements(ctx, s, in.Ordered, func(finished ops.Selection) error {
		if len(finished.Ranges) == 0 {
			return nil
		}
		return send(api.FinishedElements{Positions: api.NewPositions(finished.Ranges)})
	})
	if err != nil {
		return api.Outcome{}, err
	}
	return c.outcome(ctx, r)
}

func (c *call) waitElements(ctx context.Context, in api.ElementReadQuery, send func(api.Spans) error) (api.None, error) {
	repaired, s, err := c.selectStatesInRuns(ctx, in.RefQuery, in.Body, in.Retries)
	parts := []ops.Selection{s}
	if err == nil && repaired != nil {
		parts, err = ops.SplitByRun(ctx, c.queue, s)
	}
	sendSpans := func(spans []ops.Span) error {
		if len(spans) == 0 {
			return nil
		}
		var out api.Spans
		for _, span := range spans {
			out.Spans = append(out.Spans, api.Span{First: span.First, Last: span.Last, State: span.Status})
		}
		return send(out)
	}
	for i := 0; i < len(parts) && err == nil; i++ {
		err = c.queue.WaitElements(ctx, parts[i], sendSpans)
	}
	return acknowledge(err)
}
