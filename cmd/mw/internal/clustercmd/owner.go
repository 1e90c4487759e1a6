package clustercmd

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// OwnerCommand returns the "mw owner" command.
func OwnerCommand() *cli.Command {
	defaultFlag := func() cli.Flag {
		return &cli.BoolFlag{Name: "default", Usage: "change the default limits, which apply to each owner"}
	}
	return &cli.Command{
		Name:      "owner",
		Usage:     "show each owner's usage, and manage per-owner limits",
		UsageText: "mw owner [ls]\n   mw owner set NAME|--default [--max-running N] [--max-waiting N]\n   mw owner reset NAME|--default\n   mw owner rm NAME",
		Description: `A task belongs to the user who submitted it. Within a queue, a free slot goes to
the owner with the least recent usage (fair share).

An owner's limits apply to all queues together. The row * holds the default
limits. USAGE is the owner's recent average share of slots, memory or GPUs,
whichever is largest, expressed in slots. If no master is reachable, the counts
are shown as question marks.

Examples:
   mw owner
   mw owner set --default --max-running 50 --max-waiting 100000
   mw owner set ci --max-running 0
   mw owner set alice --quota gpus=8,mem=512G
   mw owner reset ci`,
		Flags: cmdline.GlobalFlags(),
		Subcommands: []*cli.Command{
			cmdline.ListCommand("owner", "list the owners", connect.ListAction(printOwners)),
			{
				Name: "set", Usage: "set an owner's limits", UsageText: "mw owner set [flags] NAME|--default",
				Description: "Sets the given limits, then lists all owners. An owner's own limit overrides the\ndefault. Lowering a limit does not stop running tasks.",
				Flags: append([]cli.Flag{
					defaultFlag(),
					&cli.IntFlag{Name: "max-running", Usage: "run at most `N` tasks or array elements at a time; 0 means no limit", DefaultText: "unchanged"},
					&cli.IntFlag{Name: "max-waiting", Usage: "reject submits beyond `N` waiting tasks; 0 means no limit", DefaultText: "unchanged"},
					&cli.StringSliceFlag{Name: "quota", Usage: "limit a resource of the running tasks to `NAME=N`, such as gpus=8; 0 means no limit; repeatable"},
				}, cmdline.GlobalFlags()...),
				Action: setOwnerLimits,
			},
			{
				Name: "reset", Usage: "remove an owner's limits", UsageText: "mw owner reset [flags] NAME|--default",
				Description: "Removes the owner's own limits, so that the default limits apply. It then lists\nall owners.",
				Flags:       append([]cli.Flag{defaultFlag()}, cmdline.GlobalFlags()...),
				Action:      func(c *cli.Context) error { return changeOwner(c, limits.Owner{}) },
			},
			{
				Name: "rm", Usage: "remove an owner's tokens, schedules, secrets and waiting tasks", UsageText: "mw owner rm [flags] NAME",
				Description: `Revokes the owner's tokens, deletes the owner's schedules and private secrets,
and cancels the waiting and held tasks, the unfinished job arrays and the
durable functions. Other running tasks continue, and finished tasks
stay in the history. The exit code is 1 if there was nothing to remove.

A later token with the same owner name belongs to a new owner, who gets neither
the removed owner's tasks and output nor the allocated Unix account.

It requires an admin token, or an access file with the role master or server.`,
				Flags:  cmdline.ServiceFlags(),
				Action: removeOwner,
			},
		},
		Action: connect.ListAction(printOwners),
	}
}

func setOwnerLimits(c *cli.Context) error {
	if err := cmdline.NotNegative(c, "max-running", "max-waiting"); err != nil {
		return err
	}
	l := limits.Owner{MaxRunning: cmdline.IfSet[int](c, "max-running"), MaxWaiting: cmdline.IfSet[int](c, "max-waiting")}
	var err error
	if l.Quota, err = parseQuota(c.StringSlice("quota")); err != nil {
		return cmdline.Usagef(c, "--%v", err)
	}
	if l == (limits.Owner{}) {
		return cmdline.Usagef(c, "set needs --max-running or --max-waiting, or a --quota")
	}
	return changeOwner(c, l)
}

// parseQuota parses comma-separated lists of NAME=N.
func parseQuota(lists []string) (*map[string]int64, error) {
	quota := make(map[string]int64)
	for _, list := range lists {
		for entry := range strings.SplitSeq(list, ",") {
			name, text, ok := strings.Cut(entry, "=")
			if !ok {
				return nil, fmt.Errorf("quota: got %.40q, want NAME=N, such as gpus=8", entry)
			}
			n, err := option.ParseAmount(name, text)
			if err != nil && text != "0" {
				return nil, fmt.Errorf("quota: %w", err)
			}
			quota[name] = n
		}
	}
	return limits.NewQuota(quota), ops.CheckQuota(quota)
}

// changeOwner stores the limits of the owner that the command line names, and lists all owners.
func changeOwner(c *cli.Context, l limits.Owner) error {
	name := cmp.Or(c.Args().First(), limits.DefaultOwner)
	if c.NArg() > 1 || c.Args().Present() == c.Bool("default") {
		return cmdline.Usagef(c, "%s needs either one owner or --default", c.Command.Name)
	}
	if err := task.CheckOwner(c.Args().First()); err != nil && c.Args().Present() {
		return cmdline.Usagef(c, "%v", err)
	}
	return changeAndList(c, printOwners, func(client ops.Queue) error { return client.SetOwnerLimits(c.Context, name, l) })
}

func removeOwner(c *cli.Context) error {
	name := c.Args().First()
	if c.NArg() != 1 {
		return cmdline.Usagef(c, "rm needs one owner")
	}
	return connect.WithClient(c, func(client ops.Queue) error {
		r, err := client.RemoveOwner(c.Context, name)
		if err != nil {
			return err
		}
		if r.Running > 0 {
			console.Notef(`tasks still running: %d; "mw cancel --user %s" stops them`, r.Running, name)
		}
		if r.Tokens+r.Schedules+r.Secrets+r.Tasks == 0 {
			return &cmdline.Failure{Err: fmt.Errorf("%s has no tokens, schedules, secrets or waiting tasks", name), Code: 1}
		}
		_, err = fmt.Fprintf(c.App.Writer, "tokens revoked: %d\nschedules deleted: %d\nsecrets deleted: %d\ntasks cancelled: %d\n",
			r.Tokens, r.Schedules, r.Secrets, r.Tasks)
		return err
	})
}

// ownerJSON is the JSON output for an owner. Its own fields are nil if no master responded.
type ownerJSON struct {
	limits.OwnerState
	Waiting  *int     `json:"waiting,omitempty"`
	Assigned *int     `json:"assigned,omitempty"`
	Usage    *float64 `json:"usage,omitempty"`
}

func printOwners(c *cli.Context, client ops.Queue) error {
	all, counted, err := client.Owners(c.Context)
	if err != nil {
		return err
	}
	if !counted {
		noteUncounted()
	}
	limit := func(n int) string {
		if n == 0 {
			return "none"
		}
		return strconv.Itoa(n)
	}
	header := []string{"OWNER", "WAITING", "ASSIGNED", "USAGE", "MAX-RUNNING", "MAX-WAITING"}
	if slices.ContainsFunc(all, func(o limits.OwnerState) bool { return o.Quota != nil }) {
		header = append(header, "QUOTA")
	}
	return cmdline.Listing[limits.OwnerState]{
		Rows:   all,
		Header: header,
		Cells: func(o limits.OwnerState) []string {
			waiting, assigned, usage := "?", "?", "?"
			if o.Name == limits.DefaultOwner {
				waiting, assigned, usage = "", "", ""
			} else if counted {
				waiting, assigned, usage = strconv.Itoa(o.Waiting), strconv.Itoa(o.Assigned), strconv.FormatFloat(o.Usage, 'f', 1, 64)
			}
			quota := cmp.Or(task.Amounts(limits.Amounts(o.Quota)).String(), "none")
			return []string{o.Name, waiting, assigned, usage, limit(o.MaxRunning), limit(o.MaxWaiting), quota}[:len(header)]
		},
		ID: func(o limits.OwnerState) string { return o.Name },
		JSON: func(o limits.OwnerState) any {
			if !counted {
				return ownerJSON{OwnerState: o}
			}
			return ownerJSON{o, &o.Waiting, &o.Assigned, &o.Usage}
		},
	}.Print(c)
}
