package main

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
)

func TestNormalizeShortFlags(t *testing.T) {
	for line, want := range map[string]string{
		"mw ps -n1":                           "mw ps -n 1",
		"mw -ojson ps -sfailed -n1 -oid":      "mw -o json ps -s failed -n 1 -o id",
		"mw submit -eA=1 -de B=2 -- x -n1":    "mw submit -e A=1 -d -e B=2 -- x -n1",
		"mw submit --name -n1 -e -n1 -d x":    "mw submit --name -n1 -e -n1 -d x",
		"mw lock -nsw0.5 job -n1":             "mw lock -n -s -w 0.5 job -n1",
		"mw ps -limit 1 -limit=1 -n=1 -n-1":   "mw ps -limit 1 -limit=1 -n=1 -n -1",
		"mw ps -nonsense":                     "mw ps -n onsense",
		"mw submit -dx -f":                    "mw submit -dx -f",
		"mw zk ls -n1":                        "mw zk ls -n1",
		"mw server members -n1":               "mw server members -n1",
		"mw -- ps -n1":                        "mw -- ps -n1",
		"mw submit -d - -n1":                  "mw submit -d - -n1",
		"mw logs 42 -f --stderr":              "mw logs -f --stderr 42",
		"mw results 42.7 -ocsv":               "mw results -o csv 42.7",
		"mw server status x -n1":              "mw server status -n1 x",
		"mw edit 42 --priority -3 43":         "mw edit --priority -3 42 43",
		"mw edit 42 --priority":               "mw edit --priority",
		"mw rm 42 --servers s":                "mw rm --servers s 42",
		"mw drain w1 --servers s":             "mw drain --servers s w1",
		"mw cron rm a --servers s":            "mw cron rm --servers s a",
		"mw limit set a -1 --servers s":       "mw limit set --servers s a -1",
		"mw cancel 42 -- -x":                  "mw cancel -- 42 -x",
		"mw report 1 -x":                      "mw report 1 -x",
		"mw submit --name wait x -n1":         "mw submit --name wait x -n1",
		"mw logs 42 --help":                   "mw logs --help",
		"mw submit -d -h x":                   "mw submit -d -h",
		"mw submit --name -h x":               "mw submit --name -h x",
		"mw submit -- x --help":               "mw submit -- x --help",
		"mw cron --help add":                  "mw cron --help add",
		"mw submit --timeout 1 --key -df -df": "mw submit --timeout 1 --key -df -d -f",
	} {
		if got := strings.Join(cmdline.NormalizeArgs(newApp(), strings.Fields(line)), " "); got != want {
			t.Errorf("NormalizeArgs(%s)\n got %s\nwant %s", line, got, want)
		}
	}
}

func TestTrailingHelpWorksForEveryCommand(t *testing.T) {
	app := newApp()
	for _, c := range everyCommand(app.Commands) {
		if c.Hidden || c.SkipFlagParsing || len(c.Subcommands) > 0 { // Slurm's commands parse their own options.
			continue
		}
		want := cmp.Or(c.HelpName, "mw "+c.Name) + " --help"
		for _, arguments := range []string{"--help", "x --help", "x y --help", "x --help y"} {
			words := strings.Fields(strings.TrimSuffix(want, "--help") + arguments)
			if (c.Name == "lock" || c.Name == "step") && arguments == "x y --help" {
				continue // this --help belongs to the program
			}
			if got := strings.Join(cmdline.NormalizeArgs(app, words), " "); got != want {
				t.Errorf("%q: %s", words, got)
			}
		}
	}
}

func TestProgramKeepsItsHelpFlag(t *testing.T) {
	for line, help := range map[string]bool{
		"mw submit -- ls --help":             false,
		"mw submit --script job.sh a --help": false,
		"mw submit --retries 2 ls --help":    true,
		"mw each gzip --help ::: a":          false,
		"mw each du -h":                      false,
		"mw submit du -h":                    false,
		"mw zk set /x -h":                    false,
		"mw each gzip --help":                true,
		"mw lock db make --help":             false,
		"mw lock db --timeout 3 make --help": false,
		"mw lock db --timeout 3 --help":      true,
		"mw lock db --timeout 3 -- x --help": false,
		"mw cron add a @daily --help":        true,
		"mw cron add a @daily -- ls --help":  false,
		"mw cron add a @daily --zone UTC -h": true,
		"mw drain --deadline 3 w1 --help":    true,
		"mw server nonsense --help":          false, // mw reports the unknown command instead.
		"mw nonsense --help":                 false,
	} {
		words := strings.Fields(line)
		if got := slices.Equal(cmdline.NormalizeArgs(newApp(), words), words); got == help {
			t.Errorf("%s: explained %t, want %t", line, !got, help)
		}
	}
}
