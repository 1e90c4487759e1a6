package main

import (
	"cmp"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
)

// offers returns one sample command line for each of mw's commands, flag names and environment
// variables.
func offers() (lines []string) {
	add := func(command string, flags []cli.Flag) {
		lines = append(lines, command)
		for _, f := range flags {
			value := sampleValue(f)
			for _, name := range f.Names() {
				lines = append(lines, command+" -"+strings.Repeat("-", min(1, len(name)-1))+name+value)
			}
			variables := f.(cli.DocGenerationFlag).GetEnvVars()
			if _, named, found := strings.Cut(cmdline.FlagUsage(f), "[$"); found && command == "mw" {
				variables = append(variables, strings.Trim(named, "]"))
			}
			for _, variable := range variables {
				lines = append(lines, variable+"="+strings.TrimLeft(value, "= ")+" "+command)
			}
		}
	}
	app := newApp()
	add("mw", app.Flags)
	for _, c := range everyCommand(app.Commands) {
		for _, name := range c.Names() {
			if !c.Hidden {
				add(strings.TrimSuffix(cmp.Or(c.HelpName, "mw "+c.Name), c.Name)+name, append(c.Flags, cli.HelpFlag))
			}
		}
	}
	return lines
}

// sampleValue returns a valid value for a flag, with its separator.
func sampleValue(f cli.Flag) string {
	switch cmdline.UnwrapFlag(f).(type) {
	case *cli.BoolFlag:
		return "=true"
	case cmdline.DurationFlag:
		return " 1s"
	}
	return " 1"
}

// take parses a command line without running the command. It returns a description of the problem,
// or "" if the line is accepted. The first word is either "mw" or an assignment to an environment
// variable.
func take(t *testing.T, words []string) (problem string) {
	variable, value, isSet := strings.Cut(words[0], "=")
	if isSet {
		t.Setenv(variable, value)
		defer os.Unsetenv(variable)
		words = words[1:]
	}
	app := appFor(words)
	app.Writer = io.Discard
	problem = "nothing is done"
	app.Action = func(c *cli.Context) error {
		problem = ""
		if isSet && !setsFlag(c, variable, value) {
			problem = "the variable sets nothing"
		}
		return nil
	}
	for _, c := range everyCommand(app.Commands) {
		c.Action = app.Action
	}
	if err := app.Run(words); err != nil {
		return cmdline.ErrorText(err)
	}
	if last := words[len(words)-1]; strings.HasPrefix(last, "--help") || strings.HasPrefix(last, "-h") {
		return ""
	}
	return problem
}

// setsFlag reports whether the given environment variable has set a flag. The caller must ensure
// that no other variable is set.
func setsFlag(c *cli.Context, variable, value string) bool {
	name := strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(variable, "MW_"), "_", "-"))
	return value != "" && cmdline.Global(c, name) == value || slices.ContainsFunc(c.Command.Flags, func(f cli.Flag) bool {
		return c.IsSet(f.Names()[0])
	})
}
