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
	"github.com/mwqueue/mw/submit"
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
			o, err := client.Outlook(c.Context, ids[0])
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
	Workers []workerWhyJSON `json:"workers,omitempty"`
}

type workerWhyJSON struct {
	Instance string `json:"instance"`
	Why      string `json:"why,omitempty"` // it does not take the task now; missing: it could
}

// explain puts an outlook into words.
func explain(o submit.Outlook, now time.Time) explanation {
	t := o.Task
	e := explanation{ID: string(t.ID), State: t.State, Reasons: []string{}}
	if t.Running {
		e.State = submit.StateRunning
	}
	switch {
	case view.IsMisnamed(t):
		e.Reasons = append(e.Reasons, view.MisnamedText)
		return e
	case t.State == string(task.StatusDone):
		e.Reasons = append(e.Reasons, fmt.Sprintf("it ended %s ago (mw logs %s)", console.FormatAge(t.Ended, now), t.ID.Short()))
		return e
	case !t.Ended.IsZero():
		e.Reasons = append(e.Reasons, fmt.Sprintf("it ended %s ago (mw status %s, mw retry %[2]s)", console.FormatAge(t.Ended, now), t.ID.Short()))
		return e
	case t.Spec.Array != nil && (t.Running || t.State == submit.StateAssigned):
		e.Reasons = append(e.Reasons, fmt.Sprintf("its elements run as slots become free (mw status %s)", t.ID.Short()))
		return e
	case t.Running:
		e.Reasons = append(e.Reasons, "it runs on "+t.Worker)
		return e
	case t.State == submit.StateAssigned:
		e.Reasons = append(e.Reasons, "it waits for the next free slot of "+t.Worker)
		return e
	case t.State == submit.StateCancelling:
		e.Reasons = append(e.Reasons, "it was cancelled, and "+t.Worker+" ends its command")
		return e
	}
	for _, r := range o.Reasons(now) {
		e.Reasons = append(e.Reasons, view.ReasonText(r))
	}
	switch {
	case len(e.Reasons) > 0:
	case o.Before > 0:
		e.Reasons = append(e.Reasons, "it starts when those before it have")
	default:
		e.Reasons = append(e.Reasons, "nothing keeps it: it starts in a moment")
	}
	if o.Before >= 0 {
		e.Before, e.Next = &o.Before, o.Next
	}
	for _, w := range o.Workers {
		e.Workers = append(e.Workers, workerWhyJSON{w.Instance, o.WhyNot(w)})
	}
	return e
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
