package cmdline

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/urfave/cli/v2"
)

// OnUsageError rewrites a flag parsing error as a one-line message in mw's style. The libraries
// return untyped errors, so it matches their text.
func OnUsageError(c *cli.Context, err error, _ bool) error {
	for _, m := range usageErrors {
		if found := m.pattern().FindStringSubmatch(err.Error()); found != nil {
			return Usagef(c, "%s", m.message(c, found[1:]))
		}
	}
	return Usagef(c, "%s", ErrorText(err))
}

// usageErrors maps library error texts to mw's messages. The texts come from the standard flag
// package (parseOne, failf) and from urfave/cli (each flag's Apply method, normalizeFlag).
var usageErrors = []struct {
	pattern func() *regexp.Regexp
	message func(c *cli.Context, found []string) string
}{
	{lazyregexp.New(`^flag provided but not defined: -(.*)$`), func(c *cli.Context, f []string) string {
		return unknownFlag(c, f[0])
	}},
	{lazyregexp.New(`^bad flag syntax: (.*)$`), func(_ *cli.Context, f []string) string {
		return "unknown flag " + f[0]
	}},
	{lazyregexp.New(`^flag needs an argument: -(.*)$`), func(_ *cli.Context, f []string) string {
		return FlagWithDashes(f[0]) + " needs a value"
	}},
	{lazyregexp.New(`(?s)^invalid (?:boolean )?value "(.*)" for (?:flag )?-([^ ]+): (.*)$`), func(c *cli.Context, f []string) string {
		return fmt.Sprintf("%s: %s", FlagWithDashes(f[1]), invalidValue(c, f[1], f[0], f[2]))
	}},
	{lazyregexp.New(`(?s)^could not parse "(.*)" as .* value from environment variable "([^"]+)" for flag ([^ ]+): (.*)$`), func(c *cli.Context, f []string) string {
		return fmt.Sprintf("%s: %s", f[1], invalidValue(c, f[2], f[0], f[3]))
	}},
	{lazyregexp.New(`^Cannot use two forms of the same flag: ([^ ]+) ([^ ]+)$`), func(_ *cli.Context, f []string) string {
		return fmt.Sprintf("%s and %s are the same flag; use only one", FlagWithDashes(f[0]), FlagWithDashes(f[1]))
	}},
}

// unknownFlag returns the message for a flag that the command does not have. It suggests mw's
// equivalent of another tool's flag, or a flag with a similar spelling.
func unknownFlag(c *cli.Context, name string) string {
	text := "unknown flag " + FlagWithDashes(name)
	var names []string
	for _, known := range c.Command.Flags {
		names = append(names, known.Names()[0])
	}
	equivalent, similar := suggestFrom(FlagSuggestions, name, names), ClosestName(name, names)
	switch {
	case CommandName(c) == "each" && option.ParallelHint(name) != "" && !hasScriptFlag(c):
		return text + "; " + option.ParallelHint(name)
	case equivalent != "" && hasScriptFlag(c):
		return fmt.Sprintf("%s; use %s, or put the script's own arguments after --", text, FlagWithDashes(equivalent))
	case equivalent != "":
		return fmt.Sprintf("%s; use %s", text, FlagWithDashes(equivalent))
	case hasScriptFlag(c):
		return text + "; put script arguments that start with a dash after --"
	case c.Command.Name == "ps" && (name == "a" || name == "all"):
		return text + "; ps already lists finished tasks, and -n 1000 shows older ones"
	case name == "concurrency" && CommandName(c) == "queue set":
		return text + "; use --limit"
	case name == "concurrency" && CommandName(c) == "submit":
		return text + `; use --array 1-100%4 to run 4 elements of a job array at a time, or --need with a concurrency limit (see "mw limit")`
	case CommandName(c) == "each" && (name == "array" || name == "follow"):
		return text + `; it is a flag of "mw submit" only`
	case similar != "":
		return fmt.Sprintf("%s; did you mean %s?", text, FlagWithDashes(similar))
	case CommandName(c) == "each":
		return text + "; if it is an option of GNU parallel or xargs, mw has no equivalent"
	}
	return text
}

// FlagWithDashes returns a flag's name with its dashes: -n or --name.
func FlagWithDashes(name string) string {
	name = strings.TrimPrefix(name, "-")
	return "--"[:min(len(name), 2)] + name
}

// invalidValue returns a message that explains why a flag's value is invalid. The text parameter is
// the value, already escaped.
func invalidValue(c *cli.Context, flag, text, why string) string {
	kind := "value"
	switch FindFlag(c, flag).(type) {
	case *cli.IntFlag, *cli.Int64Flag:
		kind = "whole number"
		if strings.Contains(why, "out of range") {
			return fmt.Sprintf(`"%s" is out of range`, text)
		}
	case DurationFlag:
		kind = "duration such as 30s or 3d"
	case *cli.BoolFlag:
		return fmt.Sprintf(`"%s" is neither true nor false`, text)
	}
	return fmt.Sprintf(`"%s" is not a %s`, text, kind)
}

// NoArguments returns a usage error if the command has arguments. If the command has subcommands,
// the first argument is reported as an unknown subcommand.
func NoArguments(c *cli.Context) error {
	word := c.Args().First()
	switch {
	case word == "":
		return nil
	case c.Command.Name == "worker" && slices.Contains([]string{"list", "ls", "ps", "status"}, word):
		return &Failure{Err: fmt.Errorf("worker takes no arguments, got %q", word), Code: ExitUsage, Hint: `"mw workers" lists the workers`}
	case len(c.Command.Subcommands) == 0:
		return Usagef(c, "%s takes no arguments, got %q", c.Command.Name, word)
	}
	hint := HelpHint(c)
	if meant := suggestCommand(c.Command.Subcommands, word); meant != "" {
		hint = fmt.Sprintf("did you mean %q? For all subcommands, %s", meant, hint)
	}
	return &Failure{Err: fmt.Errorf("%s has no subcommand %q", CommandName(c), word), Code: ExitUsage, Hint: hint}
}

// WithoutArguments returns an action that rejects arguments, and otherwise calls the given action.
func WithoutArguments(action cli.ActionFunc) cli.ActionFunc {
	return func(c *cli.Context) error {
		if err := NoArguments(c); err != nil {
			return err
		}
		return action(c)
	}
}

// Positive returns a usage error if one of the integer or duration flags is set to 0 or less.
func Positive(c *cli.Context, names ...string) error {
	for _, name := range names {
		switch d, isDuration := c.Value(name).(time.Duration); {
		case !c.IsSet(name):
		case isDuration && d <= 0:
			return Usagef(c, "--%s is %s, must be more than 0", name, d)
		case !isDuration && c.Int64(name) < 1:
			return Usagef(c, "--%s is %d, must be at least 1", name, c.Int64(name))
		}
	}
	return nil
}

// NotNegative returns a usage error if one of the integer or duration flags is negative.
func NotNegative(c *cli.Context, names ...string) error {
	for _, name := range names {
		if value := c.String(name); strings.HasPrefix(value, "-") {
			return Usagef(c, "--%s is %s, must not be negative", name, value)
		}
	}
	return nil
}

func NoSuchCommand(name string) *Failure {
	return &Failure{Err: fmt.Errorf("unknown command %q", name), Code: ExitUsage, Hint: HelpHint(nil)}
}
