package submit

import (
	"cmp"
	"context"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/audit"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/security/formerowner"
	"github.com/mwqueue/mw/internal/security/seal"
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

// predecessors are the removed owners who had the caller's name. The zero value has none.
type predecessors struct {
	name     string
	removals formerowner.History
}

// hasPredecessors reports whether the caller has a token whose owner's name was reused.
func hasPredecessors(ctx context.Context) bool {
	who := caller.From(ctx)
	return who.Holder != "" && who.Holder != who.Name
}

// omittedFrom returns the removed owners whose tasks a query omits. A query for the caller's own tasks, or for a task
// name, does not match the tasks of the caller's predecessors.
func omittedFrom(ctx context.Context, s *coordinator.Session, q Query) (p predecessors, err error) {
	p.name = caller.From(ctx).Name
	if hasPredecessors(ctx) && (q.Owner == p.name || q.Name != "") {
		p.removals, err = formerowner.Read(ctx, s, p.name, nil)
	}
	return p, err
}

func (p predecessors) own(t Task) bool {
	return len(p.removals) > 0 && t.Spec.Owner == p.name && p.removals.HasTask(t.Submitted, seal.TokenOf(t.Spec.Seal))
}

// removedOwnersToken returns the token ID for the seal of a copy, if the original's owner has been removed.
func (c *Client) removedOwnersToken(ctx context.Context, copied task.Spec) (_ seal.TokenID, isRemoved bool, err error) {
	var removals formerowner.History
	if task.CheckOwner(copied.Owner) == nil {
		err = c.withSession(ctx, func(s *coordinator.Session) (err error) {
			removals, err = formerowner.Read(ctx, s, copied.Owner, nil)
			return err
		})
	}
	if err != nil || len(removals) == 0 {
		return seal.TokenID{}, false, err
	}
	token, submitted := seal.TokenOf(copied.Seal), removals[len(removals)-1].Time // Without an original, only the token counts.
	if id := cmp.Or(copied.RetryOf, copied.RetryRoot); id != "" {
		found, err := c.byID(ctx, id)
		if err != nil {
			return token, false, err
		}
		if original, ok := found[id]; ok && seal.TokenOf(original.Spec.Seal) == token {
			submitted = original.Submitted
		}
	}
	token, isRemoved = removals.TokenForCopy(submitted, token)
	return token, isRemoved, nil
}

// AuditLog returns the cluster's audit log. It is for mw's own packages.
func (c *Client) AuditLog() audit.Log {
	return audit.Log{Sessions: c.sessions, Log: c.log, User: c.cfg.Owner}
}
