package hostcmd

import (
	"cmp"
	"context"
	"fmt"
	"os"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/cluster/enroll"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/worker/account"
	"github.com/urfave/cli/v2"
)

// modeEffects holds the message that is printed for each account mode.
var modeEffects = map[inventory.AccountMode]string{
	inventory.AccountsIsolated: "each owner's commands run in an account of their own, which the cluster allocates",
	inventory.AccountsExisting: "each owner's commands run in the Unix account of that name, which every worker must have",
	inventory.AccountsShared:   "all commands on a worker run in one account, so each owner can read the other owners' secrets and output",
}

func accountsCommand() *cli.Command {
	return &cli.Command{
		Name:      "accounts",
		Usage:     "show or choose the Unix accounts that run commands",
		UsageText: "mw cluster accounts [flags] [isolated|existing|shared]",
		Description: `Without an argument, prints the cluster's account mode. The modes are:

   isolated   an account per owner, which the cluster allocates (the default)
   existing   the worker's Unix account that has the owner's name
   shared     one account for all owners, normally mw

Only a worker with --run-as can switch accounts. Unless the mode is shared, any
other worker runs the commands of only one verified owner.

A change applies to the attempts that start afterwards. It needs no restart, and
does not change the owner of any file.`,
		Flags:  cmdline.ServiceFlags(),
		Action: chooseAccounts,
	}
}

func chooseAccounts(c *cli.Context) error {
	if c.NArg() > 1 {
		return cmdline.Usagef(c, "cluster accounts takes at most one mode")
	}
	if c.NArg() == 0 {
		return withAnyRegistry(c, func(r *enroll.Registry) error {
			mode, err := r.AccountMode(c.Context)
			if err == nil {
				_, err = fmt.Fprintln(c.App.Writer, cmp.Or(mode, inventory.AccountsIsolated))
			}
			return err
		})
	}
	mode := inventory.AccountMode(c.Args().First())
	if err := mode.Check(); err != nil {
		return cmdline.Usagef(c, "%v", err)
	}
	return withAnyRegistry(c, func(r *enroll.Registry) error {
		if err := r.SetAccounts(c.Context, inventory.AccountSettings{Mode: mode}); err != nil {
			return err
		}
		console.Notef("%s", modeEffects[mode])
		if mode.SeparatesOwners() {
			console.Notef(`running tasks keep their account; "mw doctor" lists the workers that cannot follow this setting`)
		}
		return nil
	})
}

// checkAccountsFlag validates the --accounts of "mw cluster init". It requires the worker's settings.
func (m *machine) checkAccountsFlag(c *cli.Context) error {
	mode := inventory.AccountMode(c.String("accounts"))
	if mode == inventory.AccountsUnset {
		return nil
	}
	if err := mode.Check(); err != nil {
		return cmdline.Usagef(c, "--accounts: %v", err)
	}
	if m.workerMode == inventory.AccountsExisting && mode != inventory.AccountsExisting {
		return cmdline.Usagef(c, "--accounts %s cannot be combined with --run-as-owner", mode)
	}
	return nil
}

// initAccounts stores the mode that --accounts names. Without the flag, only a new cluster receives a mode.
func (m *machine) initAccounts(ctx context.Context, c *cli.Context) error {
	cfg, err := m.Coordinator()
	if err != nil {
		return err
	}
	registry := enroll.Open(cfg, m.log)
	defer registry.Close()
	settings := inventory.AccountSettings{Mode: inventory.AccountMode(c.String("accounts"))}
	if settings.Mode == inventory.AccountsUnset && !m.Initialized {
		settings, err = m.defaultAccounts(ctx, registry)
	}
	if err != nil || settings == (inventory.AccountSettings{}) {
		return err
	}
	if err := registry.SetAccounts(ctx, settings); err != nil {
		return fmt.Errorf("store the account mode: %w", err)
	}
	if settings.Mode != inventory.AccountsUnset {
		console.Notef(`%s; see "mw cluster accounts"`, modeEffects[settings.Mode])
	}
	if settings.AdminAccount != "" && m.workerMode == inventory.AccountsExisting {
		console.Notef(`root's commands on this host run as %s, until you run "mw cluster accounts existing"`, settings.AdminAccount)
	}
	return nil
}

// defaultAccounts returns the settings that init stores without --accounts. They are zero if the cluster has a mode.
func (m *machine) defaultAccounts(ctx context.Context, registry *enroll.Registry) (settings inventory.AccountSettings, err error) {
	if mode, err := registry.AccountMode(ctx); err != nil || mode != inventory.AccountsUnset {
		return settings, err
	}
	// Workers with --run-as-owner need an account for root's commands, and do not accept root's own.
	if name := os.Getenv("SUDO_USER"); name != "" {
		if _, err := account.FindPerson(name); err == nil {
			settings.AdminAccount = name
		}
	}
	if isUnused, err := registry.IsUnused(ctx); err != nil || !isUnused {
		return settings, err
	}
	settings.Mode = cmp.Or(m.workerMode, inventory.AccountsIsolated)
	return settings, nil
}
