package cmdline

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/urfave/cli/v2"
)

type lineKey struct{}

// Argv returns the whole command line that runs: as it was typed, or as a command has [Rerun] run it again.
func Argv(c *cli.Context) []string {
	line, _ := c.Context.Value(lineKey{}).([]string)
	return line
}

// NormalizeArgs rewrites short flags that carry their value, as -n1, or stand together, as -sn,
// for the package cli, which takes only -n 1 and -s -n. Flags behind IDs go before them. What
// follows the flags of another command stays as it is.
func NormalizeArgs(app *cli.App, argv []string) []string {
	line, rest := argv[:1:1], argv[1:]
	var command string // of mw, not of another command
	var ids []string
	var at *cli.Command
	commands, flags := app.Commands, app.Flags
	for len(rest) > 0 {
		word := rest[0]
		if len(word) < 2 || word[0] != '-' {
			i := slices.IndexFunc(commands, func(c *cli.Command) bool { return c.HasName(word) })
			if i < 0 && slices.Contains(idCommands, command) {
				ids, rest = append(ids, word), rest[1:]
				continue
			}
			if i < 0 {
				break
			}
			at, command = commands[i], cmp.Or(command, word)
			commands, flags = at.Subcommands, at.Flags
			line, rest = append(line, word), rest[1:]
			continue
		}
		if word == "--" {
			break
		}
		if len(commands) == 0 && isHelp(word) {
			return append(line, word) // cli would look for help about the next word
		}
		words, wants := SplitShortFlags(flags, word)
		line, rest = append(line, words...), rest[1:]
		if wants && len(rest) > 0 {
			line, rest = append(line, rest[0]), rest[1:]
		}
	}
	if at != nil && helpBehind(at, line, rest) {
		return append(line, "--help")
	}
	return slices.Concat(line, ids, rest)
}

// idCommands take nothing but the IDs of tasks, none of which looks like a flag.
var idCommands = []string{"status", "explain", "wait", "logs", "results", "result", "cancel", "retry", "hold", "release"}

// SplitShortFlags makes "-s", "-n", "1" of "-sn1"; any other word comes back alone. The last
// flag wants the next word if that is its value.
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

// AfterDoubleDash reports whether args, the end of argv, came after a "--".
func AfterDoubleDash(argv, args []string) bool {
	i := len(argv) - len(args) - 1
	return i >= 0 && argv[i] == "--"
}

// FlagsMovedKey marks the context of a command line whose flags stood after the
// name, and were put before it.
type FlagsMovedKey struct{}

// FlagsAfterName lets flags follow the name that a command takes, as in: mw cron pause nightly --for 7d.
func FlagsAfterName(action cli.ActionFunc) cli.ActionFunc {
	return flagsBehind(action, func([]string) int { return 1 })
}

// FlagsAfterNames lets flags follow all the names that a command takes.
func FlagsAfterNames(action cli.ActionFunc) cli.ActionFunc {
	return flagsBehind(action, func(words []string) int {
		return slices.IndexFunc(words, func(word string) bool { return strings.HasPrefix(word, "-") })
	})
}

// flagsBehind lets flags follow so many of the words.
func flagsBehind(action cli.ActionFunc, count func(words []string) int) cli.ActionFunc {
	return func(c *cli.Context) error {
		words := c.Args().Slice()
		n := count(words)
		if n < 1 || len(words) <= n || !strings.HasPrefix(words[n], "-") || c.Context.Value(FlagsMovedKey{}) != nil {
			return action(c)
		}
		line := slices.Concat(Argv(c)[:len(Argv(c))-len(words)], words[n:], words[:n])
		return Rerun(context.WithValue(c.Context, FlagsMovedKey{}, true), c, line)
	}
}

// FlagsFirst returns a command line in which the flags that stand after an argument come
// before it, or nil if there are none: "remove 2 --servers X" must not ask another service.
func FlagsFirst(c *cli.Context) []string {
	var flags, rest []string
	args := c.Args().Slice()
	for i := 0; i < len(args); i++ {
		if args[i] == "--" {
			rest = append(rest, args[i+1:]...)
			break
		}
		if len(args[i]) < 2 || args[i][0] != '-' {
			rest = append(rest, args[i])
			continue
		}
		flags = append(flags, args[i])
		name, _, whole := strings.Cut(strings.TrimLeft(args[i], "-"), "=")
		if name == "help" || name == "h" {
			return []string{c.Command.Name, "--help"}
		}
		if _, isBool := FindFlag(c, name).(*cli.BoolFlag); whole || isBool {
			continue
		}
		if i++; i == len(args) {
			return append([]string{c.Command.Name}, flags...) // which says that the last one needs a value
		}
		flags = append(flags, args[i])
	}
	if flags == nil {
		return nil
	}
	line := []string{c.Command.Name}
	for _, f := range c.Command.Flags {
		if name := f.Names()[0]; slices.Contains(c.LocalFlagNames(), name) {
			line = append(line, fmt.Sprintf("--%s=%v", name, c.Value(name)))
		}
	}
	return slices.Concat(line, flags, []string{"--"}, rest)
}

// MisplacedFlag returns the first flag behind the name of a program that c has, too; "" if there is none. Short ones
// do not count: most programs have some.
func MisplacedFlag(c *cli.Context, program []string) string {
	for _, word := range program[min(1, len(program)):] {
		name, _, _ := strings.Cut(strings.TrimPrefix(word, "--"), "=")
		if strings.HasPrefix(word, "--") && len(name) > 1 && FlagByName(c.Command.Flags, name) != nil {
			return "--" + name
		}
	}
	return ""
}

// WarnMisplacedFlag says where flags of c go, if one stands behind the program, and no "--" before that.
func WarnMisplacedFlag(c *cli.Context, program []string) {
	if flag := MisplacedFlag(c, program); flag != "" {
		console.Notef(`%s goes to %s: flags of "mw %s" come before the command, and -- behind them says that this is meant`, flag, console.Abbreviate(program[0], 40), CommandName(c))
	}
}

// givesScript reports whether the command line names a script, also if it is mistyped.
func givesScript(c *cli.Context) bool {
	return FlagByName(c.Command.Flags, "script") != nil && slices.ContainsFunc(Argv(c), isScriptFlag)
}

func isScriptFlag(word string) bool {
	return word == "--script" || strings.HasPrefix(word, "--script=")
}
