// Package cmdline adapts urfave/cli to mw's conventions. It provides what every command needs:
// global flags, environment variables for flags, argument rewriting, logging, output formats,
// and errors with hints and exit codes.
package cmdline

import (
	"cmp"
	"context"
	"fmt"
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
		ExitErrHandler:            func(*cli.Context, error) {}, // otherwise urfave/cli calls os.Exit
		HideHelpCommand:           true,                         // mw has its own help command
		HideVersion:               true,
		DisableSliceFlagSeparator: true, // "--env A=1,2" is a single value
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

// SetUpCommand applies mw's conventions to a command and its subcommands: usage error messages, advice
// after an unknown outcome, the help template, and an environment variable MW_COMMAND_FLAG for each flag.
func SetUpCommand(c *cli.Command, prefix string) {
	c.HideHelpCommand = true // "mw submit help" must submit the command "help"
	if c.OnUsageError == nil {
		c.OnUsageError = OnUsageError
	}
	if action := c.Action; action != nil {
		c.Action = func(c *cli.Context) error { return Advise(c, action(c)) }
	}
	c.CustomHelpTemplate = CommandHelp
	prefix += "_" + EnvName(c.Name)
	for i, f := range c.Flags {
		bindEnvVar(f, prefix+"_"+EnvName(flagNames(f)[0]))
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

// ListCommand returns the subcommand "ls" of a command whose own action prints the same list.
func ListCommand(parent, usage string, list cli.ActionFunc) *cli.Command {
	return &cli.Command{
		Name: "ls", Usage: usage, UsageText: "mw " + parent + " ls [flags]",
		Description: fmt.Sprintf(`This is the same as "mw %s" without a subcommand. See "mw help %[1]s".`, parent),
		Flags:       GlobalFlags(),
		Action:      list,
	}
}

func EnvName(name string) string {
	return strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
}

// bindEnvVar binds a flag to an environment variable. Global flags keep their global variable.
func bindEnvVar(f cli.Flag, name string) {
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

// emptyMark is appended to the name of an environment variable that is set but empty. No real
// variable name contains the mark, so urfave/cli treats the variable as unset. [FlagHelp] strips
// the mark.
const emptyMark = "="

// unlessEmpty returns the environment variable name that urfave/cli should look up. If the variable
// is set but empty, the name gets emptyMark appended.
//
// urfave/cli treats an empty variable as a value. mw treats it as unset, because "MW_SERVER_DATA="
// in a systemd unit or a compose file is usually an unfilled template. The exception is
// MW_ZK_HISTORY, where an empty value disables the history.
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

Global flags (see "mw help"):
{{.}}{{end}}
`

// CommandName returns the command's name as typed after "mw", such as "cron add".
func CommandName(c *cli.Context) string {
	return strings.TrimPrefix(c.Command.HelpName, "mw ")
}
