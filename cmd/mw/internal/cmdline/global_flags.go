package cmdline

import (
	"os"
	"slices"
	"sync"
	"time"

	"github.com/urfave/cli/v2"
)

// GlobalFlags returns the flags that are accepted both before and after the command name. A flag
// after the command name overrides the same flag before it, and both override the environment
// variable. [Global] implements this precedence.

func GlobalFlags() []cli.Flag {
	return append(ServiceFlags(), OutputFlag())
}

// ServiceFlags returns the global flags of commands that connect to ZooKeeper.
func ServiceFlags() []cli.Flag {
	return slices.Concat([]cli.Flag{
		&cli.StringFlag{Name: "servers", Usage: "connect to the servers at `HOST:PORT,…/CHROOT` [$MW_SERVERS]", DefaultText: "from the access file, or 127.0.0.1:2181"},
		AccessFlag(),
		&cli.StringFlag{Name: "url", Usage: "use the HTTP API at `URL` instead of the servers, with the token from MW_TOKEN or \"mw login\" [$MW_URL]", DefaultText: "from \"mw login\""},
		&cli.StringFlag{Name: "session-timeout", Usage: "ZooKeeper session timeout: this process is considered dead after `D` without contact [$MW_SESSION_TIMEOUT]", DefaultText: "40s for master, worker, submit and wait; otherwise 5s"},
		&cli.StringFlag{Name: "connect-timeout", Usage: "fail if the first connection takes longer than `D`; 0 waits forever [$MW_CONNECT_TIMEOUT]", DefaultText: "4s; 20s with several URLs; none for a master, worker or autoscaler"},
	}, TLSFlags(), LogFlags())
}

func LogFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "log-level", Usage: "minimum log `LEVEL`: debug, info, warn or error; logs go to stderr [$MW_LOG_LEVEL]", DefaultText: "info for server, master and worker; otherwise warn"},
		&cli.StringFlag{Name: "log-format", Usage: "log `FORMAT`: console or json (durations in ms) [$MW_LOG_FORMAT]", DefaultText: "console"},
	}
}

func OutputFlag() cli.Flag {
	return &cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "output `FORMAT`: table, json, jsonl or id [$MW_OUTPUT]", DefaultText: "table"}
}

// IsGlobal reports whether f is a global flag. The name alone does not decide this, because a
// command's own flag may share a global flag's name. For example, the global --tls-ca verifies
// servers, but "mw server --tls-ca" verifies clients.
func IsGlobal(f cli.Flag) bool {
	usage, ok := globalUsages()[flagNames(f)[0]]
	return ok && usage == FlagUsage(f)
}

// globalUsages maps each global flag's name to its description. It is computed once, because
// IsGlobal is called for every flag at start-up.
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

// Global returns the value of a global flag, or "" if it is not set. In order of precedence, the
// value comes from the flag after the command name, the flag before the command name, or the
// environment variable.
func Global(c *cli.Context, name string) string {
	if at := GlobalContext(c, name); at != nil {
		return at.String(name)
	}
	return os.Getenv("MW_" + EnvName(name))
}

// GlobalContext returns the innermost context in which a global flag is set, or nil.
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

// GlobalDuration returns a global flag's value as a duration, or def if the flag is not set.
func GlobalDuration(c *cli.Context, name string, def time.Duration) (time.Duration, error) {
	text := Global(c, name)
	if text == "" {
		return def, nil
	}
	d, err := ParseDuration(text)
	if err != nil || d < 0 {
		return 0, Usagef(c, "--%s: %q is not a duration such as 30s or 3d", name, text)
	}
	return d, nil
}

func AccessFlag() cli.Flag {
	return &cli.StringFlag{Name: "access", Usage: "access `FILE` with this machine's credentials (see \"mw access\"), or none [$MW_ACCESS]", DefaultText: "~/.config/mw/access, then /etc/mw/access"}
}

// TLSFlags returns the global flags that configure TLS as a client. "mw server" has flags with the
// same names for the server side.
func TLSFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "tls", Usage: "use TLS and verify servers against the system's CAs [$MW_TLS]"},
		&cli.StringFlag{Name: "tls-ca", Usage: "use TLS and verify servers against the CAs in this PEM `FILE` [$MW_TLS_CA]"},
		&cli.StringFlag{Name: "tls-cert", Usage: "PEM `FILE` with the client certificate; reloaded for each connection [$MW_TLS_CERT]"},
		&cli.StringFlag{Name: "tls-key", Usage: "PEM `FILE` with the private key for --tls-cert [$MW_TLS_KEY]", DefaultText: "the certificate's file"},
	}
}
