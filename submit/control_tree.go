package submit

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// CancelTrees stores one [records.CancelTree] request per payload, and waits until the master has completed them. It
// returns the unfinished descendants that the requests' permission does not cover.
func (c *Client) CancelTrees(ctx context.Context, payloads []json.RawMessage) (forbidden []task.ID, _ error) {
	specs := make([]task.Spec, len(payloads))
	for i, payload := range payloads {
		specs[i] = task.Spec{Control: records.CancelTree, Payload: payload, Requires: []string{records.BulkCapability, records.CancelTree}}
	}
	requests, err := c.submit(ctx, specs, submitOptions{})
	if err != nil {
		return nil, err
	}
	for _, request := range requests {
		r, err := request.Wait(ctx)
		if err != nil && ctx.Err() != nil {
			return nil, fmt.Errorf("%w: %w", ErrUnconfirmed, err)
		}
		if err != nil {
			return nil, err
		}
		report, ok := records.ParseBulkReport(r.Last.Result)
		if r.Status != task.StatusDone || !ok {
			return nil, fmt.Errorf("the master has not completed the request %s: %s", request.id, r.Explain())
		}
		for n := range report.Forbidden.All() {
			forbidden = append(forbidden, task.Seq(n).TaskID())
		}
	}
	return forbidden, nil
}
