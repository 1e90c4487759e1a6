package coordinator

import (
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/task"
)

const (
	defaultPort    = "2181"
	defaultTimeout = 5 * time.Second
	minTimeout     = 100 * time.Millisecond
	maxTimeout     = 24 * time.Hour
)

// LongTimeout is the default session timeout of masters, workers and waiting clients. It is long
// enough to survive a restart of the service. Dead processes are usually detected much sooner, by
// the package github.com/mwqueue/mw/internal/security/direct.
const LongTimeout = 40 * time.Second

// Config describes how to connect to the service. A field's zero value selects its default.
type Config struct {
	// Servers lists the "host:port" addresses of some or all members of the service. Host names are
	// resolved on every dial. Default: [DefaultServer], if its account is trusted.
	Servers []string

	// CurrentServers, if not nil, is called before each dial. Unless its result is empty, the result
	// replaces Servers, so that a session follows changes of the membership.
	CurrentServers func() []string

	// Chroot is a prefix for all paths, such as "/a/b". It lets several applications share one
	// service. [Session.EnsureTree] creates it if necessary. Default: none.
	Chroot string

	// SessionTimeout is how long the service keeps the session after the client's last message. The
	// server may grant a different value; see [Session.Timeout]. Default: 5s.
	SessionTimeout time.Duration

	// ConnectTimeout limits how long [Connect] tries to reach a server. If it is zero, Connect
	// tries until its context ends.
	ConnectTimeout time.Duration

	// Role is the role of the access file that this Config came from. It is used only to explain
	// permission errors. Default: none.
	Role task.Role

	// Auth returns the credentials that each connection presents in addition to its certificate,
	// for example "digest" and "user:password". An empty scheme means no credentials. Default:
	// none.
	Auth func() (scheme, secret string)

	// Identities maps roles to identities for a new queue that [Session.EnsureTree] creates. An
	// existing queue keeps the identities in its /access znode. Default: no access control.
	Identities task.Identities

	// QuickClose makes [Session.Close] send the close request without waiting for the reply or for
	// the session's goroutines. It suits programs that exit right after Close. It has no effect on
	// TLS connections.
	QuickClose bool

	// Log receives messages for operators. The zero Logger discards them.
	Log zerolog.Logger

	// Dial opens a connection. It is called by one goroutine at a time and
	// must return soon after ctx ends. Default: net.Dialer's DialContext.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)

	isDefault bool // see SetServers
}

func (c Config) withDefaults() (Config, error) {
	if len(c.Servers) == 0 {
		c.Servers, c.isDefault = []string{DefaultServer}, true
	}
	c.Servers = slices.Clone(c.Servers)
	for i, server := range c.Servers {
		addr, err := parseServer(server)
		if err != nil {
			return c, err
		}
		c.Servers[i] = addr
	}
	chroot, err := parseChroot(c.Chroot)
	if err != nil {
		return c, err
	}
	c.Chroot = chroot
	if c.SessionTimeout == 0 {
		c.SessionTimeout = defaultTimeout
	}
	if c.SessionTimeout < minTimeout || c.SessionTimeout > maxTimeout {
		return c, fmt.Errorf("coordinator: session timeout %v is not between %v and %v",
			c.SessionTimeout, minTimeout, maxTimeout)
	}
	if c.Identities != nil {
		if err := c.Identities.Check(); err != nil {
			return c, err
		}
	}
	c.Dial = c.Dialer()
	return c, nil
}

// ParseServers parses a standard ZooKeeper connect string, "host:port,host:port/chroot". The port
// defaults to 2181.
func ParseServers(s string) (servers []string, chroot string, err error) {
	if scheme, _, found := strings.Cut(s, "://"); found {
		return nil, "", fmt.Errorf("coordinator: server %q: want host:port, without %s://", s, scheme)
	}
	list, path, found := strings.Cut(s, "/")
	if found {
		if chroot, err = parseChroot("/" + path); err != nil {
			return nil, "", err
		}
	}
	for field := range strings.SplitSeq(list, ",") {
		addr, err := parseServer(field)
		if err != nil {
			return nil, "", err
		}
		servers = append(servers, addr)
	}
	return servers, chroot, nil
}

// parseServer returns "host:port" for an address that may lack the port.
func parseServer(s string) (string, error) {
	s = strings.TrimSpace(s)
	host, port, err := net.SplitHostPort(s)
	if err != nil { // no port; a bare IPv6 address also contains colons
		host, port = strings.Trim(s, "[]"), defaultPort
		if strings.Contains(host, ":") && net.ParseIP(host) == nil {
			return "", fmt.Errorf("coordinator: server %q: want host:port", s)
		}
	}
	if n, err := strconv.ParseUint(port, 10, 16); host == "" || err != nil || n == 0 || strings.ContainsAny(host, " \t/") {
		return "", fmt.Errorf("coordinator: server %q: want host:port", s)
	}
	return net.JoinHostPort(host, port), nil
}

// parseChroot returns a chroot without its trailing slash, and "" for "/".
func parseChroot(s string) (string, error) {
	s = strings.TrimRight(strings.TrimSpace(s), "/")
	if s == "" {
		return "", nil
	}
	if err := checkPath(s, false); err != nil {
		return "", fmt.Errorf("coordinator: chroot %q: %w", s, err)
	}
	return s, nil
}

// Advertise returns the address at which other machines can reach a listener, for use in a
// registration or in /master. If the listener is bound to all interfaces, the address contains the
// host name.
func Advertise(addr net.Addr) string {
	host, port, err := net.SplitHostPort(addr.String())
	if err != nil || !net.ParseIP(host).IsUnspecified() {
		return addr.String()
	}
	if name, err := os.Hostname(); err == nil {
		host = name
	}
	return net.JoinHostPort(host, port)
}
