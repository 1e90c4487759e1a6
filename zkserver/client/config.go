package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/rs/zerolog"
)

// OpenACL grants all permissions to everyone.
var OpenACL = []wire.ACL{{Perms: wire.PermAll, Scheme: "world", ID: "anyone"}}

// Config configures a [Client]. The zero value of a field selects its default.
type Config struct {
	// Servers lists the "host:port" addresses to try in turn. At least one is required.
	Servers []string

	// Chroot is prepended to the paths passed to operation methods such as [Client.Get], and
	// stripped from the paths in events and results. [Client.Send] and [Client.Do] use full paths.
	// Default: none.
	Chroot string

	// SessionTimeout is the requested session timeout. The server may grant a different value.
	// Default: 10 s.
	SessionTimeout time.Duration

	// ReadOnly allows connecting to a server that has no leader and may serve stale data.
	ReadOnly bool

	// MaxInFlight is the maximum number of unanswered requests. Send blocks at this limit. Default:
	// 1000, which is the server's default globalOutstandingLimit.
	MaxInFlight int

	// MaxReply is the maximum size of a frame from the server, in bytes. Default: 64 MiB.
	MaxReply int

	// OnEvent is called for every watch event. It is also called, with type [wire.EventNone], when
	// the connection state changes to SyncConnected, ConnectedReadOnly, Disconnected, Expired,
	// AuthFailed or Closed. It must not block. Default: events are dropped.
	OnEvent func(wire.WatcherEvent)

	// Dial connects to a server. Default: TCP.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)

	// Auth returns the credentials to send on every new connection, for example "digest" and
	// "user:password". An empty scheme means no credentials. Default: none.
	Auth func() (scheme, secret string)

	// Log receives connection diagnostics. The zero Logger is silent.
	Log zerolog.Logger
}

func (c Config) withDefaults() (Config, error) {
	if len(c.Servers) == 0 {
		return c, errors.New("client: Config.Servers is empty")
	}
	if c.Chroot == "/" {
		c.Chroot = ""
	}
	if c.Chroot != "" && (c.Chroot[0] != '/' || strings.HasSuffix(c.Chroot, "/")) {
		return c, fmt.Errorf("client: chroot %q must begin with a slash and not end with one", c.Chroot)
	}
	if c.SessionTimeout <= 0 {
		c.SessionTimeout = 10 * time.Second
	}
	if c.MaxInFlight <= 0 {
		c.MaxInFlight = 1000
	}
	if c.MaxReply <= 0 {
		c.MaxReply = 64 << 20
	}
	if c.OnEvent == nil {
		c.OnEvent = func(wire.WatcherEvent) {}
	}
	if c.Dial == nil {
		c.Dial = new(net.Dialer).DialContext
	}
	return c, nil
}
