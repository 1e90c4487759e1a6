package taskcmd

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// ExplainCommand returns the "mw explain" command.
func ExplainCommand() *cli.Command {
	return &cli.Command{
		Name:      "explain",
		Usage:     "explain why a task is not running",
		UsageText: "mw explain [flags] ID",
		Description: `Lists the reasons why the task is waiting, most important first, with a remedy
for each. Also shows how many tasks are ahead of it in its queue, and why each
worker cannot run it right now.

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

// explanation is the JSON output of "mw explain".
type explanation struct {
	ID      string          `json:"id"`
	State   string          `json:"state"`
	Reasons []string        `json:"reasons"`          // most important first
	Before  *int            `json:"before,omitempty"` // number of tasks ahead in the queue; nil if unknown
	Next    []task.ID       `json:"next,omitempty"`   // IDs of the first few tasks ahead
	Workers []ops.WorkerFit `json:"workers,omitempty"`
	Blocked bool            `json:"blocked,omitempty"`

	ExpectedStart time.Time `json:"expected_start,omitzero"`

	displayState string
}

// explain formats the reasons of e.
func explain(e ops.Explanation, now time.Time) explanation {
	out := explanation{ID: string(e.ID), State: e.Phase, Before: e.Before, Next: e.Ahead, Workers: e.Workers, Blocked: e.Blocked, ExpectedStart: e.ExpectedStart}
	out.displayState = e.DisplayState
	for _, r := range e.Reasons {
		out.Reasons = append(out.Reasons, view.ReasonText(r, now))
	}
	return out
}

// aheadText formats the tasks ahead of a waiting task, as in "7 ahead in the queue (13, 14, 15,
// 16, 17, …)".
func aheadText(n int, next []task.ID) string {
	text := fmt.Sprintf("%d ahead in the queue", n)
	for i, id := range next {
		text += [...]string{" (", ", "}[min(i, 1)] + id.Short()
	}
	if 0 < len(next) && len(next) < n {
		text += ", …"
	}
	if len(next) > 0 {
		text += ")"
	}
	return text
}

// maxWorkersShown limits the workers listed in text output. JSON output lists all workers.
const maxWorkersShown = 20

func (e explanation) print(w io.Writer) error {
	tw := console.NewTable(w)
	fmt.Fprintf(tw, "id\t%s\nstate\t%s\n", e.ID, console.Sanitize(e.displayState))
	for _, text := range e.Reasons {
		fmt.Fprintf(tw, "why\t%s\n", console.Sanitize(text))
	}
	if e.Before != nil {
		fmt.Fprintf(tw, "position\t%s\n", aheadText(*e.Before, e.Next))
	}
	if !e.ExpectedStart.IsZero() {
		fmt.Fprintf(tw, "start\texpected at %s, if the tasks before it run until their time limits\n", e.ExpectedStart.Local().Format(time.DateTime))
	}
	if len(e.Workers) > 0 { // A blank line makes the table below align its columns separately, because worker names can be long.
		fmt.Fprintln(tw)
	}
	fits := "has free capacity"
	if e.Blocked {
		fits = "suitable, but the task cannot start yet"
	}
	for i, worker := range e.Workers {
		if i == maxWorkersShown {
			fmt.Fprintf(tw, "…\t%d more workers (see -o json)\n", len(e.Workers)-i)
			break
		}
		tw.Field(console.Sanitize(worker.Instance), cmp.Or(worker.Why, fits))
	}
	return tw.Flush()
}
