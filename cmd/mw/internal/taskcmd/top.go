package taskcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/top"
	"github.com/rs/zerolog"
	"github.com/urfave/cli/v2"
	"golang.org/x/term"
)

func TopCommand() *cli.Command {
	return &cli.Command{
		Name:      "top",
		Usage:     "watch the queue, and step in",
		UsageText: "mw top [flags]",
		Description: `Shows on a terminal what runs, waits and has failed, the workers and the queues,
and goes on showing it. ? lists the keys: / filters, Enter opens the output of a
task or says why it waits, c cancels it, d drains a worker, q leaves. What
changes something asks first.

It shows all that workers have, up to 5,000 tasks, the next ones and the newest,
and the latest failures. "mw ps" finds the others.

With NO_COLOR it uses no colours; they never say what no word says.

Example:
   mw top --every 5s`,
		Flags: append([]cli.Flag{
			&cli.DurationFlag{Name: "every", Value: 2 * time.Second, Usage: "look each `D`, less often if a look takes long"},
		}, cmdline.ServiceFlags()...),
		Action: func(c *cli.Context) error {
			if err := cmdline.NoArguments(c); err != nil {
				return err
			}
			every := c.Duration("every")
			if every < 100*time.Millisecond {
				return cmdline.Usagef(c, "--every is %s, must be at least 100ms", every)
			}
			if err := top.CheckTerminal(); err != nil {
				return noTerminal(err)
			}
			client, err := connect.OpenClient(c)
			if err != nil {
				return err
			}
			defer client.Close()
			if term.IsTerminal(int(os.Stderr.Fd())) {
				zerolog.SetGlobalLevel(zerolog.Disabled) // a line of the log would break the tables
			}
			ctx, stop := interrupt.NotifyContext(c.Context, syscall.SIGHUP, syscall.SIGQUIT) // the terminal is restored first
			defer stop()
			w := newWatched(client, connect.Servers(c))
			err = top.Run(ctx, top.Config{Sheets: w.sheets(), Look: w.look, Every: every})
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			return noTerminal(err)
		},
	}
}

// noTerminal says what shows the queue without one.
func noTerminal(err error) error {
	if errors.Is(err, top.ErrNoTerminal) {
		return &cmdline.Failure{Err: err, Code: cmdline.ExitUsage, Hint: `"mw ps", "mw workers" and "mw queue" print the same once; over ssh, "ssh -t" makes a terminal`}
	}
	return err
}

// The tables of "mw top", in their order.
const (
	topRunning = iota
	topWaiting
	topFailed
	topEnded
	topWorkers
	topQueues
)

// A watched is the queue that "mw top" shows.
type watched struct {
	client  ops.Queue
	monitor ops.Monitor
	servers string
	looked  bool
}

func newWatched(client ops.Queue, servers string) *watched {
	return &watched{client: client, monitor: client.Monitor(), servers: servers}
}

// sheets says what the tables have, but for their rows.
func (w *watched) sheets() []top.Sheet {
	id := top.Column{Title: "ID", Right: true}
	worker := top.Column{Title: "WORKER", Most: 24}
	queue := top.Column{Title: "QUEUE", Most: 16, Rare: true}
	attempts := top.Column{Title: "TRIES", Right: true, Rare: true, From: 90}
	command := top.Column{Title: "COMMAND"}
	workerRoom, queueRoom := worker, queue // where there is less
	workerRoom.From, queueRoom.From = 100, 100
	ended := []top.Column{id, {Title: "STATE", Most: 20}, {Title: "EXIT", Right: true, Rare: true}, {Title: "ENDED", Right: true}, {Title: "TOOK", Right: true, From: 90}, attempts, workerRoom, queue, command}
	return []top.Sheet{
		topRunning: {
			Name: "running", Empty: "No worker has a task.", Sort: 2, Down: true, Actions: w.runningActions(),
			Columns: []top.Column{id, {Title: "STATE", Rare: true}, {Title: "TIME", Right: true}, {Title: "DONE", Right: true, Rare: true}, {Title: "PROGRESS", Rare: true, From: 120}, worker, queueRoom, attempts, command},
		},
		topWaiting: {
			Name: "waiting", Empty: "Nothing waits.", Actions: w.waitingActions(),
			Columns: []top.Column{id, {Title: "STATE", Most: 20}, {Title: "AGE", Right: true}, {Title: "PRIORITY", Right: true, Rare: true, From: 90}, attempts, queue, command},
		},
		topFailed: {
			Name: "failed", Empty: "Nothing has failed lately.", Sort: 3, Actions: w.endedActions(), Columns: ended,
		},
		topEnded: {
			Name: "ended", Empty: "Nothing has ended lately.", Sort: 3, Actions: w.endedActions(), Columns: ended,
		},
		topWorkers: {
			Name: "workers", Empty: "No worker is registered: \"mw worker\" starts one.", Actions: w.workerActions(),
			Columns: []top.Column{
				{Title: "WORKER", Most: 40}, {Title: "STATE"}, {Title: "TASKS", Right: true}, {Title: "SLOTS", Right: true}, {Title: "USED"}, {Title: "AGE", Right: true},
				{Title: "HOST", Most: 30, Rare: true, From: 100}, {Title: "QUEUES", Most: 30, Rare: true, From: 100}, {Title: "LABELS", Most: 40, Rare: true, From: 120}, {Title: "OFFERS"},
			},
		},
		topQueues: {
			Name: "queues", Empty: "There is none.", Actions: w.queueActions(),
			Columns: []top.Column{{Title: "QUEUE", Most: 40}, {Title: "STATE"}, {Title: "ASSIGNED", Right: true}, {Title: "WAITING", Right: true}, {Title: "LIMIT", Right: true}, {Title: "WEIGHT"}},
		},
	}
}

// topPatience is how long the service may take to answer before "mw top" says that it does not.
const topPatience = 10 * time.Second

// look reads the queue and puts it into the tables.
func (w *watched) look(ctx context.Context) (top.Data, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, topPatience, fmt.Errorf("no answer within %s", topPatience))
	defer cancel()
	o, err := w.monitor(ctx)
	if err != nil {
		return top.Data{}, fmt.Errorf("%s", cmdline.ErrorText(err))
	}
	d := topData(o, w.servers, time.Now())
	d.Soon = !w.looked // the second look finds older failures
	w.looked = true
	return d, nil
}

func topData(o ops.Overview, servers string, now time.Time) top.Data {
	d := top.Data{Title: "mw top   " + servers + "   " + now.Format("15:04:05"), Sheets: make([]top.Rows, topQueues+1)}
	if !o.Leads {
		d.Title += "   no master leads: nothing starts (mw master)"
	}
	for _, t := range o.Tasks {
		sheet, row := topTask(t, now)
		d.Sheets[sheet].All = append(d.Sheets[sheet].All, row)
		if sheet == topFailed {
			d.Sheets[topEnded].All = append(d.Sheets[topEnded].All, row)
		}
	}
	d.Meter.Name = "slots"
	for _, worker := range o.Workers {
		d.Meter.All += worker.Slots
		d.Meter.Used += min(worker.Slots, len(worker.Tasks))
		d.Sheets[topWorkers].All = append(d.Sheets[topWorkers].All, topWorker(worker, now))
	}
	waiting := &d.Sheets[topWaiting]
	for _, q := range o.Queues {
		waiting.Count += q.Waiting
		d.Sheets[topQueues].All = append(d.Sheets[topQueues].All, topQueue(q, o.Counted))
	}
	if n := len(waiting.All); n < waiting.Count {
		waiting.Note = fmt.Sprintf("%d are shown", n)
	}
	if o.Counted {
		d.Facts = topRates(o)
	}
	return d
}

// topRates says how many tasks end.
func topRates(o ops.Overview) []string {
	failed := fmt.Sprint(o.Failed)
	if o.Unread > 0 {
		failed = "at least " + failed
	}
	ended := "none ended"
	if o.Ended > 0 {
		ended = console.FormatRate(float64(o.Ended)/submit.OverviewSpan.Seconds()) + " ended"
	}
	return []string{ended, failed + " failed in a minute"}
}

// topTask returns a task as a row, and of which table.
func topTask(t ops.Task, now time.Time) (sheet int, row top.Row) {
	n, _ := t.ID.Seq()
	row = top.Row{ID: string(t.ID), Name: "task " + t.ID.Short(), About: t.Command, Words: t.Spec.QueueName() + " " + t.Worker}
	text := func(text string) { row.Cells = append(row.Cells, top.Cell{Text: text}) }
	number := func(text string, order float64) { row.Cells = append(row.Cells, top.Cell{Text: text, Order: order}) }
	since := func(at time.Time) { number(console.FormatAge(at, now), now.Sub(at).Seconds()) }
	tries := ""
	state := view.StateText(t, now)
	number(t.ID.Short(), float64(n))
	switch {
	case !t.Ended.IsZero():
		if t.Attempts > 1 {
			tries = strconv.Itoa(t.Attempts)
		}
		sheet = topEnded
		if t.Group == ops.GroupFailed {
			sheet, row.Bad = topFailed, true
		}
		text(state)
		text(view.ExitText(t.Exit))
		since(t.Ended)
		if d := t.Last.Ended.Sub(t.Last.Started); t.Last.Started.IsZero() || d < 0 {
			text("")
		} else {
			number(console.FormatDuration(d), d.Seconds())
		}
		number(tries, float64(t.Attempts))
		text(console.TruncateMiddle(t.Worker, 24))
		text(t.Spec.Queue)
		text(row.About)
		return sheet, row
	case t.Attempts > 0:
		tries = strconv.Itoa(t.Attempts + 1)
	}
	if t.Group == ops.GroupActive {
		text(strings.TrimPrefix(state, submit.StateRunning))
		began := t.Assigned
		if t.Progress != nil && !t.Progress.Started.IsZero() {
			began = t.Progress.Started
		}
		if began.IsZero() || t.Spec.Array != nil {
			began = t.Submitted
		}
		since(began)
		part, said := topProgress(t)
		if said {
			number(fmt.Sprintf("%d%%", int(part*100+1e-6)), part)
			number(gauge(part, 20), part)
		} else {
			number("", -1)
			number("", -1)
		}
		text(console.TruncateMiddle(t.Worker, 24))
		text(t.Spec.Queue)
		number(tries, float64(t.Attempts))
		switch {
		case t.Spec.Array != nil:
			text(view.ProgressText(t) + row.About)
		case t.Progress != nil && t.Progress.Text != "":
			text("[" + t.Progress.Text + "] " + row.About)
		default:
			text(row.About)
		}
		return topRunning, row
	}
	text(state)
	since(t.Submitted)
	priority := ""
	if t.Spec.Priority != 0 {
		priority = strconv.Itoa(t.Spec.Priority)
	}
	number(priority, float64(t.Spec.Priority))
	number(tries, float64(t.Attempts))
	text(t.Spec.Queue)
	text(view.ProgressText(t) + row.About)
	return topWaiting, row
}

// topProgress returns which part of a task is done, if that is known.
func topProgress(t ops.Task) (part float64, said bool) {
	switch {
	case t.Elements != nil && t.Elements.All() > 0:
		return 1 - float64(t.Elements.Left)/float64(t.Elements.All()), true
	case t.Progress != nil:
		return t.Progress.Part, true
	}
	return 0, false
}

// gauge draws a part in that many columns and a frame.
func gauge(part float64, columns int) string {
	n := min(columns, max(0, int(part*float64(columns)+1e-6)))
	return "[" + strings.Repeat("=", n) + strings.Repeat(" ", columns-n) + "]"
}

func topWorker(w ops.Worker, now time.Time) top.Row {
	used := 0.0
	if w.Slots > 0 {
		used = min(1, float64(len(w.Tasks))/float64(w.Slots))
	}
	host := w.Host
	if host == task.InstanceName(w.Instance) {
		host = ""
	}
	age := top.Cell{}
	if w.State != ops.WorkerGone {
		age = top.Cell{Text: console.FormatAge(w.Since, now), Order: now.Sub(w.Since).Seconds()}
	}
	return top.Row{
		ID: w.Instance, Name: "worker " + w.Instance, Bad: w.State == ops.WorkerGone,
		Cells: []top.Cell{
			{Text: w.Instance}, {Text: w.State}, {Text: strconv.Itoa(len(w.Tasks)), Order: float64(len(w.Tasks))},
			{Text: strconv.Itoa(w.Slots), Order: float64(w.Slots)}, {Text: gauge(used, 10), Order: used}, age,
			{Text: host}, {Text: strings.Join(w.Queues, " ")}, {Text: console.FormatPairs(w.Labels)}, {Text: w.Offers.String()},
		},
	}
}

func topQueue(q ops.QueueInfo, counted bool) top.Row {
	limit := top.Cell{Text: "none"}
	if q.Most > 0 {
		limit = top.Cell{Text: strconv.Itoa(q.Most), Order: float64(q.Most)}
	}
	count := func(n int) top.Cell {
		if !counted {
			return top.Cell{Text: "?"}
		}
		return top.Cell{Text: strconv.Itoa(n), Order: float64(n)}
	}
	return top.Row{
		ID: q.Name, Name: "queue " + q.Name,
		Cells: []top.Cell{{Text: q.Name}, {Text: q.State}, count(q.Assigned), count(q.Waiting), limit, {Text: strconv.Itoa(q.EffectiveWeight), Order: float64(q.EffectiveWeight)}},
	}
}
