package master

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/task"
)

// prepareAccounts creates the records that workers need before they choose an owner's account. It must precede the
// campaign, because this master's term hides that the cluster comes from an earlier release.
func (m *Master) prepareAccounts(ctx context.Context, s *coordinator.Session) error {
	err := m.inheritSharing(ctx, s)
	if err == nil && m.cfg.Coordinator.Identities != nil { // Without access files, the first worker that needs it creates it.
		err = inventory.EnsureAccounts(ctx, s)
	}
	if errors.Is(err, coordinator.ErrNoAuth) { // The znodes belong to another application.
		m.log.Warn().Err(err).Msg("cannot create the records of Unix accounts")
		return nil
	}
	return err
}

// inheritSharing lets the owners of an upgraded cluster keep their accounts, so that none of their schedules is stranded.
func (m *Master) inheritSharing(ctx context.Context, s *coordinator.Session) error {
	data, _, err := s.Get(ctx, task.AssignPath)
	if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
		return fmt.Errorf("read the master's term: %w", err)
	}
	term := task.ParseTerm(data)
	if term.Master == "" || slices.Contains(slices.Concat(term.Knows, term.Knew), placement.BindingCapability) {
		return nil
	}
	owners, err := auth.ReadOwnerNames(ctx, s)
	if err != nil {
		return err
	}
	mode, err := inventory.ReadAccountMode(ctx, s)
	if err != nil || !sharedAccounts(mode, len(owners)) {
		return err
	}
	var heirs inventory.Heirs
	if mode.SeparatesOwners() { // The operator has chosen that, so a later worker must not share its account.
		if heirs, err = readKnownWorkers(ctx, s); err != nil {
			return err
		}
	}
	m.log.Info().Msg(`owners keep the Unix accounts that they had before the upgrade; see "mw cluster accounts"`)
	return inventory.InheritSharing(ctx, s, heirs)
}

// readKnownWorkers lists the running workers, the hosts of "mw cluster", and the pools of autoscalers.
func readKnownWorkers(ctx context.Context, s *coordinator.Session) (known inventory.Heirs, err error) {
	if known.Workers, err = inventory.HostNames(ctx, s); err != nil {
		return known, err
	}
	instances, _, err := s.Children(ctx, task.AssignPath)
	if err != nil {
		return known, fmt.Errorf("list the workers: %w", err)
	}
	for _, instance := range instances {
		known.Workers = append(known.Workers, task.InstanceName(instance))
	}
	if known.Pools, _, err = s.Children(ctx, records.TicketRoot); err != nil && !errors.Is(err, coordinator.ErrNoNode) {
		return known, fmt.Errorf("list the pools of autoscalers: %w", err)
	}
	return known, nil
}

// sharedAccounts reports whether the owners of an earlier release may depend on an account that is not their own. Without a
// mode, all of them ran in their worker's account. With a mode that separates owners, they did so on workers without root.
func sharedAccounts(mode inventory.AccountMode, owners int) bool {
	return mode == inventory.AccountsUnset && owners > 0 || mode.SeparatesOwners() && owners > 1
}
