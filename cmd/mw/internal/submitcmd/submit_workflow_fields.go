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

// Each flag of "mw submit" that configures a task has a workflow file field with the same name.
// Fields are parsed as flags, so both share the same features and validation.

// invocationFlags lists the flags that control "mw submit" itself rather than the task. They have
// no workflow file field.
var invocationFlags = []string{"detach", "wait-if-full", "follow", "pty", "fetch", "ordered", "tag", "script", "file", "param", "id-only", "dry-run", "schema"}

// fieldKinds lists the workflow file fields whose value syntax differs from the corresponding flag.
var fieldKinds = map[string]taskfile.Kind{
	"env": taskfile.Pairs, "secret": taskfile.Pairs, "need": taskfile.Pairs, "on": taskfile.Pairs, "label": taskfile.Pairs,
	"after": taskfile.Tasks, "after-any": taskfile.Tasks, "after-failed": taskfile.Tasks, "after-each": taskfile.Tasks,
	"input": taskfile.List, "each": taskfile.List, "each-from": taskfile.Tasks,
	"array": taskfile.List, "retry-on": taskfile.List, "fail-on": taskfile.List, // comma-separated in the flag
	"stdin": taskfile.Text, // The field holds the input text, whereas the --stdin flag is a boolean.
}

// fieldUnless maps a field to the fields that conflict with it. If one of those is set, the field's
// default does not apply. The same map decides which command-line flags override a script's
// directives. fieldWith maps a field to the field that it requires. See [taskfile.Field].
var (
	fieldUnless = map[string][]string{
		"image": {"handler"}, "here": {"dir"}, "dir": {"here"}, "at": {"in"}, "in": {"at"}, "retries": {"at-most-once"}, "at-most-once": {"retries"},
		"key": {"unique"}, "unique": {"key"}, "key-for": {"unique"}, "detach": {"follow"}, "follow": {"detach"},
	}
	fieldWith = map[string]string{"backoff": "retries", "retry-on": "retries", "fail-on": "retries", "key-for": "key", "max-fails": "array"}
)

// taskFormat returns the fields that a task in a workflow file can have.
func taskFormat() taskfile.Format {
	format := taskfile.Format{Nearest: cmdline.ClosestName, TopLevel: topLevelFields}
	for _, f := range newSubmitCommand().Flags {
		name := f.Names()[0]
		// Skip one-letter flags. They are the short aliases of repeatable flags, which package cmdline
		// registers as separate flags.
		if cmdline.IsGlobal(f) || slices.Contains(invocationFlags, name) || len(name) == 1 {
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

// newSubmitCommand returns a fresh "mw submit" command whose flags have not been parsed.
func newSubmitCommand() *cli.Command {
	command := SubmitCommand()
	cmdline.SetUpCommand(command, "MW")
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
