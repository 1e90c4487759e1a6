package taskcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/tools/top"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/rs/zerolog"
	"github.com/urfave/cli/v2"
	"golang.org/x/term"
)

// TopCommand returns the "mw top" command.
func TopCommand() *cli.Command {
	return &cli.Command{
		Name:      "top",
		Usage:     "monitor and manage the queue in an interactive dashboard",
		UsageText: "mw top [flags]",
		Description: `Shows running, waiting and failed tasks, workers and queues in the terminal, and
refreshes them continuously.

Press ? to list all keys. / filters the rows, Enter shows a task's output or why
it is waiting, c cancels a task, d drains a worker, and q quits. Enter on an
array or workflow lists its elements or steps. Cancel, retry, drain and pause
ask for confirmation.

The dashboard shows the assigned tasks (up to 5,000), the next waiting tasks,
the newest tasks and the latest failures. Use "mw ps" to find other tasks. The
first line names the last worker that died within a day. In the counts of the
last minute, each array element counts as one task.

Set NO_COLOR to disable colors. No information is conveyed by color alone.

Example:
   mw top --every 5s`,
		Flags: append([]cli.Flag{
			&cli.DurationFlag{Name: "every", Value: 2 * time.Second, Usage: "refresh every `D`, or less often if a refresh is slow"},
		}, cmdline.ServiceFlags()...),
		Action: cmdline.WithoutArguments(func(c *cli.Context) error {
			every := c.Duration("every")
			if every < 100*time.Millisecond {
				return cmdline.Usagef(c, "--every is %s, must be at least 100ms", every)
			}
			if err := top.CheckTerminal(); err != nil {
				return withTerminalHint(err)
			}
			client, err := connect.OpenClient(c)
			if err != nil {
				return err
			}
			defer client.Close()
			if term.IsTerminal(int(os.Stderr.Fd())) {
				zerolog.SetGlobalLevel(zerolog.Disabled) // Log lines would corrupt the screen.
			}
			// Restore the terminal before exiting.
			ctx, stop := interrupt.NotifyContext(c.Context, syscall.SIGHUP, syscall.SIGQUIT)
			defer stop()
			w := newDashboard(client, connect.Target(c))
			err = top.Run(ctx, top.Config{Sheets: w.sheets(), Look: w.poll, Every: every})
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			return withTerminalHint(err)
		}),
	}
}

// withTerminalHint turns top.ErrNoTerminal into a usage error that suggests non-interactive
// commands.
func withTerminalHint(err error) error {
	if errors.Is(err, top.ErrNoTerminal) {
		return &cmdline.Failure{Err: err, Code: cmdline.ExitUsage, Hint: `"mw ps", "mw workers" and "mw queue" work without a terminal; over ssh, use "ssh -t"`}
	}
	return err
}

// Indexes of the tables of "mw top", in display order.
const (
	topRunning = iota
	topWaiting
	topFailed
	topEnded
	topWorkers
	topQueues
	topOpened
)

// errorColumn shows why a task failed.
var errorColumn = top.Column{Title: "ERROR", Most: 36, Rare: true}

// A dashboard supplies the data and actions of "mw top".
type dashboard struct {
	client  ops.Queue
	monitor ops.Monitor
	servers string
	polled  bool
	ends    ops.EndCounter

	mu       sync.Mutex       // protects the fields below
	opened   task.ID          // the array or workflow in the table "opened"
	openable map[task.ID]bool // the displayed arrays and workflows
}

func newDashboard(client ops.Queue, servers string) *dashboard {
	return &dashboard{client: client, monitor: client.Monitor(), servers: servers}
}

// sheets defines the tables' columns and actions.
func (w *dashboard) sheets() []top.Sheet {
	id := top.Column{Title: "ID", Right: true}
	worker := top.Column{Title: "WORKER", Most: 24}
	queue := top.Column{Title: "QUEUE", Most: 16, Rare: true}
	attempts := top.Column{Title: "TRIES", Right: true, Rare: true, From: 90}
	command := top.Column{Title: "COMMAND"}
	wideWorker, wideQueue := worker, queue // variants that are hidden on narrow terminals
	wideWorker.From, wideQueue.From = 100, 100
	ended := []top.Column{id, {Title: "STATE", Most: 20}, {Title: "EXIT", Right: true, Rare: true}, {Title: "ENDED", Right: true}, {Title: "TOOK", Right: true, From: 90}, attempts, wideWorker, queue, errorColumn, command}
	running, waiting, finished := w.taskActions()
	return []top.Sheet{
		topRunning: {
			Name: "running", Empty: "No running tasks.", Sort: 2, Down: true, Actions: running,
			Columns: []top.Column{id, {Title: "STATE", Rare: true}, {Title: "TIME", Right: true}, {Title: "DONE", Right: true, Rare: true}, {Title: "PROGRESS", Rare: true, From: 120}, worker, wideQueue, attempts, command},
		},
		topWaiting: {
			Name: "waiting", Empty: "No waiting tasks.", Actions: waiting,
			Columns: []top.Column{id, {Title: "STATE", Most: 20}, {Title: "AGE", Right: true}, {Title: "PRIORITY", Right: true, Rare: true, From: 90}, attempts, queue, command},
		},
		topFailed: {
			Name: "failed", Empty: "No recent failures.", Sort: 3, Actions: finished, Columns: ended,
		},
		topEnded: {
			Name: "ended", Empty: "No recently finished tasks.", Sort: 3, Actions: finished, Columns: ended,
		},
		topWorkers: {
			Name: "workers", Empty: "No workers are registered. Start one with \"mw worker\".", Actions: w.workerActions(),
			Columns: []top.Column{
				{Title: "WORKER", Most: 40}, {Title: "STATE"}, {Title: "TASKS", Right: true}, {Title: "SLOTS", Right: true}, {Title: "USED"}, {Title: "AGE", Right: true},
				{Title: "HOST", Most: 30, Rare: true, From: 100}, {Title: "QUEUES", Most: 30, Rare: true, From: 100}, {Title: "LABELS", Most: 40, Rare: true, From: 120}, {Title: "OFFERS"},
			},
		},
		topQueues: {
			Name: "queues", Empty: "No queues.", Actions: w.queueActions(),
			Columns: []top.Column{{Title: "QUEUE", Most: 40}, {Title: "STATE"}, {Title: "ASSIGNED", Right: true}, {Title: "WAITING", Right: true}, {Title: "LIMIT", Right: true}, {Title: "WEIGHT"}},
		},
		topOpened: w.openedSheet(),
	}
}

// pollTimeout is how long "mw top" waits for the coordination service before it displays an error.
const pollTimeout = 10 * time.Second

// poll reads the current state of the queue and converts it to table rows.
func (w *dashboard) poll(ctx context.Context) (top.Data, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, pollTimeout, fmt.Errorf("no response within %s", pollTimeout))
	defer cancel()
	o, err := w.monitor(ctx)
	if err != nil {
		return top.Data{}, fmt.Errorf("%s", cmdline.ErrorText(err))
	}
	now := time.Now()
	d := topData(o, w.servers, now)
	if ends := w.ends.Count(o, now); o.Counted {
		d.Facts = topRates(ends)
	}
	d.Sheets[topOpened] = w.pollOpened(ctx, o.Tasks)
	d.Soon = !w.polled // Poll again soon: the second poll finds older failures.
	w.polled = true
	return d, nil
}

func topData(o ops.Overview, servers string, now time.Time) top.Data {
	d := top.Data{Title: topTitle(o, servers, now), Sheets: make([]top.Rows, topOpened+1)}
	for _, t := range o.Tasks {
		sheet, row := topTask(t, o.Tasks[0].ID, now)
		d.Sheets[sheet].All = append(d.Sheets[sheet].All, row)
		if sheet == topFailed {
			d.Sheets[topEnded].All = append(d.Sheets[topEnded].All, row)
		}
	}
	totals := o.Totals()
	d.Meter = top.Meter{Name: "slots", Used: int(totals.Used[task.CPUs]), All: int(totals.Capacity[task.CPUs])}
	for _, worker := range o.Workers {
		d.Sheets[topWorkers].All = append(d.Sheets[topWorkers].All, topWorker(worker, now))
	}
	for _, q := range o.Queues {
		d.Sheets[topQueues].All = append(d.Sheets[topQueues].All, topQueue(q, o.Counted))
	}
	d.Sheets[topRunning].Exact, d.Sheets[topRunning].Count = true, totals.Running
	if waiting := &d.Sheets[topWaiting]; totals.Counted {
		waiting.Exact, waiting.Count = true, totals.Waiting
		n := totals.NotReady()
		waiting.Note = fmt.Sprintf("%d ready, %d scheduled, %d blocked, %d held", totals.Waiting, n[ops.StateScheduled], totals.Blocked, totals.Held)
		if n[ops.StateSuspended] > 0 {
			waiting.Note += fmt.Sprintf(", %d suspended", n[ops.StateSuspended])
		}
	}
	return d
}

// topDeathSpan is how long the title shows a worker's death.
const topDeathSpan = 24 * time.Hour

// topTitle returns the first line of the screen.
func topTitle(o ops.Overview, servers string, now time.Time) string {
	notes := ""
	if !o.Leads {
		notes = "   no active master: no tasks will start (mw master)"
	}
	if d := o.LastDeath; d != nil && now.Sub(d.At) < topDeathSpan {
		notes += fmt.Sprintf("   worker %s died %s ago", console.TruncateMiddle(task.InstanceName(d.Worker), 24), console.FormatAge(d.At, now))
		servers = console.TruncateMiddle(servers, 22) // The note must fit on a narrow terminal.
	}
	return "mw top   " + servers + "   " + now.Format("15:04:05") + notes
}

// topRates formats the completion rate and the number of recent failures.
func topRates(o ops.RecentEnds) []string {
	failed := fmt.Sprint(o.Failed)
	if o.IsPartial {
		failed = "at least " + failed
	}
	ended := "none ended"
	if o.Ended > 0 {
		ended = console.FormatRate(float64(o.Ended)/submit.OverviewSpan.Seconds()) + " ended"
	}
	return []string{ended, failed + " failed in the last minute"}
}

// topTask returns the row for a task, and the index of the table that the row belongs to. Task
// numbers wrap, so the ID column sorts by the distance from origin, which is any listed task.
func topTask(t ops.Task, origin task.ID, now time.Time) (sheet int, row top.Row) {
	n, _ := t.ID.Seq()
	base, _ := origin.Seq()
	row = top.Row{ID: string(t.ID), Name: "task " + t.ID.Short(), About: t.Command, Words: t.Spec.QueueName() + " " + t.Worker}
	text := func(text string) { row.Cells = append(row.Cells, top.Cell{Text: text}) }
	number := func(text string, order float64) { row.Cells = append(row.Cells, top.Cell{Text: text, Order: order}) }
	since := func(at time.Time) { number(console.FormatAge(at, now), now.Sub(at).Seconds()) }
	tries := ""
	state := view.StateText(t, now)
	number(t.ID.Short(), float64(int32(n-base)))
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
		text(t.Cause())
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
		part, known := topProgress(t)
		if known {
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

// topProgress returns the completed fraction of a task, and whether it is known.
func topProgress(t ops.Task) (part float64, known bool) {
	switch {
	case t.Elements != nil && t.Elements.All() > 0:
		return 1 - float64(t.Elements.Left)/float64(t.Elements.All()), true
	case t.Progress != nil:
		return t.Progress.Part, true
	}
	return 0, false
}

// gauge draws a fraction as a bar of the given width, in brackets.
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
			{Text: w.Instance}, {Text: w.DisplayState()}, {Text: strconv.Itoa(len(w.Tasks)), Order: float64(len(w.Tasks))},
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
