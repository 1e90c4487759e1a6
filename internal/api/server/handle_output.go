package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func (s *Server) routeOutput() {
	handleDownload(s, api.GetResult, func(c *call, ctx context.Context, in api.ResultRequest) error {
		if r, err := c.queue.Result(ctx, ops.Ref{ID: in.ID}); err == nil { // ResultValue reports any error.
			if r.Status != task.StatusDone && len(r.Last.Steps)+len(r.Last.Elements) == 0 && !in.Partial {
				return fmt.Errorf("%w: %s ended as %s; with partial=true, the response has what its last attempt wrote", api.ErrUnsuccessful, in.ID, r.Status)
			}
			if err := c.reserveResponseTotal(int64(r.Last.ResultBytes)); err != nil {
				return err
			}
		}
		value, err := c.queue.ResultValue(ctx, in.ID)
		if errors.Is(err, ops.ErrElementsGone) {
			if _, arrayErr := c.queue.OpenArray(ctx, ops.Ref{ID: in.ID}); arrayErr == nil {
				return invalidf("%s is a job array; read its results with POST /v1/tasks/%s/elements/results", in.ID, in.ID.Short())
			}
		}
		if err == nil {
			err = c.sendContent(blob.DownloadOf(value))
		}
		return err
	})
	handleDownload(s, api.GetOutput, (*call).getOutput)
	handleStream(s, api.ReadLog, (*call).readLog)
}

// warn adds a warning to the response's header, once.
func (c *call) warn(text string) {
	if c.stream != nil { // its keep-alive timer also writes the header
		c.stream.mu.Lock()
		defer c.stream.mu.Unlock()
	}
	if header := c.w.Header(); !slices.Contains(header.Values(api.WarningHeader), text) {
		header.Add(api.WarningHeader, text)
	}
}

func checkStream(stream submit.Stream) error {
	if !slices.Contains([]submit.Stream{"", submit.Stdout, submit.Stderr}, stream) {
		return invalidf("stream is %.40q, want stdout or stderr", stream)
	}
	return nil
}

// copyOutput writes the output that one attempt has produced so far.
func (c *call) copyOutput(ctx context.Context, in api.OutputQuery, w io.Writer) (started bool, err error) {
	stream := cmp.Or(in.Stream, submit.Stdout)
	switch r, err := c.queue.Result(ctx, in.Ref()); {
	case err != nil && !errors.Is(err, submit.ErrNotEnded):
		return false, err
	case err == nil && (in.Attempt == 0 || in.Attempt == r.Attempts):
		return r.Attempts > 0, c.queue.Output(ctx, in.Ref(), r, stream, w)
	case in.Attempt == 0:
		latest := ops.LatestOutput{Queue: c.queue, ID: in.ID}
		return latest.Copy(ctx, stream, w)
	}
	return true, c.queue.AttemptOutput(ctx, in.ID, in.Attempt, stream, w)
}

func (c *call) getOutput(ctx context.Context, in api.OutputRequest) error {
	if err := checkStream(in.Stream); err != nil {
		return err
	}
	switch tasks, err := c.queue.Specs(ctx, []task.ID{in.ID}); {
	case err != nil:
		return err
	case len(tasks) == 1 && tasks[0].Spec.Workflow != nil:
		return invalidf("%s is a workflow, and only its steps have output", in.ID)
	case len(tasks) == 1 && tasks[0].Spec.Array != nil && in.Element == nil:
		return invalidf("%s is a job array; select one element with ?element=NUMBER", in.ID)
	case in.Follow && (in.Range != "" || in.Attempt != 0 || in.Element != nil):
		return invalidf("follow cannot be combined with a range, an attempt or an element")
	case in.Element != nil:
		return c.sendMeasured(func(w io.Writer) error { return c.copyElementOutput(ctx, in, w) })
	}
	r, err := c.queue.Result(ctx, in.Ref())
	finished, stream, size := err == nil, cmp.Or(in.Stream, submit.Stdout), r.Last.StdoutBytes
	if stream == submit.Stderr {
		size = r.Last.StderrBytes
	} else if warning.Has(r.Last, warning.MaskedStdout) && (in.Attempt == 0 || in.Attempt == r.Attempts) {
		c.warn(attempts.MaskedStdoutWarning)
	}
	switch {
	case !finished && !errors.Is(err, submit.ErrNotEnded):
		return err
	case in.Follow && (!finished || r.Attempts > 1):
		if err := c.warnAboutGaps(ctx, in.ID, r.Attempts); err != nil {
			return err
		}
		return c.sendLive("", func(w *liveWriter) error { return c.followOutput(ctx, in.OutputQuery, w) })
	case finished && size > 0 && (in.Attempt == 0 || in.Attempt == r.Attempts):
		return c.sendContent(blob.Download{Size: size, ETag: attemptTag(r, stream, size), Write: func(w io.Writer) error {
			return c.queue.Output(ctx, in.Ref(), r, stream, w)
		}})
	}
	return c.sendMeasured(func(w io.Writer) error {
		_, err := c.copyOutput(ctx, in.OutputQuery, w)
		return err
	})
}

// warnAboutGaps names the attempts that are already missing when a plain response begins. It has no place for later gaps.
func (c *call) warnAboutGaps(ctx context.Context, id task.ID, finishedAttempts int) error {
	if finishedAttempts <= 1 {
		return nil
	}
	gaps, err := c.queue.OutputGaps(ctx, id)
	const maxWarnings = 10 // Proxies limit the size of a header.
	for _, gap := range gaps[:min(len(gaps), maxWarnings)] {
		c.warn(gap.String())
	}
	return err
}

func (c *call) followOutput(ctx context.Context, in api.OutputQuery, w *liveWriter) error {
	w.begin()
	f := submit.Follower{Stdout: w, Stderr: io.Discard}
	if in.Stream == submit.Stderr {
		f.Stdout, f.Stderr = io.Discard, w
	}
	_, err := c.queue.Follow(ctx, in.Ref(), f)
	return err
}

func (c *call) copyElementOutput(ctx context.Context, in api.OutputRequest, w io.Writer) error {
	repaired, s, err := c.selectInRuns(ctx, in.RefQuery, api.ElementFilter{Select: api.List{strconv.Itoa(*in.Element)}}, false)
	if err != nil {
		return err
	}
	if repaired != nil {
		for _, run := range repaired.Runs {
			if part := repaired.Part(s, run); len(part.Ranges) > 0 {
				s = part
			}
		}
	}
	found := false
	missing, err := c.queue.ElementOutputs(ctx, s, func(e ops.ElementOutput, stdout, stderr io.Reader) error {
		from, total := stdout, e.StdoutBytes
		if found = true; in.Stream == submit.Stderr {
			from, total = stderr, e.StderrBytes
		} else if warning.Has(e.Attempt, warning.MaskedStdout) {
			c.warn(attempts.MaskedStdoutWarning)
		}
		n, err := io.Copy(w, from)
		if err == nil && n < total {
			err = &submit.PartialError{Stream: cmp.Or(in.Stream, submit.Stdout), Got: n, Total: total, Err: errors.New("the worker discarded the rest")}
		}
		return err
	})
	switch name := s.Name(s.Ranges[0]); {
	case found:
		return err
	case len(missing) > 0:
		return errors.Join(fmt.Errorf("%s: %w", name, submit.ErrNoRecords), err)
	default:
		return cmp.Or(err, fmt.Errorf("%s has no finished attempt: %w", name, submit.ErrNoAttempt))
	}
}

// A writerFunc is an [io.Writer] that passes nonempty data to a function.
type writerFunc func([]byte) error

func (f writerFunc) Write(data []byte) (int, error) {
	if len(data) > 0 {
		if err := f(data); err != nil {
			return 0, err
		}
	}
	return len(data), nil
}

// maxFrameData limits the output in one frame.
const maxFrameData = 64 << 10

// frameWriter returns a writer that passes output to the send function in pieces of bounded size.
func frameWriter(send func([]byte) error) io.Writer {
	return writerFunc(func(data []byte) error {
		for piece := range slices.Chunk(data, maxFrameData) {
			if err := send(piece); err != nil {
				return err
			}
		}
		return nil
	})
}

func (c *call) readLog(ctx context.Context, in api.LogQuery, send func(api.LogEntry) error) (end api.LogEnd, err error) {
	if err := checkStream(in.Stream); err != nil {
		return end, err
	}
	if !in.Follow {
		in.Stream = cmp.Or(in.Stream, submit.Stdout)
	}
	frames := func(stream submit.Stream) io.Writer {
		if in.Stream != "" && in.Stream != stream {
			return io.Discard
		}
		return frameWriter(func(data []byte) error { return send(api.LogEntry{Stream: stream, Data: data}) })
	}
	switch {
	case in.Current:
		end.Started, err = c.queue.Peek(ctx, in.ID, in.Stream, frames(in.Stream))
		return end, err
	case !in.Follow:
		end.Started, err = c.copyOutput(ctx, in.OutputQuery, frames(in.Stream))
		return end, err
	}
	r, err := c.queue.Follow(ctx, in.Ref(), submit.Follower{
		Stdout: frames(submit.Stdout), Stderr: frames(submit.Stderr),
		// These callbacks can ignore errors, because a failed write cancels ctx.
		Attempt: func(number int, worker string) { _ = send(api.LogEntry{Attempt: number, Worker: worker}) },
		Unreachable: func(worker string, e *submit.UnreachableError) {
			_ = send(api.LogEntry{Worker: worker, Unreachable: &api.Unreachable{Addr: e.Addr, Reason: e.Err.Error()}})
		},
		Gap: func(gap submit.OutputGap) {
			if in.Stream != "" && gap.Stream != "" && gap.Stream != in.Stream {
				return
			}
			if len(end.Gaps) < api.MaxGaps {
				end.Gaps = append(end.Gaps, gap)
			}
			_ = send(api.LogEntry{Gap: &gap})
		},
	})
	if _, partial := errors.AsType[*submit.PartialError](err); err != nil && (!partial || ctx.Err() != nil) {
		return end, err
	}
	end.Started, end.Outcome, end.Lost = r.Attempts > 0, new(api.NewOutcome(r)), api.NewProblem(err)
	return end, nil
}
