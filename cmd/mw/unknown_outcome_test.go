package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/submit"
	"github.com/urfave/cli/v2"
)

// needsNoAdvice matches the commands that change nothing in a queue, that run as services or inside tasks, or that
// print their own advice.
const needsNoAdvice = `^(` +
	`.* (ls|show|history|deliveries|verify)|ps|top|ui|status|explain|graph|events|wait|logs|results|files|usage|audit|doctor|` +
	`slurm (squeue|sacct|sinfo|sacctmgr|sshare|install)|access (new|issue|renew|rotate)|login|logout|completion|version|help|` +
	`dev|master|worker|autoscale|guard|cluster run|report|step|sleep|receive|lock|zk|server .*|bench .*)$`

// loseReply runs a command line whose action has an unknown outcome.
func loseReply(t *testing.T, line string) error {
	words := strings.Fields(line)
	all := builders()
	command := all[slices.IndexFunc(all, func(b builder) bool { return b.name == words[0] })].build()
	for _, c := range everyCommand([]*cli.Command{command}) {
		c.Action = func(*cli.Context) error { return &submit.UnknownError{Key: "k1", Err: coordinator.ErrUnknownOutcome} }
	}
	return cmdline.Run(t.Context(), cmdline.NewApp(cmdline.Program{}, command), append([]string{"mw"}, words...))
}

func TestAdviceAfterAnUnknownOutcomeIsAccepted(t *testing.T) {
	commands := []string{
		"submit --unique u", "submit --file f", "resume --from a", "send --key k", "store set --new", "webhook allow --rotate",
		"cron backfill --all", "token revoke --stop-work", "cluster rotate --finish",
	}
	exempt := regexp.MustCompile(needsNoAdvice)
	for _, c := range everyCommand(newApp().Commands) {
		name, isNested := strings.CutPrefix(c.HelpName, "mw ")
		if !isNested {
			name = c.Name
		}
		if len(c.Subcommands) == 0 && !exempt.MatchString(name) {
			commands = append(commands, name)
		}
	}
	quotedCommand := regexp.MustCompile(`"mw ([^"]*)"`)
	for _, command := range commands {
		err := loseReply(t, command+" 42")
		f, ok := err.(*cmdline.Failure)
		if !ok || f.Code != cmdline.ExitUnknown || !strings.Contains(f.Hint, "repeat the command") {
			t.Errorf("mw %s has no advice in cmdline.adviceFor: %#v", command, err)
			continue
		}
		var advised []string
		for _, match := range quotedCommand.FindAllStringSubmatch(f.Hint, -1) {
			advised = append(advised, match[1])
		}
		if strings.Contains(f.Hint, "--key k1") {
			advised = append(advised, command+" --key k1 42")
		}
		for _, line := range advised {
			if err := parseLine(strings.Fields(line)); err != nil {
				t.Errorf("mw %s advises mw %s: %v", command, line, err)
			}
		}
	}
}
