package mw

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"reflect"
	"strings"

	"github.com/mwqueue/mw/access"
	"github.com/mwqueue/mw/coordinator"
	apiclient "github.com/mwqueue/mw/internal/api/client"
	"github.com/mwqueue/mw/internal/launch/parent"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/rs/zerolog"
)

// ClientConfig configures a [Client]. The zero value of a field selects its default.
type ClientConfig struct {
	// URL is the address of the HTTP API, or a comma-separated list of the masters' addresses. With a URL, the
	// client and its workers need no access to the servers. Default: the environment variable MW_URL, unless
	// Servers, Access or Coordinator selects a direct connection.
	URL string

	// Token authenticates the requests to URL. Default: the environment variable MW_TOKEN, then the token that
	// "mw login" has stored for the URL.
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
	// Coordinator.Servers is set, Coordinator.Servers is used.
	Coordinator coordinator.Config

	// HTTP is used to fetch progress from workers that do not accept direct connections. Default: a
	// private HTTP client.
	HTTP *http.Client
}

func (c ClientConfig) logger() zerolog.Logger {
	switch {
	case c.Log != nil:
		return toSlog(c.Log)
	case reflect.ValueOf(c.Coordinator.Log).IsZero():
		return toSlog(slog.Default()).Level(zerolog.WarnLevel)
	}
	return c.Coordinator.Log
}

func (c ClientConfig) coordinator() (coordinator.Config, error) {
	cfg := c.Coordinator
	cfg.Log = c.logger()
	file, err := c.accessFile()
	if err != nil {
		return cfg, err
	}
	if c.Servers != "" || len(cfg.Servers) == 0 {
		servers := cmp.Or(c.Servers, os.Getenv("MW_SERVERS"))
		if servers == "" && file != nil {
			servers = file.Servers
		}
		servers = cmp.Or(servers, "127.0.0.1:2181")
		if cfg.Servers, cfg.Chroot, err = coordinator.ParseServers(servers); err != nil {
			return cfg, fmt.Errorf("mw: servers: %w", err)
		}
	}
	if c.TLS != nil {
		cfg.Dial = (&tls.Dialer{Config: c.TLS}).DialContext
	}
	if file != nil && (cfg.Dial == nil || file.Identity == access.Digest) {
		current := file.Follow()
		cfg.Auth, cfg.Role, cfg.Identities = current.User, file.Role, file.Identities
		if file.Identity == access.Digest {
			cfg.Dial = current.Fresh(cfg.Dial)
		} else {
			cfg.Dial = current.Dial
		}
	}
	return cfg, nil
}

// accessFile reads the access file that the configuration selects. It returns nil if there is none.
func (c ClientConfig) accessFile() (*access.File, error) {
	path := c.Access
	if path == "" {
		if c.TLS != nil || c.Coordinator.Dial != nil || len(c.Coordinator.Servers) > 0 {
			return nil, nil
		}
		var err error
		if path, err = access.Find(); err != nil {
			return nil, fmt.Errorf("mw: %w", err)
		}
	}
	if path == "" || path == access.None {
		return nil, nil
	}
	file, err := access.Read(path)
	if err != nil {
		return nil, fmt.Errorf("mw: %w", err)
	}
	return file, nil
}

// A Client is a connection to the queue. It is safe for concurrent use, and it reconnects
// automatically.
type Client struct {
	// Either api is set, or tasks and attempts are set.
	api      *apiclient.Client
	tasks    *ops.Direct
	attempts *attemptClients

	// These fields describe the connection of the client's workers.
	coordinator coordinator.Config
	isRemote    bool
	workerErr   error
	cluster     string // matches the credentials of the workers' attempts

	log zerolog.Logger
}

// Open returns a new client without connecting. The first call that needs the server connects, and
// retries until its context is done. The client's tasks belong to the token's owner. Without a token, they
// belong to the user in the environment variable MW_USER, or else to the process's Unix user.
func Open(cfg ClientConfig) (*Client, error) {
	url, err := cfg.apiURL()
	if err != nil {
		return nil, err
	}
	if url != "" {
		return openAPI(cfg, url)
	}
	service, err := cfg.coordinator()
	if err != nil {
		return nil, err
	}
	if err := caller.CheckLocalUser(task.CheckOwner); err != nil {
		service.Log.Warn().Err(err).Msg("invalid user name")
	}
	tasks, err := ops.Open(submit.Config{Coordinator: service, Owner: caller.LocalUser(task.CheckOwner), HTTP: cfg.HTTP, Log: service.Log, WaitIfFull: cfg.WaitIfFull})
	if err != nil {
		return nil, err
	}
	direct := new(tasks.WithoutAudit()) // Programs repeat calls such as Schedule at every start.
	return &Client{coordinator: service, tasks: direct, attempts: newAttemptClients(cfg), cluster: connectString(service), log: service.Log}, nil
}

// warnIfMasked logs a warning if masking has changed a result that the caller reads. A handler's attempt gets it too.
func (c *Client) warnIfMasked(ctx context.Context, id string, last task.Attempt) {
	if last.ResultMasked {
		parent.WarnIn(ctx, "masked result", id+": "+attempts.MaskedResultWarning)
		c.log.Warn().Str("task", id).Msg(attempts.MaskedResultWarning)
	}
}

func connectString(cfg coordinator.Config) string { return strings.Join(cfg.Servers, ",") + cfg.Chroot }

// Close closes the connection. Calls in progress return an error. Workers that were configured with
// the client keep running, because they have their own connections.
func (c *Client) Close() error {
	if c.api != nil {
		return c.api.Abort()
	}
	c.attempts.close()
	return c.tasks.Close()
}
