package cmdline

import (
	"cmp"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/urfave/cli/v2"
)

// hasTrailingHelp reports whether a command's arguments contain a --help that is meant for mw
// rather than for a program that mw runs. That is true for "mw drain w1 --help" and false for "mw
// lock db make --help". The before parameter is the part of the command line that precedes the
// arguments.
func hasTrailingHelp(c *cli.Command, before, arguments []string) bool {
	if end := slices.Index(arguments, "--"); end >= 0 {
		arguments = arguments[:end]
	}
	if c.Hidden || len(c.Subcommands) > 0 || !slices.ContainsFunc(arguments, isHelp) {
		return false
	}
	if c.Name == "zk" { // "-h" could be a znode's data
		return slices.Contains(arguments, "--help")
	}
	t := ParseUsage(strings.TrimPrefix(cmp.Or(c.HelpName, c.Name), "mw "), c.UsageText)
	if !t.Program {
		return true
	}
	own := min(t.Before, len(arguments))
	if slices.ContainsFunc(arguments[:own], isHelp) {
		return true
	}
	rest, script := arguments[own:], slices.ContainsFunc(before, isScriptFlag)
	for len(rest) > 0 && strings.HasPrefix(rest[0], "-") {
		if isHelp(rest[0]) {
			return true
		}
		script = script || isScriptFlag(rest[0])
		if name := strings.TrimLeft(rest[0], "-"); TakesValue(c.Flags, name) && len(rest) > 1 {
			rest = rest[1:]
		}
		rest = rest[1:]
	}
	switch {
	case c.Name == "lock" || c.Name == "step" || script || !slices.Contains(rest, "--help"): // du, sort and others have their own -h
		return false
	case c.Name == "each":
		return !slices.ContainsFunc(rest, func(word string) bool { return strings.HasPrefix(word, ":::") })
	}
	return true // to pass --help to the program, put the program after "--"
}

func isHelp(word string) bool { return word == "--help" || word == "-h" }

// An ArgSyntax describes a command's positional arguments. Words lists the fixed words that an
// argument can be, and Files is true if the arguments are file names. Program is true if the
// arguments end with another program's command line, and Before is then the number of arguments
// that precede that command line.
type ArgSyntax struct {
	Words   []string
	Files   bool
	Program bool
	Before  int
}

var (
	programUsage = lazyregexp.New(`(?m)^ *mw (.*)\[flags\] (?:-- )?PROGRAM`)
	fileUsage    = lazyregexp.New(`(?m) \[?(?:FILE|DATADIR)\]?…?$`)
	wordsUsage   = lazyregexp.New(` ([a-z]+(?:\|[a-z]+)+)$`)
)

// ParseUsage derives the argument syntax of the command at path, such as "cron add", from its usage text.
func ParseUsage(path, usage string) (t ArgSyntax) {
	if found := programUsage().FindStringSubmatch(usage); found != nil {
		t.Program, t.Before = true, len(strings.Fields(strings.TrimPrefix(found[1], path)))
	}
	t.Files = fileUsage().MatchString(usage)
	if found := wordsUsage().FindStringSubmatch(usage); found != nil {
		t.Words = strings.Split(found[1], "|")
	}
	return t
}
