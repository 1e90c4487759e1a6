package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/task"
)

// seal makes a verified caller the owner of a new task, and seals the task; see package seal.
//
// A copy of an existing task, such as a retry, keeps its owner and its seal. It never gains a seal:
// otherwise a user who retries all of their failed tasks would vouch for forged tasks too.
func (c *Client) seal(ctx context.Context, spec task.Spec, o submitOptions, removals removalCache) (task.Spec, error) {
	who, submitter := caller.From(ctx), seal.SubmitterFrom(ctx)
	if submitter.Permits != nil && spec.Control == "" {
		if err := submitter.Permits(spec); err != nil {
			return spec, err
		}
	}
	switch {
	case spec.Seal != "":
		return c.sealCopy(ctx, spec, removals)
	case o.StepKey != nil && spec.StepOf != "":
		return o.StepKey.Seal(spec, o.values, submitter.Token), nil
	case !who.Verified, caller.Inherits(ctx), spec.Control != "", spec.RetryOf != "", spec.RetryRoot != "", spec.HookOf != "", spec.Schedule != "":
		return spec, nil
	}
	key, err := c.sealKey(ctx)
	if err != nil {
		return spec, err
	}
	spec.Owner = who.Name
	return key.Seal(spec, o.values, submitter.Token), nil
}

// sealHooks seals the hooks of a new workflow whose steps the client creates. The workflow itself runs no command.
// The hooks of a removed owner's workflow stay with that owner when the workflow runs again.
func (c *Client) sealHooks(ctx context.Context, spec task.Spec) (task.Spec, error) {
	if spec.OnSuccess == nil && spec.OnFailure == nil {
		return spec, nil
	}
	if caller.Inherits(ctx) {
		if anySeal(spec) == "" || isSubmittersSeal(ctx, anySeal(spec)) {
			return spec, nil
		}
		kept, _, err := c.keepRemovedOwner(ctx, spec, make(removalCache))
		return kept, err
	}
	sealed, err := c.seal(ctx, spec, submitOptions{}, make(removalCache))
	spec.OnSuccess, spec.OnFailure = sealed.OnSuccess, sealed.OnFailure
	return spec, err
}

// sealCopy updates the seal of a copy of a sealed task. If its owner submits the copy with another token, the
// copy's attempts get the rights of that token. The copy of a removed owner's task stays with that owner.
func (c *Client) sealCopy(ctx context.Context, spec task.Spec, removals removalCache) (task.Spec, error) {
	if mayNeedRenewal(spec) {
		found, err := c.SpecsByID(ctx, spec.RetryOf)
		if err == nil {
			spec, err = c.renewSeal(ctx, spec, found[spec.RetryOf].Spec)
		}
		if err != nil {
			return spec, err
		}
	}
	token := seal.SubmitterFrom(ctx).Token
	hasToken := token != (seal.TokenID{})
	if isSubmittersSeal(ctx, spec.Seal) || !hasToken && !isSealedRetry(spec) {
		return spec, nil
	}
	spec, isRemoved, err := c.keepRemovedOwner(ctx, spec, removals)
	if err != nil || isRemoved || !hasToken || caller.From(ctx).Name != spec.Owner {
		return spec, err
	}
	key, err := c.sealKey(ctx)
	return key.Transfer(spec, token), err
}

// isSubmittersSeal reports whether the request has a token, and the seal names that token.
func isSubmittersSeal(ctx context.Context, s string) bool {
	token := seal.SubmitterFrom(ctx).Token
	return token != (seal.TokenID{}) && token == seal.TokenOf(s)
}

func isSealedRetry(spec task.Spec) bool {
	return spec.Seal != "" && cmp.Or(spec.RetryOf, spec.RetryRoot) != ""
}

// mayNeedRenewal reports whether the spec is a sealed retry whose dependencies may have changed.
func mayNeedRenewal(spec task.Spec) bool {
	return spec.Seal != "" && spec.RetryOf != "" && len(spec.After) > 0
}

// renewSeal extends the seal of a retry to its dependencies, if they differ from the original's.
func (c *Client) renewSeal(ctx context.Context, retry, original task.Spec) (_ task.Spec, err error) {
	if retry.Seal == "" || retry.Seal != original.Seal || len(retry.After) == 0 || slices.Equal(original.After, retry.After) {
		return retry, nil
	}
	var key seal.Key
	err = c.withSession(ctx, func(s *coordinator.Session) (err error) {
		key, err = c.sealKeys.Get(ctx, s)
		return err
	})
	if errors.Is(err, coordinator.ErrNoAuth) {
		return retry, fmt.Errorf("%s %w: it has a verified owner and its dependencies were retried, so retry it with a token or a master's access file", cmp.Or(retry.RetryOf, retry.RetryRoot), ErrNotAgain)
	}
	return key.Renew(retry, original), err
}

// sealKey returns the key that seals tasks, and creates it if necessary.
func (c *Client) sealKey(ctx context.Context) (key seal.Key, err error) {
	err = c.withSession(ctx, func(s *coordinator.Session) (err error) {
		key, err = c.sealKeys.Ensure(ctx, s)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("submit: %w", err)
	}
	return key, nil
}
