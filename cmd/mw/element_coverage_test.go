package main

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/submitcmd"
	"github.com/urfave/cli/v2"
)

// Elements take another code path than tasks, which can ignore a flag without any error. This test fails until
// elements.txt shows what a new command or flag does with elements.
func TestEveryCommandHandlesElements(t *testing.T) {
	script, err := os.ReadFile("testdata/script/elements.txt")
	if err != nil {
		t.Fatal(err)
	}
	lines := regexp.MustCompile(`(?m)^(exec|exits) .* \d+\.\w.*$`).FindAllString(string(script), -1)
	takesID, takesTask := regexp.MustCompile(`\bID\b`), regexp.MustCompile(`^--\S+ TASKS?\t`)
	app := newApp()
	app.Setup()
	for _, c := range everyCommand(app.Commands) {
		own := slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return !strings.Contains(line, " "+c.HelpName+" ") })
		if takesID.MatchString(c.UsageText) && len(own) == 0 {
			t.Errorf("elements.txt does not run %s with an element", c.HelpName)
		}
		acceptsElements := slices.ContainsFunc(own, func(line string) bool { return !strings.HasPrefix(line, "exits 64 ") })
		for _, f := range cmdline.OwnFlags(c.VisibleFlags()) {
			name, tested := f.Names()[0], own
			switch {
			case takesTask.MatchString(cmdline.FlagHelp(f)), acceptsElements && isFilter(f): // All commands share these flags' code.
				tested = lines
			case !acceptsElements, name == "help", c.Name == "resume": // Resume has the flags and the action of retry.
				continue
			case c.Name == "retry" && cmdline.FlagByName(submitcmd.ChangeFlags(), name) != nil: // They form one value.
				name = "timeout"
			}
			if !strings.Contains(strings.Join(tested, "\n"), " --"+name+" ") {
				t.Errorf("elements.txt does not run %s --%s with an element", c.HelpName, name)
			}
		}
	}
}

func isFilter(f cli.Flag) bool { return strings.HasPrefix(grouped([]cli.Flag{f})[0].Name, "Filters") }
