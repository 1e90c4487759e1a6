package coordinator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/internal/sys/socket"
)

// DefaultServer is the address of a client that names no server. While the real server is stopped, any account can listen
// there. Such a client therefore accepts only a server of its own account, of root or of a package.
const DefaultServer = "127.0.0.1:2181"

// ImpliedServersVariable is set for the commands of a worker that uses [DefaultServer], to the same value as MW_SERVERS.
// It records that the address is only the default.
const ImpliedServersVariable = "MW_SERVERS_IMPLIED"

// ServerAccountsVariable lists the user IDs of the host's packaged servers for a task in a container, which sees neither
// the host's /run nor its accounts.
const ServerAccountsVariable = "MW_SERVERS_UIDS"

// ServerAccounts returns the user IDs that may listen on [DefaultServer], besides root and this process's account.
func ServerAccounts() []int {
	list, inContainer := os.LookupEnv(ServerAccountsVariable)
	if !inContainer {
		return socket.InstalledServers()
	}
	var uids []int
	for field := range strings.FieldsSeq(list) {
		if uid, err := strconv.Atoi(field); err == nil {
			uids = append(uids, uid)
		}
	}
	return uids
}

// ServersFromEnv returns the connect string that a user has named in MW_SERVERS, or "".
func ServersFromEnv() string {
	if servers := os.Getenv("MW_SERVERS"); servers != os.Getenv(ImpliedServersVariable) {
		return servers
	}
	return ""
}

// SetServers sets Servers and Chroot from a connect string; see [ParseServers]. An empty string selects [DefaultServer].
func (c *Config) SetServers(s string) (err error) {
	c.isDefault = s == ""
	c.Servers, c.Chroot, err = ParseServers(cmp.Or(s, DefaultServer))
	return err
}

// ChecksAccount reports whether connections go to [DefaultServer], and only its account identifies it.
func (c Config) ChecksAccount() bool { return c.Dial == nil && (c.isDefault || len(c.Servers) == 0) }

// Dialer returns the function that opens connections to the servers. It is never nil.
func (c Config) Dialer() func(ctx context.Context, network, addr string) (net.Conn, error) {
	switch {
	case c.Dial != nil:
		return c.Dial
	case c.ChecksAccount():
		return dialDefault
	}
	return new(net.Dialer).DialContext
}

func dialDefault(ctx context.Context, network, addr string) (net.Conn, error) {
	if addr != DefaultServer {
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	conn, err := socket.DialTrusted(ctx, network, addr, ServerAccounts)
	if _, hasNotConnected := errors.AsType[*net.OpError](err); err == nil || hasNotConnected {
		return conn, err
	}
	if os.Getenv(ImpliedServersVariable) != "" { // MW_SERVERS already has the address, so setting it changes nothing.
		return nil, fmt.Errorf("%w; if you trust it, pass --servers %s to this command or to its worker", err, addr)
	}
	return nil, fmt.Errorf("%w; if you trust it, pass --servers %s or set MW_SERVERS", err, addr)
}
