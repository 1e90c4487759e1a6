package taskcmd

import (
	"encoding/json"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

func ExplainCommand() *cli.Command {
	return &cli.Command{
		Name:      "explain",
		Usage:     "say why a task does not run now",
		UsageText: "mw explain [flags] ID",
		Description: `Says what keeps the task waiting and what would change that, what counts most
first; how many tasks of its queue go before it; and for each worker why it does
not take the task now.

Examples:
   mw explain 42
   mw explain -o json 42 | jq -r '.reasons[]'`,
		Flags: cmdline.GlobalFlags(),
		Action: func(c *cli.Context) error {
			if err := cmdline.CheckOutput(c); err != nil {
				return err
			}
			ids, client, err := openTasks(c, 1)
			if err != nil {
				return err
			}
			defer client.Close()
			o, err := client.Explain(c.Context, ids[0])
			if err != nil {
				return err
			}
			e := explain(o, time.Now())
			switch cmdline.Global(c, "output") {
			case "json", "jsonl":
				return json.NewEncoder(c.App.Writer).Encode(e)
			case "id":
				_, err := fmt.Fprintln(c.App.Writer, e.ID)
				return err
			}
			return e.print(c.App.Writer)
		},
	}
}

// explanation is why a task does not run now, as JSON shows it.
type explanation struct {
	ID      string          `json:"id"`
	State   string          `json:"state"`
	Reasons []string        `json:"reasons"`          // what counts most first
	Before  *int            `json:"before,omitempty"` // tasks of its queue that go first; missing: not known
	Next    []task.ID       `json:"next,omitempty"`   // the first few of these
	Workers []ops.WorkerFit `json:"workers,omitempty"`
}

// explain formats the reasons of e.
func explain(e ops.Explanation, now time.Time) explanation {
	out := explanation{ID: string(e.ID), State: e.Phase, Before: e.Before, Next: e.Ahead, Workers: e.Workers}
	for _, r := range e.Reasons {
		out.Reasons = append(out.Reasons, view.ReasonText(r, now))
	}
	return out
}

// beforeText says which tasks go before one that waits: "7 of its queue: 13, 14, 15, 16, 17, …".
func beforeText(n int, next []task.ID) string {
	text := fmt.Sprintf("%d of its queue", n)
	for i, id := range next {
		text += [...]string{": ", ", "}[min(i, 1)] + id.Short()
	}
	if 0 < len(next) && len(next) < n {
		text += ", …"
	}
	return text
}

// maxWorkersTold is how many workers the text tells of; JSON has all.
const maxWorkersTold = 20

func (e explanation) print(w io.Writer) error {
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintf(tw, "id\t%s\nstate\t%s\n", e.ID, console.Sanitize(e.State))
	for _, text := range e.Reasons {
		fmt.Fprintf(tw, "why\t%s\n", console.Sanitize(text))
	}
	if e.Before != nil {
		fmt.Fprintf(tw, "before it\t%s\n", beforeText(*e.Before, e.Next))
	}
	if len(e.Workers) > 0 { // in columns of their own: names can be long
		fmt.Fprintln(tw)
	}
	for i, worker := range e.Workers {
		if i == maxWorkersTold {
			fmt.Fprintf(tw, "…\t%d workers more (-o json)\n", len(e.Workers)-i)
			break
		}
		why := worker.Why
		if why == "" {
			why = "it has room"
		}
		fmt.Fprintf(tw, "%s\t%s\n", console.Sanitize(worker.Instance), console.Sanitize(why))
	}
	return tw.Flush()
}
