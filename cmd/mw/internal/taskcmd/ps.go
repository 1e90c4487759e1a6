// Package taskcmd implements the commands that inspect or change existing tasks: ps, top, status,
// explain, events, wait, logs, results, report, files, cancel, retry, hold and release.
package taskcmd

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// psHint says how to ask for what a word after "mw ps" was meant to choose.
func psHint(word string) string {
	if id, err := task.ParseID(word); err == nil {
		return fmt.Sprintf("\"mw status %s\" tells of one task", id.Short())
	}
	if slices.Contains(view.States, word) {
		return fmt.Sprintf("\"mw ps --state %s\" lists these", word)
	}
	return "choose tasks with --state, --name or --queue"
}

func PsCommand() *cli.Command {
	return &cli.Command{
		Name:      "ps",
		Usage:     "list tasks",
		UsageText: "mw ps [flags]",
		Description: `Lists the newest tasks and all that workers have. A task is waiting, held (until
"mw release"), assigned (it waits for a slot of its worker), running, cancelling
(until its command is dead), done, failed, timed_out, cancelled, dead (its
workers kept dying), lost (its worker died, and it was to run at most once),
expired (--expire passed) or skipped (a task of --after went the other way).
--state assigned finds running ones, too, and --state waiting those that failed
and run "again in 38s", say, or were submitted for a later time. One that ended
badly and was submitted again is retried, and not found as failed any more.
Finished tasks are there for 30 days, unless "mw master" was told otherwise.

The table has the newest 50 that match. Without --name, --state and --queue
search the newest 5,000. json, jsonl and id are for programs: they have all
tasks, unless --limit is given. In JSON, the state of a running task is
assigned, with "running": true.

Examples:
   mw ps
   mw ps --state failed -n 10
   mw ps -o json | jq '.[] | select(.attempts > 1)'`,
		Flags: slices.Concat([]cli.Flag{
			&cli.IntFlag{Name: "limit", Aliases: []string{"n"}, Value: 50, Usage: "list the newest `N` tasks, and all that are assigned", DefaultText: "50 in the table, else all"},
		}, filterFlags(), []cli.Flag{
			view.EnvFlag("show the values of variables, too, in JSON"),
			&cli.BoolFlag{Name: "control", Usage: "also what the master was asked to do, such as cancels; json, jsonl and id always have it"},
		}, cmdline.GlobalFlags()),
		Action: func(c *cli.Context) error {
			if word := c.Args().First(); word != "" {
				return &cmdline.Failure{Err: fmt.Errorf("ps takes no arguments, got %q", word), Code: cmdline.ExitUsage, Hint: psHint(word)}
			}
			q, err := parseFilters(c, view.States)
			if err != nil {
				return err
			}
			if q.Limit = c.Int("limit"); q.Limit < 1 {
				return cmdline.Usagef(c, "--limit is %d, must be at least 1", q.Limit)
			}
			if err := cmdline.CheckOutput(c); err != nil {
				return err
			}
			q.NoControl = cmdline.IsTableOutput(c) && !c.Bool("control")
			client, err := connect.OpenClient(c)
			if err != nil {
				return err
			}
			defer client.Close()
			if !cmdline.IsTableOutput(c) && !c.IsSet("limit") {
				q.Brief = cmdline.Global(c, "output") == "id"
				return taskListing(nil, c.Bool("env")).PrintAll(c, client.All(c.Context, q))
			}
			l, err := client.List(c.Context, q)
			if err != nil {
				return err
			}
			asked := c.IsSet("limit") && len(l.Tasks) >= q.Limit // for no more than these
			if l.More && !asked && cmdline.Global(c, "output") != "id" {
				console.Notef("%s", leftOut(q, l))
			}
			return taskListing(l.Tasks, c.Bool("env")).Print(c)
		},
	}
}

// leftOut says what a listing may lack, and what to do about it if that helps.
func leftOut(q submit.Query, l ops.TaskList) string {
	switch {
	case len(q.States) == 0 && q.Name == "" && q.Queue == "":
		return fmt.Sprintf("%d listed, the newest of %d tasks and those assigned; -n lists more", len(l.Tasks), l.Total)
	case len(l.Tasks) >= q.Limit:
		return fmt.Sprintf("%d listed, the newest that match; -n lists more", len(l.Tasks))
	}
	return fmt.Sprintf("%d listed, all that match among the newest %d of %d tasks; older ones were not looked at", len(l.Tasks), l.Read, l.Total)
}

func taskListing(tasks []ops.Task, env bool) cmdline.Listing[ops.Task] {
	now := time.Now()
	return cmdline.Listing[ops.Task]{
		Rows:   tasks,
		Header: []string{"ID", "STATE", "EXIT", "ATTEMPTS", "QUEUE", "WORKER", "AGE", "COMMAND"},
		Cells: func(t ops.Task) []string {
			attempts := ""
			if t.Attempts > 1 {
				attempts = strconv.Itoa(t.Attempts)
			}
			return []string{
				string(t.ID), console.Abbreviate(view.StateText(t, now), 20), view.ExitText(t.Exit), attempts, t.Spec.Queue, t.Worker,
				console.FormatAge(t.Submitted, now), view.ProgressText(t) + console.Abbreviate(t.Command, 400),
			}
		},
		Optional: []string{"ATTEMPTS", "QUEUE"},
		ID:       func(t ops.Task) string { return string(t.ID) },
		JSON:     func(t ops.Task) any { return view.NewTaskJSON(t, env) },

		Truncate: true, // "mw status" has all of a long command
	}
}
