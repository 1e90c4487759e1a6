package main

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/servercmd"
	"github.com/urfave/cli/v2"
)

func TestHelpFitsATerminal(t *testing.T) {
	fits := func(name, page string) {
		for line := range strings.Lines(page) {
			if n := utf8.RuneCountInString(strings.TrimSuffix(line, "\n")); n > pageWidth {
				t.Errorf("the help of %s has a line of %d: %s", name, n, line)
			}
		}
	}
	app := newApp()
	for _, c := range everyCommand(app.Commands) {
		if c.Hidden {
			continue
		}
		var page bytes.Buffer
		printHelp(&page, cmdline.CommandHelp, c)
		fits(c.HelpName+" "+c.Name, page.String())
		if strings.Contains(page.String(), "\n\n\n") {
			t.Errorf("the help of %s %s has empty lines one after the other", c.HelpName, c.Name)
		}
		if c.HelpName == "" && !strings.Contains(page.String(), "\nExample") && !slices.Contains([]string{"undrain", "version", "help"}, c.Name) {
			t.Errorf("the help of mw %s has no examples", c.Name)
		}
	}
	var page bytes.Buffer
	printHelp(&page, appHelp, app)
	fits("mw --help", page.String())

	page.Reset()
	printHelp(&page, fullHelp, app)
	fits("mw help", page.String())
	for _, c := range app.VisibleCommands() {
		if n := strings.Count(page.String(), "\n   "+c.Name+" "); n != 1 {
			t.Errorf("the help of mw lists %s %d times", c.Name, n)
		}
	}

	fits("mw alone", firstHelp)
	if n := strings.Count(firstHelp, "\n"); n > 14 {
		t.Errorf("mw alone shows %d lines, want about a dozen", n)
	}

	page.Reset()
	printHelp(&page, cmdline.CommandHelp, servercmd.ServerCommand())
	for _, want := range []string{"\nFlags:\n   --config FILE ", "\n\nFlags for TLS with clients:\n   --tls-listen ADDR "} {
		if !strings.Contains(page.String(), want) {
			t.Errorf("the help of mw server has no %q", want)
		}
	}
}

func TestHelpStartsWithTheDailyCommands(t *testing.T) {
	app := newApp()
	var page bytes.Buffer
	printHelp(&page, appHelp, app)
	start, commands, _ := strings.Cut(page.String(), "\nUsage:\n")
	if !strings.Contains(start, startHere) {
		t.Errorf("mw --help does not begin with the first steps:\n%s", start)
	}
	listed := slices.DeleteFunc(app.VisibleCommands(), func(c *cli.Command) bool {
		return !strings.Contains(commands, "\n   "+c.Name+" ")
	})
	if len(listed) != 17 {
		t.Errorf("mw --help lists %d commands, want 17", len(listed))
	}
	for _, name := range []string{"server", "master", "worker", "top", "events"} {
		if !slices.Contains(listed, app.Command(name)) {
			t.Errorf("mw --help does not list %s", name)
		}
	}
	for _, theme := range slices.Concat(dailyThemes, allThemes) {
		for name := range strings.FieldsSeq(theme.names) {
			if c := app.Command(name); c == nil || c.Hidden {
				t.Errorf("the theme %q names %s, which is not a visible command", theme.title, name)
			}
		}
	}
}

func TestHelpSummariesAreShortAndNameEveryFlag(t *testing.T) {
	app := newApp()
	app.Setup()
	commands := everyCommand(app.Commands)
	for name := range everydayFlags {
		c := commands[slices.IndexFunc(commands, func(c *cli.Command) bool { return c.HelpName == name })]
		page := helpSummary(c)
		if n := strings.Count(page, "\n"); n > 90 {
			t.Errorf("%s --help has %d lines, want about two screens", name, n)
		}
		if long := regexp.MustCompile(`(?m)^.{81,}`).FindString(page); long != "" {
			t.Errorf("%s --help has a line that is too long: %s", name, long)
		}
		_, flags, _ := strings.Cut(page, "\nEveryday flags:\n")
		for _, f := range cmdline.OwnFlags(c.VisibleFlags()) {
			if !regexp.MustCompile(` --` + f.Names()[0] + `[ ,\n]`).MatchString(flags) {
				t.Errorf("%s --help does not name --%s", name, f.Names()[0])
			}
		}
	}
}
