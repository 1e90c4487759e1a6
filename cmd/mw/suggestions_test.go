package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/urfave/cli/v2"
)

func TestWordsFromElsewhereFindTheirCommand(t *testing.T) {
	commands := newApp().VisibleCommands()
	for line, want := range map[string]string{
		"kill": "cancel", "squeue": "ps", "sbatch": "submit", "list": "ps", "parallel": "each", "stop": "cancel", "sumbit": "submit", "foo": "",
		"cron list": "ls", "cron delete": "rm", "access revoke": "rotate", "access create": "new", "cron foo": "",
	} {
		from, word := commands, line
		if parent, sub, ok := strings.Cut(line, " "); ok {
			at := slices.IndexFunc(commands, func(c *cli.Command) bool { return c.Name == parent })
			from, word = commands[at].Subcommands, sub
		}
		if got := cmdline.DidYouMean(from, word); want == "" && got != "" || !strings.Contains(got, want) {
			t.Errorf("mw %s: %q, want %q", line, got, want)
		}
	}
}

// A command that has been renamed, or a word that has become one, would be a wrong hint.
func TestHabitsAreOfCommands(t *testing.T) {
	var names, top []string
	for _, c := range newApp().VisibleCommands() {
		top = append(top, c.Name)
		for _, sub := range c.Subcommands {
			names = append(names, sub.Name)
		}
	}
	names = append(names, top...)
	for word, commands := range cmdline.CommandSuggestions {
		if slices.Contains(top, word) {
			t.Errorf("%s is a command", word)
		}
		for name := range strings.FieldsSeq(commands) {
			if !slices.Contains(names, name) {
				t.Errorf("%s: there is no command %s", word, name)
			}
		}
	}
}

// A short word that is no command was answered with: did you mean "help"?
func TestOnlyAWordThatIsNearIsSuggested(t *testing.T) {
	var names []string
	for _, c := range newApp().VisibleCommands() {
		names = append(names, c.Name)
	}
	for word, want := range map[string]string{
		"sumbit": "submit", "submti": "submit", "statsu": "status", "sever": "server", "worker": "worker", "log": "logs", "pss": "ps",
		"kancel": "cancel", "retri": "retry", "foo": "", "completion": "completion", "ls": "", "": "", "x": "", "é": "",
	} {
		if got := cmdline.ClosestName(word, names); got != want {
			t.Errorf("nearest(%q) = %q, want %q", word, got, want)
		}
	}
}
