// Package cmdline adapts urfave/cli to mw's conventions. It provides what every command needs:
// global flags, environment variables for flags, argument rewriting, logging, output formats,
// and errors with hints and exit codes.
package cmdline

import (
	"cmp"
	"context"
	"os"
	"strings"

	"github.com/urfave/cli/v2"
)

// A Program holds the functions that commands need from package main, which they cannot import.
type Program struct {
	Version func() string                // returns mw's version
	AppFor  func(argv []string) *cli.App // returns a new application that can run argv
}

const programKey = "program" // in cli.App.Metadata

// NewApp returns an application with the global flags and the given commands.
func NewApp(p Program, commands ...*cli.Command) *cli.App {
	cli.FlagStringer = FlagHelp
	for _, c := range commands {
		SetUpCommand(c, "MW")
	}
	return &cli.App{
		Name:                      "mw",
		Usage:                     "a distributed task queue",
		Flags:                     CacheFlagNames(GlobalFlags()),
		Commands:                  commands,
		Metadata:                  map[string]any{programKey: p},
		OnUsageError:              OnUsageError,
		ExitErrHandler:            func(*cli.Context, error) {}, // else cli exits by itself
		HideHelpCommand:           true,                         // ours is among the commands
		HideVersion:               true,
		DisableSliceFlagSeparator: true, // --env A=1,2 is one variable
	}
}

// Run runs the command line argv.
func Run(ctx context.Context, app *cli.App, argv []string) error {
	return app.RunContext(context.WithValue(ctx, lineKey{}, argv), NormalizeArgs(app, argv))
}

// Rerun runs argv in place of the current command line. Commands call it after rewriting their arguments.
func Rerun(ctx context.Context, c *cli.Context, argv []string) error {
	return Run(ctx, programOf(c).AppFor(argv), argv)
}

// Version returns the version of the running program.
func Version(c *cli.Context) string { return programOf(c).Version() }

func programOf(c *cli.Context) Program { return c.App.Metadata[programKey].(Program) }

// SetUpCommand gives a command what all commands have: the same manners about
// mistyped flags, the same help, and a variable MW_COMMAND_FLAG for each flag
// that has none.
func SetUpCommand(c *cli.Command, prefix string) {
	c.HideHelpCommand = true // "mw submit help" submits "help"
	c.OnUsageError = OnUsageError
	c.CustomHelpTemplate = CommandHelp
	prefix += "_" + EnvName(c.Name)
	for i, f := range c.Flags {
		nameVariable(f, prefix+"_"+EnvName(flagNames(f)[0]))
		if d, ok := f.(*cli.DurationFlag); ok {
			c.Flags[i] = DurationFlag{d}
		}
	}
	c.Flags = CacheFlagNames(splitLists(c.Flags))
	for _, sub := range c.Subcommands {
		sub.HelpName = cmp.Or(c.HelpName, "mw "+c.Name) + " " + sub.Name
		SetUpCommand(sub, prefix)
	}
}

func EnvName(name string) string {
	return strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
}

// nameVariable lets a flag be given by a variable. Global flags that are
// repeated after the command keep the one they have.
func nameVariable(f cli.Flag, name string) {
	if IsGlobal(f) {
		return
	}
	names := []string{unlessEmpty(name)}
	switch f := f.(type) {
	case *cli.StringFlag:
		f.EnvVars = names
	case *cli.StringSliceFlag:
		f.EnvVars = names
	case *cli.IntFlag:
		f.EnvVars = names
	case *cli.Int64Flag:
		f.EnvVars = names
	case *cli.BoolFlag:
		f.EnvVars = names
	case *cli.DurationFlag:
		f.EnvVars = names
	}
}

// emptyMark ends the name of a variable that is set but empty. No variable has a name
// with it, so that cli finds none, and [FlagHelp] removes it.
const emptyMark = "="

// unlessEmpty returns the name under which cli looks a variable up. For cli an empty
// variable is a value; for us it is not set, because "MW_SERVER_DATA=" in a unit or a
// compose file means that nobody filled the line in. An empty MW_ZK_HISTORY is a value:
// it says that no history is kept.
func unlessEmpty(name string) string {
	if value, set := os.LookupEnv(name); set && value == "" && name != "MW_ZK_HISTORY" {
		return name + emptyMark
	}
	return name
}

const CommandHelp = `{{.HelpName}} - {{.Usage}}

Usage:
   {{.UsageText}}

{{.Description}}{{if .VisibleCommands}}

Commands:{{range .VisibleCommands}}
   {{.Name}}{{"\t"}}{{.Usage}}{{end}}{{end}}{{$own := own .VisibleFlags}}{{range $group := groups $own}}

{{with $group.Name}}{{.}}:{{else}}Flags:{{end}}
{{list $group.Flags $own}}{{end}}{{with globals .VisibleFlags}}

Global flags, which "mw --help" explains:
{{.}}{{end}}
`

// CommandName names the command as people type it after "mw".
func CommandName(c *cli.Context) string {
	return strings.TrimPrefix(c.Command.HelpName, "mw ")
}
