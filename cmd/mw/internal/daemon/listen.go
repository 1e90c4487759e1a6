// Package daemon holds the set-up code that long-running commands share: checking and binding
// listen addresses, locating data directories, and starting the guard process.
package daemon

import (
	"errors"
	"fmt"
	"net"
	"syscall"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/worker"
	"github.com/mwqueue/mw/zkserver/wal"
	"github.com/urfave/cli/v2"
)

func InsecureFlag() cli.Flag {
	return &cli.BoolFlag{Name: "insecure", Usage: "allow addresses that other machines can reach, without TLS"}
}

// CheckListen holds the rule about addresses: loopback, or --insecure, said
// loudly, because whoever reaches the tree runs commands on every worker.
func CheckListen(c *cli.Context, addr, danger string) error {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return cmdline.Usagef(c, "--listen: %q is no address like 127.0.0.1:2181", addr)
	}
	if IsLoopback(host) {
		return nil
	}
	if !c.Bool("insecure") {
		return &cmdline.Failure{
			Err:  fmt.Errorf("--listen %s can be reached from other machines, and there is neither TLS nor authentication: %s", addr, danger),
			Code: cmdline.ExitUsage,
			Hint: "listen on 127.0.0.1, or add --insecure if the network is closed",
		}
	}
	console.Notef("WARNING: %s can be reached from other machines, without TLS or authentication: %s", addr, danger)
	return nil
}

// IsLoopback reports whether host is this machine only. An empty host is every
// address, and a name may be any.
func IsLoopback(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// BindRetryTimeout is how long a process that was killed may keep its ports and directories: kill(2) returns before the
// process has ended, and the kernel frees its memory before it closes its files.
const BindRetryTimeout = time.Second

// RetryBind calls open, and again for up to BindRetryTimeout while a port or a directory is in use. So a start
// right after "kill -9" succeeds. When open fails, it must have released all that it took.
func RetryBind[C, T any](open func(C) (T, error), cfg C) (T, error) {
	for end := time.Now().Add(BindRetryTimeout); ; time.Sleep(BindRetryTimeout / 20) {
		opened, err := open(cfg)
		inUse := errors.Is(err, syscall.EADDRINUSE) || errors.Is(err, wal.ErrLocked) || errors.Is(err, worker.ErrInUse)
		if !inUse || !time.Now().Before(end) {
			return opened, err
		}
	}
}
