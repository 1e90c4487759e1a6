package clustercmd

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

func QueueCommand() *cli.Command {
	return &cli.Command{
		Name:      "queue",
		Usage:     "list queues, set their shares and limits, pause them",
		UsageText: "mw queue [ls]\n   mw queue set NAME [--weight W] [--limit N]\n   mw queue pause|resume NAME",
		Description: `A queue is there once a task, a worker or one of these commands names it; tasks
that name none are in "default". Workers serve all queues, or those that their
--queue names.

Free slots are shared by weight among the queues that have something to run. At
most --limit tasks of a queue run at once, on all workers together. Of a paused
queue nothing new starts; what runs goes on. Masters follow within moments.

ASSIGNED are the tasks that workers have. Only the master can count tasks: where
it cannot be reached, there is a question mark.

Examples:
   mw queue
   mw queue set nightly --weight 3 --limit 10
   mw queue set nightly --limit 0            no limit any more
   mw queue pause nightly`,
		Flags: cmdline.GlobalFlags(),
		Subcommands: []*cli.Command{
			{
				Name: "ls", Usage: "list the queues", UsageText: "mw queue ls [flags]",
				Description: "Is \"mw queue\" without a command. See \"mw help queue\".",
				Flags:       cmdline.GlobalFlags(),
				Action:      connect.ListAction(printQueues),
			},
			{
				Name: "set", Usage: "set the share and the limit of a queue", UsageText: "mw queue set NAME [flags]",
				Description: "Then lists the queues. What is not given stays. See \"mw help queue\".",
				Flags: append([]cli.Flag{
					&cli.IntFlag{Name: "weight", Usage: fmt.Sprintf("its share of free slots beside other queues, `W` from 1 to %d", task.MaxWeight), DefaultText: "1"},
					&cli.IntFlag{Name: "limit", Usage: "run at most `N` of its tasks at once, on all workers together; 0: any number", DefaultText: "0"},
				}, cmdline.GlobalFlags()...),
				Action: cmdline.FlagsAfterName(setQueue),
			},
			queueSwitch("pause", "start nothing more of a queue", true),
			queueSwitch("resume", "go on with a paused queue", false),
		},
		Action: connect.ListAction(printQueues),
	}
}

func queueSwitch(name, usage string, paused bool) *cli.Command {
	return &cli.Command{
		Name: name, Usage: usage, UsageText: "mw queue " + name + " [flags] NAME",
		Description: "Then lists the queues. See \"mw help queue\".",
		Flags:       cmdline.GlobalFlags(),
		Action: func(c *cli.Context) error {
			return changeQueue(c, ops.QueueUpdate{Paused: &paused})
		},
	}
}

func setQueue(c *cli.Context) error {
	var u ops.QueueUpdate
	if c.IsSet("weight") {
		u.Weight = new(c.Int("weight"))
	}
	if c.IsSet("limit") {
		u.Limit = new(c.Int("limit"))
	}
	if u == (ops.QueueUpdate{}) {
		return cmdline.Usagef(c, "what is to be set? Give --weight or --limit")
	}
	if err := u.Validate(); err != nil {
		return cmdline.Usagef(c, "--%v", err) // The error starts with the name of the setting.
	}
	return changeQueue(c, u)
}

// changeQueue changes the settings of the queue that the argument names, and lists all.
func changeQueue(c *cli.Context, change ops.QueueUpdate) error {
	switch err := task.CheckQueue(c.Args().First()); {
	case !c.Args().Present():
		return cmdline.Usagef(c, "which queue?")
	case c.NArg() > 1:
		return cmdline.Usagef(c, "%s takes one queue, got %q and %q", c.Command.Name, c.Args().Get(0), c.Args().Get(1))
	case err != nil:
		return cmdline.Usagef(c, "%v", err)
	}
	if err := cmdline.CheckOutput(c); err != nil {
		return err
	}
	client, err := connect.OpenClient(c)
	if err != nil {
		return err
	}
	defer client.Close()
	if c.Command.Name != "set" { // which often is the first to name a queue
		if err := noteUnknownQueue(c, client); err != nil {
			return err
		}
	}
	if _, err := client.UpdateQueue(c.Context, c.Args().First(), change); err != nil {
		return err
	}
	return printQueues(c, client)
}

// noteUnknownQueue says so if nothing names the queue of the argument, which may be mistyped.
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
		rows[i] = queueJSON{Name: q.Name, state: q.State, Paused: q.Paused, Weight: q.EffectiveWeight, Limit: q.Most}
		if counted {
			rows[i].Assigned, rows[i].Waiting = &q.Assigned, &q.Waiting
		}
	}
	if !counted && len(queues) > 0 {
		noteUncounted()
	}
	return cmdline.Listing[queueJSON]{
		Rows:   rows,
		Header: []string{"QUEUE", "STATE", "WEIGHT", "LIMIT", "ASSIGNED", "WAITING"},
		Cells: func(q queueJSON) []string {
			limit, assigned, waiting := "none", "?", "?"
			if q.Limit > 0 {
				limit = strconv.Itoa(q.Limit)
			}
			if counted {
				assigned, waiting = strconv.Itoa(*q.Assigned), strconv.Itoa(*q.Waiting)
			}
			return []string{q.Name, q.state, strconv.Itoa(q.Weight), limit, assigned, waiting}
		},
		ID:   func(q queueJSON) string { return q.Name },
		JSON: func(q queueJSON) any { return q },
	}.Print(c)
}

// queueJSON is a queue as JSON shows it.
type queueJSON struct {
	Name     string `json:"name"`
	Paused   bool   `json:"paused"`
	Weight   int    `json:"weight"`
	Limit    int    `json:"limit,omitempty"`    // 0: none
	Assigned *int   `json:"assigned,omitempty"` // missing: the master did not say
	Waiting  *int   `json:"waiting,omitempty"`

	state string
}

// noteUncounted says why there are question marks in a table.
func noteUncounted() {
	console.Notef("no master answers, and only it can count what has a question mark (mw master)")
}
