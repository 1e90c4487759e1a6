// Package clustercmd implements the commands that manage a cluster's capacity: workers, drain,
// undrain, queue and limit.
package clustercmd

import (
	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/urfave/cli/v2"
)

func WorkersCommand() *cli.Command {
	return &cli.Command{
		Name:      "workers",
		Usage:     "list workers",
		UsageText: "mw workers [flags]",
		Description: `Lists the registered workers with their slots and the number of tasks assigned
to them, which may be more than the slots. QUEUES are those that a worker
serves; one without any serves all. OFFERS is what tasks can ask for by --need,
--gpus and --mem, LABELS by --on. Where ENFORCES says mem, a command that uses
more than its --mem is killed; elsewhere that is only counted.

A worker is alive, draining (it finishes its tasks, takes no new ones, and
leaves), drained (it gets no new ones before "mw undrain"), or gone (its tasks
are about to be moved).

Examples:
   mw workers
   mw workers -o json | jq '.[] | {name, tasks}'`,
		Flags: cmdline.GlobalFlags(),
		Action: connect.ListAction(func(c *cli.Context, client ops.Queue) error {
			workers, err := client.Workers(c.Context)
			if err != nil {
				return err
			}
			return view.WorkerListing(workers).Print(c)
		}),
	}
}
