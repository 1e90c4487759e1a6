package submitcmd

import (
	"fmt"
	"slices"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/policy/values"
	"github.com/urfave/cli/v2"
)

// This file rejects flags of mw that were typed after the command, where they would not take effect.

func lateFlagError(flag, follows, remedy string) error {
	return &cmdline.Failure{
		Err: fmt.Errorf("%s follows %s", console.Abbreviate(flag, 60), follows), Code: cmdline.ExitUsage,
		Hint: "put mw's flags before the command; " + remedy,
	}
}

// isUnsafeToIgnore reports whether a program's argument is a flag that decides whether mw submits,
// or to which cluster. A warning about such a flag would come too late.
func isUnsafeToIgnore(arg string) bool {
	name, _, _ := strings.Cut(arg, "=")
	return name == "--dry-run" || name == "--servers" || name == "--access"
}

// checkProgramFlags checks a program and its arguments that were typed without a preceding "--".
func checkProgramFlags(words []string) error {
	if i := slices.IndexFunc(words, isUnsafeToIgnore); i > 0 {
		return lateFlagError(words[i], "the program", "to pass this flag to the program, put -- after mw's flags")
	}
	return nil
}

// checkEachFlags rejects mw's flags after a quoted command line of "mw each". After a program, such as rsync,
// the same words may be that program's own flags.
func checkEachFlags(c *cli.Context, words []string, inputs []values.Input, afterDoubleDash bool) error {
	if afterDoubleDash {
		return nil
	}
	isLine := len(words) > 0 && isCommandLine(words[0]) && !c.Bool("quote") && !c.IsSet("script")
	if i := slices.IndexFunc(words, func(word string) bool { return isListedFlag(c, word) }); isLine && i > 0 {
		return lateFlagError(words[i], "the command line", "to pass this flag to the command, move it inside the quotes")
	}
	isFlag := func(value string) bool { // Other short flags, such as -n, are plausible values.
		return (strings.HasPrefix(value, "--") || strings.HasPrefix(value, "-j")) && isListedFlag(c, value)
	}
	for _, in := range inputs {
		// A list that starts with a flag or an empty value is a sweep over the program's own flags.
		if len(in.Values) == 0 || in.Values[0] == "" || in.Values[0][0] == '-' {
			continue
		}
		if flag := cmdline.MisplacedFlag(c, in.Values); isLine && flag != "" && isFlag(flag) {
			return lateFlagError(flag, "the values", "to use it as a value, list it first, or pass the values on stdin")
		}
		if i := slices.IndexFunc(in.Values, isFlag); i > 0 {
			return lateFlagError(in.Values[i], "a value", "to use it as a value, put -- after mw's flags")
		}
	}
	return nil
}

// isListedFlag reports whether a word is a flag that the command's help lists. With --gnu, only the long
// flags that are specific to mw count, because a line for GNU parallel may pass any flag to its command.
func isListedFlag(c *cli.Context, word string) bool {
	if len(word) < 2 || word[0] != '-' || word == "-h" || word == "--help" {
		return false
	}
	if c.Bool("gnu") {
		return cmdline.MisplacedFlag(c, []string{"", word}) != ""
	}
	if word == "--dryrun" { // GNU parallel's other spelling
		return true
	}
	name, _, _ := strings.Cut(strings.TrimPrefix(word[1:], "-"), "=")
	if word[1] != '-' {
		name = strings.TrimRight(name, "0123456789") // as in -j4
	}
	f, ok := cmdline.FlagByName(c.Command.Flags, name).(cli.VisibleFlag)
	return ok && f.IsVisible()
}
