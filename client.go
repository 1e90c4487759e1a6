package mw

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net/http"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/library"
)

// ClientConfig configures a [Client]. The zero value of a field selects its default.
type ClientConfig struct {
	// URL is the address of the HTTP API, or a comma-separated list of the masters' addresses. With a URL, the
	// client and its workers need no access to the servers. Default: the environment variable MW_URL, unless
	// Servers, Access or Coordinator selects a direct connection.
	URL string

	// Token authenticates the requests to URL. Default: the environment variable MW_TOKEN, then the token that
	// "mw login" has stored for the URL. If the default token cannot run workers, they use MW_WORKER_TOKEN.
	Token string

	// Servers lists some or all coordination servers, as "host:port,host:port". An optional path at
	// the end is the queue's root znode (chroot): "host:port/mw". Default: the environment variable
	// MW_SERVERS, then the servers in the access file, then 127.0.0.1:2181.
	Servers string

	// Access is the path of the access file that "mw access issue" created for this machine. The
	// file holds the client's credentials and may be replaced while the program runs. The value
	// "none" disables access files. Default: the file that [access.Find] returns. There is no
	// default if TLS, Coordinator.Dial or Coordinator.Servers is set.
	Access string

	// TLS, if not nil, configures TLS for connections to the servers or to URL. It overrides the
	// certificates in the access file. With a URL, the default CA is the file in MW_TLS_CA, if that is set.
	TLS *tls.Config

	// WaitIfFull makes a submit wait while the cluster or the queue has too many waiting tasks. By
	// default, the submit fails with an error that wraps [submit.ErrFull].
	WaitIfFull bool

	// Log receives the client's log messages. Default: [slog.Default], limited to warnings and
	// errors.
	Log *slog.Logger

	// Coordinator holds advanced connection settings, such as a custom dialer. The other fields of
	// ClientConfig take precedence over it. If the Servers field above is empty and
	// Coordinator.Servers is set, Coordinator.Servers is used. Coordinator.SessionTimeout defaults to
	// [coordinator.LongTimeout], which is 40s. With a URL, it is the time to live of a worker's lease.
	Coordinator coordinator.Config

	// HTTP is used to fetch progress from workers that do not accept direct connections. Default: a
	// private HTTP client.
	HTTP *http.Client
}

// A Client is a connection to the queue. It is safe for concurrent use, and it reconnects
// automatically.
type Client struct{ conn library.Client }

// Open returns a new client without connecting. The first call that needs the server connects, and
// retries until its context is done. The client's tasks belong to the token's owner. Without a token, they
// belong to the user in the environment variable MW_USER, or else to the process's Unix user.
func Open(cfg ClientConfig) (*Client, error) {
	conn, err := library.Open(library.Config(cfg))
	if err != nil {
		return nil, err
	}
	return &Client{*conn}, nil
}

// Close closes the connection. Calls in progress return an error. Workers that were configured with
// the client keep running, because they have their own connections.
func (c *Client) Close() error { return c.conn.Close() }

// SetSecret creates or replaces a secret, like "mw secret set". With a token, the secret is private to the
// token's owner. Otherwise it is shared, and every task can request it.
func (c *Client) SetSecret(ctx context.Context, name, value string) error {
	return c.conn.Lookups(ctx).SetSecret(ctx, name, value, false)
}
