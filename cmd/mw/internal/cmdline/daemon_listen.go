package cmdline

import (
	"errors"
	"net"
	"syscall"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/worker"
	"github.com/mwqueue/mw/zkserver/wal"
	"github.com/urfave/cli/v2"
)

// The daemon_ files hold the set-up code that long-running commands share: checking and binding
// listen addresses, locating data directories, and starting the guard process.

func InsecureFlag() cli.Flag {
	return &cli.BoolFlag{Name: "insecure", Usage: "allow listening on non-loopback addresses without TLS"}
}

// SharedFlag returns --shared. The effect parameter states what other accounts can then do.
func SharedFlag(effect string) cli.Flag {
	return &cli.BoolFlag{Name: "shared", Usage: "let every account on this machine connect, and thereby " + effect}
}

func SharedGroupFlag() cli.Flag {
	return &cli.StringFlag{Name: "shared-group", Usage: "like --shared, but only for the members of the Unix group `GROUP`"}
}

// ClusterHint starts the remedy for a refused network address.
const ClusterHint = `for several machines, use "mw cluster init", which sets up TLS; otherwise `

// CheckListen rejects a non-loopback listen address. With --insecure, it prints a warning instead.
// The danger parameter describes what an unauthenticated client could do.
func CheckListen(c *cli.Context, addr, danger string) error {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return Usagef(c, "--listen: %q is not an address such as 127.0.0.1:2181", addr)
	}
	if IsLoopback(host) {
		return nil
	}
	risk := addr + " is reachable from other machines without TLS or authentication: " + danger
	return RequireInsecure(c, "--listen ", risk, ClusterHint+"listen on 127.0.0.1, or add --insecure on a trusted network")
}

// RequireInsecure prints a warning about a risk if --insecure is set. Otherwise it returns a usage error
// that starts with the source of the setting.
func RequireInsecure(c *cli.Context, source, risk, hint string) error {
	if !c.Bool("insecure") {
		return &Failure{Err: errors.New(source + risk), Code: ExitUsage, Hint: hint}
	}
	console.Notef("WARNING: %s", risk)
	return nil
}

// IsLoopback reports whether host is "localhost" or a loopback IP address. An empty host means all
// interfaces, and any other name could resolve to anything.
func IsLoopback(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// BindRetryTimeout is how long a killed process may still hold its ports and directory locks.
// kill(2) returns before the process has exited, and the kernel frees the process's memory before
// it closes its files.
const BindRetryTimeout = time.Second

// RetryBind calls the open function, and retries for up to BindRetryTimeout while a port or
// directory is in use. This lets a restart right after "kill -9" succeed. When the open function
// fails, it must release everything that it acquired.
func RetryBind[C, T any](open func(C) (T, error), cfg C) (T, error) {
	return RetryBindFor(BindRetryTimeout, open, cfg)
}

// RetryBindFor is like [RetryBind], with another timeout.
func RetryBindFor[C, T any](timeout time.Duration, open func(C) (T, error), cfg C) (T, error) {
	for end := time.Now().Add(timeout); ; time.Sleep(BindRetryTimeout / 20) {
		opened, err := open(cfg)
		inUse := errors.Is(err, syscall.EADDRINUSE) || errors.Is(err, wal.ErrLocked) || errors.Is(err, worker.ErrInUse)
		if !inUse || !time.Now().Before(end) {
			return opened, err
		}
	}
}
