package submitcmd

import (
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
		if slices.Contains(groups, o.Group) && !o.Is(option.NoFlag) {
			flags = append(flags, optionFlag(o))
		}
	}
	return flags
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

// parseOptions passes the named flags to the shared parser. Without names, it passes all that the parser reads.
func parseOptions(c *cli.Context, names ...string) (spec task.Spec, err error) {
	values := make(map[string]any)
	for _, o := range option.Table {
		if o.Is(option.Custom) || len(names) > 0 && !slices.Contains(names, o.Name) || !c.IsSet(o.Name) {
			continue
		}
		if values[o.Name], err = optionValue(c, o); err != nil {
			return spec, err
		}
	}
	spec, err = option.Parse(option.Input{Values: values, Unmet: func(name string) option.Verdict { return unmetFlag(c, name) }})
	if err != nil {
		return spec, cmdline.Usagef(c, "%v", err)
	}
	return spec, nil
}

func optionValue(c *cli.Context, o option.Option) (any, error) {
	switch o.Type {
	case option.Switch:
		return c.Bool(o.Name), nil
	case option.Number:
		return c.Int(o.Name), nil
	case option.Duration:
		return c.Duration(o.Name), nil
	case option.Time:
		return readTimeFlag(c, o.Name)
	case option.Pairs:
		return cmdline.ReadPairs(c, o.Name)
	}
	return c.String(o.Name), nil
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
