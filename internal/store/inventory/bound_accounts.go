package inventory

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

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

// Heirs lists the workers that keep sharing their account after an upgrade. The zero value stands for all workers.
type Heirs struct {
	Workers []string `json:"workers,omitempty"` // by name
	Pools   []string `json:"pools,omitempty"`   // the pools of autoscalers
}

// IsAll reports whether the list stands for all workers.
func (h Heirs) IsAll() bool { return len(h.Workers)+len(h.Pools) == 0 }

// Includes reports whether a worker is an heir. The ticket is empty unless an autoscaler has started the worker.
func (h Heirs) Includes(name, ticket string) bool {
	pool, _, _ := strings.Cut(ticket, "/")
	return h.IsAll() || slices.Contains(h.Workers, name) || slices.Contains(h.Pools, pool)
}

// maxHeirsBytes keeps the list well within the size limit of a znode.
const maxHeirsBytes = 512 << 10

// InheritSharing records that the owners of an upgraded cluster keep sharing the accounts that they have shared.
func InheritSharing(ctx context.Context, s *coordinator.Session, heirs Heirs) error {
	data, _ := json.Marshal(heirs) // cannot fail for this type
	if len(data) > maxHeirsBytes {
		data = nil
	}
	return zkretry.InSession(s).Do(ctx, func(s *coordinator.Session) error {
		_, err := claim(ctx, s, InheritedSharingPath, string(data))
		return err
	})
}

// ReadHeirs returns the data of [InheritedSharingPath], and reports whether the znode exists.
func ReadHeirs(ctx context.Context, s *coordinator.Session) (heirs Heirs, exists bool, _ error) {
	data, _, err := s.Get(ctx, InheritedSharingPath)
	if errors.Is(err, coordinator.ErrNoNode) {
		return heirs, false, nil
	}
	if err == nil && len(data) > 0 {
		err = json.Unmarshal(data, &heirs)
	}
	if err != nil {
		return heirs, false, fmt.Errorf("read %s: %w", InheritedSharingPath, err)
	}
	return heirs, true, nil
}

// PermitsSharing reports whether a worker that cannot isolate owners may run the commands of all owners.
func PermitsSharing(ctx context.Context, s *coordinator.Session, name, ticket string) (bool, error) {
	settings, err := ReadAccounts(ctx, s)
	if err != nil || settings.Mode == AccountsShared {
		return err == nil, err
	}
	heirs, exists, err := ReadHeirs(ctx, s)
	return exists && heirs.Includes(name, ticket), err
}
