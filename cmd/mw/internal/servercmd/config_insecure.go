package servercmd

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/daemon"
	"github.com/urfave/cli/v2"
)

// Flags open no address to other machines without TLS, unless --insecure is one of
// them. A zoo.cfg may: it opens what it opens for Apache ZooKeeper, and one line says
// who can reach what.

// danger is what an open address means.
const danger = "anyone there can run commands on every worker"

// An opening is an address that other machines can reach without a certificate.
type opening struct {
	what   string
	writes bool // and write the data there
}

// opens notes an opening, and reports whether a zoo.cfg allows it.
func (s *settings) opens(what string, writes bool) bool {
	if s.name == "" {
		return false
	}
	s.open = append(s.open, opening{what, writes})
	return true
}

// openToClients reports whether other machines can write the data.
func (s *settings) openToClients() bool {
	return slices.ContainsFunc(s.open, func(o opening) bool { return o.writes })
}

// sayOpen says who can reach the server, if that is more than this machine.
func (s *settings) sayOpen() {
	if len(s.open) == 0 {
		return
	}
	var all []string
	for _, o := range s.open {
		all = append(all, o.what)
	}
	then := "anyone there can look into the tree"
	if s.openToClients() {
		then = danger
	}
	console.Notef("warning: %s: other machines need no certificate for %s: %s", s.name, strings.Join(all, ", "), then)
}

// mayListen holds the rule for --listen.
func (s *settings) mayListen(c *cli.Context, addr string) error {
	host, _, err := net.SplitHostPort(addr)
	if err == nil && !daemon.IsLoopback(host) && s.opens("clients' port "+addr, true) {
		return nil
	}
	return daemon.CheckListen(c, addr, danger)
}

// mayOpen holds the rule for the address of a key.
func (s *settings) mayOpen(c *cli.Context, host, key string, port int, closed string) error {
	if daemon.IsLoopback(host) {
		return nil
	}
	where := host
	if host == "" {
		where = "all addresses"
	}
	switch {
	case s.opens(fmt.Sprintf("%s %d on %s", key, port, where), true):
		return nil
	case !c.Bool("insecure"):
		return &cmdline.Failure{
			Err:  fmt.Errorf("%s: %s %d on %s can be reached from other machines, and there is neither TLS nor authentication: %s", s.from(), key, port, where, danger),
			Code: cmdline.ExitUsage,
			Hint: "set " + closed + ", or add --insecure if the network is closed",
		}
	}
	console.Notef("WARNING: %s %d on %s can be reached from other machines, without TLS or authentication: %s", key, port, where, danger)
	return nil
}

func joinPort(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }

// operatorAddr is an address for operators. When the key has none, Apache ZooKeeper
// takes all addresses. Here that is so if other machines can reach more than that
// anyway, or with --insecure; else it is this machine.
func (s *settings) operatorAddr(c *cli.Context, what, key, host string, port int) (string, error) {
	if host == "" && !c.Bool("insecure") && !s.openToClients() {
		host = "127.0.0.1"
	}
	addr := joinPort(host, port)
	return addr, s.openToOperators(c, s.from()+": "+key, what+" at "+addr, host)
}

func (s *settings) openToOperators(c *cli.Context, given, what, host string) error {
	if daemon.IsLoopback(host) || s.opens(what, false) || c.Bool("insecure") || s.access != nil && s.access.closed {
		return nil
	}
	return &cmdline.Failure{
		Err:  errors.New(given + " can be reached from other machines, which may look into the tree and reset counts there"),
		Code: cmdline.ExitUsage,
		Hint: "use 127.0.0.1, or add --insecure if the network is closed",
	}
}
