package submitcmd

import (
	"cmp"
	"os"
	"slices"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// optionFlags returns the flags of the options in the given groups of the option table.
func optionFlags(groups ...string) (flags []cli.Flag) {
	for _, o := range option.Table {
		o.Group = helpGroup(o)
		if slices.Contains(groups, o.Group) && !o.Is(option.NoFlag) {
			flags = append(flags, optionFlag(o))
		}
	}
	return flags
}

// The help moves some general options into these groups, so that its first group stays short.
const (
	environmentGroup   = "Environment"
	deduplicationGroup = "Idempotency keys and deduplication"
)

// helpGroup returns the heading under which the help lists an option.
func helpGroup(o option.Option) string {
	switch o.Name {
	case "env", "secret", "dir", "here", "stdin", "shell", "export":
		return environmentGroup
	case "key", "key-for", "unique", "debounce", "max-delay", "successor":
		return deduplicationGroup
	}
	return o.Group
}

func optionFlag(o option.Option) cli.Flag {
	var aliases []string
	if o.Short != "" {
		aliases = []string{o.Short}
	}
	if o.Name == "stdin" { // The flag takes no value, because it reads this process's stdin.
		o.Type = option.Switch
	}
	switch o.Type {
	case option.Switch:
		return &cli.BoolFlag{Category: o.Group, Name: o.Name, Aliases: aliases, Usage: o.Help}
	case option.Number:
		return &cli.IntFlag{Category: o.Group, Name: o.Name, Aliases: aliases, Usage: o.Help, DefaultText: o.Default}
	case option.Duration:
		return &cli.DurationFlag{Category: o.Group, Name: o.Name, Aliases: aliases, Usage: o.Help, DefaultText: o.Default}
	case option.Pairs, option.List, option.Tasks:
		return &cli.StringSliceFlag{Category: o.Group, Name: o.Name, Aliases: aliases, Usage: o.Help, KeepSpace: o.Is(option.Verbatim)}
	}
	return &cli.StringFlag{Category: o.Group, Name: o.Name, Aliases: aliases, Usage: o.Help, DefaultText: o.Default}
}

// readOptions decodes the flags of the selected options for the shared parser.
func readOptions(c *cli.Context, selected func(option.Option) bool) (in option.Input, err error) {
	in = option.Input{Values: make(map[string]any), Unmet: func(name string) option.Verdict { return unmetFlag(c, name) }}
	given := c.FlagNames() // Context.IsSet would search all flags for each option, in each step of a workflow.
	for i := range option.Table {
		o := &option.Table[i]
		// The names of a repeatable flag share their values, but each name is set separately.
		isGiven := slices.Contains(given, o.Name) || slices.Contains(given, o.Short)
		if isGiven && selected(*o) && (c.IsSet(o.Name) || o.Short != "" && c.IsSet(o.Short)) {
			if in.Values[o.Name], err = optionValue(c, *o); err != nil {
				return in, err
			}
		}
	}
	return in, nil
}

// parseOptions adds the selected options to a command. For a schedule, --env SHELL=… is the default of --shell,
// like a SHELL line in a crontab.
func parseOptions(c *cli.Context, command task.Spec, selected func(option.Option) bool) (task.Spec, error) {
	in, err := readOptions(c, selected)
	if err != nil {
		return command, err
	}
	if env, ok := in.Values["env"].(map[string]string); ok && isSchedule(c) {
		in.Values["shell"] = cmp.Or(c.String("shell"), env["SHELL"])
	}
	in.Command = command
	spec, err := option.Parse(in)
	return spec, cmdline.AsUsage(c, err)
}

func optionValue(c *cli.Context, o option.Option) (any, error) {
	switch o.Name {
	case "env":
		return readEnv(c)
	case "secret", "optional-secret":
		return readSecrets(c, o.Name)
	case "each":
		return readItems(c)
	case "stdin": // The caller reads the input after all flags have been validated.
		return task.Stdin(nil), nil
	case "on-failure", "on-success":
		hook := task.Spec{Shell: c.String(o.Name)}
		escapeInvalidUTF8(&hook)
		return hook.Shell, nil
	}
	switch o.Type {
	case option.Tasks, option.List:
		return c.StringSlice(o.Name), nil
	case option.Time:
		return readTimeFlag(c, o.Name)
	case option.Pairs:
		return cmdline.ReadPairs(c, o.Name)
	}
	return c.Value(o.Name), nil
}

// checkEmptyFlags rejects an empty time or directory, which usually comes from an unset variable. An empty value may
// still override a default from the environment.
func checkEmptyFlags(c *cli.Context) error {
	for _, name := range []string{"at", "dir", "workdir"} {
		if isSchedule(c) || !c.IsSet(name) || c.String(name) != "" || !mentionsFlag(c, name) {
			continue
		}
		if os.Getenv("MW_SUBMIT_"+cmdline.EnvName(name)) == "" && os.Getenv("MW_EACH_"+cmdline.EnvName(name)) == "" {
			return cmdline.Usagef(c, `--%s is empty: give a value or omit the flag; in a script, write ${VALUE:+--%[1]s "$VALUE"}`, name)
		}
	}
	return nil
}

func mentionsFlag(c *cli.Context, name string) bool {
	return slices.ContainsFunc(cmdline.Argv(c), func(arg string) bool { return arg == "--"+name || arg == "--"+name+"=" })
}

// unmetFlag decides about a flag that lacks the flag that it requires.
func unmetFlag(c *cli.Context, name string) option.Verdict {
	switch {
	case os.Getenv("MW_SUBMIT_"+cmdline.EnvName(name)) != "":
		return option.Drop
	case name == "signal" && scriptOf(c) != nil: // A script may leave the time limit to the command line.
		return option.Drop
	case name == "signal" && inWorkflowFile(c): // The API accepts this too.
		noteOnce(`warning: a task has a signal but no time limit; the signal is sent only if you add one, as with "mw edit --timeout"`)
		return option.Keep
	}
	return option.Refuse
}
