package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/task"
)

// Caller returns the user on whose behalf the client acts in ctx.
func (c *Client) Caller(ctx context.Context) caller.Identity {
	if id := caller.From(ctx); id.Name != "" {
		return id
	}
	return caller.Identity{Name: c.cfg.Owner}
}

// A ReadCheck reports whether the caller may read the private data of a task.
type ReadCheck func(id task.ID, spec *task.Spec, submitted time.Time) bool

type readCheckKey struct{}

// WithReadCheck returns a context in which pending reasons do not quote the tasks that fail the check.
func WithReadCheck(ctx context.Context, check ReadCheck) context.Context {
	return context.WithValue(ctx, readCheckKey{}, check)
}

func mayRead(ctx context.Context, t *Task) bool {
	check, isLimited := ctx.Value(readCheckKey{}).(ReadCheck)
	return !isLimited || check(t.ID, &t.Spec, t.Submitted)
}

// owned returns the spec with its owner set and its idempotency key in stored form. It must be called exactly
// once for a new task.
func (c *Client) owned(ctx context.Context, spec task.Spec) task.Spec {
	if id := c.Caller(ctx); id.Name != "" && !caller.Inherits(ctx) {
		spec.Owner, spec.Key = id.Owner(spec.Owner), caller.ScopedKey(ctx, spec.Key)
	}
	return spec
}

// predecessors are the removed owners who had the caller's name. The zero value has none.
type predecessors struct {
	name     string
	removals seal.OwnerHistory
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
		p.removals, err = seal.ReadOwnerHistory(ctx, s, p.name, nil)
	}
	return p, err
}

func (p predecessors) own(t Task) bool {
	return len(p.removals) > 0 && t.Spec.Owner == p.name && p.removals.HasTask(t.Submitted, seal.OriginOf(t.ID, &t.Spec))
}

// A removalCache holds the removals that one submit has read, by owner name.
type removalCache map[string]seal.OwnerHistory

// keepRemovedOwner seals the copy of a removed owner's task with a token ID that the removal record recognizes. The
// copy is newer than the record, so it would otherwise belong to the name's next owner. If the original's owner has not
// been removed, the copy is unchanged.
func (c *Client) keepRemovedOwner(ctx context.Context, copied task.Spec, cache removalCache) (_ task.Spec, isRemoved bool, err error) {
	removals, isCached := cache[copied.Owner]
	if !isCached && task.CheckOwner(copied.Owner) == nil {
		if removals, err = c.removalsOf(ctx, copied.Owner); err != nil {
			return copied, false, err
		}
		cache[copied.Owner] = removals
	}
	token, original := seal.TokenOf(anySeal(copied)), cmp.Or(copied.RetryOf, copied.RetryRoot)
	if isListed := removals.Lists(token); isListed || len(removals) == 0 || original == "" {
		return copied, isListed, nil
	}
	submitted, err := c.originalSubmitTime(ctx, copied, token)
	if err != nil {
		return copied, false, err
	}
	if token, isRemoved = removals.TokenForCopy(submitted, seal.Origin{Token: token}); !isRemoved {
		return copied, false, nil
	}
	key, err := c.sealKey(ctx)
	if errors.Is(err, coordinator.ErrNoAuth) {
		const format = "%s %w: its owner %s was removed, so retry it with an administrator's token or a master's access file"
		err = fmt.Errorf(format, original, ErrNotAgain, copied.Owner)
	}
	return key.Transfer(copied, token), true, err
}

// keepWorkflowOwner is like [Client.keepRemovedOwner] for a workflow whose steps the client creates. Such a workflow has
// no valid seal to transfer, so the new run of a removed owner's workflow gets a seal that only names the token.
func (c *Client) keepWorkflowOwner(ctx context.Context, spec task.Spec) (task.Spec, error) {
	if spec.RetryOf == "" || task.CheckOwner(spec.Owner) != nil {
		return spec, nil
	}
	removals, err := c.removalsOf(ctx, spec.Owner)
	if err != nil || len(removals) == 0 {
		return spec, err
	}
	runs, err := c.Specs(ctx, []task.ID{spec.RetryOf})
	if err != nil {
		return spec, err
	}
	if len(runs) == 0 {
		return spec, unknownOwnerError(spec.RetryOf, spec.Owner)
	}
	origin := seal.OriginOf(runs[0].ID, &runs[0].Spec)
	origin.Token = seal.TokenOf(anySeal(runs[0].Spec))
	if token, isRemoved := removals.TokenForCopy(runs[0].Submitted, origin); isRemoved {
		spec.Seal = seal.Unsigned(token)
	}
	return spec, nil
}

func (c *Client) removalsOf(ctx context.Context, owner string) (seal.OwnerHistory, error) {
	return fetch(ctx, c, "check the owner", func(s *coordinator.Session) (seal.OwnerHistory, error) {
		return seal.ReadOwnerHistory(ctx, s, owner, nil)
	})
}

// originalSubmitTime returns when an earlier run of a retry was submitted with the given token. A token has only one
// owner, so that run has the retry's owner.
func (c *Client) originalSubmitTime(ctx context.Context, retry task.Spec, token seal.TokenID) (time.Time, error) {
	hasToken := func(t Task) bool { return anySeal(t.Spec) != "" && seal.TokenOf(anySeal(t.Spec)) == token }
	root := cmp.Or(retry.RetryRoot, retry.RetryOf)
	runs, err := c.Specs(ctx, slices.Compact([]task.ID{root, cmp.Or(retry.RetryOf, root)}))
	if err == nil && !slices.ContainsFunc(runs, hasToken) { // A partial retry does not name the run that it copies.
		runs, err = fetch(ctx, c, "read the retries of "+string(root), func(s *coordinator.Session) ([]Task, error) {
			family, err := c.finder.Runs(ctx, s, root)
			if err != nil {
				return nil, err
			}
			ids := make([]task.ID, len(family))
			for i, run := range family {
				ids[i] = run.ID
			}
			return readSpecs(ctx, s, ids, nil)
		})
	}
	if err != nil {
		return time.Time{}, err
	}
	if i := slices.IndexFunc(runs, hasToken); i >= 0 {
		return runs[i].Submitted, nil
	}
	return time.Time{}, unknownOwnerError(cmp.Or(retry.RetryOf, root), retry.Owner)
}

// unknownOwnerError refuses the retry of a deleted task whose owner's name has a removal record.
func unknownOwnerError(original task.ID, owner string) error {
	const format = "%s %w: it is no longer stored, and may belong to a removed owner named %s; submit a new task"
	return fmt.Errorf(format, original, ErrNotAgain, owner)
}

// anySeal returns the seal of a task, or else of one of its hooks. If a client creates the steps of a workflow, the
// workflow has seals only on its hooks.
func anySeal(spec task.Spec) string {
	for _, s := range []*task.Spec{&spec, spec.OnSuccess, spec.OnFailure} {
		if s != nil && s.Seal != "" {
			return s.Seal
		}
	}
	return ""
}
