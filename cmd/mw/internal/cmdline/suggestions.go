package cmdline

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
	"github.com/xrash/smetrics"
)

// DidYouMean returns text to append to a hint, which suggests the command that the user probably
// meant by the given word. It returns "" if there is no suggestion.
func DidYouMean(commands []*cli.Command, word string) string {
	if meant := suggestCommand(commands, word); meant != "" {
		return fmt.Sprintf(": did you mean %q?", meant)
	}
	return ""
}

// suggestCommand returns the command that the user probably meant by the given word, or "".
func suggestCommand(commands []*cli.Command, word string) string {
	var names []string
	for _, c := range commands {
		names = append(names, c.Name)
	}
	return cmp.Or(suggestFrom(CommandSuggestions, word, names), findSubcommand(commands, word), ClosestName(word, names))
}

// findSubcommand returns the full name of a subcommand, such as "server backup" for "backup". It
// returns "" unless exactly one command has that subcommand.
func findSubcommand(commands []*cli.Command, word string) string {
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

// ClosestName returns the name that the given word most likely misspells, or "" if no name is
// similar enough. The suggestions of urfave/cli are not used, because they have no similarity
// threshold and would offer "help" for "top".
func ClosestName(word string, names []string) string {
	if plural := strings.TrimSuffix(word, "y") + "ies"; slices.Contains(names, plural) {
		return plural // Plurals need a special case: by string distance, --retry is closer to --retry-on than to --retries.
	}
	best, most := "", 0.88 // a similarity of 1 means identical
	for _, name := range names {
		if similarity := smetrics.JaroWinkler(word, name, 0.7, 4); similarity > most {
			best, most = name, similarity
		}
	}
	return best
}

// CommandSuggestions maps command names from Slurm, cron, GNU parallel and other tools to mw's
// commands. If a value lists several commands, the first one that exists is used: "mw list"
// suggests ps, and "mw cron list" suggests ls.
var CommandSuggestions = map[string]string{
	"list": "ls ps", "ls": "ps", "jobs": "ps", "tasks": "ps", "squeue": "ps", "sacct": "ps", "qstat": "ps", "atq": "ps",
	"run": "submit", "exec": "submit", "add": "submit", "sbatch": "submit", "srun": "submit", "qsub": "submit", "at": "submit", "batch": "submit",
	"parallel": "each", "map": "each", "xargs": "each", "array": "each",
	"kill": "cancel", "stop": "cancel", "abort": "cancel", "scancel": "cancel", "qdel": "cancel", "atrm": "cancel",
	"purge": "rm", "delete": "rm cancel", "remove": "rm cancel", "del": "rm cancel",
	"show": "status", "info": "status", "output": "logs", "tail": "logs", "sattach": "logs", "rerun": "retry",
	"sinfo": "workers", "nodes": "workers", "hosts": "workers", "schedule": "cron", "scrontab": "cron",
	"flock": "lock", "sem": "lock", "check": "doctor", "zkcli": "zk",
	"init": "new", "create": "new add submit", "make": "issue", "revoke": "rotate", "auth": "access", "cert": "access",
}

// FlagSuggestions maps flag names from sbatch, Celery, asynq and other tools to mw's flags. If a
// value lists several flags, the first one that the command has is used.
var FlagSuggestions = map[string]string{
	"partition": "queue", "job-name": "name", "time": "timeout", "cpus-per-task": "cpus", "dependency": "after",
	"export": "env", "chdir": "dir", "licenses": "need", "begin": "at",
	"max-retries": "retries", "max-retry": "retries", "max-attempts": "retries", "retry-delay": "backoff",
	"delay": "in", "countdown": "in", "eta": "at", "time-limit": "timeout", "expires": "expire", "memory": "mem",
	"depends-on": "after", "cwd": "dir", "workdir": "dir", "idempotency-key": "key",
	"timezone": "zone", "time-zone": "zone", "tz": "zone", "concurrency": "slots jobs", "c": "slots",
}

// suggestFrom looks up word in the table, and returns the first suggestion that occurs in names. It
// returns "" if there is none.
func suggestFrom(table map[string]string, word string, names []string) string {
	for name := range strings.FieldsSeq(table[strings.ToLower(word)]) {
		if slices.Contains(names, name) {
			return name
		}
	}
	return ""
}
