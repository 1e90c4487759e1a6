package servercmd

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/urfave/cli/v2"
)

// When the server is configured by flags, it never exposes an address to other machines without
// TLS, unless --insecure is set. When it is configured by a zoo.cfg, it follows Apache ZooKeeper's
// rules, and lists the exposed addresses in one line at startup.

// danger describes the risk of an unauthenticated address.
const danger = "anyone who connects can run commands on every worker"

// An exposure is an address that other machines can reach without a certificate.
type exposure struct {
	what   string
	writes bool // whether data can be modified through this address
}

// allowExposure reports whether an unauthenticated address is permitted, which is the case if a
// zoo.cfg is in use. If so, it records the address for printExposures.
func (s *settings) allowExposure(what string, writes bool) bool {
	if s.name == "" {
		return false
	}
	s.exposures = append(s.exposures, exposure{what, writes})
	return true
}

// openToClients reports whether other machines can modify data without a certificate.
func (s *settings) openToClients() bool {
	return slices.ContainsFunc(s.exposures, func(o exposure) bool { return o.writes })
}

// printExposures lists the unauthenticated addresses, if there are any.
func (s *settings) printExposures() {
	if len(s.exposures) == 0 {
		return
	}
	var all []string
	for _, o := range s.exposures {
		all = append(all, o.what)
	}
	console.Notef("%s: other machines can connect without a certificate to %s", s.name, strings.Join(all, ", "))
}

// checkListen checks whether --listen may expose its address to other machines; see the rules at
// the top of this file.
func (s *settings) checkListen(c *cli.Context, addr string) error {
	host, _, err := net.SplitHostPort(addr)
	if err == nil && !cmdline.IsLoopback(host) && s.allowExposure("clients' port "+addr, true) {
		return nil
	}
	return cmdline.CheckListen(c, addr, danger)
}

// checkConfiguredAddr is like checkListen, for an address that comes from a zoo.cfg key. The closed
// parameter is a safe setting, which the error suggests as an alternative.
func (s *settings) checkConfiguredAddr(c *cli.Context, host, key string, port int, closed string) error {
	what := fmt.Sprintf("%s %d on %s", key, port, cmp.Or(host, "all addresses"))
	if cmdline.IsLoopback(host) || s.allowExposure(what, true) {
		return nil
	}
	risk := what + " is reachable from other machines without TLS or authentication: " + danger
	return cmdline.RequireInsecure(c, s.from()+": ", risk, cmdline.ClusterHint+"set "+closed+", or add --insecure on a trusted network")
}

func joinPort(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }

// adminHost returns the AdminServer's host for operatorAddr. The AdminServer is enabled by default,
// but Debian's ZooKeeper has none, so it stays on loopback unless a key requests it.
func (s *settings) adminHost() string {
	if s.RequestsAdmin() {
		return s.Admin.Address
	}
	return cmp.Or(s.Admin.Address, "127.0.0.1")
}

// operatorAddr returns the address of the AdminServer or the metrics endpoint. If no host is
// configured, Apache ZooKeeper listens on all interfaces. mw does the same only with --insecure or
// if the client port is already exposed; otherwise it listens on loopback.
func (s *settings) operatorAddr(c *cli.Context, what, key, host string, port int) (string, error) {
	if host == "" && !c.Bool("insecure") && !s.openToClients() {
		host = "127.0.0.1"
	}
	addr := joinPort(host, port)
	return addr, s.checkAdminAddr(c, s.from()+": "+key, what+" at "+addr, host)
}

func (s *settings) checkAdminAddr(c *cli.Context, given, what, host string) error {
	if cmdline.IsLoopback(host) || s.allowExposure(what, false) || c.Bool("insecure") || s.access != nil && s.access.closed {
		return nil
	}
	return &cmdline.Failure{
		Err:  errors.New(given + " is reachable from other machines, which could read all znodes and reset statistics"),
		Code: cmdline.ExitUsage,
		Hint: "use 127.0.0.1, or add --insecure on a trusted network",
	}
}
