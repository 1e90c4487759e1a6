package submitcmd

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/internal/policy/taskfile"
	"github.com/urfave/cli/v2"
)

// invocationFlags lists the flags that control "mw submit" itself rather than the task. They have
// no workflow file field.
var invocationFlags = []string{"detach", "wait-if-full", "follow", "pty", "fetch", "ordered", "tag", "scratch", "script", "file", "param", "id-only", "dry-run", "schema", "join"}

// fieldKinds maps the types of options to their syntax in a workflow file. The other types are text.
var fieldKinds = map[option.Type]taskfile.Kind{
	option.Number: taskfile.Number, option.Switch: taskfile.Switch, option.Duration: taskfile.Duration,
	option.List: taskfile.List, option.Ranges: taskfile.List, option.Pairs: taskfile.Pairs, option.Tasks: taskfile.Tasks,
}

// overridingFlags returns the other flags that override a script's directive for the named flag.
func overridingFlags(name string) []string {
	switch name {
	case "detach":
		return []string{"follow"}
	case "follow":
		return []string{"detach"}
	}
	return option.Find(name).Unless
}

// taskFormat returns the fields that a task in a workflow file can have.
func taskFormat() taskfile.Format {
	format := taskfile.Format{Nearest: cmdline.ClosestName, TopLevel: topLevelFields}
	for _, o := range option.Table {
		field := taskfile.Field{
			Name: o.Name, Kind: fieldKinds[o.Type], About: strings.ReplaceAll(o.Help, "`", ""),
			Unless: o.Unless, Calls: o.Name == "handler", Items: o.Name == "each", KeepsEmpty: o.Name == "undoes",
		}
		if len(o.Requires) == 1 {
			field.With = o.Requires[0]
		}
		format.Fields = append(format.Fields, field)
	}
	return format
}

// newSubmitCommand returns a fresh "mw submit" command that has a flag for every field of a workflow file.
func newSubmitCommand() *cli.Command {
	command := SubmitCommand()
	cmdline.SetUpCommand(command, "MW")
	for _, name := range option.Names(option.NoFlag) {
		command.Flags = append(command.Flags, cmdline.CacheFlagNames([]cli.Flag{optionFlag(option.Find(name))})...)
	}
	return command
}

// withFlags returns the context that "mw submit" would have if it were run with exactly the given
// flags. The flags' environment variables still apply.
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
		// Abort after parsing, because the rest of urfave/cli's setup is slow.
		Before: func(c *cli.Context) error { with = c; return parsed },
	}
	if err = submit.RunContext(c.Context, line); !errors.Is(err, parsed) {
		return nil, err
	}
	return with, nil
}

// A flagCache lets the steps that have the same fields share one context. Building a context takes
// far more time and memory than the rest of a step.
type flagCache map[string]*cli.Context

// parse is like [withFlags].
func (cache flagCache) parse(c *cli.Context, values []taskfile.Value) (with *cli.Context, err error) {
	var key []byte
	for _, v := range values {
		key = fmt.Appendf(key, "%s%q", v.Field, v.Texts)
	}
	if with = cache[string(key)]; with == nil {
		with, err = withFlags(c, values)
		cache[string(key)] = with
	}
	return with, err
}

// flagValues converts the flags that are set in c to workflow file fields.
func flagValues(c *cli.Context, format taskfile.Format) (values []taskfile.Value) {
	for _, f := range format.Fields {
		if !c.IsSet(f.Name) {
			continue
		}
		var texts []string
		switch value := c.Value(f.Name).(type) {
		case bool, int, string:
			texts = []string{fmt.Sprint(value)}
		case time.Duration:
			texts = []string{cmdline.DurationArg(value)}
		default:
			texts = c.StringSlice(f.Name)
		}
		values = append(values, taskfile.Value{Field: f.Name, Texts: texts})
	}
	return values
}
