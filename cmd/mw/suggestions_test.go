package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/urfave/cli/v2"
)

func TestCommandSuggestions(t *testing.T) {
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

// Every suggestion must name an existing command or flag, and must not shadow a real command.
func TestSuggestionsExist(t *testing.T) {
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

	var flags []cli.Flag
	for _, c := range everyCommand(newApp().Commands) {
		flags = append(flags, c.Flags...)
	}
	for guess, suggested := range cmdline.FlagSuggestions {
		for name := range strings.FieldsSeq(suggested) {
			if cmdline.FlagByName(flags, name) == nil {
				t.Errorf("--%s: there is no flag --%s", guess, name)
			}
		}
	}
}

func TestCommonGuessesGetAHint(t *testing.T) {
	for line, want := range map[string]string{
		"submit --max-retries 3 true":         "use --retries",
		"submit --delay 5 true":               "use --in",
		"submit --countdown 5 true":           "use --in",
		"submit --depends-on 1 true":          "use --after",
		"submit --cwd /tmp true":              "use --dir",
		"submit --idempotency-key k true":     "use --key",
		"cron add --timezone UTC a @daily ls": "use --zone",
		"cron add a @daily --timezone UTC ls": "use --zone",
		"worker --concurrency 4":              "use --slots",
		"each --concurrency 4 echo ::: a":     "use --jobs",
		"worker -c 4":                         "use --slots",
		"queue set q --concurrency 4":         "use --limit",
		"submit --concurrency 4 true":         "use --array 1-100%4",
		"submit LR=1 ./train.sh 1":            "use --env LR=1",
		"worker list":                         `"mw workers"`,
		"cron list":                           "mw: cron has no subcommand \"list\"\nmw: hint: did you mean \"ls\"?",
	} {
		var stderr strings.Builder
		err := runLine(t.Context(), strings.Fields("mw --access none --servers 127.0.0.1:1 "+line))
		if code := cmdline.ReportError(&stderr, t.Context(), err); code != cmdline.ExitUsage || !strings.Contains(stderr.String(), want) {
			t.Errorf("mw %s: exit code %d, %q; want a usage error with %s", line, code, &stderr, want)
		}
	}
}

// A word that resembles no command gets no suggestion.
func TestOnlySimilarWordsAreSuggested(t *testing.T) {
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
