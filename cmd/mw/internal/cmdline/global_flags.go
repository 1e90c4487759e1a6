package cmdline

import (
	"os"
	"slices"
	"sync"
	"time"

	"github.com/urfave/cli/v2"
)

// The global flags may stand before the command or after it; after it wins.
// Those before it carry the variables and defaults, those after it repeat
// them in the help only, so that a flag before the command still wins over a
// variable.

func GlobalFlags() []cli.Flag {
	return append(ServiceFlags(), OutputFlag())
}

// ServiceFlags are for commands that talk to the service.
func ServiceFlags() []cli.Flag {
	return slices.Concat([]cli.Flag{
		&cli.StringFlag{Name: "servers", Usage: "use the service at `HOST:PORT,…/CHROOT` [$MW_SERVERS]", DefaultText: "those of the access file, else 127.0.0.1:2181"},
		AccessFlag(),
		&cli.StringFlag{Name: "session-timeout", Usage: "count as dead after `D` without contact [$MW_SESSION_TIMEOUT]", DefaultText: "40s for master, worker, submit and wait; else 5s"},
		&cli.StringFlag{Name: "connect-timeout", Usage: "give up when no server answers within `D` at the start; 0: never [$MW_CONNECT_TIMEOUT]", DefaultText: "4s; 1m for masters and workers of several servers"},
	}, TLSFlags(), LogFlags())
}

func LogFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "log-level", Usage: "log what is at least `LEVEL`, to stderr: debug, info, warn, error [$MW_LOG_LEVEL]", DefaultText: "info for server, master and worker; else warn"},
		&cli.StringFlag{Name: "log-format", Usage: "log as `FORMAT`: console, or json (durations in ms) [$MW_LOG_FORMAT]", DefaultText: "console"},
	}
}

func OutputFlag() cli.Flag {
	return &cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "print `FORMAT`: table, json, jsonl or id [$MW_OUTPUT]", DefaultText: "table"}
}

// IsGlobal reports whether f is a global flag, and not one of a command's own that
// has the name of one: "mw server" has a --tls-ca for its clients.
func IsGlobal(f cli.Flag) bool {
	usage, ok := globalUsages()[flagNames(f)[0]]
	return ok && usage == FlagUsage(f)
}

// globalUsages has the usage of each global flag by its name. It is worked out once, as it
// takes long: each start of mw asks for every flag there is.
var globalUsages = sync.OnceValue(func() map[string]string {
	usages := make(map[string]string)
	for _, f := range GlobalFlags() {
		usages[flagNames(f)[0]] = FlagUsage(f)
	}
	return usages
})

func FlagUsage(f cli.Flag) string {
	if doc, ok := f.(cli.DocGenerationFlag); ok {
		return doc.GetUsage()
	}
	return ""
}

// Global returns a global flag's value: after the command, before it, from
// its variable, or "".
func Global(c *cli.Context, name string) string {
	if at := GlobalContext(c, name); at != nil {
		return at.String(name)
	}
	return os.Getenv("MW_" + EnvName(name))
}

// GlobalContext finds where in the command line a global flag is given, or nil.
func GlobalContext(c *cli.Context, name string) *cli.Context {
	for _, at := range c.Lineage() {
		if at.Command == nil || !at.IsSet(name) {
			continue
		}
		own := slices.ContainsFunc(at.Command.Flags, func(f cli.Flag) bool { return f.Names()[0] == name && !IsGlobal(f) })
		if !own {
			return at
		}
	}
	return nil
}

// GlobalDuration is global for a duration, with its default.
func GlobalDuration(c *cli.Context, name string, def time.Duration) (time.Duration, error) {
	text := Global(c, name)
	if text == "" {
		return def, nil
	}
	d, err := ParseDuration(text)
	if err != nil || d < 0 {
		return 0, Usagef(c, "--%s: %q is no duration like 30s or 3d", name, text)
	}
	return d, nil
}

func AccessFlag() cli.Flag {
	return &cli.StringFlag{Name: "access", Usage: "this machine's access `FILE`, which \"mw access\" makes; none: use none [$MW_ACCESS]", DefaultText: "~/.config/mw/access, else /etc/mw/access"}
}

// TLSFlags are for commands that talk to servers over TLS. They are global; those
// of "mw server" with these names are for the other side.
func TLSFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "tls", Usage: "use TLS; accept server certificates of the system's CAs [$MW_TLS]"},
		&cli.StringFlag{Name: "tls-ca", Usage: "use TLS; accept server certificates of the CAs in the PEM `FILE` [$MW_TLS_CA]"},
		&cli.StringFlag{Name: "tls-cert", Usage: "client certificate, a PEM `FILE`; read again at each connection [$MW_TLS_CERT]"},
		&cli.StringFlag{Name: "tls-key", Usage: "`FILE` with the key of --tls-cert [$MW_TLS_KEY]", DefaultText: "the same file"},
	}
}
