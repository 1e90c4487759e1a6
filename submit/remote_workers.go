package submit

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/record/lease"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// Remote workers serve no requests. Clients read their progress and failures from znodes.

// remoteProgress returns the progress reports in the leases of remote workers.
func (c *Client) remoteProgress(ctx context.Context) (all map[progressKey]task.Progress, err error) {
	err = c.withSession(ctx, func(s *coordinator.Session) error {
		instances, err := children(ctx, s, lease.Dir)
		all = make(map[progressKey]task.Progress)
		for i, got := range getChildren(ctx, s, lease.Dir, instances) {
			var reports []task.Progress
			_ = json.Unmarshal(lease.Parse(got.Bytes).Progress, &reports) // Progress is optional.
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
		text, ok := strings.CutPrefix(name, lease.FailurePrefix)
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
