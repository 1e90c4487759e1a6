package host

import (
	"os"
	"slices"
	"strings"
)

// A process under systemd has these variables. They record how it was started.
const (
	settingsVariable = "MW_CLUSTER_SETTINGS" // the digest of its unit and its variables
	dirVariable      = "MW_CLUSTER_DIR"      // the host's directory
)

// reloadableFlags are the worker's flags that do not affect running commands, so a reload can change them.
var reloadableFlags = []string{
	"slots", "queue", "label", "handler", "pass-env", "output-limit", "output-total", "output-age", "input-cache",
	"grace", "drain-timeout", "health-check", "health-interval", "metrics", "traces", "log-level", "log-format",
}

// An instance describes a running process, or the process that the host's settings call for.
type instance struct {
	program    string
	args       []string // without the program
	settings   string   // see settingsVariable
	isOutdated bool     // its program has been replaced
}

// A change is a way to bring a process up to date.
type change string

const (
	keep    change = "keep"
	reload  change = "reload"
	restart change = "restart"
)

// changeFor returns the least disruptive way from the running instance to the wanted one.
func changeFor(process string, running, wanted instance) change {
	if process == "server" { // A running server follows the changes of its ensemble.
		running.args, wanted.args = withoutMembers(running.args), withoutMembers(wanted.args)
	}
	switch {
	case running.settings != wanted.settings:
		return restart
	case !running.isOutdated && slices.Equal(running.args, wanted.args):
		return keep
	case process == "worker" && canReload(running.args, wanted.args):
		return reload
	}
	return restart
}

func canReload(from, to []string) bool {
	return slices.Equal(withoutFlags(from, reloadableFlags...), withoutFlags(to, reloadableFlags...))
}

func withoutMembers(args []string) []string {
	return slices.DeleteFunc(withoutFlags(args, "member"), func(arg string) bool { return arg == "--join" })
}

// withoutFlags removes the named flags, which all take a value.
func withoutFlags(args []string, names ...string) (rest []string) {
	for i := 0; i < len(args); i++ {
		name, _, hasValue := strings.Cut(strings.TrimLeft(args[i], "-"), "=")
		switch {
		case !strings.HasPrefix(args[i], "-") || !slices.Contains(names, name):
			rest = append(rest, args[i])
		case !hasValue:
			i++
		}
	}
	return rest
}

// affects reports whether a line of an environment file can change a process's behavior.
func affects(line, process string) bool {
	line = strings.TrimSpace(line)
	for _, other := range []string{"server", "master", "worker"} {
		if strings.HasPrefix(line, "MW_"+strings.ToUpper(other)+"_") {
			return other == process
		}
	}
	return line != "" && !strings.HasPrefix(line, "#")
}

// ReloadArguments returns the arguments with which the calling worker reloads itself. Under the units of
// "mw cluster", they follow the host's settings, unless the change needs a restart.
func ReloadArguments(current []string) ([]string, error) {
	dir := os.Getenv(dirVariable)
	if dir == "" {
		return current, nil
	}
	h, err := Open(dir)
	if err != nil {
		return nil, err
	}
	flags, _, err := h.settings("worker")
	wanted := append([]string{"worker"}, flags...)
	if err != nil || !canReload(current, wanted) {
		return current, err
	}
	return wanted, nil
}
