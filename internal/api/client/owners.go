package client

import (
	"context"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/security/audit"
)

// Owners implements [ops.Cluster].
func (c *Client) Owners(ctx context.Context) (all []limits.OwnerState, counted bool, err error) {
	out, err := call(ctx, c, api.ListOwners, api.None{})
	return out.Owners, out.Counted, err
}

// SetOwnerLimits implements [ops.Cluster].
func (c *Client) SetOwnerLimits(ctx context.Context, name string, l limits.Owner) error {
	return do(ctx, c, api.SetOwnerLimits, named(name, l))
}

// Audit implements [ops.Cluster].
func (c *Client) Audit(ctx context.Context, q audit.Query) ([]audit.Entry, error) {
	in := api.AuditQuery{User: q.User, Task: q.Task, Limit: q.Limit}
	if !q.Since.IsZero() {
		in.Since = new(max(time.Since(q.Since), time.Nanosecond).String()) // A master of 1.6.0 accepts only a duration.
	}
	out, err := call(ctx, c, api.ListAudit, in)
	return out.Entries, err
}

// RemoveOwner implements [ops.Cluster].
func (c *Client) RemoveOwner(ctx context.Context, name string) (ops.OwnerRemoval, error) {
	return stream(ctx, c, api.RemoveOwner, fixed(api.Name{Name: name}), func(api.None) error { return nil })
}
