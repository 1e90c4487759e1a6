package daemoncmd

import (
	"os"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/worker/guard"
	"github.com/urfave/cli/v2"
)

func GuardCommand() *cli.Command {
	return &cli.Command{
		Name:      "guard",
		Usage:     "run commands that end with their owner; started by mw worker and mw lock",
		UsageText: "mw guard [PROGRAM ARGV…]",
		Description: `Without arguments it runs the commands of a worker: it reads what to run from
stdin and reports on stdout. A worker starts two, the second for when it and the
first are killed. With arguments it runs one program, under a lock.`,
		Hidden:          true,
		SkipFlagParsing: true,
		Action: func(c *cli.Context) error {
			switch c.NArg() {
			case 0:
				return cmdline.Exit(guard.Run(os.Stdin, os.Stdout))
			case 1:
				return cmdline.Usagef(c, "guard is started by mw worker and mw lock, not by hand")
			}
			return cmdline.Exit(guard.RunForeground(c.Args().First(), c.Args().Tail()))
		},
	}
}
