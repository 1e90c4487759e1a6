package submitcmd

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/urfave/cli/v2"
)

// GraphCommand returns the "mw graph" command.
func GraphCommand() *cli.Command {
	return &cli.Command{
		Name:      "graph",
		Usage:     "print a workflow's dependency graph as Mermaid or DOT",
		UsageText: "mw graph [flags] ID\n   mw graph [flags] FILE",
		Description: `ID is a submitted workflow, as 42 or key=K. Its graph shows the state of each
step. FILE is a workflow file, or - for stdin; it needs no cluster.

Examples:
   mw graph etl.yaml
   mw graph --format dot 42 | dot -Tsvg > etl.svg`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "format", Value: "mermaid", Usage: "print the graph as `FORMAT`: mermaid or dot"},
		}, cmdline.ServiceFlags()...),
		Action: func(c *cli.Context) error {
			render := map[string]func(workflow.Graph) string{"mermaid": workflow.Graph.Mermaid, "dot": workflow.Graph.DOT}[c.String("format")]
			switch {
			case render == nil:
				return cmdline.Usagef(c, "--format: got %q, want mermaid or dot", c.String("format"))
			case c.NArg() != 1:
				return cmdline.Usagef(c, "graph takes one workflow ID or file")
			}
			g, err := readGraph(c, c.Args().First())
			if err == nil {
				_, err = io.WriteString(c.App.Writer, render(g))
			}
			return err
		},
	}
}

func readGraph(c *cli.Context, arg string) (g workflow.Graph, err error) {
	id, notID := task.ParseID(arg)
	key, isKey := strings.CutPrefix(arg, "key=")
	if notID != nil && !isKey {
		file, err := readFile(c, taskFormat(), arg)
		if err != nil {
			if _, notElements := array.ParseSelection(arg); notElements == nil {
				err = cmdline.NoElements(c, arg)
			}
			return g, err
		}
		plan := make([]task.Step, len(file.Tasks))
		for i, t := range file.Tasks {
			plan[i] = fileTask{Task: t}.step()
		}
		return workflow.GraphOf(plan), nil
	}
	err = connect.WithClient(c, func(client ops.Queue) (err error) {
		if isKey {
			if id, err = client.TaskWithKey(c.Context, key); err != nil {
				return err
			}
		}
		steps, err := client.Steps(c.Context, id)
		switch {
		case errors.Is(err, submit.ErrNoWorkflow):
			return cmdline.Usagef(c, "%s is not a workflow", id)
		case err == nil && len(steps) == 0:
			return cmdline.WithHint(fmt.Errorf("the steps of %s are not available", id), `"mw status %s" shows its state`, id.Short())
		}
		g = ops.GraphOf(steps)
		return err
	})
	return g, err
}
