package main

import (
	"cmp"
	"flag"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/urfave/cli/v2"
)

var offered = flag.String("offered", "", "write to `FILE` a command line for each command, flag and variable there is")

// TestReleasedCommandLinesAreTaken types a line for each command, flag and variable
// that a release had. compat/record writes the lists, with -offered.
func TestReleasedCommandLinesAreTaken(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long under the race detector, and starts no goroutine; make test reads the command lines")
	}
	if *offered != "" {
		if err := os.WriteFile(*offered, []byte(strings.Join(offers(), "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	lists, err := filepath.Glob("../../compat/testdata/*/commandlines.txt")
	if err != nil || len(lists) == 0 {
		t.Fatalf("no lists of command lines: %v", err)
	}
	for _, list := range lists {
		text, err := os.ReadFile(list)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			if err := take(t, strings.Fields(line)); err != "" {
				t.Errorf("%s\n%s", strings.TrimSpace(line), err)
			}
		}
	}
}

// offers is a command line for each command, each name of a flag, and each variable.
func offers() (lines []string) {
	add := func(command string, flags []cli.Flag) {
		lines = append(lines, command)
		for _, f := range flags {
			value := sample(f)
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

// sample is a value that a flag takes.
func sample(f cli.Flag) string {
	switch cmdline.UnwrapFlag(f).(type) {
	case *cli.BoolFlag:
		return "=true"
	case cmdline.DurationFlag:
		return " 1s"
	}
	return " 1"
}

// take has the command line parse words, which begin with a variable or with mw, and
// says what is wrong.
func take(t *testing.T, words []string) (wrong string) {
	variable, value, isSet := strings.Cut(words[0], "=")
	if isSet {
		t.Setenv(variable, value)
		defer os.Unsetenv(variable)
		words = words[1:]
	}
	app := newApp()
	app.Writer = io.Discard
	wrong = "nothing is done"
	app.Action = func(c *cli.Context) error {
		wrong = ""
		if isSet && !sets(c, variable, value) {
			wrong = "the variable sets nothing"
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
	return wrong
}

// sets reports whether a variable, which is the only one, has set a flag.
func sets(c *cli.Context, variable, value string) bool {
	name := strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(variable, "MW_"), "_", "-"))
	return value != "" && cmdline.Global(c, name) == value || slices.ContainsFunc(c.Command.Flags, func(f cli.Flag) bool {
		return c.IsSet(f.Names()[0])
	})
}
