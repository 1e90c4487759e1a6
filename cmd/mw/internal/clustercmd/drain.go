package clustercmd

import (
	"fmt"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

func DrainCommand() *cli.Command {
	return &cli.Command{
		Name:      "drain",
		Usage:     "give a worker no more tasks",
		UsageText: "mw drain [flags] WORKER",
		Description: `The worker finishes the tasks that it has, and gets no new ones before "mw
undrain". It stays registered: "mw workers" shows when it has none left. WORKER
is its name, for all registrations that have it, or one registration, as
w1-3f9a21c7. A worker that is started anew is not drained.

With --deadline, what still runs then gets SIGTERM, and SIGKILL after its grace,
and runs elsewhere; that counts against no --retries. What was submitted with
--at-most-once ends as lost instead.

Prints the registrations.

Examples:
   mw drain w1
   mw drain --deadline 10m w1`,
		Flags: append([]cli.Flag{
			&cli.DurationFlag{Name: "deadline", Usage: "what still runs after `D` runs elsewhere", DefaultText: "none: it ends by itself"},
		}, cmdline.ServiceFlags()...),
		Action: func(c *cli.Context) error {
			d := task.Drain{Draining: true, HandBack: task.Duration(c.Duration("deadline"))}
			if c.IsSet("deadline") && d.HandBack <= 0 {
				return cmdline.Usagef(c, "--deadline is %s, must be more than 0", c.Duration("deadline"))
			}
			workers, err := drain(c, d)
			for _, w := range workers {
				if w.Tasks > 0 {
					console.Notef("%s finishes what it has; tasks left: %d", w.Instance, w.Tasks)
				}
				if w.IgnoresDeadline {
					console.Notef("%s is of an earlier version, which knows no deadline: its tasks end by themselves", w.Instance)
				}
			}
			return err
		},
	}
}

func UndrainCommand() *cli.Command {
	return &cli.Command{
		Name:        "undrain",
		Usage:       "give a drained worker tasks again",
		UsageText:   "mw undrain [flags] WORKER",
		Description: "Undoes \"mw drain\". Prints the registrations.",
		Flags:       cmdline.ServiceFlags(),
		Action: func(c *cli.Context) error {
			_, err := drain(c, task.Drain{})
			return err
		},
	}
}

// drain writes what people ask of the worker that the argument names.
func drain(c *cli.Context, d task.Drain) ([]ops.DrainResult, error) {
	switch {
	case !c.Args().Present():
		return nil, cmdline.Usagef(c, "which worker? \"mw workers\" lists them")
	case c.NArg() > 1:
		return nil, cmdline.Usagef(c, "%s takes one worker, got %q too", c.Command.Name, c.Args().Get(1))
	}
	client, err := connect.OpenClient(c)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	workers, err := client.Drain(c.Context, c.Args().First(), d)
	for _, w := range workers {
		fmt.Fprintln(c.App.Writer, w.Instance)
	}
	return workers, err
}
