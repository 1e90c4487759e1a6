package submit

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/record/lease"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// Remote workers serve no requests. Clients read their progress and failures from znodes.

// remoteProgress returns the progress reports in the leases of remote workers.
func (c *Client) remoteProgress(ctx context.Context) (all map[progressKey]task.Progress, err error) {
	err = c.withSession(ctx, func(s *coordinator.Session) error {
		instances, err := children(ctx, s, lease.Dir)
		paths := make([]string, len(instances))
		for i, instance := range instances {
			paths[i] = lease.Path(instance)
		}
		if all = make(map[progressKey]task.Progress); len(paths) == 0 {
			return err
		}
		for i, got := range s.GetEach(ctx, paths) {
			var reports []task.Progress
			_ = json.Unmarshal(lease.Parse(got.Bytes).Progress, &reports) // Progress is optional.
			for _, p := range reports {
				all[progressKey{instances[i], p.Task}] = p
			}
		}
		return nil
	})
	return all, err
}

// remoteFailures returns the failure records of remote workers in the format of a worker's response,
// or no stream if there are none. If the summary parameter is true, stderr is reduced to its last line.
func (a *Array) remoteFailures(ctx context.Context, r array.Range, withOutput, summary bool) (streams []*elementStream, err error) {
	var body bytes.Buffer
	err = a.withSession(ctx, func(s *coordinator.Session) error {
		body.Reset()
		names, err := children(ctx, s, task.Path(a.id))
		var positions []int
		for _, name := range names {
			text, ok := strings.CutPrefix(name, lease.FailurePrefix)
			if n, err := strconv.Atoi(text); ok && err == nil && r.First <= n && n <= r.Last {
				positions = append(positions, n)
			}
		}
		if len(positions) == 0 {
			return err
		}
		slices.Sort(positions)
		paths := make([]string, len(positions))
		for i, n := range positions {
			paths[i] = task.Path(a.id) + "/" + lease.FailurePrefix + strconv.Itoa(n)
		}
		for i, got := range s.GetEach(ctx, paths) {
			if errors.Is(got.Err, coordinator.ErrNoNode) {
				continue
			}
			if got.Err != nil {
				return got.Err
			}
			e := Element{Position: positions[i], Attempt: task.ParseAttempt(got.Bytes)}
			e.Number, e.Gone = max(1, e.Charged), e.StdoutBytes+e.StderrBytes-int64(len(e.Stdout)+len(e.Stderr))
			if e.Outcome == task.OutcomeDone { // The record exists only because its result was masked.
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
				return err
			}
			if withOutput {
				body.Write(slices.Concat(e.Stdout, e.Stderr))
			}
		}
		return nil
	})
	if err != nil || body.Len() == 0 {
		return nil, err
	}
	return []*elementStream{{body: io.NopCloser(&body), in: bufio.NewReader(&body)}}, nil
}
