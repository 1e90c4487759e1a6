package cmdline

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/mwqueue/mw/internal/lazyregexp"
	"github.com/urfave/cli/v2"
)

// OnUsageError says in one line of our own words what was wrong with the flags.
// The libraries have only their text to tell it.
func OnUsageError(c *cli.Context, err error, _ bool) error {
	for _, m := range mistyped {
		if found := m.pattern().FindStringSubmatch(err.Error()); found != nil {
			return Usagef(c, "%s", m.say(c, found[1:]))
		}
	}
	return Usagef(c, "%s", ErrorText(err))
}

// mistyped is what the packages flag (parseOne, failf) and cli (Apply of each
// kind of flag, normalizeFlag) say, and what we make of it.
var mistyped = []struct {
	pattern func() *regexp.Regexp
	say     func(c *cli.Context, found []string) string
}{
	{lazyregexp.New(`^flag provided but not defined: -(.*)$`), func(c *cli.Context, f []string) string {
		if ours := ofSbatch[f[0]]; FlagByName(c.Command.Flags, ours) != nil {
			text := fmt.Sprintf("there is no flag %s: what it is for sbatch is %s here", FlagWithDashes(f[0]), FlagWithDashes(ours))
			if givesScript(c) {
				text += ", and arguments of the script come after --"
			}
			return text
		}
		if givesScript(c) {
			return fmt.Sprintf("there is no flag %s: arguments of the script that begin with a dash come after --", FlagWithDashes(f[0]))
		}
		if c.Command.Name == "ps" && (f[0] == "a" || f[0] == "all") {
			return fmt.Sprintf("there is no flag %s: ps lists what has ended, too, and older tasks with -n 1000", FlagWithDashes(f[0]))
		}
		var names []string
		for _, known := range c.Command.Flags {
			names = append(names, known.Names()[0])
		}
		if near := ClosestName(f[0], names); near != "" {
			return fmt.Sprintf("there is no flag %s: did you mean %s?", FlagWithDashes(f[0]), FlagWithDashes(near))
		}
		return "there is no flag " + FlagWithDashes(f[0])
	}},
	{lazyregexp.New(`^bad flag syntax: (.*)$`), func(_ *cli.Context, f []string) string {
		return "there is no flag " + f[0]
	}},
	{lazyregexp.New(`^flag needs an argument: -(.*)$`), func(_ *cli.Context, f []string) string {
		return FlagWithDashes(f[0]) + " needs a value"
	}},
	{lazyregexp.New(`(?s)^invalid (?:boolean )?value "(.*)" for (?:flag )?-([^ ]+): (.*)$`), func(c *cli.Context, f []string) string {
		return fmt.Sprintf("%s: %s", FlagWithDashes(f[1]), noValue(c, f[1], f[0], f[2]))
	}},
	{lazyregexp.New(`(?s)^could not parse "(.*)" as .* value from environment variable "([^"]+)" for flag ([^ ]+): (.*)$`), func(c *cli.Context, f []string) string {
		return fmt.Sprintf("%s: %s", f[1], noValue(c, f[2], f[0], f[3]))
	}},
	{lazyregexp.New(`^Cannot use two forms of the same flag: ([^ ]+) ([^ ]+)$`), func(_ *cli.Context, f []string) string {
		return fmt.Sprintf("%s and %s are the same flag: give one", FlagWithDashes(f[0]), FlagWithDashes(f[1]))
	}},
}

// ofSbatch has the flags for what people type from habit. Package jobscript understands all of them, in scripts.
var ofSbatch = map[string]string{
	"partition": "queue", "job-name": "name", "time": "timeout", "cpus-per-task": "cpus", "dependency": "after",
	"export": "env", "chdir": "dir", "licenses": "need", "begin": "at",
}

// FlagWithDashes is a flag as it is typed.
func FlagWithDashes(name string) string {
	name = strings.TrimPrefix(name, "-")
	return "--"[:min(len(name), 2)] + name
}

// noValue says why a text, quoted already, is no value of a flag.
func noValue(c *cli.Context, flag, text, why string) string {
	kind := "value"
	switch FindFlag(c, flag).(type) {
	case *cli.IntFlag, *cli.Int64Flag:
		kind = "whole number"
		if strings.Contains(why, "out of range") {
			return fmt.Sprintf(`"%s" is out of range`, text)
		}
	case DurationFlag:
		kind = "duration like 30s or 3d"
	case *cli.BoolFlag:
		return fmt.Sprintf(`"%s" is neither true nor false`, text)
	}
	return fmt.Sprintf(`"%s" is no %s`, text, kind)
}

// NoArguments refuses words after a command that takes none. After one that has
// subcommands the word was meant to be one of them.
func NoArguments(c *cli.Context) error {
	word := c.Args().First()
	switch {
	case word == "":
		return nil
	case len(c.Command.Subcommands) == 0:
		return Usagef(c, "%s takes no arguments, got %q", c.Command.Name, word)
	}
	return &Failure{
		Err:  fmt.Errorf("%s has no command %q", c.Command.HelpName, word),
		Code: ExitUsage,
		Hint: HelpHint(c) + DidYouMean(c.Command.Subcommands, word),
	}
}

func NoSuchCommand(name string) *Failure {
	return &Failure{Err: fmt.Errorf("there is no command %q", name), Code: ExitUsage, Hint: HelpHint(nil)}
}
