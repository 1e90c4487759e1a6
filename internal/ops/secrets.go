package ops

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// Secrets manages secrets. No method returns a value.
type Secrets interface {
	Secrets(ctx context.Context) ([]submit.Secret, error)
	AllSecrets(ctx context.Context) ([]submit.Secret, error)
	SetSecret(ctx context.Context, name, value string, shared bool) error
	RemoveSecret(ctx context.Context, name string, shared bool) error
	EnvironmentKey(ctx context.Context) (publicKey []byte, err error)
}

// WithEnvironment returns the spec with the given NAME=VALUE entries as its encrypted environment. The
// spec must be final, and must be submitted by the same caller. The entries do not leave this process.
func WithEnvironment(ctx context.Context, q Secrets, spec task.Spec, entries []string) (task.Spec, error) {
	if len(entries) == 0 {
		return spec, nil
	}
	key, err := q.EnvironmentKey(ctx)
	if err != nil {
		return spec, err
	}
	spec.Owner = cmp.Or(spec.Owner, caller.From(ctx).Name)
	spec.EncryptedEnv, err = seal.EncryptEnvironment(key, spec, entries)
	return spec, err
}

// SetSecret creates or replaces a secret. The secret is private to a verified caller unless shared
// is true. The secrets of other callers are always shared. The HTTP API must allow only
// administrators to change shared secrets.
func (d Direct) SetSecret(ctx context.Context, name, value string, shared bool) error {
	if err := cmp.Or(secret.CheckName(name), secret.CheckValue(value)); err != nil {
		return InvalidError(err.Error())
	}
	return d.auditSecret(ctx, d.client.SetSecret(secretScope(ctx, shared), name, value), "secret set", name, shared)
}

// RemoveSecret deletes a secret in the scope that [Direct.SetSecret] describes. The error wraps
// [submit.ErrNoSecret] if the secret does not exist.
func (d Direct) RemoveSecret(ctx context.Context, name string, shared bool) error {
	if err := secret.CheckName(name); err != nil {
		return InvalidError(err.Error())
	}
	return d.auditSecret(ctx, d.client.RemoveSecret(secretScope(ctx, shared), name), "secret rm", name, shared)
}

// auditSecret records a change of a secret. It omits the name of a private secret, because every
// viewer can read the audit log.
func (d Direct) auditSecret(ctx context.Context, err error, action, name string, shared bool) error {
	if caller.From(ctx).Verified && !shared {
		return d.audit(ctx, err, action, "", "private")
	}
	return d.audit(ctx, err, action, name, "shared")
}

// secretScope returns the context in which the client's secret methods apply to the wanted scope.
func secretScope(ctx context.Context, shared bool) context.Context {
	if shared {
		return caller.With(ctx, caller.Identity{Name: caller.From(ctx).Name})
	}
	return ctx
}

// AllSecrets lists the shared secrets, and then the private secrets of every owner. The HTTP API must allow
// only administrators to call it.
func (d Direct) AllSecrets(ctx context.Context) ([]submit.Secret, error) {
	all, err := d.client.Secrets(secretScope(ctx, true))
	if err != nil {
		return nil, err
	}
	s, err := d.client.Session(ctx)
	if err != nil {
		return nil, err
	}
	owners, _, err := s.Children(ctx, secret.PrivatePath)
	if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
		return nil, err
	}
	slices.Sort(owners)
	for _, owner := range owners {
		private, err := d.privateSecretsOf(ctx, owner)
		if err != nil {
			return nil, err
		}
		all = append(all, private...)
	}
	return all, nil
}

func (d Direct) privateSecretsOf(ctx context.Context, owner string) ([]submit.Secret, error) {
	usable, err := d.client.Secrets(asOwner(ctx, owner))
	return slices.DeleteFunc(usable, func(s submit.Secret) bool { return s.Owner == "" }), err
}

// asOwner returns the context in which the client's secret methods apply to an owner's private secrets.
func asOwner(ctx context.Context, owner string) context.Context {
	return caller.With(ctx, caller.Identity{Name: owner, Verified: true})
}
