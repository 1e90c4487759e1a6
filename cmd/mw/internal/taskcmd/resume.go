package taskcmd

import (
	"cmp"
	"errors"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/cmd/mw/internal/submitcmd"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/urfave/cli/v2"
)

// ResumeCommand returns the "mw resume" command.
func ResumeCommand() *cli.Command {
	return &cli.Command{
		Name:      "resume",
		Usage:     "rerun only what did not succeed in a workflow, array or task",
		UsageText: "mw resume [flags] ID",
		Description: `Submits again the steps, array elements and dependents that failed, were
cancelled or were skipped, and prints the new IDs. Successful work does not run
again, and the new tasks receive its results.

A workflow gets a new run with one new ID. Resuming a step resumes its workflow.
You can resume the same ID repeatedly; mw continues from the newest run.

New values for resources apply to the tasks that run again, except those that
were skipped. The exit code is 1 if the task has not finished. If everything has
succeeded, mw resume prints no ID and exits 0.

Examples:
   mw resume 42
   mw wait $(mw resume --mem 16G --timeout 2h 42)`,
		Flags: append(submitcmd.ChangeFlags(), cmdline.ServiceFlags()...),
		Action: func(c *cli.Context) error {
			changes, err := submitcmd.ReadChanges(c)
			if err != nil {
				return err
			}
			ids, client, err := openTasks(c, 1)
			if err != nil {
				return err
			}
			defer client.Close()
			reruns, err := client.Resume(c.Context, ids[0], changes)
			for _, r := range reruns {
				err = cmp.Or(err, foreground.Detach(c, r.As)) // The ID is printed even after an error.
			}
			switch {
			case errors.Is(err, submit.ErrSucceeded):
				console.Notef("%s", cmdline.ErrorText(err))
				return nil
			case errors.Is(err, submit.ErrNotEnded):
				return &cmdline.Failure{Err: err, Code: 1}
			case errors.Is(err, ops.ErrWouldSkip):
				return cmdline.WithHint(err, "resume the dependency instead")
			case errors.Is(err, coordinator.ErrUnknownOutcome):
				return cmdline.WithHint(err, "it is safe to repeat the command")
			}
			return err
		},
	}
}
