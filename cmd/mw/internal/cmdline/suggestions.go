package cmdline

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
	"github.com/xrash/smetrics"
)

// DidYouMean goes on from a hint with the command that word is elsewhere, or whose name is much like it, if there is one.
func DidYouMean(commands []*cli.Command, word string) string {
	var names []string
	for _, c := range commands {
		names = append(names, c.Name)
	}
	if meant := cmp.Or(byHabit(word, names), below(commands, word), ClosestName(word, names)); meant != "" {
		return fmt.Sprintf(": did you mean %q?", meant)
	}
	return ""
}

// below gives "server backup" for "backup", or "" unless exactly one of the commands has such a subcommand.
func below(commands []*cli.Command, word string) string {
	var found []string
	for _, c := range commands {
		if slices.ContainsFunc(c.Subcommands, func(sub *cli.Command) bool { return sub.Name == word }) {
			found = append(found, c.Name+" "+word)
		}
	}
	if len(found) != 1 {
		return ""
	}
	return found[0]
}

// ClosestName returns the name that word was probably meant to be, "" if it is like none.
// cli has suggestions of its own, which always name something: "help" for "top".
func ClosestName(word string, names []string) string {
	if plural := strings.TrimSuffix(word, "y") + "ies"; slices.Contains(names, plural) {
		return plural // --retry looks more like --retry-on than like --retries
	}
	best, most := "", 0.88 // 1 is the same word
	for _, name := range names {
		if alike := smetrics.JaroWinkler(word, name, 0.7, 4); alike > most {
			best, most = name, alike
		}
	}
	return best
}

// CommandSuggestions has the commands for words that people type from habit, after Slurm, cron, GNU parallel and others.
// Of several the first counts that is there: "mw list" is ps, "mw cron list" is ls.
var CommandSuggestions = map[string]string{
	"list": "ls ps", "ls": "ps", "jobs": "ps", "tasks": "ps", "squeue": "ps", "sacct": "ps", "qstat": "ps", "atq": "ps",
	"run": "submit", "exec": "submit", "add": "submit", "sbatch": "submit", "srun": "submit", "qsub": "submit", "at": "submit", "batch": "submit",
	"parallel": "each", "map": "each", "xargs": "each", "array": "each",
	"kill": "cancel", "stop": "cancel", "abort": "cancel", "scancel": "cancel", "qdel": "cancel", "atrm": "cancel",
	"rm": "cancel", "delete": "rm cancel", "remove": "rm cancel", "del": "rm cancel",
	"show": "status", "info": "status", "output": "logs", "tail": "logs", "sattach": "logs", "rerun": "retry", "requeue": "retry",
	"sinfo": "workers", "nodes": "workers", "hosts": "workers", "schedule": "cron", "scrontab": "cron", "edit": "add",
	"flock": "lock", "sem": "lock", "check": "doctor", "zkcli": "zk",
	"init": "new", "create": "new add submit", "make": "issue", "revoke": "rotate", "login": "access", "auth": "access", "cert": "access",
}

// byHabit returns which of the commands called names somebody means who types word, "" if that is not known.
func byHabit(word string, names []string) string {
	for name := range strings.FieldsSeq(CommandSuggestions[strings.ToLower(word)]) {
		if slices.Contains(names, name) {
			return name
		}
	}
	return ""
}
