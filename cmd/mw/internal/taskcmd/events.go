package taskcmd

import (
	"cmp"
	"encoding/json"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/submit"
	"github.com/urfave/cli/v2"
)

// defaultEventWindow is how far back "mw events" starts without --since.
const defaultEventWindow = time.Hour

// EventsCommand returns the "mw events" command.
func EventsCommand() *cli.Command {
	return &cli.Command{
		Name:      "events",
		Usage:     "list task and worker events",
		UsageText: "mw events [flags]",
		Description: `Lists events in chronological order. An event is recorded when a task is
submitted, is assigned, ends an attempt that will be retried, or finishes (as
done, failed, …), and when a worker joins, leaves, dies or changes its health.
For a job array, events also name the elements that were interrupted, and the
workers that repeated them.

In JSON output, each event has a cursor. Pass it to --since to resume after that
event. When you resume, every task completion is reported exactly once, as long
as the task is still in the history. So is each of the last 1,000 worker deaths.
Other events that occurred before you resumed may be missing.

Examples:
   mw events
   mw events --since 10m
   mw events -n 20             show the last 20 events
   mw events --follow -o jsonl | jq -c 'select(.status == "failed")'`,
		Flags: slices.Concat([]cli.Flag{
			&cli.BoolFlag{Name: "follow", Aliases: []string{"f"}, Usage: "stream new events as they happen"},
			&cli.StringFlag{Name: "since", Usage: "show events after `CURSOR`, or since a time such as 10m or 14:30", DefaultText: "1h, or now with --follow"},
			&cli.IntFlag{Name: "limit", Aliases: []string{"n"}, Usage: "show only the last `N` events", DefaultText: "all"},
		}, cmdline.GlobalFlags()),
		Action: cmdline.WithoutArguments(printEvents),
	}
}

func printEvents(c *cli.Context) error {
	if err := cmdline.CheckOutput(c); err != nil {
		return err
	}
	follow, format := c.Bool("follow"), cmdline.Global(c, "output")
	if follow && format == "json" {
		return cmdline.Usagef(c, "-o json cannot be used with --follow; use -o jsonl")
	}
	limit, limited := c.Int("limit"), c.IsSet("limit")
	switch {
	case limited && limit < 1:
		return cmdline.Usagef(c, "--limit is %d, must be at least 1", limit)
	case limited && follow:
		return cmdline.Usagef(c, "--limit cannot be used with --follow; to include recent events, use --since, such as --since 10m")
	}
	since, err := readSince(c, time.Now())
	if err != nil {
		return err
	}
	client, err := connect.OpenClient(c)
	if err != nil {
		return err
	}
	defer client.Close()
	events := client.Events(c.Context, since, follow)
	if limited {
		events = lastEvents(events, limit)
	}
	if !cmdline.IsTableOutput(c) && !follow {
		return cmdline.Listing[submit.Event]{ID: eventSubject}.PrintAll(c, events)
	}
	enc, columns := json.NewEncoder(c.App.Writer), console.Width(c.App.Writer)
	for e, err := range events {
		switch {
		case err != nil:
		case cmdline.IsTableOutput(c):
			_, err = fmt.Fprint(c.App.Writer, console.TruncateLines(eventLine(e)+"\n", columns))
		case format == "id":
			_, err = fmt.Fprintln(c.App.Writer, console.Sanitize(eventSubject(e)))
		default:
			err = enc.Encode(e)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// lastEvents yields the last n events, followed by the error that ended the sequence, if any.
func lastEvents(events iter.Seq2[submit.Event, error], n int) iter.Seq2[submit.Event, error] {
	return func(yield func(submit.Event, error) bool) {
		var last []submit.Event
		var failed error
		for e, err := range events {
			if failed = err; err != nil {
				break
			}
			if len(last) == n {
				last = last[1:]
			}
			last = append(last, e)
		}
		for _, e := range last {
			if !yield(e, nil) {
				return
			}
		}
		if failed != nil {
			yield(submit.Event{}, failed)
		}
	}
}

// readSince converts the value of --since to a cursor.
func readSince(c *cli.Context, now time.Time) (submit.Cursor, error) {
	text := c.String("since")
	switch {
	case text == "" && c.Bool("follow"):
		return submit.CursorAt(now), nil
	case text == "":
		return submit.CursorAt(now.Add(-defaultEventWindow)), nil
	}
	if cursor, err := submit.ParseCursor(text); err == nil {
		return cursor, nil
	}
	at, err := cmdline.FilterTime(c, "since", now)
	return submit.CursorAt(at), err
}

// eventSubject returns the task ID or worker that an event refers to.
func eventSubject(e submit.Event) string {
	return cmp.Or(string(e.Task), e.Worker)
}

// takenNames returns the first tasks and elements that were taken from a dead worker. An event of 1.4.0 or older has
// only the positions of a range, so the result is then the range's array.
func takenNames(e submit.Event) string {
	names := strings.Split(e.FirstTasks, ",")
	for i, name := range names {
		names[i], _, _ = strings.Cut(name, ".")
	}
	return cmp.Or(e.FirstNames, strings.Join(names, ","))
}

// eventLine formats an event as one line, which fits in 80 columns if the names are short.
func eventLine(e submit.Event) string {
	what, subject, more := e.Event, eventSubject(e), []string{}
	add := func(format string, args ...any) { more = append(more, fmt.Sprintf(format, args...)) }
	switch e.Event {
	case submit.EventJoined:
		add("%d slots", e.Slots)
	case submit.EventLeft:
		if e.Cause != "" {
			add("died (%s)", e.Cause)
		}
		switch names := takenNames(e); {
		case e.Tasks == 1:
			add("1 task: %s", names)
		case e.Tasks > strings.Count(names, ",")+1:
			add("%d tasks: %s,…", e.Tasks, names)
		case e.Tasks > 1:
			add("%d tasks: %s", e.Tasks, names)
		}
	case submit.EventInterrupted:
		subject = e.Elements
		add("on %s: %s", e.Worker, ops.InterruptionText(e.Outcome, e.MayHaveStarted))
	case submit.EventRepeated:
		subject = e.Elements
		add("on %s", e.Worker)
	case submit.EventHealth:
		if what = e.Health; e.Error != "" {
			add("%s", e.Error)
		}
	case submit.EventAssigned:
		add("to %s", e.Worker)
	case submit.EventAttempt:
		if e.Awaits != "" {
			add("%d suspended, %s", e.Attempts, journal.WaitText(e.Awaits))
		} else {
			add("%d %s", e.Attempts, e.Outcome)
		}
	case submit.EventEnded:
		what = string(e.Status)
		if e.Attempts > 1 {
			add("after %d attempts", e.Attempts)
		}
	}
	switch {
	case e.Awaits != "":
	case e.Signal != "":
		add("by %s", e.Signal)
	case e.Exit != 0:
		add("exit code %d", e.Exit)
	}
	if e.Again > 0 && e.Awaits == "" {
		add("again in %s", console.FormatDuration(time.Duration(e.Again)))
	}
	if e.Name != "" {
		more = append(more, console.Abbreviate(e.Name, 60))
	}
	line := fmt.Sprintf("%s  %-9s  %-15s  %s", e.Time.Local().Format("01-02 15:04:05"), console.Abbreviate(what, 20), subject, strings.Join(more, ", "))
	return console.Sanitize(strings.TrimRight(line, " "))
}
