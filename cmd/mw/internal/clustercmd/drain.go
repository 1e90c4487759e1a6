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

// DrainCommand returns the "mw drain" command.
func DrainCommand() *cli.Command {
	return &cli.Command{
		Name:      "drain",
		Usage:     "stop assigning new tasks to a worker",
		UsageText: "mw drain [flags] WORKER",
		Description: `The worker finishes its current tasks and gets no new tasks until you run
"mw undrain". It stays registered, and "mw workers" shows when it is idle.
Restarting a worker clears the drain, unless the drain has a --reason.

WORKER is either a worker name, which selects all instances with that name, or a
single instance, such as w1-3f9a21c7. The affected instances are printed.

With --deadline, tasks that are still running at the deadline receive SIGTERM,
then SIGKILL after their grace period, and are restarted on another worker. This
does not count against --retries. Tasks submitted with --at-most-once are not
restarted; they end in the state "lost".

Examples:
   mw drain w1
   mw drain --reason 'bad GPU' w1
   mw drain --deadline 10m w1`,
		Flags: append([]cli.Flag{
			&cli.DurationFlag{Name: "deadline", Usage: "after `D`, stop the remaining tasks and restart them on other workers", DefaultText: "no deadline"},
			&cli.StringFlag{Name: "reason", Usage: "record `TEXT` as the reason, and keep the drain across restarts"},
		}, cmdline.ServiceFlags()...),
		Action: func(c *cli.Context) error {
			d := task.Drain{Draining: true, HandBack: task.Duration(c.Duration("deadline")), Reason: c.String("reason")}
			if c.IsSet("deadline") && d.HandBack <= 0 {
				return cmdline.Usagef(c, "--deadline is %s, must be greater than 0", c.Duration("deadline"))
			}
			workers, err := drain(c, d)
			for _, w := range workers {
				if w.Tasks > 0 {
					console.Notef("%s is finishing its current tasks; tasks left: %d", w.Instance, w.Tasks)
				}
			}
			return err
		},
	}
}

// UndrainCommand returns the "mw undrain" command.
func UndrainCommand() *cli.Command {
	return &cli.Command{
		Name:        "undrain",
		Usage:       "resume assigning tasks to a drained worker",
		UsageText:   "mw undrain [flags] WORKER",
		Description: "Undoes \"mw drain\" and prints the affected worker instances.",
		Flags:       cmdline.ServiceFlags(),
		Action: func(c *cli.Context) error {
			_, err := drain(c, task.Drain{})
			return err
		},
	}
}

// drain applies d to the worker named on the command line, and prints the affected instances.
func drain(c *cli.Context, d task.Drain) ([]ops.DrainResult, error) {
	switch {
	case !c.Args().Present():
		return nil, cmdline.Usagef(c, "missing worker name; \"mw workers\" lists the workers")
	case c.NArg() > 1:
		return nil, cmdline.Usagef(c, "%s takes one worker, got extra argument %q", c.Command.Name, c.Args().Get(1))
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
