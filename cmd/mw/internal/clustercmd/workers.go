// Package clustercmd implements the commands that manage a cluster's capacity: workers, drain,
// undrain, queue and limit.
package clustercmd

import (
	"slices"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/syntax/notation"
	"github.com/urfave/cli/v2"
)

// WorkersCommand returns the "mw workers" command.
func WorkersCommand() *cli.Command {
	return &cli.Command{
		Name:      "workers",
		Usage:     "list workers",
		UsageText: "mw workers [flags]\n   mw workers rm NAME…\n   mw workers dead NAME…",
		Description: `Lists the registered workers with their slots and assigned tasks. A worker can
have more assigned tasks than slots.

QUEUES lists the queues that a worker serves; if it is empty, the worker serves
all queues. OFFERS lists the resources that tasks can request with --need,
--gpus and --mem. LABELS lists the labels that tasks can select with --on. If
ENFORCES contains mem, the worker kills commands that exceed their --mem.
Otherwise, --mem only affects scheduling.

The states are:

   alive         accepts tasks
   unhealthy     its health check fails, or it cannot start commands
   suspect       fails its tasks; gets only trials until the cause is known
   quarantined   fails its tasks while other workers succeed; gets only trials
   draining      received a stop signal; finishes its tasks, then exits
   drained       gets no new tasks until you run "mw undrain"
   disconnected  has lost its session; keeps its tasks during their tolerance
   gone          has lost its session; its tasks are about to be reassigned
   down          has died; listed with --all until it is removed
   stopped       was shut down; listed with --all until it is removed

In JSON, a disconnected worker has the state "gone" and "disconnected": true.
A stopped worker has the state "down" and "stopped": true.

Examples:
   mw workers
   mw workers -o json | jq '.[] | {name, tasks}'`,
		Flags: append([]cli.Flag{&cli.BoolFlag{Name: "all", Usage: "also list the nodes that are down or stopped"}}, cmdline.GlobalFlags()...),
		Subcommands: []*cli.Command{{
			Name: "rm", Usage: "remove nodes that are down", UsageText: "mw workers rm [flags] NAME…",
			Description: "Deletes the records of nodes that are down, including their drains. A node is\nlisted again when its worker starts.",
			Flags:       cmdline.ServiceFlags(),
			Action:      removeNodes,
		}, {
			Name: "dead", Usage: "declare disconnected nodes dead, and release their tasks", UsageText: "mw workers dead [flags] NAME…",
			Description: `A task with a disconnection tolerance (--lost-after) stays assigned to a
disconnected worker, because its command may still be running. This command ends
that wait: the tasks run elsewhere, and pending cancellations complete. NAME is
a node's name or a worker instance. Connected workers are not affected.

First make sure that the machine is off, or that its commands have ended.
Otherwise, they continue beside their next attempts until their tolerance ends,
and concurrency limits can be exceeded.

Example:
   mw workers dead --reason 'power supply failed' gpu7`,
			Flags:  append([]cli.Flag{&cli.StringFlag{Name: "reason", Usage: "record `TEXT` in the audit log"}}, cmdline.ServiceFlags()...),
			Action: declareDead,
		}},
		Action: connect.ListAction(printWorkers),
	}
}

func printWorkers(c *cli.Context, client ops.Queue) error {
	nodes, err := client.Nodes(c.Context)
	if err != nil {
		return err
	}
	var down []string
	nodes = slices.DeleteFunc(nodes, func(w ops.Worker) bool {
		isHidden := w.State == ops.WorkerDown && !c.Bool("all")
		if isHidden && !w.Stopped {
			down = append(down, w.Name)
		}
		return isHidden
	})
	err = view.WorkerListing(nodes).Print(c)
	if err == nil && len(down) > 0 && cmdline.IsTableOutput(c) {
		console.Notef(`down: %s; see "mw workers --all"`, console.Abbreviate(notation.CompressHosts(down), 200))
	}
	return err
}

func removeNodes(c *cli.Context) error {
	if !c.Args().Present() {
		return cmdline.Usagef(c, `missing node name; "mw workers --all" lists the nodes`)
	}
	return connect.WithClient(c, func(client ops.Queue) error {
		for _, name := range c.Args().Slice() {
			if err := client.RemoveNode(c.Context, name); err != nil {
				return err
			}
		}
		return nil
	})
}

func declareDead(c *cli.Context) error {
	if !c.Args().Present() {
		return cmdline.Usagef(c, `missing node name; "mw workers" lists the disconnected workers`)
	}
	return connect.WithClient(c, func(client ops.Queue) error {
		for _, name := range c.Args().Slice() {
			declared, err := client.DeclareDead(c.Context, name, ops.Death{Reason: c.String("reason")})
			if err != nil {
				return err
			}
			if len(declared) == 0 {
				console.Notef("%s is down, and has no tasks", name)
			}
			for _, w := range declared {
				console.Notef("%s is declared dead; tasks released: %d; %s", w.Instance, w.Tasks, ops.DeathRisk)
			}
		}
		return nil
	})
}
