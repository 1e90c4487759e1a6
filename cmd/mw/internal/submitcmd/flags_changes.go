package submitcmd

import (
	"cmp"
	"maps"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/policy/fieldsize"
	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// ChangeFlags returns the flags with which "mw retry" and "mw resume" change a task's resources.
func ChangeFlags() []cli.Flag { return newValueFlags(option.Resizes) }

const newValues = "New values"

// newValueFlags returns the flags that change the options with the given rules in an existing task.
func newValueFlags(use option.Use) (flags []cli.Flag) {
	for _, name := range option.Names(use) {
		o := option.Find(name)
		o.Group, o.Default = newValues, "unchanged"
		o.Help += map[string]string{"timeout": "; 0 removes the limit", "in": " from now; 0 removes the delay"}[name]
		flags = append(flags, optionFlag(o))
	}
	return flags
}

// ReadChanges parses the flags of [ChangeFlags].
func ReadChanges(c *cli.Context) (changes retries.Changes, err error) {
	spec, err := parseOptions(c, task.Spec{}, func(o option.Option) bool { return o.Is(option.Resizes) })
	if err != nil {
		return changes, err
	}
	changes = retries.Changes{Needs: task.Amounts{}, On: spec.On}
	if c.IsSet("gpus") {
		changes.Needs[task.GPUs] = 0 // The parser omits a value of 0.
	}
	maps.Copy(changes.Needs, spec.Needs)
	if c.IsSet("timeout") {
		changes.Timeout = &spec.Timeout
	}
	return changes, cmdline.AsUsage(c, changes.Validate())
}

// EditFlags returns the flags that give the new values of "mw edit".
func EditFlags() []cli.Flag {
	return append(newValueFlags(option.Resizes|option.Editable),
		&cli.StringFlag{Category: newValues, Name: "to-queue", Usage: "move the task to the queue `NAME`"},
		&cli.StringSliceFlag{Category: newValues, Name: "without", Usage: "remove the resource or worker label `NAME`; repeatable"},
	)
}

// ReadEdit parses the flags of [EditFlags].
func ReadEdit(c *cli.Context) (task.Edit, error) {
	changes, err := ReadChanges(c)
	if err != nil {
		return task.Edit{}, err
	}
	given, err := parseOptions(c, task.Spec{}, func(o option.Option) bool { return o.Is(option.Editable) })
	if err != nil {
		return task.Edit{}, err
	}
	e := task.Edit{Queue: c.String("to-queue"), At: given.At, Needs: changes.Needs, On: changes.On, Timeout: changes.Timeout, Without: c.StringSlice("without")}
	if c.IsSet("priority") {
		e.Priority = &given.Priority
	}
	if c.IsSet("in") {
		e.Delay = &given.Delay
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
	return e, cmdline.AsUsage(c, cmp.Or(e.Validate(), fieldsize.Check(&e)))
}
