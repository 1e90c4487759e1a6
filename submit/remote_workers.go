package submit

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// Remote workers serve no requests. Clients read their progress and failures from znodes.

// remoteProgress returns the progress reports in the leases of remote workers.
func (c *Client) remoteProgress(ctx context.Context) (all map[progressKey]task.Progress, err error) {
	err = c.withSession(ctx, func(s *coordinator.Session) error {
		instances, err := listChildren(ctx, s, records.LeaseDir)
		all = make(map[progressKey]task.Progress)
		for i, got := range getChildren(ctx, s, records.LeaseDir, instances) {
			var reports []task.Progress
			_ = json.Unmarshal(records.ParseLease(got.Bytes).Progress, &reports) // Progress is optional.
			for _, p := range reports {
				all[progressKey{instances[i], p.Task}] = p
			}
		}
		return err
	})
	return all, err
}

// remoteFailures returns the failure records of remote workers in the format of a worker's response,
// or no stream if there are none. If the summary parameter is true, stderr is reduced to its last line.
func (a *Array) remoteFailures(ctx context.Context, r array.Range, withOutput, summary bool) (streams []*elementStream, err error) {
	names := make(map[int]string) // by position
	t, err := a.load(ctx, taskstore.Parts{Children: func(name string) bool {
		text, ok := strings.CutPrefix(name, records.LeaseFailurePrefix)
		n, err := strconv.Atoi(text)
		if !ok || err != nil || n < r.First || n > r.Last {
			return false
		}
		names[n] = name
		return true
	}})
	if err != nil {
		return nil, err
	}
	var body bytes.Buffer
	for _, position := range slices.Sorted(maps.Keys(names)) {
		data, ok := t.Children[names[position]]
		if !ok {
			continue
		}
		e := Element{Position: position, Attempt: task.ParseAttempt(data)}
		e.Number, e.Gone = max(1, e.Charged), e.StdoutBytes+e.StderrBytes-int64(len(e.Stdout)+len(e.Stderr))
		if e.Outcome == task.OutcomeDone { // Release 1.6.0 stores such a record if it has masked the result.
			if e.Number = e.Charged + 1; summary {
				continue
			}
		}
		e.StdoutBytes, e.StderrBytes = int64(len(e.Stdout)), int64(len(e.Stderr))
		if summary && e.Error != "" {
			e.Stderr = nil
		} else if text := bytes.TrimSpace(e.Stderr); summary {
			e.Stderr = text[bytes.LastIndexAny(text, "\r\n")+1:]
		}
		if err := json.NewEncoder(&body).Encode(e); err != nil {
			return nil, err
		}
		if withOutput {
			body.Write(slices.Concat(e.Stdout, e.Stderr))
		}
	}
	if body.Len() == 0 {
		return nil, nil
	}
	return []*elementStream{{body: io.NopCloser(&body), in: bufio.NewReader(&body)}}, nil
}

// remoteOutput returns the ends of a running attempt's streams, which are in the lease of its remote worker.
func (h *Handle) remoteOutput(ctx context.Context, at location) (map[Stream]records.LeaseOutput, error) {
	streams := make(map[Stream]records.LeaseOutput)
	err := h.withSession(ctx, func(s *coordinator.Session) error {
		data, _, err := s.Get(ctx, records.LeasePath(at.instance))
		if errors.Is(err, coordinator.ErrNoNode) {
			return nil
		}
		for _, o := range records.ParseLease(data).Output {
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
