package clustercmd

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/audit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// AuditCommand returns the "mw audit" command.
func AuditCommand() *cli.Command {
	return &cli.Command{
		Name:      "audit",
		Usage:     "show who changed tasks, schedules and settings",
		UsageText: "mw audit [flags] [ID]",
		Description: `Prints the audit log, oldest entry first. With an ID, it prints only the entries
for that task. Submits are not logged; every task records its owner instead.

An identity is "verified" if it comes from a token. It is "claimed" if a client
connected directly and supplied its local user name or MW_USER. If a running
task made the request, its ID follows the name of the token whose rights it had.

The log keeps the last 5,000 operations on tasks and schedules, and the last
5,000 other operations.

Examples:
   mw audit
   mw audit 42
   mw audit --user alice --since 24h -o json`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "user", Aliases: []string{"u"}, Usage: "show only the operations of the user `NAME`"},
			&cli.StringFlag{Name: "since", Usage: "show only the operations since `TIME`, such as 24h, 14:30 or 2027-01-05", DefaultText: "all"},
			&cli.IntFlag{Name: "limit", Aliases: []string{"n"}, Usage: "show only the last `N` entries", DefaultText: "50 for the table, otherwise all"},
		}, cmdline.GlobalFlags()...),
		Action: func(c *cli.Context) error {
			q, err := parseAuditQuery(c)
			if err := cmp.Or(err, cmdline.CheckOutput(c)); err != nil {
				return err
			}
			return connect.WithClient(c, func(client ops.Queue) error { return printAudit(c, client, q) })
		},
	}
}

func parseAuditQuery(c *cli.Context) (q audit.Query, err error) {
	q.User, q.Limit = c.String("user"), c.Int("limit")
	switch {
	case c.NArg() > 1:
		return q, cmdline.Usagef(c, "audit takes one ID, got extra argument %q", c.Args().Get(1))
	case c.IsSet("limit") && q.Limit < 1:
		return q, cmdline.Usagef(c, "--limit is %d, must be at least 1", q.Limit)
	}
	if q.Since, err = cmdline.FilterTime(c, "since", time.Now()); err != nil {
		return q, err
	}
	if err := task.CheckOwner(q.User); err != nil && c.IsSet("user") {
		return q, cmdline.Usagef(c, "--user: %v", err)
	}
	if c.Args().Present() {
		if q.Task, err = task.ParseID(c.Args().First()); err != nil {
			invalid := cmdline.Usagef(c, "invalid task ID %q: want 42 or task-0000000042", c.Args().First())
			return q, cmp.Or(cmdline.NoElements(c, c.Args().First()), invalid)
		}
	}
	return q, nil
}

// auditTableRows is the default number of entries in the table.
const auditTableRows = 50

func printAudit(c *cli.Context, client ops.Queue, q audit.Query) error {
	hasDefaultLimit := q.Limit == 0 && cmdline.IsTableOutput(c)
	if hasDefaultLimit {
		q.Limit = auditTableRows + 1
	}
	entries, err := client.Audit(c.Context, q)
	if err != nil {
		return err
	}
	if hasDefaultLimit && len(entries) > auditTableRows {
		entries = entries[1:]
		console.Notef("%d listed: the newest entries; use -n to list more", auditTableRows)
	}
	return cmdline.Listing[audit.Entry]{
		Rows:   entries,
		Header: []string{"TIME", "USER", "TOKEN", "IDENTITY", "ACTION", "TARGET", "DETAIL"},
		Cells: func(e audit.Entry) []string {
			return []string{e.Time.Local().Format(time.DateTime), e.User, tokenText(e), identityText(e), e.Action, targetText(e), e.Detail}
		},
		ID:       func(e audit.Entry) string { return cmp.Or(e.Tasks, e.Target) },
		Truncate: true,
	}.Print(c)
}

func tokenText(e audit.Entry) string {
	if e.ByTask != "" {
		return fmt.Sprintf("%s (task %s)", e.Token, e.ByTask.Short())
	}
	return e.Token
}

func identityText(e audit.Entry) string {
	switch {
	case e.Verified:
		return "verified"
	case e.User == "":
		return "unknown"
	}
	return "claimed"
}

func targetText(e audit.Entry) string {
	text := console.Abbreviate(cmp.Or(e.Target, e.Tasks), 64)
	if e.Count > 1 {
		text = fmt.Sprintf("%d tasks: %s", e.Count, console.Abbreviate(e.Tasks, 30))
	}
	return strings.TrimSpace(text)
}
