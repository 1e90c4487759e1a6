package library

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net/http"
	"reflect"
	"strings"

	"github.com/mwqueue/mw/coordinator"
	apiclient "github.com/mwqueue/mw/internal/api/client"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/rs/zerolog"
)

// Config has the fields of mw.ClientConfig, which documents them.
type Config struct {
	URL         string
	Token       string
	Servers     string
	Access      string
	TLS         *tls.Config
	WaitIfFull  bool
	Log         *slog.Logger
	Coordinator coordinator.Config
	HTTP        *http.Client
}

func (c Config) logger() zerolog.Logger {
	switch {
	case c.Log != nil:
		return toSlog(c.Log)
	case reflect.ValueOf(c.Coordinator.Log).IsZero():
		return toSlog(slog.Default()).Level(zerolog.WarnLevel)
	}
	return c.Coordinator.Log
}

func (c Config) coordinator() (coordinator.Config, error) {
	cfg := c.Coordinator
	cfg.Log = c.logger()
	file, err := c.accessFile()
	if err != nil {
		return cfg, err
	}
	if c.Servers != "" || len(cfg.Servers) == 0 {
		servers := cmp.Or(c.Servers, coordinator.ServersFromEnv())
		if servers == "" && file != nil {
			servers = file.Servers
		}
		if err := cfg.SetServers(servers); err != nil {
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
func (c Config) accessFile() (*access.File, error) {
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

// A Client is a connection to the servers or to the HTTP API. It is safe for concurrent use.
type Client struct {
	Hooks *SubmitHooks

	// Either api is set, or tasks and attempts are set.
	api      *apiclient.Client
	tasks    *ops.Direct
	attempts *attemptClients

	// These fields describe the connection of the client's workers.
	coordinator coordinator.Config
	isRemote    bool
	workerToken string // MW_WORKER_TOKEN, if it differs from the client's token
	workerErr   error
	cluster     string // matches the credentials of the workers' attempts

	log zerolog.Logger
}

// Open returns a client without connecting.
func Open(cfg Config) (*Client, error) {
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
	return &Client{
		Hooks: new(SubmitHooks), tasks: direct, attempts: newAttemptClients(cfg),
		coordinator: service, cluster: connectString(service), log: service.Log,
	}, nil
}

// Close closes the connection, and aborts the calls in progress.
func (c *Client) Close() error {
	if c.api != nil {
		return c.api.Abort()
	}
	c.attempts.close()
	return c.tasks.Close()
}

// Log returns the client's logger.
func (c *Client) Log() zerolog.Logger { return c.log }

// Queue returns the queue that creates tasks. In a handler, it has the identity of the task's owner.
func (c *Client) Queue(ctx context.Context) ops.Queue {
	api := cmp.Or(c.attemptAPI(ctx), c.api)
	if api == nil {
		return c.tasks
	}
	if ctx.Value(recordedOnKey{}) == c.cluster { // A proxy's response must not become the call's outcome.
		return api.WithVerifiedURL()
	}
	return api
}

// Lookups returns the queue for existing tasks. A direct client keeps its own permissions in a handler.
func (c *Client) Lookups(ctx context.Context) ops.Queue {
	if c.api == nil {
		return c.tasks
	}
	return c.Queue(ctx)
}

// QueueOf returns the queue for one task. A handler's child is read where it was created, because
// another server may not have it yet.
func (c *Client) QueueOf(ctx context.Context, r ops.Ref) ops.Queue {
	if r.IsDirect() {
		return c.tasks
	}
	return c.Queue(ctx)
}

// RefOf returns a reference without making a request.
func (c *Client) RefOf(id task.ID) ops.Ref {
	if c.api == nil {
		return c.tasks.RefOf(id)
	}
	return ops.Ref{ID: id}
}

// ListedOwner returns the owner to which listings are limited, because the arguments and results of other owners
// are hidden. It returns "" if q can read all tasks.
func ListedOwner(ctx context.Context, q ops.Queue) (string, error) {
	api, hasToken := q.(*apiclient.Client)
	if !hasToken {
		return "", nil
	}
	token, err := api.WhoAmI(ctx)
	if err != nil || token.Role != auth.User {
		return "", err
	}
	return token.Owner, nil
}

func connectString(cfg coordinator.Config) string { return strings.Join(cfg.Servers, ",") + cfg.Chroot }
