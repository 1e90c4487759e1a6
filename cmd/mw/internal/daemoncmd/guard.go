package daemoncmd

import (
	"os"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/worker"
	"github.com/mwqueue/mw/worker/guard"
	"github.com/urfave/cli/v2"
)

func GuardCommand() *cli.Command {
	return &cli.Command{
		Name:      "guard",
		Usage:     "supervise commands; used internally by mw worker and mw lock",
		UsageText: "mw guard [PROGRAM ARGV…]",
		Description: `Without arguments, supervises a worker's commands: it reads requests from stdin
and reports on stdout. A worker starts two guards, so that the second can clean
up if the worker and the first are both killed. With arguments, runs one program
for mw lock.`,
		Hidden:          true,
		SkipFlagParsing: true,
		Action: func(c *cli.Context) error {
			switch c.NArg() {
			case 0:
				return cmdline.Exit(worker.RunGuard(os.Stdin, os.Stdout))
			case 1:
				return cmdline.Usagef(c, "guard is an internal command of mw worker and mw lock")
			}
			return cmdline.Exit(guard.RunForeground(c.Args().First(), c.Args().Tail()))
		},
	}
}
