package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/urfave/cli/v2"
)

func helpCommand() *cli.Command {
	return &cli.Command{
		Name:        "help",
		Usage:       "explain mw or a command",
		UsageText:   "mw help [COMMAND]",
		Description: "The same as \"mw COMMAND --help\".",
		Flags:       []cli.Flag{&cli.StringFlag{Name: "man", Usage: "write all of it as man pages into `DIR`, such as ~/.local/share/man/man1"}},
		Action: func(c *cli.Context) error {
			if dir := c.String("man"); dir != "" {
				return writeManPages(newApp(), dir)
			}
			if !c.Args().Present() {
				return cli.ShowAppHelp(c)
			}
			at, commands := (*cli.Command)(nil), c.App.Commands
			for _, name := range c.Args().Slice() {
				i := slices.IndexFunc(commands, func(c *cli.Command) bool { return c.HasName(name) })
				if i < 0 {
					return cmdline.NoSuchCommand(strings.Join(c.Args().Slice(), " "))
				}
				at, commands = commands[i], commands[i].Subcommands
			}
			shown := *at
			shown.Flags = append(slices.Clip(at.Flags), cli.HelpFlag) // as cli does with a command that it runs
			printHelp(c.App.Writer, cmdline.CommandHelp, &shown)
			return nil
		},
	}
}

// printHelp writes a help page. Pages of commands explain the command's own flags
// and only name the global ones, which stand on the page of mw.
func printHelp(w io.Writer, page string, of any) {
	cli.HelpPrinterCustom(w, page, of, map[string]any{"own": cmdline.OwnFlags, "globals": globalNames, "groups": grouped, "list": flagList, "commands": commandList})
}

// pageWidth is how wide help is.
const pageWidth = 80

// A flagGroup is flags of one category, under its name; "" for those of none.
type flagGroup struct {
	Name  string
	Flags []cli.Flag
}

// grouped puts flags of one category together, in the order of their first ones.
func grouped(flags []cli.Flag) (groups []flagGroup) {
	for _, f := range flags {
		name := ""
		if of, ok := cmdline.UnwrapFlag(f).(cli.CategorizableFlag); ok {
			name = of.GetCategory()
		}
		i := slices.IndexFunc(groups, func(g flagGroup) bool { return g.Name == name })
		if i < 0 {
			i, groups = len(groups), append(groups, flagGroup{Name: name})
		}
		groups[i].Flags = append(groups[i].Flags, f)
	}
	return groups
}

// commandThemes is the order of commands on the page of mw. Those that it does not name come last.
var commandThemes = []struct{ title, names string }{
	{"Run commands", "submit each cron lock"},
	{"See what became of them", "ps top status explain events wait logs results files"},
	{"Step in", "cancel retry hold release"},
	{"Share workers", "workers drain undrain queue limit"},
	{"Start the processes", "dev server master worker access"},
	{"More", "doctor zk bench completion version help"},
}

// commandList shows the commands of mw by theme.
func commandList(commands []*cli.Command) string {
	column := 0
	themes := make([][]*cli.Command, len(commandThemes))
	for _, c := range commands {
		column = max(column, len(c.Name)+2)
		i := slices.IndexFunc(commandThemes, func(t struct{ title, names string }) bool {
			return slices.Contains(strings.Fields(t.names), c.Name)
		})
		if i < 0 {
			i = len(themes) - 1
		}
		themes[i] = append(themes[i], c)
	}
	var b strings.Builder
	for i, theme := range themes {
		names := strings.Fields(commandThemes[i].names)
		slices.SortStableFunc(theme, func(a, b *cli.Command) int { return slices.Index(names, a.Name) - slices.Index(names, b.Name) })
		fmt.Fprintf(&b, "%s:\n", commandThemes[i].title)
		for _, c := range theme {
			fmt.Fprintf(&b, "   %-*s%s\n", column, c.Name, c.Usage)
		}
		b.WriteString("\n")
	}
	return strings.TrimSuffix(b.String(), "\n")
}

// flagList shows flags, one below the other, with what they are for beside them in
// a column that begins alike for all of a page.
func flagList(flags, page []cli.Flag) string {
	const indent = "   "
	column := 0
	for _, f := range page {
		name, _, _ := strings.Cut(cmdline.FlagHelp(f), "\t")
		column = max(column, len(indent)+utf8.RuneCountInString(name)+2)
	}
	var b strings.Builder
	for _, f := range flags {
		name, usage, _ := strings.Cut(cmdline.FlagHelp(f), "\t")
		line := indent + name
		line += strings.Repeat(" ", column-utf8.RuneCountInString(line)-1)
		for word := range strings.FieldsSeq(usage) {
			if utf8.RuneCountInString(line)+1+utf8.RuneCountInString(word) > pageWidth && strings.TrimSpace(line) != "" {
				b.WriteString(line + "\n")
				line = strings.Repeat(" ", column-1)
			}
			line += " " + word
		}
		b.WriteString(line + "\n")
	}
	return strings.TrimSuffix(b.String(), "\n")
}

// globalNames lists the global flags among flags, in lines of a page's width.
func globalNames(flags []cli.Flag) string {
	text, line := "", ""
	for _, f := range flags {
		if !cmdline.IsGlobal(f) {
			continue
		}
		if name := " --" + f.Names()[0]; len(line)+len(name) <= pageWidth-2 {
			line += name
			continue
		}
		text, line = text+"  "+line+"\n", " --"+f.Names()[0]
	}
	if line == "" {
		return ""
	}
	return text + "  " + line
}

// firstHelp is what mw says when it is given nothing to do: it has to fit beside what is on
// the screen.
const firstHelp = `mw - a distributed task queue

Start here:
   mw dev                    server, masters and workers in one process
   mw submit 'echo hello'    in another terminal: runs it on some worker
   mw ps                     lists the tasks: what waits, runs, or has ended

Then: mw status, logs, wait, cancel and retry for a task; mw workers.

"mw help" lists all commands, flags and exit codes; "mw COMMAND --help"
explains a command.
`

const aboutApp = `Clients submit commands, a master assigns them to workers, workers run them and
record the outcome. No accepted task is lost, whichever process dies.
`

const appHelp = `mw - {{.Usage}}

` + aboutApp + `
Usage:
   mw [flags] COMMAND [flags] [arguments]

{{commands .VisibleCommands}}
Global flags, before the command or after it:
{{list .VisibleFlags .VisibleFlags}}

` + appNotes

const appNotes = `Start here:
   mw dev                    server, masters and workers in one process
   mw submit 'echo hello'    in another terminal
   mw ps

"mw COMMAND --help" explains a command. Each flag can also be set by a variable:
--slots of "mw worker" by MW_WORKER_SLOTS. Flags win over variables. D is a
duration, as 500ms, 1h30m or 3d; a number alone is seconds.

Exit codes: 0 done; 1 to 123 the task's own; 64 mistyped; 69 no server, or it
does not have the chroot; 75 nobody knows whether it was done, and stderr says
what to do; 77 not permitted; 124 timed out; 125 mw failed; 126 command not
executable; 127 not found; 128+n ended by signal n.
`
