package client

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

func elementQuery(s ops.Selection) api.ElementQuery {
	return api.ElementQuery{RefQuery: api.NewRefQuery(s.Ref), Body: api.ElementFilter{Positions: new(api.NewPositions(s.Ranges)), ByState: s.ByState}}
}

func elementReadQuery(s ops.Selection) api.ElementReadQuery {
	in := elementQuery(s)
	return api.ElementReadQuery{RefQuery: in.RefQuery, Body: in.Body}
}

// Select implements [ops.Arrays].
func (c *Client) Select(ctx context.Context, id task.ID, which ...array.Selection) (ops.Selection, error) {
	in := api.ElementQuery{RefQuery: api.NewRefQuery(ops.Ref{ID: id})}
	for _, w := range which {
		text := w.State
		if text == "" {
			text = strconv.Itoa(w.First) + "-" + strconv.Itoa(w.Last)
		}
		in.Body.Select = append(in.Body.Select, text)
	}
	out, err := call(ctx, c, api.SelectElements, in)
	return out.Selection(), err
}

// Elements implements [ops.Arrays].
func (c *Client) Elements(ctx context.Context, s ops.Selection) (all ops.ElementList, err error) {
	for len(s.Ranges) > 0 {
		head := s.Head(api.MaxBatch)
		page, err := call(ctx, c, api.LookupElements, elementReadQuery(head))
		if err != nil {
			return all, err
		}
		if all.Elements = append(all.Elements, page.Elements...); page.Warning != "" {
			all.Warning = page.Warning
		}
		s.Ranges = api.RangesFrom(s.Ranges, head.Ranges[len(head.Ranges)-1].Last+1)
	}
	return all, nil
}

// ElementCounts implements [ops.Arrays].
func (c *Client) ElementCounts(ctx context.Context, s ops.Selection) (array.Counts, error) {
	return call(ctx, c, api.CountElements, api.NewRefQuery(s.Ref))
}

// ElementFailures implements [ops.Arrays].
func (c *Client) ElementFailures(ctx context.Context, id task.ID) (*ops.Failures, error) {
	out, err := call(ctx, c, api.GetElementFailures, api.TaskPath{ID: id})
	if err != nil {
		return nil, err
	}
	return &out.Failures, out.Incomplete.Err()
}

// A valueCache holds the block of element values that was read last.
type valueCache struct {
	mu     sync.Mutex
	of     api.ValuesQuery
	values []task.Tail
}

// ElementValue implements [ops.Arrays].
func (c *Client) ElementValue(ctx context.Context, s ops.Selection, position int) (string, error) {
	in := api.ValuesQuery{RefQuery: api.NewRefQuery(s.Ref), From: position - position%api.MaxValues}
	cache := &c.values
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if cache.of != in {
		out, err := call(ctx, c, api.GetElementValues, in)
		if err != nil {
			return "", err
		}
		cache.of, cache.values = in, out.Values
	}
	if position-in.From >= len(cache.values) {
		return "", fmt.Errorf("%w %s", ops.ErrNoElements, s.ElementName(position))
	}
	return string(cache.values[position-in.From]), nil
}

// ElementResults implements [ops.Arrays].
func (c *Client) ElementResults(ctx context.Context, s ops.Selection, read func(ops.ElementResult) error) error {
	return streamFixedItems(ctx, c, api.ReadElementResults, elementReadQuery(s), read)
}

// rowBatch is the number of elements whose records one request of [Client.ElementRows] reads.
const rowBatch = 500

// ElementRows implements [ops.Arrays]. It omits the record of an element that has succeeded with a result.
func (c *Client) ElementRows(ctx context.Context, s ops.Selection, read func(submit.Row) error) error {
	var incomplete error
	for _, some := range s.Ranges {
		err := c.readRows(ctx, s, some, read)
		if errors.Is(err, submit.ErrNoRecords) {
			incomplete = err
		} else if err != nil {
			return err
		}
	}
	return incomplete
}

func (c *Client) readRows(ctx context.Context, s ops.Selection, some array.Range, read func(submit.Row) error) error {
	s.Ranges = []array.Range{some}
	position, records := some.First, make(map[string]*task.Attempt)
	return c.ElementResults(ctx, s, func(e ops.ElementResult) error {
		row := submit.Row{Position: position, Status: task.Status(e.State), Result: e.Result}
		position++
		if _, isRead := records[e.ID]; !isRead && (row.Status != task.StatusDone || len(row.Result) == 0) {
			next := s
			next.Ranges = []array.Range{{First: row.Position, Last: min(row.Position+rowBatch, some.Last+1) - 1}}
			list, err := c.Elements(ctx, next)
			if err != nil {
				return err
			}
			clear(records)
			for _, element := range list.Elements {
				records[element.ID] = element.Record
			}
		}
		if !e.ResultMissing || row.Status != task.StatusDone {
			row.Record = records[e.ID]
		}
		if row.Record == nil && e.ResultMasked {
			row.Record = &task.Attempt{ResultMasked: true}
		}
		return read(row)
	})
}

// A positionSet holds the elements that the caller has received, so that a restarted stream does
// not repeat them.
type positionSet struct{ words []uint64 }

// add inserts a range, and returns the parts of the range that are new.
func (p *positionSet) add(r array.Range) (fresh []array.Range) {
	for at := r.First; at <= r.Last; at++ {
		for len(p.words) <= at/64 {
			p.words = append(p.words, 0)
		}
		if p.words[at/64]&(1<<(at%64)) != 0 {
			continue
		}
		p.words[at/64] |= 1 << (at % 64)
		fresh = retries.AppendRange(fresh, array.Range{First: at, Last: at})
	}
	return fresh
}

// FollowElements implements [ops.Arrays].
func (c *Client) FollowElements(ctx context.Context, s ops.Selection, ordered bool, finished func(ops.Selection) error) (submit.Result, error) {
	if s.Shape.Count == 0 { // The callback needs the shape to convert positions to element numbers.
		opened, err := call(ctx, c, api.SelectElements, elementQuery(ops.Selection{Ref: s.Ref}))
		if err != nil {
			return submit.Result{}, err
		}
		s.Shape = opened.Shape
	}
	var seen positionSet
	in := api.FollowQuery{RefQuery: api.NewRefQuery(s.Ref), Ordered: ordered}
	end, err := stream(ctx, c, api.FollowElements, fixed(in), func(batch api.FinishedElements) error {
		s.Ranges = nil
		for _, r := range batch.Positions.Ranges() {
			s.Ranges = append(s.Ranges, seen.add(r)...)
		}
		if len(s.Ranges) == 0 {
			return nil
		}
		return finished(s)
	})
	return end.Result(), err
}

// WaitElements implements [ops.Arrays].
func (c *Client) WaitElements(ctx context.Context, s ops.Selection, finished func([]ops.Span) error) error {
	var seen positionSet
	_, err := stream(ctx, c, api.WaitElements, fixed(elementReadQuery(s)), func(batch api.Spans) error {
		var spans []ops.Span
		for _, span := range batch.Spans {
			for _, r := range seen.add(array.Range{First: span.First, Last: span.Last}) {
				spans = append(spans, ops.Span{Range: r, Status: span.State})
			}
		}
		return finished(spans)
	})
	return err
}

// CancelElements implements [ops.Arrays].
func (c *Client) CancelElements(ctx context.Context, s ops.Selection, report func(name string, err error) error) error {
	in := elementQuery(s)
	in.Body.ConfirmWithin = api.Duration(s.ConfirmWithin)
	_, err := stream(ctx, c, api.CancelElements, fixed(in), func(r api.ElementReport) error { return report(r.ID, r.Error.Err()) })
	return err
}

// RetryElements implements [ops.Arrays].
func (c *Client) RetryElements(ctx context.Context, s ops.Selection, how retries.PlanRequest) (ops.Ref, error) {
	in := elementQuery(s)
	in.Body.Changes = []retries.Changes{how.Changes}
	in.Body.Current, in.Body.Original, in.Body.Reuse, in.Body.Local = how.Current, how.Original, how.Reuse, how.Local
	return call(ctx, c, api.RetryElements, in)
}
