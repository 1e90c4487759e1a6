package submit

import (
	"context"
	"errors"
	"io"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/record/lease"
)

// remoteOutput returns the ends of a running attempt's streams, which are in the lease of its remote worker.
func (h *Handle) remoteOutput(ctx context.Context, at location) (map[Stream]lease.Output, error) {
	streams := make(map[Stream]lease.Output)
	err := h.withSession(ctx, func(s *coordinator.Session) error {
		data, _, err := s.Get(ctx, lease.Path(at.instance))
		if errors.Is(err, coordinator.ErrNoNode) {
			return nil
		}
		for _, o := range lease.Parse(data).Output {
			if o.Task == string(h.id) && o.Attempt == at.attempt {
				streams[Stream(o.Stream)] = o
			}
		}
		return err
	})
	return streams, err
}

// copyRemoteOutput implements copyRunningOutput for a remote worker.
func (h *Handle) copyRemoteOutput(ctx context.Context, at location, stream Stream, w io.Writer) error {
	streams, err := h.remoteOutput(ctx, at)
	o := streams[stream]
	switch {
	case err != nil:
		return err
	case len(streams) == 0:
		return errNowhere
	case len(o.Data) == 0:
		return nil
	case o.Offset != 0:
		o.Data = append([]byte("[the earlier output is available when the attempt ends]\n"), o.Data...)
	}
	_, err = w.Write(o.Data)
	return err
}

// followRemote copies the new output of an attempt on a remote worker. It never skips bytes: a stream
// that has outrun the lease continues when the attempt has ended.
func (h *Handle) followRemote(ctx context.Context, at location, now *followState, f Follower) {
	streams, _ := h.remoteOutput(ctx, at) // After an error, the next poll retries.
	if len(streams) == 0 {
		return
	}
	if at.attempt != now.attempt || at.instance != now.instance {
		now.begin(at, f)
	}
	write := func(stream Stream, has *streamOffset, w io.Writer) {
		if data := streams[stream].From(has.at); len(data) > 0 {
			n, _ := w.Write(data) // The end of Follow repeats the write, and returns the error.
			has.at += int64(n)
		}
	}
	write(Stdout, &now.stdout, f.Stdout)
	write(Stderr, &now.stderr, f.Stderr)
}
