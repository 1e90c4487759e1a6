package ops

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/zkretry"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// An OwnerRemoval counts what was removed together with an owner.
type OwnerRemoval struct {
	Tokens    int `json:"tokens"`    // The number of revoked tokens.
	Schedules int `json:"schedules"` // The number of deleted schedules.
	Secrets   int `json:"secrets"`   // The number of deleted private secrets.
	Tasks     int `json:"tasks"`     // The number of cancelled tasks.
	Running   int `json:"running"`   // The number of tasks that continue to run.
}

// RemoveOwner revokes an owner's tokens, records the removal, deletes the owner's schedules, cancels the waiting tasks
// and deletes the private secrets. Each step stops a source of work for the later steps.
// It is safe to repeat after an error.
func (d Direct) RemoveOwner(ctx context.Context, name string) (r OwnerRemoval, err error) {
	if err := task.CheckOwner(name); err != nil {
		return r, InvalidError("owner: " + err.Error())
	}
	if name == caller.Scope(ctx) {
		return r, InvalidError(fmt.Sprintf("your own token belongs to %s; use another administrator's token", name))
	}
	for _, step := range []func(context.Context, string, *OwnerRemoval) error{
		d.revokeTokensOf, d.deleteSchedulesOf, d.cancelWaitingOf, d.deleteSecretsOf,
	} {
		if err := step(ctx, name, &r); err != nil {
			return r, fmt.Errorf("remove the owner %s: %w", name, zkretry.Unfinished(err))
		}
	}
	return r, d.audit(ctx, nil, "owner rm", name, settingsText(r))
}

func (d Direct) revokeTokensOf(ctx context.Context, owner string, r *OwnerRemoval) error {
	store := d.tokens()
	tokens, err := store.Tokens(ctx)
	for _, t := range tokens {
		if t.Owner != owner {
			continue
		}
		if err := store.RevokeToken(ctx, t.Name); err != nil && !errors.Is(err, auth.ErrNoToken) {
			return err
		}
		r.Tokens++
	}
	if err == nil && r.Tokens > 0 {
		err = async.Sleep(ctx, revocationDelay)
	}
	if err != nil {
		return err
	}
	inUse, err := d.tokensInUse(ctx, owner)
	if err != nil {
		return err
	}
	return store.RecordRemoval(ctx, owner, inUse...)
}

// tokensInUse returns the tokens that the seals of an owner's unfinished tasks name. These tasks can create hooks and
// steps after the removal, which only their token ties to the removed owner.
func (d Direct) tokensInUse(ctx context.Context, owner string) ([]seal.TokenID, error) {
	tokens := make(map[seal.TokenID]bool)
	for t, err := range d.client.All(ctx, submit.Query{Owner: owner, States: unfinishedStates, NoControl: true, Workflows: true, Brief: true}) {
		if err != nil {
			return nil, err
		}
		for _, spec := range []*task.Spec{&t.Spec, t.Spec.OnSuccess, t.Spec.OnFailure} {
			if spec != nil {
				tokens[seal.TokenOf(spec.Seal)] = true
			}
		}
	}
	return slices.Collect(maps.Keys(tokens)), nil
}

func (d Direct) deleteSchedulesOf(ctx context.Context, owner string, r *OwnerRemoval) (err error) {
	r.Schedules, err = d.deleteSchedules(ctx, func(spec task.Spec) bool { return spec.Owner == owner })
	return err
}

// cancelWaitingOf also cancels running arrays, which would otherwise start more elements, and running declared
// functions, which would otherwise suspend themselves and start again.
func (d Direct) cancelWaitingOf(ctx context.Context, owner string, r *OwnerRemoval) (err error) {
	var ids []task.ID
	for t, err := range d.client.All(ctx, submit.Query{Owner: owner, States: unfinishedStates, NoControl: true, Brief: true}) {
		startsAgain := t.State == submit.StateWaiting || t.State == submit.StateHeld || t.Spec.Array != nil
		if err == nil && !startsAgain {
			err = d.withSession(ctx, func(s *coordinator.Session) (err error) {
				startsAgain, err = durable.IsDeclared(ctx, s, t.ID, &t.Spec)
				return err
			})
		}
		switch {
		case err != nil:
			return err
		case startsAgain:
			ids = append(ids, t.ID)
		default:
			r.Running++
		}
	}
	r.Tasks, err = d.cancelAll(ctx, ids)
	return err
}

func (d Direct) deleteSecretsOf(ctx context.Context, owner string, r *OwnerRemoval) error {
	secrets, err := d.privateSecretsOf(ctx, owner)
	for _, s := range secrets {
		if err := d.client.RemoveSecret(asOwner(ctx, owner), s.Name); err != nil && !errors.Is(err, submit.ErrNoSecret) {
			return err
		}
		r.Secrets++
	}
	return err
}
