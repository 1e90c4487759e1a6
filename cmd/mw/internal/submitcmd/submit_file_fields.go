package submitcmd

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/taskfile"
	"github.com/urfave/cli/v2"
)

// A task of a file has a field for each flag of "mw submit" that says something about a task, with the
// same name. So what the flags can say and refuse, the fields can, too.

// aboutTheCall are the other flags: they say what this call of "mw submit" does.
var aboutTheCall = []string{"detach", "follow", "ordered", "tag", "script", "file", "dry-run", "schema"}

// fieldKinds has the fields whose values look otherwise than those of their flags.
var fieldKinds = map[string]taskfile.Kind{
	"env": taskfile.Pairs, "need": taskfile.Pairs, "on": taskfile.Pairs,
	"after": taskfile.Tasks, "after-any": taskfile.Tasks, "after-failed": taskfile.Tasks,
	"array": taskfile.List, "retry-on": taskfile.List, "fail-on": taskfile.List, // with commas between them
	"stdin": taskfile.Text, // what the command reads
}

// Defaults of a file give way to what a task says itself, see [taskfile.Field]; so do lines of a script to
// the command line.
var (
	fieldUnless = map[string][]string{
		"here": {"dir"}, "dir": {"here"}, "at": {"in"}, "in": {"at"}, "retries": {"at-most-once"}, "at-most-once": {"retries"},
		"key": {"unique"}, "unique": {"key"}, "key-for": {"unique"}, "detach": {"follow"}, "follow": {"detach"},
	}
	fieldWith = map[string]string{"backoff": "retries", "retry-on": "retries", "fail-on": "retries", "key-for": "key", "max-fails": "array"}
)

// taskFormat is what a task in a file can have.
func taskFormat() taskfile.Format {
	format := taskfile.Format{Nearest: cmdline.ClosestName}
	for _, f := range newSubmitCommand().Flags {
		name := f.Names()[0]
		if cmdline.IsGlobal(f) || slices.Contains(aboutTheCall, name) || len(name) == 1 { // a short name of a list
			continue
		}
		field := taskfile.Field{Name: name, About: strings.ReplaceAll(cmdline.FlagUsage(f), "`", ""), Unless: fieldUnless[name], With: fieldWith[name], Calls: name == "handler"}
		switch cmdline.UnwrapFlag(f).(type) {
		case *cli.BoolFlag:
			field.Kind = taskfile.Switch
		case *cli.IntFlag:
			field.Kind = taskfile.Number
		case cmdline.DurationFlag:
			field.Kind = taskfile.Duration
		}
		if kind, ok := fieldKinds[name]; ok {
			field.Kind = kind
		}
		format.Fields = append(format.Fields, field)
	}
	return format
}

// newSubmitCommand is "mw submit" as it is before anything is parsed.
func newSubmitCommand() *cli.Command {
	command := SubmitCommand()
	cmdline.SetUpCommand(command, "MW")
	return command
}

// withFlags returns a context like that of a "mw submit" to which these flags were given, and no others.
// Their variables count as ever.
func withFlags(c *cli.Context, values []taskfile.Value) (with *cli.Context, err error) {
	line := []string{cmdline.CommandName(c)}
	for _, v := range values {
		for _, text := range v.Texts {
			line = append(line, "--"+v.Field+"="+text)
		}
	}
	parsed := errors.New("parsed")
	submit := &cli.App{
		HelpName: c.Command.HelpName, Flags: newSubmitCommand().Flags, HideHelp: true, HideVersion: true, DisableSliceFlagSeparator: true,
		Writer: io.Discard, OnUsageError: cmdline.OnUsageError, ExitErrHandler: func(*cli.Context, error) {},
		Before: func(c *cli.Context) error { with = c; return parsed }, // what cli does after that takes long
	}
	if err = submit.RunContext(c.Context, line); !errors.Is(err, parsed) {
		return nil, err
	}
	return with, nil
}

// flagValues returns what the flags of a context say, as fields.
func flagValues(c *cli.Context, format taskfile.Format) (values []taskfile.Value) {
	for _, f := range format.Fields {
		if !c.IsSet(f.Name) {
			continue
		}
		var texts []string
		switch cmdline.FindFlag(c, f.Name).(type) {
		case *cli.BoolFlag:
			texts = []string{fmt.Sprint(c.Bool(f.Name))}
		case *cli.IntFlag:
			texts = []string{fmt.Sprint(c.Int(f.Name))}
		case cmdline.DurationFlag:
			texts = []string{cmdline.DurationArg(c.Duration(f.Name))}
		case *cli.StringFlag:
			texts = []string{c.String(f.Name)}
		default:
			texts = c.StringSlice(f.Name)
		}
		values = append(values, taskfile.Value{Field: f.Name, Texts: texts})
	}
	return values
}
