package taskcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/urfave/cli/v2"
)

// SignalCommand returns the "mw signal" command.
func SignalCommand() *cli.Command {
	return &cli.Command{
		Name:      "signal",
		Usage:     "send a signal to running tasks",
		UsageText: "mw signal [flags] ID… SIGNAL",
		Description: `SIGNAL is a name such as USR1 or SIGTERM, or a number. For a job array, all
running elements receive the signal, unless you select elements as in 42.7.

Each ID is printed once the signal has been sent. The exit code is 1 if a task
was not running. To send a signal before the time limit, use
"mw submit --signal".

Examples:
   mw signal 42 USR1
   mw signal --to group 42.7 STOP`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "to", Usage: "send the signal to `TARGET`: main (the command's program), group (its process group) or steps (programs that srun started)", DefaultText: records.SignalMain},
		}, cmdline.ServiceFlags()...),
		Action: func(c *cli.Context) error {
			args := c.Args().Slice()
			if len(args) < 2 {
				return cmdline.Usagef(c, "signal needs a task ID and a signal")
			}
			return signalTasks(c, args[:len(args)-1], records.Action{Signal: args[len(args)-1], To: c.String("to")})
		},
	}
}

// RequeueCommand returns the "mw requeue" command.
func RequeueCommand() *cli.Command {
	return &cli.Command{
		Name:      "requeue",
		Usage:     "stop running tasks and run them again under the same ID",
		UsageText: "mw requeue [flags] ID…",
		Description: `The command receives SIGTERM, and SIGKILL after its grace period. The task then
waits for a worker again. The stopped attempt does not count against --retries,
and the next attempt gets the full --timeout. A task can requeue itself after it
has saved a checkpoint.

Each ID is printed once its command is being stopped. The exit code is 1 if a
task was not running. To run a finished task again, use "mw retry".

Examples:
   mw requeue 42
   mw requeue $MW_TASK_ID
   mw requeue $MW_TASK_ID.$MW_INDEX    # in an array, only this element`,
		Flags: cmdline.ServiceFlags(),
		Action: func(c *cli.Context) error {
			if !c.Args().Present() {
				return cmdline.Usagef(c, "requeue needs a task ID")
			}
			if os.Getenv("MW_TASK_ID") != "" { // A task that requeues itself receives SIGTERM.
				c.Context = context.WithoutCancel(c.Context)
			}
			return signalTasks(c, c.Args().Slice(), records.Action{Requeue: true})
		},
	}
}

// signalTasks applies an action to each named task or range of elements.
func signalTasks(c *cli.Context, names []string, action records.Action) error {
	if err := action.Check(); err != nil {
		return cmdline.Usagef(c, "%v", err)
	}
	ids, elements := make([]task.ID, len(names)), make([]string, len(names))
	for i, name := range names {
		var err error
		if ids[i], elements[i], err = parseSignalTarget(c, name); err != nil {
			return err
		}
	}
	return connect.WithClient(c, func(client ops.Queue) (failure error) {
		for i, id := range ids {
			id, err := resolveTaskArg(c, client, id)
			if err != nil {
				return err
			}
			r, name := ops.SignalRequest{Action: action}, string(id)
			if elements[i] != "" {
				r.Elements, name = []string{elements[i]}, name+"."+elements[i]
			}
			switch _, err := connect.Signal(c.Context, client, id, r); {
			case errors.Is(err, submit.ErrFinal), errors.Is(err, records.ErrNotRunning), errors.Is(err, records.ErrSignalRefused):
				console.Notef("%s", cmdline.ErrorText(err))
				failure = cmdline.Exit(1)
			case err != nil:
				return err
			default:
				fmt.Fprintln(c.App.Writer, name)
			}
		}
		return failure
	})
}

// parseSignalTarget is like parseTaskArg, but also accepts elements, such as 42.7.
func parseSignalTarget(c *cli.Context, arg string) (id task.ID, elements string, err error) {
	_, _, isStep := cutStep(arg)
	if isStep || strings.HasPrefix(arg, keyPrefix) || !array.IsSelection(arg) {
		id, err = parseTaskArg(c, arg)
		return id, "", err
	}
	s, err := array.ParseSelection(arg)
	if err != nil {
		return "", "", cmdline.Usagef(c, "%v", err)
	}
	_, elements, _ = strings.Cut(arg, ".")
	return s.Task, elements, nil
}
