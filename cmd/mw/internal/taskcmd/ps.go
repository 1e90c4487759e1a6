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

// psHint returns a hint for a user who passed an argument to "mw ps". The hint suggests the command
// that the user probably meant.
func psHint(word string) string {
	if id, err := task.ParseID(word); err == nil {
		return fmt.Sprintf("to show one task, use \"mw status %s\"", id.Short())
	}
	if namesElements(word) {
		return fmt.Sprintf("to list array elements, use \"mw status %s\"", word)
	}
	if slices.Contains(view.States, word) {
		return fmt.Sprintf("to filter by state, use \"mw ps --state %s\"", word)
	}
	return "filter tasks with --state, --name, --handler, --queue or --user"
}

// PsCommand returns the "mw ps" command.
func PsCommand() *cli.Command {
	return &cli.Command{
		Name:      "ps",
		Usage:     "list tasks",
		UsageText: "mw ps [flags]",
		Description: `Lists the newest tasks, plus all tasks that are assigned to workers. The states
are:

   waiting      waiting for a worker, a limit or its order key
   scheduled    waiting for its start time, or for the backoff before a retry
   blocked      waiting for a dependency
   suspended    a durable function that sleeps or waits
   held         on hold until you run "mw release"
   assigned     waiting for a free slot on its worker
   running      the command is running
   cancelling   cancelled, but the command has not exited yet
   done         succeeded
   failed       failed, with no retries left
   timed_out    ran longer than --timeout
   cancelled    cancelled on request
   dead         its workers kept dying (a poison task)
   lost         its worker died, and the task was --at-most-once
   expired      reached its --expire deadline
   skipped      a dependency did not have the required outcome
   retried      did not succeed, and was resubmitted with "mw retry"

--state assigned also matches running tasks. --state waiting also matches
the tasks that are displayed as scheduled, blocked or suspended.
--state failed does not match retried tasks.

Finished tasks are kept for 30 days by default (see "mw master --history").

The table shows the newest 50 matches. It has an OWNER column if the listed
tasks have different owners. The formats json, jsonl and id list every match.
In JSON, a running task has "state": "assigned" and "running": true.

Examples:
   mw ps
   mw ps --mine --state failed -n 10
   mw ps -o json | jq '.[] | select(.attempts > 1)'`,
		Flags: slices.Concat([]cli.Flag{
			&cli.IntFlag{Name: "limit", Aliases: []string{"n"}, Value: 50, Usage: "list the newest `N` tasks, plus all assigned tasks", DefaultText: "50 for the table, otherwise all"},
		}, filterFlags(), []cli.Flag{
			&cli.StringFlag{Name: "parent", Usage: "match only the children of the task `ID`: the tasks that it has submitted"},
			view.EnvFlag("include the values of environment variables in JSON output"),
			&cli.BoolFlag{Name: "control", Usage: "include control requests to the master, such as cancellations; json, jsonl and id always include them"},
		}, cmdline.GlobalFlags()),
		Action: func(c *cli.Context) error {
			if word := c.Args().First(); word != "" {
				return &cmdline.Failure{Err: fmt.Errorf("ps takes no arguments, got %q", word), Code: cmdline.ExitUsage, Hint: psHint(word)}
			}
			q, err := parseFilters(c, view.States)
			if err != nil {
				return err
			}
			if c.IsSet("parent") {
				if q.Parent, err = task.ParseID(c.String("parent")); err != nil {
					return cmdline.Usagef(c, "--parent: %v", err)
				}
			}
			if q.Limit = c.Int("limit"); q.Limit < 1 {
				return cmdline.Usagef(c, "--limit is %d, must be at least 1", q.Limit)
			}
			if err := cmdline.CheckOutput(c); err != nil {
				return err
			}
			q.NoControl, q.Workflows = cmdline.IsTableOutput(c) && !c.Bool("control"), true
			client, err := connect.OpenClient(c)
			if err != nil {
				return err
			}
			defer client.Close()
			if err := filterMine(c, &q); err != nil {
				return err
			}
			if !cmdline.IsTableOutput(c) && !c.IsSet("limit") {
				q.Brief = cmdline.Global(c, "output") == "id"
				return taskListing(nil, c.Bool("env")).PrintAll(c, client.All(c.Context, q))
			}
			l, err := client.List(c.Context, q)
			if err != nil {
				return err
			}
			// No truncation notice is needed if the user's own --limit cut the list short.
			asked := c.IsSet("limit") && len(l.Tasks) >= q.Limit
			if l.More && !asked {
				console.Notef("%s", truncationNotice(q, l))
			}
			return taskListing(l.Tasks, c.Bool("env")).Print(c)
		},
	}
}

// truncationNotice describes which tasks a listing omits, and how to list them.
func truncationNotice(q submit.Query, l ops.TaskList) string {
	if len(q.States)+len(q.Labels) == 0 && q.Name+q.Handler+q.Queue+q.Owner+string(q.Parent) == "" && !q.HasPeriod() {
		return fmt.Sprintf("%d listed: the newest of %d tasks, plus assigned tasks; use -n to list more", len(l.Tasks), l.Total)
	}
	return fmt.Sprintf("%d listed: the newest matches; use -n to list more", len(l.Tasks))
}

func taskListing(tasks []ops.Task, env bool) cmdline.Listing[ops.Task] {
	now := time.Now()
	severalOwners := slices.ContainsFunc(tasks, func(t ops.Task) bool { return t.Owner != tasks[0].Owner })
	return cmdline.Listing[ops.Task]{
		Rows:   tasks,
		Header: []string{"ID", "STATE", "EXIT", "ATTEMPTS", "OWNER", "QUEUE", "WORKER", "AGE", "COMMAND"},
		Cells: func(t ops.Task) []string {
			attempts, owner := "", ""
			if severalOwners {
				owner = console.Abbreviate(t.Owner, 20)
			}
			if t.Attempts > 1 {
				attempts = strconv.Itoa(t.Attempts)
			}
			return []string{
				string(t.ID), console.Abbreviate(view.StateText(t, now), 20), view.ExitText(t.Exit), attempts, owner, t.Spec.Queue, t.Worker,
				console.FormatAge(t.Submitted, now), view.ProgressText(t) + console.Abbreviate(view.CommandText(t), 400),
			}
		},
		Optional: []string{"ATTEMPTS", "OWNER", "QUEUE"},
		ID:       func(t ops.Task) string { return string(t.ID) },
		JSON:     func(t ops.Task) any { return view.NewTaskJSON(t, env) },

		Truncate: true, // Long commands are truncated; "mw status" shows more of them.
	}
}
