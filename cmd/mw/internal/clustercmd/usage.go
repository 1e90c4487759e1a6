package clustercmd

import (
	"fmt"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/urfave/cli/v2"
)

// UsageCommand returns the "mw usage" command.
func UsageCommand() *cli.Command {
	return &cli.Command{
		Name:      "usage",
		Usage:     "report CPU and GPU hours by owner, account and queue",
		UsageText: "mw usage [flags]",
		Description: `Reports the slots and GPUs that tasks have occupied during one month of the last
year. Every attempt counts once it has ended, whatever its outcome. Months and
days are in UTC. The JSON output is not rounded.

Examples:
   mw usage
   mw usage --by account -o json`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "month", Usage: "report the month `YYYY-MM`", DefaultText: "this month"},
			&cli.StringFlag{Name: "by", Usage: "group by a `LIST` of day, owner, account and queue", DefaultText: "owner,account,queue"},
		}, cmdline.GlobalFlags()...),
		Action: connect.ListAction(printUsage),
	}
}

func printUsage(c *cli.Context, client ops.Queue) error {
	query := ops.UsageQuery{Month: c.String("month"), By: c.String("by")}
	if err := query.Validate(); err != nil {
		return cmdline.Usagef(c, "%v", err)
	}
	totals, err := client.Usage(c.Context, query)
	if err != nil {
		return err
	}
	names := func(t ops.UsageTotal) []string {
		const width = 80
		return []string{t.Period, console.Abbreviate(t.Owner, width), console.Abbreviate(t.Account, width), console.Abbreviate(t.Queue, width)}
	}
	return cmdline.Listing[ops.UsageTotal]{
		Rows:     totals,
		Header:   []string{"PERIOD", "OWNER", "ACCOUNT", "QUEUE", "CPU-HOURS", "GPU-HOURS"},
		Optional: []string{"PERIOD", "OWNER", "ACCOUNT", "QUEUE"},
		Cells: func(t ops.UsageTotal) []string {
			return append(names(t), fmt.Sprintf("%.3f", t.CPUHours), fmt.Sprintf("%.3f", t.GPUHours))
		},
		ID: func(t ops.UsageTotal) string { return strings.Join(names(t), "/") },
	}.Print(c)
}
