package main

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/completion"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/urfave/cli/v2"
)

func TestAppBuildsOnlyRequestedCommand(t *testing.T) {
	all := completion.CommandNames(newApp().Commands)
	for i, b := range builders() {
		if b.name != all[i] {
			t.Errorf("the builder of %q makes %q", b.name, all[i])
		}
	}
	tests := []struct {
		line string
		want []string
	}{
		{"mw ps", []string{"ps"}},
		{"mw submit -d -- mw ps", []string{"submit"}},
		{"mw", all},
		{"mw --help", all},
		{"mw help ps", all},
		{"mw --output json ps", all},
		{"mw result 7", all}, // an alias of results
		{"mw sumbit true", all},
	}
	for _, tt := range tests {
		if got := completion.CommandNames(appFor(strings.Fields(tt.line)).Commands); !slices.Equal(got, tt.want) {
			t.Errorf("%s: built are %v, want %v", tt.line, got, tt.want)
		}
	}
}

func TestEveryFlagHasAVariable(t *testing.T) {
	var walk func(prefix string, commands []*cli.Command)
	walk = func(prefix string, commands []*cli.Command) {
		for _, c := range commands {
			for _, f := range c.Flags {
				if shown, ok := f.(cli.VisibleFlag); ok && !shown.IsVisible() {
					continue // the hidden short form of a list flag
				}
				doc, ok := f.(cli.DocGenerationFlag)
				if !ok || !cmdline.IsGlobal(f) && len(doc.GetEnvVars()) != 1 {
					t.Errorf("%s %s --%s has no variable", prefix, c.Name, f.Names()[0])
				}
			}
			if c.UsageText == "" || c.Description == "" {
				t.Errorf("%s %s has no help", prefix, c.Name)
			}
			walk(prefix+" "+c.Name, c.Subcommands)
		}
	}
	walk("mw", newApp().Commands)
}

func TestFlagVariablesDoNotClashWithTaskVariables(t *testing.T) {
	seen := []string{"MW_TASK_ID", "MW_ATTEMPT", "MW_FENCE", "MW_WORKER", "MW_QUEUE", "MW_RESULT", "MW_REPORT", "MW_AFTER", "MW_DEADLINE", "MW_SLOT", "MW_DATA"}
	for _, c := range newApp().Commands {
		for _, f := range c.Flags {
			for _, name := range f.(cli.DocGenerationFlag).GetEnvVars() {
				if slices.Contains(seen, name) {
					t.Errorf("--%s of %s is read from %s, which is set in every task", f.Names()[0], c.Name, name)
				}
			}
		}
	}
}

// This test cannot run in parallel, because urfave/cli modifies package variables.
func TestDefaultConnectTimeout(t *testing.T) {
	for line, want := range map[string]time.Duration{
		"mw worker --servers zk1":     4 * time.Second,
		"mw worker --servers zk1,zk2": time.Minute,
		"mw master --servers zk1,zk2": time.Minute,
		"mw ps --servers zk1,zk2":     4 * time.Second,
	} {
		app := newApp()
		for _, command := range app.Commands {
			command.Action = func(c *cli.Context) error {
				if got := connect.DefaultConnectTimeout(c); got != want {
					t.Errorf("%s waits for %s, want %s", line, got, want)
				}
				return nil
			}
		}
		if err := app.Run(strings.Fields(line)); err != nil {
			t.Error(err)
		}
	}
}
