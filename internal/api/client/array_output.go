package client

import (
	"context"
	"io"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task/array"
)

// ElementOutputs implements [ops.Arrays]. If the stream breaks inside an element's output, that
// element's readers return the error, and a new stream continues with the next element.
func (c *Client) ElementOutputs(ctx context.Context, s ops.Selection, read func(e ops.ElementOutput, stdout, stderr io.Reader) error) (missing []array.Range, err error) {
	var skipped []array.Range // Elements that earlier streams passed without any output.
	var end api.MissingOutputs
	err = c.retry(ctx, api.Route(api.ReadElementOutputs), func(ctx context.Context, base string) error {
		frames, err := openStream(ctx, c, base, api.ReadElementOutputs, elementReadQuery(s))
		if err != nil {
			return err
		}
		defer frames.Close()
		log := &elementLog{frames: frames}
		var passed []array.Range
		for log.advance(); log.entry != nil; {
			e := log.entry.Element
			if log.advance(); e == nil { // The callback did not consume this output.
				continue
			}
			for len(s.Ranges) > 0 && s.Ranges[0].First < e.Position {
				r := array.Range{First: s.Ranges[0].First, Last: min(s.Ranges[0].Last, e.Position-1)}
				passed, s.Ranges = append(passed, r), api.RangesFrom(s.Ranges, r.Last+1)
			}
			s.Ranges = api.RangesFrom(s.Ranges, e.Position+1)
			if err := read(*e, elementStream{log, submit.Stdout}, elementStream{log, submit.Stderr}); err != nil {
				return callbackError{err}
			}
		}
		if end = frames.end; log.err != nil {
			skipped = append(skipped, passed...)
		}
		return log.err
	})
	if err != nil {
		return append(skipped, s.Ranges...), err
	}
	return append(skipped, end.Missing.Ranges()...), end.Cause.Err()
}

// LiveOutput implements [ops.Arrays]. A broken stream resumes after the last piece.
func (c *Client) LiveOutput(ctx context.Context, s ops.Selection, q submit.LiveQuery, read func(offset int64, data []byte) error) (found bool, err error) {
	in := api.LiveQuery{
		RefQuery: api.NewRefQuery(s.Ref), Position: q.Position, Worker: q.Worker, Attempt: q.Attempt,
		Stream: q.Stream, From: int(q.From), Follow: q.Follow,
	}
	end, err := stream(ctx, c, api.ReadLiveOutput, func() api.LiveQuery { return in }, func(p api.LivePiece) error {
		in.From = int(p.Offset) + len(p.Data)
		return read(p.Offset, p.Data)
	})
	return end.Found, err
}

// An elementLog reads the frames of element outputs with one frame of lookahead.
type elementLog struct {
	frames *frameReader[api.ElementLogEntry, api.MissingOutputs]
	entry  *api.ElementLogEntry // nil after the end of the stream or an error
	err    error
}

func (l *elementLog) advance() { l.entry, l.err = l.frames.next() }

// An elementStream reads one stream of the current element. Reading stderr discards the rest of stdout.
type elementStream struct {
	log    *elementLog
	stream submit.Stream
}

func (s elementStream) Read(p []byte) (int, error) {
	for l := s.log; ; l.advance() {
		switch e := l.entry; {
		case l.err != nil:
			return 0, l.err
		case e == nil || e.Element != nil || e.Stream == submit.Stderr && s.stream == submit.Stdout:
			return 0, io.EOF
		case e.Stream == s.stream && len(e.Data) > 0:
			n := copy(p, e.Data)
			e.Data = e.Data[n:]
			return n, nil
		}
	}
}
