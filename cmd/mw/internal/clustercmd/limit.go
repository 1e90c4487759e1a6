package clustercmd

import (
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

func LimitCommand() *cli.Command {
	return &cli.Command{
		Name:      "limit",
		Usage:     "bound what all tasks take together, or how often they start",
		UsageText: "mw limit [ls]\n   mw limit set NAME N|N/s|N/m|N/h|N/d\n   mw limit rm NAME",
		Description: `A limit holds for the whole cluster: at most so many of NAME in use at once, or
so many starts in any second, minute, hour or day. A task takes from it with
"mw submit --need NAME=N"; NAME alone is one. What waits for a limit holds up no
other task. A limit that is lowered stops nothing.

While a name has a limit, it does not count what workers offer under that name.

USED is what tasks have now, or how many were started within that time. Only the
master can count that: where it cannot be reached, there is a question mark.

Examples:
   mw limit set license 3
   mw submit --need license=1 'simulate car.dat'
   mw limit set api 10/s
   mw submit --need api 'curl https://example.com'
   mw limit
   mw limit rm api`,
		Flags: cmdline.GlobalFlags(),
		Subcommands: []*cli.Command{
			{
				Name: "ls", Usage: "list the limits", UsageText: "mw limit ls [flags]",
				Description: "Is \"mw limit\" without a command. See \"mw help limit\".",
				Flags:       cmdline.GlobalFlags(),
				Action:      connect.ListAction(printLimits),
			},
			{
				Name: "set", Usage: "set a limit", UsageText: "mw limit set [flags] NAME N|N/s|N/m|N/h|N/d",
				Description: "Then lists the limits. With 0, nothing starts that needs NAME.\nSee \"mw help limit\".",
				Flags:       cmdline.GlobalFlags(),
				Action: func(c *cli.Context) error {
					if c.NArg() < 2 {
						return cmdline.Usagef(c, "which limit? Give a name and a number, such as license 3 or api 10/s")
					}
					l, err := task.ReadLimit(c.Args().Get(1))
					if err != nil {
						return cmdline.Usagef(c, "%v", err)
					}
					return changeLimit(c, 2, func(client ops.Queue, name string) error { return client.SetLimit(c.Context, name, l) })
				},
			},
			{
				Name: "rm", Usage: "remove a limit", UsageText: "mw limit rm [flags] NAME",
				Description: "Then lists the limits. See \"mw help limit\".",
				Flags:       cmdline.GlobalFlags(),
				Action: func(c *cli.Context) error {
					if !c.Args().Present() {
						return cmdline.Usagef(c, "which limit?")
					}
					return changeLimit(c, 1, func(client ops.Queue, name string) error { return client.RemoveLimit(c.Context, name) })
				},
			},
		},
		Action: connect.ListAction(printLimits),
	}
}

// changeLimit changes the limit that the first of so many arguments names, and lists all.
func changeLimit(c *cli.Context, arguments int, change func(client ops.Queue, name string) error) error {
	name := c.Args().First()
	if c.NArg() > arguments {
		return cmdline.Usagef(c, "%s takes one limit, got %q, too", c.Command.Name, c.Args().Get(arguments))
	}
	if err := task.CheckLimit(name); err != nil {
		return cmdline.Usagef(c, "%v", err)
	}
	if err := cmdline.CheckOutput(c); err != nil {
		return err
	}
	client, err := connect.OpenClient(c)
	if err != nil {
		return err
	}
	defer client.Close()
	if err := change(client, name); err != nil {
		return err
	}
	return printLimits(c, client)
}

func printLimits(c *cli.Context, client ops.Queue) error {
	limits, counted, err := client.Limits(c.Context)
	if err != nil {
		return err
	}
	if !counted && len(limits) > 0 {
		noteUncounted()
	}
	rows := make([]limitJSON, len(limits))
	for i, l := range limits {
		rows[i] = limitJSON{Name: l.Name, Limit: l.Text, Most: l.Most, Starts: l.Starts, Per: l.Per, By: l.By, Next: l.NextStart}
		if counted {
			rows[i].Used = &limits[i].Used
		}
	}
	return cmdline.Listing[limitJSON]{
		Rows:   rows,
		Header: []string{"NAME", "LIMIT", "USED", "BY"},
		Cells: func(l limitJSON) []string {
			used := "?"
			if l.Used != nil {
				used = strconv.FormatInt(*l.Used, 10)
			}
			var by []string
			for _, id := range l.By {
				by = append(by, id.Short())
			}
			return []string{l.Name, l.Limit, used, strings.Join(by, " ")}
		},
		ID:   func(l limitJSON) string { return l.Name },
		JSON: func(l limitJSON) any { return l },
	}.Print(c)
}

// limitJSON is a limit as JSON shows it.
type limitJSON struct {
	Name   string        `json:"name"`
	Limit  string        `json:"limit"`            // as "mw limit set" takes it
	Most   int64         `json:"most,omitempty"`   // in use at once
	Starts int64         `json:"starts,omitempty"` // within Per
	Per    task.Duration `json:"per,omitempty"`    // seconds
	Used   *int64        `json:"used,omitempty"`   // missing: the master did not say
	By     []task.ID     `json:"by,omitempty"`     // tasks that have what is in use
	Next   time.Time     `json:"next,omitzero"`    // when there may be another start; missing: now
}
