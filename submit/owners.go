package submit

import (
	"context"

	"github.com/mwqueue/mw/internal/security/audit"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/task"
)

// Caller returns the user on whose behalf the client acts in ctx. It is for mw's own packages.
func (c *Client) Caller(ctx context.Context) caller.Identity {
	if id := caller.From(ctx); id.Name != "" {
		return id
	}
	return caller.Identity{Name: c.cfg.Owner}
}

// owned returns copies of the specs with their owners set and their idempotency keys in stored form.
// Every submit must call it exactly once.
func (c *Client) owned(ctx context.Context, specs ...task.Spec) []task.Spec {
	id := c.Caller(ctx)
	if id.Name == "" || caller.Inherits(ctx) {
		return specs
	}
	owned := make([]task.Spec, len(specs))
	for i, spec := range specs {
		spec.Owner, spec.Key = id.Owner(spec.Owner), caller.ScopedKey(ctx, spec.Key)
		owned[i] = spec
	}
	return owned
}

// AuditLog returns the cluster's audit log. It is for mw's own packages.
func (c *Client) AuditLog() audit.Log {
	return audit.Log{Sessions: c.sessions, Log: c.log, User: c.cfg.Owner}
}
