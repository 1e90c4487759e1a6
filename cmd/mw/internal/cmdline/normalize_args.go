package cmdline

import (
	"cmp"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/urfave/cli/v2"
)

type lineKey struct{}

// Argv returns the complete command line, either as typed or as passed to [Rerun].
func Argv(c *cli.Context) []string {
	line, _ := c.Context.Value(lineKey{}).([]string)
	return line
}

// NormalizeArgs rewrites a command line into the form that urfave/cli accepts. It splits attached
// values (-n1 becomes -n 1) and combined short flags (-sn becomes -s -n), and it moves flags that
// follow a command's arguments in front of them. The arguments of [verbatimCommands] are left unchanged.
func NormalizeArgs(app *cli.App, argv []string) []string {
	line, rest := argv[:1:1], argv[1:]
	var command string // the top-level command, not a subcommand
	var path, arguments []string
	var at *cli.Command
	commands, flags := app.Commands, app.Flags
	for len(rest) > 0 {
		word := rest[0]
		if len(word) < 2 || word[0] != '-' || len(arguments) > 0 && '0' <= word[1] && word[1] <= '9' {
			i := slices.IndexFunc(commands, func(c *cli.Command) bool { return c.HasName(word) })
			if i < 0 && at != nil && len(commands) == 0 && !slices.Contains(verbatimCommands, strings.Join(path, " ")) {
				arguments, rest = append(arguments, word), rest[1:]
				continue
			}
			if i < 0 {
				break
			}
			at, command, path = commands[i], cmp.Or(command, word), append(path, commands[i].Name)
			commands, flags = at.Subcommands, at.Flags
			if line, rest = append(line, word), rest[1:]; at.SkipFlagParsing {
				return append(line, rest...)
			}
			continue
		}
		if word == "--" {
			return slices.Concat(line, rest[:1], arguments, rest[1:])
		}
		if len(commands) == 0 && isHelp(word) {
			return append(line, word) // Drop the remaining words, which urfave/cli would treat as a help topic.
		}
		if command == "each" {
			word = option.CanonicalParallelFlag(word)
		}
		words, wants := SplitShortFlags(flags, word)
		if command == "each" && (words[0] == "-j" || words[0] == "-P") {
			words[0] = "--jobs" // GNU parallel accepts several spellings on one line, and uses the last value.
		}
		line, rest = append(line, words...), rest[1:]
		if wants && len(rest) == 0 {
			return line // An argument must not become the missing value.
		}
		if wants {
			line, rest = append(line, rest[0]), rest[1:]
		}
	}
	if at != nil && hasTrailingHelp(at, line, rest) {
		return append(line, "--help")
	}
	return slices.Concat(line, arguments, rest)
}

// verbatimCommands lists the commands whose arguments may look like flags, because they are another
// command line or free text. In all other commands, flags may appear anywhere.
var verbatimCommands = []string{"submit", "each", "cron add", "lock", "step", "zk", "report", "autoscale"}

// SplitShortFlags splits combined short flags, such as "-sn1" into "-s", "-n" and "1". Any other
// word is returned unchanged. The wants result reports whether the last flag takes the next word as
// its value.
func SplitShortFlags(flags []cli.Flag, word string) (words []string, wants bool) {
	name, _, closed := strings.Cut(strings.TrimPrefix(word[1:], "-"), "=")
	if len(name) < 2 || word[1] == '-' || FlagByName(flags, name) != nil {
		return []string{word}, !closed && TakesValue(flags, name)
	}
	for i, letter := range word[1:] {
		short := string(letter)
		if FlagByName(flags, short) == nil {
			return []string{word}, false
		}
		words = append(words, "-"+short)
		if TakesValue(flags, short) {
			value := word[1+i+len(short):]
			if value == "" {
				return words, true
			}
			return append(words, value), false
		}
	}
	return words, false
}

// AfterDoubleDash reports whether args directly follows "--" in argv. The args slice must be a
// suffix of argv.
func AfterDoubleDash(argv, args []string) bool {
	i := len(argv) - len(args) - 1
	return i >= 0 && argv[i] == "--"
}

// FlagsMovedKey is a context key. It is set when a command is rerun with its trailing flags moved
// in front of the arguments, and it prevents a second rerun.
type FlagsMovedKey struct{}

// MisplacedFlag searches the arguments of the user's program for a long flag that the mw command
// also has. It returns the first such flag, or "". Short flags are ignored, because they often
// coincide with the program's own flags.
func MisplacedFlag(c *cli.Context, program []string) string {
	for _, word := range program[min(1, len(program)):] {
		name, _, _ := strings.Cut(strings.TrimPrefix(word, "--"), "=")
		if strings.HasPrefix(word, "--") && len(name) > 1 && isOwnFlag(FlagByName(c.Command.Flags, name)) {
			return "--" + name
		}
	}
	return ""
}

// ParallelCategory is the help category of the flags that "mw each" shares with GNU parallel.
const ParallelCategory = "GNU parallel"

// isOwnFlag reports whether f exists and is specific to mw. Many programs have flags with the same names
// as GNU parallel's, such as --verbose and --resume.
func isOwnFlag(f cli.Flag) bool {
	categorized, ok := f.(cli.CategorizableFlag)
	return f != nil && !(ok && categorized.GetCategory() == ParallelCategory)
}

// hasScriptFlag reports whether the raw command line contains --script. It works even if flag
// parsing failed.
func hasScriptFlag(c *cli.Context) bool {
	return FlagByName(c.Command.Flags, "script") != nil && slices.ContainsFunc(Argv(c), isScriptFlag)
}

func isScriptFlag(word string) bool {
	return word == "--script" || strings.HasPrefix(word, "--script=")
}
