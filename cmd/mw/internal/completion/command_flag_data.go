// Package completion generates completion scripts for bash, zsh and fish from the command tree.
package completion

import (
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/urfave/cli/v2"
)

// A Command holds the data that a completion script needs about one command.
type Command struct {
	path     string // such as "cron add"; "" for mw itself
	usage    string
	commands []*cli.Command
	flags    []typedFlag
	cmdline.ArgSyntax
}

// Commands returns the completion data for mw itself and for every command that is not hidden.
func Commands(app *cli.App) []Command {
	all := []Command{{commands: app.VisibleCommands(), flags: typedFlags(app.VisibleFlags())}}
	var add func(prefix string, commands []*cli.Command)
	add = func(prefix string, commands []*cli.Command) {
		for _, c := range commands {
			t := Command{path: prefix + c.Name, usage: c.Usage, commands: c.VisibleCommands(), flags: typedFlags(c.VisibleFlags())}
			t.ArgSyntax = cmdline.ParseUsage(t.path, c.UsageText)
			if c.Name == "help" {
				t.Words = CommandNames(all[0].commands)
			}
			all = append(all, t)
			add(t.path+" ", t.commands)
		}
	}
	add("", app.VisibleCommands())
	return all
}

func CommandNames(commands []*cli.Command) (names []string) {
	for _, c := range commands {
		names = append(names, c.Name)
	}
	return names
}

// A typedFlag holds the data that a completion script needs about one flag.
type typedFlag struct {
	names   []string // such as --output and -o
	usage   string   // a short description
	value   string   // the placeholder for the flag's value, or "" if it takes none
	words   []string // the allowed values, if the usage text lists them
	repeats bool
}

func typedFlags(flags []cli.Flag) (all []typedFlag) {
	for _, f := range flags {
		names, usage, _ := strings.Cut(cmdline.FlagHelp(f), "\t")
		t := typedFlag{usage: inBrief(usage), repeats: strings.Contains(usage, "repeatable")}
		for name := range strings.FieldsSeq(names) {
			if strings.HasPrefix(name, "-") {
				t.names = append(t.names, strings.TrimSuffix(name, ","))
			} else {
				t.value = name
			}
		}
		t.words = valuesOf(usage, t.value)
		all = append(all, t)
	}
	return all
}

var clauseEnd = lazyregexp.New(`[:;(\[]|\. |$`)

// inBrief returns the first clause of a flag's usage text.
func inBrief(usage string) string {
	return strings.TrimRight(usage[:clauseEnd().FindStringIndex(usage)[0]], " ,")
}

var (
	remark   = lazyregexp.New(` \([^)]*\)`)
	fewWords = lazyregexp.New(`^(?:, [^:;]*)?(?:: | is )([a-z-]+(?:, (?:or )?[a-z-]+)*(?: or [a-z-]+)?)(?:[;.]|$| \[)`)
)

// valuesOf extracts a flag's allowed values from its usage text, where they follow the placeholder,
// as in "output FORMAT: table, json or id".
func valuesOf(usage, value string) []string {
	if value == "STATE" {
		return view.States
	}
	_, list, _ := strings.Cut(remark().ReplaceAllString(usage, ""), value)
	found := fewWords().FindStringSubmatch(list)
	if value == "" || found == nil || !strings.ContainsAny(found[1], " ") {
		return nil
	}
	return strings.Fields(strings.NewReplacer(", or ", " ", " or ", " ", ",", "").Replace(found[1]))
}
