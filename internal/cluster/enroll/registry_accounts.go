package enroll

import (
	"cmp"
	"context"

	"github.com/mwqueue/mw/internal/security/audit"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/store/inventory"
)

// AccountMode returns the cluster's account mode. It also works for a cluster that was set up manually.
func (r *Registry) AccountMode(ctx context.Context) (inventory.AccountMode, error) {
	s, err := r.sessions.Session(ctx)
	if err == nil {
		err = s.Sync(ctx, "/")
	}
	if err != nil {
		return inventory.AccountsUnset, err
	}
	return inventory.ReadAccountMode(ctx, s)
}

// SetAccounts replaces the cluster's choice of accounts. It also works for a cluster that was set up manually.
func (r *Registry) SetAccounts(ctx context.Context, settings inventory.AccountSettings) error {
	s, err := r.sessions.Session(ctx)
	if err != nil {
		return err
	}
	err = inventory.WriteAccounts(ctx, s, settings)
	entry := audit.Entry{Action: "cluster accounts", Target: string(cmp.Or(settings.Mode, inventory.AccountsIsolated))}
	audit.Log{Sessions: r.sessions, Log: r.log}.RecordOutcome(ctx, err, entry)
	return err
}

// IsUnused reports whether the cluster has no API token. No owner can then depend on an account.
func (r *Registry) IsUnused(ctx context.Context) (bool, error) {
	tokens, err := auth.Store{Sessions: r.sessions}.Tokens(ctx)
	return err == nil && len(tokens) == 0, err
}
