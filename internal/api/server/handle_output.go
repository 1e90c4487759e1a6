package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func (s *Server) routeOutput() {
	handleDownload(s, api.GetResult, func(c *call, ctx context.Context, in api.TaskPath, w *liveWriter) error {
		if r, err := c.queue.Result(ctx, ops.Ref{ID: in.ID}); err == nil { // ResultValue reports any error.
			if err := c.reserveResponseTotal(int64(r.Last.ResultBytes)); err != nil {
				return err
			}
		}
		value, err := c.queue.ResultValue(ctx, in.ID)
		if errors.Is(err, ops.ErrElementsGone) {
			if _, arrayErr := c.queue.Array(ctx, in.ID); arrayErr == nil {
				return invalidf("%s is a job array; read its results with POST /v1/tasks/%s/elements/results", in.ID, in.ID.Short())
			}
		}
		if err == nil {
			_, err = w.Write(value)
		}
		return err
	})
	handleDownload(s, api.GetOutput, (*call).getOutput)
	handleStream(s, api.ReadLog, (*call).readLog)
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

func (c *call) getOutput(ctx context.Context, in api.OutputRequest, w *liveWriter) error {
	if err := checkStream(in.Stream); err != nil {
		return err
	}
	write := func(w io.Writer) error {
		_, err := c.copyOutput(ctx, in.OutputQuery, w)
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
	case in.Follow:
		return c.followOutput(ctx, in.OutputQuery, w)
	case in.Element != nil:
		write = func(w io.Writer) error { return c.copyElementOutput(ctx, in, w) }
	}
	if in.Range == "" {
		return write(w)
	}
	size, err := c.outputSize(ctx, in, write)
	if err != nil {
		return err
	}
	return c.writeRange(w, in.Range, size, write)
}

func (c *call) followOutput(ctx context.Context, in api.OutputQuery, w *liveWriter) error {
	if _, err := c.queue.Result(ctx, in.Ref()); err != nil && !errors.Is(err, submit.ErrNotEnded) {
		return err
	}
	w.begin()
	f := submit.Follower{Stdout: w, Stderr: io.Discard}
	if in.Stream == submit.Stderr {
		f.Stdout, f.Stderr = io.Discard, w
	}
	_, err := c.queue.Follow(ctx, in.Ref(), f)
	return err
}

// outputSize returns the current size of an output. Unless the record of a finished task has the
// size, it reads the output.
func (c *call) outputSize(ctx context.Context, in api.OutputRequest, write func(io.Writer) error) (int64, error) {
	r, err := c.queue.Result(ctx, in.Ref())
	size := r.Last.StdoutBytes
	if in.Stream == submit.Stderr {
		size = r.Last.StderrBytes
	}
	if err == nil && size > 0 && in.Element == nil && (in.Attempt == 0 || in.Attempt == r.Attempts) {
		return size, nil
	}
	size = 0
	err = write(writerFunc(func(data []byte) error {
		size += int64(len(data))
		return nil
	}))
	return size, err
}

func (c *call) copyElementOutput(ctx context.Context, in api.OutputRequest, w io.Writer) error {
	s, err := c.selectElements(ctx, in.RefQuery, api.ElementFilter{Select: api.List{strconv.Itoa(*in.Element)}})
	if err != nil {
		return err
	}
	found := false
	missing, err := c.queue.ElementOutputs(ctx, s, func(e ops.ElementOutput, stdout, stderr io.Reader) error {
		from, total := stdout, e.StdoutBytes
		if found = true; in.Stream == submit.Stderr {
			from, total = stderr, e.StderrBytes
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

// writeRange sends the part of a content that a Range header selects. The write function must
// produce the whole content.
func (c *call) writeRange(w *liveWriter, header string, size int64, write func(io.Writer) error) error {
	first, last, ok := api.ParseRange(header, size)
	switch {
	case !ok: // RFC 9110 lets a server ignore a Range header.
		return write(w)
	case first > last:
		c.w.Header().Set("Content-Range", fmt.Sprintf("bytes */%d", size))
		return fmt.Errorf("%w: the content has %d bytes", api.ErrRange, size)
	}
	c.w.Header().Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", first, last, size))
	c.w.Header().Set("Content-Length", strconv.FormatInt(last-first+1, 10))
	w.setStatus(http.StatusPartialContent)
	errComplete, at := errors.New("the range is complete"), int64(0)
	err := write(writerFunc(func(data []byte) error {
		n := int64(len(data))
		part := data[min(max(first-at, 0), n):min(max(last+1-at, 0), n)]
		if at += n; len(part) > 0 {
			if _, err := w.Write(part); err != nil {
				return err
			}
		}
		if at > last && last+1 < size {
			return errComplete
		}
		return nil
	}))
	if errors.Is(err, errComplete) {
		return nil
	}
	return err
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
	})
	if _, partial := errors.AsType[*submit.PartialError](err); err != nil && (!partial || ctx.Err() != nil) {
		return end, err
	}
	return api.LogEnd{Started: r.Attempts > 0, Outcome: new(api.NewOutcome(r)), Lost: api.NewProblem(err)}, nil
}
