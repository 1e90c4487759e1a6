package submit

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// An ancestorCache holds the value of [task.Spec].Ancestors for the children of each parent.
type ancestorCache map[task.ID]task.IDList

// recordAncestors sets the ancestors of a child, unless it repeats a task that has them.
func (c *Client) recordAncestors(ctx context.Context, spec *task.Spec, known ancestorCache) error {
	whole, _, _ := strings.Cut(string(spec.Parent), ".")
	parent := task.ID(whole)
	if _, isValid := parent.Seq(); !isValid || spec.Ancestors != "" {
		return nil
	}
	if _, isRead := known[parent]; !isRead {
		found, err := c.SpecsByID(ctx, parent)
		if err != nil {
			return fmt.Errorf("submit: read the parent %s: %w", parent, err)
		}
		known[parent] = taskstore.AncestorsBelow(new(found[parent].Spec))
	}
	spec.Ancestors = known[parent]
	return nil
}

// CancelTrees stores one [records.CancelTree] request per payload, and waits until the master has completed them. It
// returns the unfinished descendants that the requests' permission does not cover, and the unfinished tasks that may be
// descendants but have no record to prove it.
func (c *Client) CancelTrees(ctx context.Context, payloads []json.RawMessage) (forbidden, untraced []task.ID, _ error) {
	specs := make([]task.Spec, len(payloads))
	for i, payload := range payloads {
		specs[i] = task.Spec{Control: records.CancelTree, Payload: payload, Requires: []string{records.BulkCapability, records.CancelTree}}
	}
	requests, err := c.submit(ctx, specs, submitOptions{})
	if err != nil {
		return nil, nil, err
	}
	for _, request := range requests {
		r, err := request.Wait(ctx)
		if err != nil && ctx.Err() != nil {
			return nil, nil, fmt.Errorf("%w: %w", ErrUnconfirmed, err)
		}
		if err != nil {
			return nil, nil, err
		}
		report, ok := records.ParseBulkReport(r.Last.Result)
		if r.Status != task.StatusDone || !ok {
			return nil, nil, fmt.Errorf("the master has not completed the request %s: %s", request.id, r.Explain())
		}
		for n := range report.Forbidden.All() {
			forbidden = append(forbidden, task.Seq(n).TaskID())
		}
		for n := range report.Untraced.All() {
			untraced = append(untraced, task.Seq(n).TaskID())
		}
	}
	return forbidden, untraced, nil
}
