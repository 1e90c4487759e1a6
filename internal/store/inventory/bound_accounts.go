package inventory

import (
	"context"
	"errors"
	"fmt"
	"net/url"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/zkretry"
)

// This file binds an account to the first verified owner whose command runs in it. That applies to the only account
// of a worker that cannot isolate owners.
//
//	/accounts/bound:<account>   the name of the owner, as in /accounts/<uid>
//
// A binding applies on all hosts, because they may share the account's home directory. It outlasts the workers, as
// the owner's files do.

// BindingPath returns the znode of an account's binding. An operator deletes that znode to release the account.
func BindingPath(account string) string { return AccountsPath + "/bound:" + url.PathEscape(account) }

// BindAccount binds an account to an owner unless it is bound, and returns the owner to whom it is bound.
func BindAccount(ctx context.Context, s *coordinator.Session, account, owner string) (string, error) {
	holder, err := claim(ctx, s, BindingPath(account), owner)
	if err != nil {
		return "", fmt.Errorf("bind the account %s to %s: %w", account, owner, err)
	}
	return holder, nil
}

// ReadBinding returns the owner to whom an account is bound, or "".
func ReadBinding(ctx context.Context, s *coordinator.Session, account string) (string, error) {
	data, _, err := s.Get(ctx, BindingPath(account))
	if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
		return "", fmt.Errorf("read the binding of the account %s: %w", account, err)
	}
	return string(data), nil
}

// InheritedSharingPath exists if owners could share accounts when the cluster was upgraded from a release without
// bindings, and no mode has been chosen since. It is not part of the settings, because masters cannot write those.
const InheritedSharingPath = AccountsPath + "/inherited-sharing"

// InheritSharing records that the owners of an upgraded cluster keep sharing the accounts that they have shared.
func InheritSharing(ctx context.Context, s *coordinator.Session) error {
	return zkretry.InSession(s).Do(ctx, func(s *coordinator.Session) error {
		_, err := claim(ctx, s, InheritedSharingPath, "")
		return err
	})
}

// HasInheritedSharing reports whether [InheritedSharingPath] exists.
func HasInheritedSharing(ctx context.Context, s *coordinator.Session) (bool, error) {
	_, exists, err := s.Exists(ctx, InheritedSharingPath)
	if err != nil {
		return false, fmt.Errorf("read %s: %w", InheritedSharingPath, err)
	}
	return exists, nil
}

// PermitsSharing reports whether a worker that cannot isolate owners may run the commands of all owners.
func PermitsSharing(ctx context.Context, s *coordinator.Session) (bool, error) {
	settings, err := ReadAccounts(ctx, s)
	if err != nil || settings.Mode == AccountsShared {
		return err == nil, err
	}
	return HasInheritedSharing(ctx, s)
}
