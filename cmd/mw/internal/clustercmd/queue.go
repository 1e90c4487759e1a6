package clustercmd

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// QueueCommand returns the "mw queue" command.
func QueueCommand() *cli.Command {
	return &cli.Command{
		Name:      "queue",
		Usage:     "list, configure, pause and resume queues",
		UsageText: "mw queue [ls]\n   mw queue set NAME [--weight W] [--limit N] [--max-waiting N]\n   mw queue pause|resume NAME\n   mw queue resume --restored",
		Description: `A queue exists as soon as a task, a worker or one of these commands names it.
Tasks without a queue go to "default". A worker serves all queues, unless it was
started with --queue.

Free slots are divided by weight among the queues that have runnable tasks (fair
share). --limit is a concurrency limit for the queue across all workers. A
paused queue starts no new tasks, but its running tasks continue. Changes take
effect almost immediately.

--max-waiting and --max-waiting-bytes limit the queue's waiting tasks. A submit
that would exceed them exits 73. The list then has a MAX WAITING column.

A task without a timeout gets --default-timeout, or else --max-timeout. A task
with a longer timeout than the maximum waits. The commands of a --preemptible
queue are stopped and requeued when a task of another queue needs their room.
With --preempt-notice, they first receive their own --signal. Tasks that cannot
be requeued keep running, unless the queue has --preempt-cancel.

ASSIGNED is the number of tasks on workers. The master supplies the counts; if
no master is reachable, the columns show a question mark.

Examples:
   mw queue
   mw queue set nightly --weight 3 --limit 10
   mw queue set nightly --limit 0            remove the limit
   mw queue pause nightly`,
		Flags: cmdline.GlobalFlags(),
		Subcommands: []*cli.Command{
			cmdline.ListCommand("queue", "list the queues", connect.ListAction(printQueues)),
			{
				Name: "set", Usage: "set a queue's weight and limits", UsageText: "mw queue set NAME [flags]",
				Description: "Changes only the given settings, then lists all queues. See \"mw help queue\".",
				Flags: append([]cli.Flag{
					&cli.IntFlag{Name: "weight", Usage: fmt.Sprintf("set the queue's share of free slots relative to other queues to `W`, from 1 to %d", task.MaxWeight), DefaultText: "1"},
					&cli.IntFlag{Name: "limit", Usage: "run at most `N` of the queue's tasks concurrently across all workers; 0 means no limit", DefaultText: "0"},
					&cli.Int64Flag{Name: "max-waiting", Usage: "reject submits while `N` of the queue's tasks are waiting; 0 means no limit", DefaultText: "0"},
					&cli.StringFlag{Name: "max-waiting-bytes", Usage: "reject submits while the queue's waiting tasks take `SIZE`, such as 100M; 0 means no limit", DefaultText: "0"},
					&cli.StringFlag{Name: "default-timeout", Usage: "stop tasks without their own timeout after `D`; 0 means the maximum", DefaultText: "0"},
					&cli.StringFlag{Name: "max-timeout", Usage: "do not start tasks with a timeout above `D`; 0 means no limit", DefaultText: "0"},
					&cli.StringFlag{Name: "half-life", Usage: "halve the owners' past usage every `D`, such as 7d; 0 means about 3.5 minutes", DefaultText: "0"},
					&cli.StringFlag{Name: "lost-after", Usage: "keep commands running for up to `D` while their worker is disconnected", DefaultText: "0, or 5m for Slurm jobs"},
					&cli.BoolFlag{Name: "preemptible", Usage: "requeue running commands for the tasks of other queues; undo with --preemptible=false"},
					&cli.StringFlag{Name: "preempt-notice", Usage: "send a preempted command its own --signal up to `D` before SIGTERM; 0 sends only SIGTERM", DefaultText: "0"},
					&cli.BoolFlag{Name: "preempt-cancel", Usage: "let preemption cancel the tasks that cannot be requeued; undo with --preempt-cancel=false"},
				}, cmdline.GlobalFlags()...),
				Action: setQueue,
			},
			queuePauseCommand(),
			queueResumeCommand(),
		},
		Action: connect.ListAction(printQueues),
	}
}

func queuePauseCommand() *cli.Command {
	return &cli.Command{
		Name: "pause", Usage: "stop starting new tasks from a queue", UsageText: "mw queue pause [flags] NAME",
		Description: "Changes the queue's state, then lists all queues. See \"mw help queue\".",
		Flags:       cmdline.GlobalFlags(),
		Action:      func(c *cli.Context) error { return changeQueue(c, ops.QueueUpdate{Paused: new(true)}) },
	}
}

func queueResumeCommand() *cli.Command {
	return &cli.Command{
		Name: "resume", Usage: "resume a paused queue", UsageText: "mw queue resume [flags] NAME\n   mw queue resume [flags] --restored",
		Description: `Changes the queue's state, then lists all queues. See "mw help queue".

A restore pauses all queues and schedules. --restored ends that pause, and keeps
the pauses that users have set. NAME ends it for one queue and its schedules.`,
		Flags: append([]cli.Flag{
			&cli.BoolFlag{Name: "restored", Usage: "resume all queues and schedules that a restore has paused"},
		}, cmdline.GlobalFlags()...),
		Action: func(c *cli.Context) error {
			if !c.Bool("restored") {
				return changeQueue(c, ops.QueueUpdate{Paused: new(false)})
			}
			if c.Args().Present() {
				return cmdline.Usagef(c, "--restored resumes all queues; to resume only %.64q, omit the flag", c.Args().First())
			}
			return changeAndList(c, printQueues, func(client ops.Queue) error { return client.ResumeRestored(c.Context) })
		},
	}
}

func setQueue(c *cli.Context) error {
	u := ops.QueueUpdate{
		Weight:        cmdline.IfSet[int](c, "weight"),
		Limit:         cmdline.IfSet[int](c, "limit"),
		MaxWaiting:    cmdline.IfSet[int64](c, "max-waiting"),
		Preemptible:   cmdline.IfSet[bool](c, "preemptible"),
		PreemptCancel: cmdline.IfSet[bool](c, "preempt-cancel"),
	}
	if c.IsSet("max-waiting-bytes") {
		size, err := cmdline.SizeFlag(c, "max-waiting-bytes")
		if err != nil {
			return err
		}
		u.MaxWaitingBytes = &size
	}
	for _, flag := range []struct {
		name  string
		value **task.Duration
	}{
		{"default-timeout", &u.DefaultTimeout}, {"max-timeout", &u.MaxTimeout}, {"half-life", &u.HalfLife},
		{"lost-after", &u.LostAfter}, {"preempt-notice", &u.PreemptNotice},
	} {
		if c.IsSet(flag.name) {
			d, err := cmdline.ParseDuration(c.String(flag.name))
			if err != nil {
				return cmdline.Usagef(c, "--%s: got %.40q, want a duration such as 30m, 12h or 7d", flag.name, c.String(flag.name))
			}
			*flag.value = new(task.Duration(d))
		}
	}
	if u == (ops.QueueUpdate{}) {
		return cmdline.Usagef(c, "nothing to set: give --weight, --limit, --max-waiting or another setting")
	}
	if err := u.Validate(); err != nil {
		// The error text starts with the setting's name, so "--" turns it into the flag's name.
		return cmdline.Usagef(c, "--%v", err)
	}
	return changeQueue(c, u)
}

// changeQueue updates the queue named on the command line, then lists all queues.
func changeQueue(c *cli.Context, change ops.QueueUpdate) error {
	switch err := task.CheckQueue(c.Args().First()); {
	case !c.Args().Present():
		return cmdline.Usagef(c, "missing queue name")
	case c.NArg() > 1:
		return cmdline.Usagef(c, "%s takes one queue, got %q and %q", c.Command.Name, c.Args().Get(0), c.Args().Get(1))
	case err != nil:
		return cmdline.Usagef(c, "%v", err)
	}
	return changeAndList(c, printQueues, func(client ops.Queue) error {
		if c.Command.Name != "set" { // Do not warn in "mw queue set", which is commonly run before a queue has any tasks.
			if err := noteUnknownQueue(c, client); err != nil {
				return err
			}
		}
		q, err := client.UpdateQueue(c.Context, c.Args().First(), change)
		if c.Command.Name == "set" && !q.Preemptible && (q.PreemptNotice > 0 || q.PreemptCancel) {
			console.Notef("warning: --preempt-notice and --preempt-cancel have no effect until the queue is --preemptible")
		}
		return err
	})
}

// noteUnknownQueue prints a warning if the queue named on the command line does not exist yet,
// because the name may be a typo.
func noteUnknownQueue(c *cli.Context, client ops.Queue) error {
	queues, counted, err := client.Queues(c.Context)
	if err != nil || !counted {
		return err
	}
	name, names := c.Args().First(), make([]string, len(queues))
	for i, q := range queues {
		names[i] = q.Name
	}
	if slices.Contains(names, name) {
		return nil
	}
	text := fmt.Sprintf("queue %s has no tasks, and no worker names it", name)
	if near := cmdline.ClosestName(name, names); near != "" {
		text += fmt.Sprintf(": did you mean %s?", near)
	}
	console.Notef("%s", text)
	return nil
}

func printQueues(c *cli.Context, client ops.Queue) error {
	queues, counted, err := client.Queues(c.Context)
	if err != nil {
		return err
	}
	rows := make([]queueJSON, len(queues))
	for i, q := range queues {
		rows[i] = queueJSON{Name: q.Name, state: q.State, Paused: q.Paused, Weight: q.EffectiveWeight, Limit: q.Most, MaxWaiting: q.MaxWaiting, MaxWaitingBytes: q.MaxWaitingBytes}
		rows[i].queuePolicy = queuePolicy{q.DefaultTimeout, q.MaxTimeout, q.HalfLife, q.LostAfter, q.Preemptible, q.PreemptNotice, q.PreemptCancel}
		if counted {
			rows[i].Assigned, rows[i].Waiting = &q.Assigned, &q.Waiting
		}
	}
	if !counted && len(queues) > 0 {
		noteUncounted()
	}
	header := []string{"QUEUE", "STATE", "WEIGHT", "LIMIT", "ASSIGNED", "WAITING"}
	if slices.ContainsFunc(rows, func(q queueJSON) bool { return q.queuePolicy != queuePolicy{} }) {
		header = append(header, "MAX WAITING", "POLICY")
	} else if slices.ContainsFunc(rows, func(q queueJSON) bool { return q.MaxWaiting > 0 || q.MaxWaitingBytes > 0 }) {
		header = append(header, "MAX WAITING")
	}
	return cmdline.Listing[queueJSON]{
		Rows:   rows,
		Header: header,
		Cells: func(q queueJSON) []string {
			limit, assigned, waiting := "none", "?", "?"
			if q.Limit > 0 {
				limit = strconv.Itoa(q.Limit)
			}
			if counted {
				assigned, waiting = strconv.Itoa(*q.Assigned), strconv.Itoa(*q.Waiting)
			}
			return []string{q.Name, q.state, strconv.Itoa(q.Weight), limit, assigned, waiting, q.waitingLimits(), q.flags()}[:len(header)]
		},
		ID: func(q queueJSON) string { return q.Name },
	}.Print(c)
}

// queueJSON is the JSON output for a queue.
type queueJSON struct {
	Name     string `json:"name"`
	Paused   bool   `json:"paused"`
	Weight   int    `json:"weight"`
	Limit    int    `json:"limit,omitempty"`    // 0 means no limit
	Assigned *int   `json:"assigned,omitempty"` // nil if no master responded
	Waiting  *int   `json:"waiting,omitempty"`

	MaxWaiting      int64 `json:"max_waiting,omitempty"`
	MaxWaitingBytes int64 `json:"max_waiting_bytes,omitempty"`

	queuePolicy

	state string
}

type queuePolicy struct {
	DefaultTimeout task.Duration `json:"default_timeout,omitzero"`
	MaxTimeout     task.Duration `json:"max_timeout,omitzero"`
	HalfLife       task.Duration `json:"half_life,omitzero"`
	LostAfter      task.Duration `json:"lost_after,omitzero"`
	Preemptible    bool          `json:"preemptible,omitempty"`
	PreemptNotice  task.Duration `json:"preempt_notice,omitzero"`
	PreemptCancel  bool          `json:"preempt_cancel,omitempty"`
}

// flags formats the settings under the names of their flags.
func (p queuePolicy) flags() string {
	var parts []string
	add := func(name string, d task.Duration) {
		if d > 0 {
			parts = append(parts, name+"="+cmdline.DurationArg(time.Duration(d)))
		}
	}
	add("default-timeout", p.DefaultTimeout)
	add("max-timeout", p.MaxTimeout)
	add("half-life", p.HalfLife)
	add("lost-after", p.LostAfter)
	if p.Preemptible {
		parts = append(parts, "preemptible")
	}
	add("preempt-notice", p.PreemptNotice)
	if p.PreemptCancel {
		parts = append(parts, "preempt-cancel")
	}
	return cmp.Or(strings.Join(parts, " "), "none")
}

// waitingLimits formats the queue's limits on waiting tasks.
func (q queueJSON) waitingLimits() string {
	switch {
	case q.MaxWaiting > 0 && q.MaxWaitingBytes > 0:
		return fmt.Sprintf("%d tasks, %s bytes", q.MaxWaiting, task.SizeText(q.MaxWaitingBytes))
	case q.MaxWaiting > 0:
		return fmt.Sprintf("%d tasks", q.MaxWaiting)
	case q.MaxWaitingBytes > 0:
		return task.SizeText(q.MaxWaitingBytes) + " bytes"
	}
	return "none"
}

// noteUncounted prints a notice that explains why a table shows "?" instead of counts.
func noteUncounted() {
	console.Notef("no master is reachable, so the counts are shown as ? (mw master)")
}
