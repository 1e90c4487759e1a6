package client

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/data/output"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// ResultValue implements [ops.Waiter].
func (c *Client) ResultValue(ctx context.Context, id task.ID) (value []byte, err error) {
	in := api.ResultRequest{TaskPath: api.TaskPath{ID: id}}
	read := func(body io.Reader) (err error) {
		value, err = io.ReadAll(body)
		return err
	}
	if err = download(ctx, c, api.GetResult, in, read); errors.Is(err, api.ErrUnsuccessful) {
		in.Partial = true // Masters of 1.6.0 reject this parameter, and do not need it.
		err = download(ctx, c, api.GetResult, in, read)
	}
	return value, err
}

// Payload returns the argument of a handler's task.
func (c *Client) Payload(ctx context.Context, id task.ID) (value []byte, err error) {
	err = download(ctx, c, api.GetPayload, api.ValueRequest{TaskPath: api.TaskPath{ID: id}}, func(body io.Reader) (err error) {
		value, err = io.ReadAll(body)
		return err
	})
	return value, err
}

// Progress implements [ops.Waiter].
func (c *Client) Progress(ctx context.Context, ref ops.Ref) (task.Progress, error) {
	return call(ctx, c, api.GetProgress, api.NewRefQuery(ref))
}

// A logPosition removes the part of a restarted log that the caller has already received.
type logPosition struct {
	attempt   int                     // the latest attempt that the caller has seen
	delivered map[submit.Stream]int64 // the bytes of that attempt that the caller has received
	reported  int                     // the last attempt of the latest gap that the caller has seen

	// These fields describe the current request.
	reading int
	seen    map[submit.Stream]int64
}

// newPart removes from a gap the attempts that the caller has already passed.
func (p *logPosition) newPart(gap submit.OutputGap) (_ submit.OutputGap, isNew bool) {
	gap.First = max(gap.First, p.attempt, p.reported+1)
	gap.Partial = gap.Partial || gap.First == p.attempt
	p.reported = max(p.reported, gap.Last)
	return gap, gap.First <= gap.Last
}

func (c *Client) readLog(ctx context.Context, in api.LogQuery, f submit.Follower) (api.LogEnd, error) {
	at := logPosition{delivered: make(map[submit.Stream]int64)}
	request := func() api.LogQuery {
		at.reading, at.seen = 0, make(map[submit.Stream]int64)
		return in
	}
	return stream(ctx, c, api.ReadLog, request, func(e api.LogEntry) error {
		switch {
		case e.Unreachable != nil:
			if f.Unreachable != nil {
				f.Unreachable(e.Worker, &submit.UnreachableError{Addr: e.Unreachable.Addr, Err: errors.New(e.Unreachable.Reason)})
			}
		case e.Gap != nil:
			if gap, isNew := at.newPart(*e.Gap); isNew && f.Gap != nil {
				f.Gap(gap)
			}
		case e.Attempt > 0:
			if at.reading = e.Attempt; e.Attempt > at.attempt {
				at.attempt = e.Attempt
				clear(at.delivered)
				clear(at.seen)
				if f.Attempt != nil {
					f.Attempt(e.Attempt, e.Worker)
				}
			}
		case at.reading == at.attempt:
			to := f.Stdout
			if e.Stream == submit.Stderr {
				to = f.Stderr
			}
			at.seen[e.Stream] += int64(len(e.Data))
			if fresh := at.seen[e.Stream] - at.delivered[e.Stream]; fresh > 0 && to != nil {
				at.delivered[e.Stream] += fresh
				_, err := to.Write(e.Data[int64(len(e.Data))-fresh:])
				return err
			}
		}
		return nil
	})
}

func logQuery(ref ops.Ref, attempt int, stream submit.Stream) (in api.LogQuery) {
	in.RefQuery, in.Attempt, in.Stream = api.NewRefQuery(ref), attempt, stream
	return in
}

// Follow implements [ops.Waiter].
func (c *Client) Follow(ctx context.Context, ref ops.Ref, f submit.Follower) (submit.Result, error) {
	in := logQuery(ref, 0, "")
	in.Follow = true
	end, err := c.readLog(ctx, in, f)
	if err != nil {
		return submit.Result{}, err
	}
	if end.Outcome == nil {
		return submit.Result{}, fmt.Errorf("the log of %s ended without an outcome", ref.ID)
	}
	return end.Outcome.Result(), end.Lost.Err()
}

// Output implements [ops.Waiter]. It makes no request if the result contains the whole output.
func (c *Client) Output(ctx context.Context, ref ops.Ref, r submit.Result, stream submit.Stream, w io.Writer) (err error) {
	tail, total := r.Last.Stdout, r.Last.StdoutBytes
	if stream == submit.Stderr {
		tail, total = r.Last.Stderr, r.Last.StderrBytes
	}
	reported := r.Last.Outcome != task.OutcomeCancelled && r.Last.Outcome != task.OutcomeLost
	switch {
	case !reported || int64(len(tail)) < total:
		_, err = c.readLog(ctx, logQuery(ref, r.Attempts, stream), submit.Follower{Stdout: w, Stderr: w})
	case len(tail) > 0:
		_, err = w.Write(tail)
	}
	return err
}

// Peek implements [ops.Waiter].
func (c *Client) Peek(ctx context.Context, id task.ID, stream submit.Stream, w io.Writer) (started bool, err error) {
	in := logQuery(ops.Ref{ID: id}, 0, stream)
	in.Current = true
	end, err := c.readLog(ctx, in, submit.Follower{Stdout: w, Stderr: w})
	return end.Started, err
}

// AttemptOutput implements [ops.Waiter].
func (c *Client) AttemptOutput(ctx context.Context, id task.ID, attempt int, stream submit.Stream, w io.Writer) error {
	_, err := c.readLog(ctx, logQuery(ops.Ref{ID: id}, attempt, stream), submit.Follower{Stdout: w, Stderr: w})
	return err
}

func attemptQuery(r submit.Result) api.AttemptQuery {
	return api.AttemptQuery{RefQuery: api.NewRefQuery(ops.Ref{ID: r.ID}), Attempt: r.Attempts}
}

// Files implements [ops.Waiter].
func (c *Client) Files(ctx context.Context, r submit.Result, list func(submit.File) error) error {
	return streamFixedItems(ctx, c, api.ListFiles, attemptQuery(r), func(f api.File) error { return list(f.File()) })
}

// SaveFiles implements [ops.Waiter].
func (c *Client) SaveFiles(ctx context.Context, r submit.Result, dir string, overwrite bool, saved func(submit.File, error)) error {
	list := func(each func(submit.File) error) error { return c.Files(ctx, r, each) }
	read := func(each func(submit.File, io.Reader) error) error { return c.ReadFiles(ctx, r, each) }
	return output.SaveFiles(dir, overwrite, list, read, saved)
}
