package submitcmd

import (
	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// EditFlags returns the flags that give the new values of "mw edit".
func EditFlags() []cli.Flag {
	const category = "New values"
	return append(ChangeFlags(),
		&cli.IntFlag{Category: category, Name: "priority", Usage: "set the priority to `N`, from -100 to 100", DefaultText: "unchanged"},
		&cli.StringFlag{Category: category, Name: "to-queue", Usage: "move the task to the queue `NAME`"},
		&cli.StringFlag{Category: category, Name: "at", Usage: "delay the start until `TIME`, such as 03:00 or '2027-01-05 03:00'"},
		&cli.DurationFlag{Category: category, Name: "in", Usage: "delay the start until `D` from now; 0 removes the delay", DefaultText: "unchanged"},
		&cli.StringSliceFlag{Category: category, Name: "without", Usage: "remove the resource or worker label `NAME`; repeatable"},
	)
}

// ReadEdit parses the flags of [EditFlags].
func ReadEdit(c *cli.Context) (task.Edit, error) {
	changes, err := ReadChanges(c)
	if err != nil {
		return task.Edit{}, err
	}
	start, err := parseOptions(c, "at", "in")
	if err != nil {
		return task.Edit{}, err
	}
	e := task.Edit{Queue: c.String("to-queue"), At: start.At, Needs: changes.Needs, On: changes.On, Timeout: changes.Timeout, Without: c.StringSlice("without")}
	if c.IsSet("priority") {
		e.Priority = new(c.Int("priority"))
	}
	if c.IsSet("in") {
		e.Delay = &start.Delay
	}
	if c.IsSet("to-queue") {
		if err := task.CheckQueue(e.Queue); err != nil {
			return e, cmdline.Usagef(c, "--to-queue: %v", err)
		}
	}
	if c.IsSet("queue") && c.Args().Present() {
		return e, cmdline.Usagef(c, "--queue is a filter; use --to-queue to move a task")
	}
	if e.Priority == nil && !e.ChangesStart() && !e.ChangesPlacement() {
		return e, cmdline.Usagef(c, "give a new value, such as --priority, --in, --to-queue or --mem")
	}
	if err := e.Validate(); err != nil {
		return e, cmdline.Usagef(c, "%v", err)
	}
	return e, nil
}
