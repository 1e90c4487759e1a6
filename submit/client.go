package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/data/output"
	"github.com/mwqueue/mw/internal/security/audit"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// Config configures a [Client]. A zero field selects its default.
type Config struct {
	// Coordinator configures the connection to the service. Servers is required. SessionTimeout
	// defaults to [coordinator.LongTimeout].
	Coordinator coordinator.Config

	// MaxWatches limits how many handles can watch their tasks concurrently. Further handles poll
	// until a watch is free. The default is the maximum that the coordination service allows; see
	// package coordinator.
	MaxWatches int

	// HTTP fetches output from workers. The default client times out if a worker does not respond
	// within 5 seconds.
	HTTP *http.Client

	// WaitIfFull makes a submit wait while a limit on waiting tasks is reached, until there is room or
	// its context is done. By default, the submit fails with [ErrFull]. A submit that exceeds a limit
	// all by itself always fails.
	WaitIfFull bool

	// Owner is the owner of the tasks whose specs name none; see [task.Spec].Owner. Default: no owner.
	Owner string

	// Log receives messages for operators. The zero Logger is silent.
	Log zerolog.Logger
}

func (c Config) withDefaults() (Config, error) {
	if len(c.Coordinator.Servers) == 0 {
		return c, errors.New("submit: Config.Coordinator.Servers is empty")
	}
	if c.MaxWatches < 0 {
		return c, fmt.Errorf("submit: Config.MaxWatches is %d, must not be negative", c.MaxWatches)
	}
	c.Coordinator.SessionTimeout = cmp.Or(c.Coordinator.SessionTimeout, coordinator.LongTimeout)
	if c.HTTP == nil {
		c.HTTP = output.NewHTTPClient()
	}
	return c, nil
}

// A Client submits and monitors tasks. It owns no ephemeral znodes, so it transparently replaces a
// lost session. It is safe for concurrent use.
type Client struct {
	cfg Config

	sessions     *coordinator.Client
	chrootSeen   atomic.Bool // the chroot is known to exist
	outageLogged atomic.Bool // the current outage has been logged

	master  *masterClient
	outputs output.Fetcher
	blobs   *blobstore.Client

	creator  *creator
	finder   lookup.Finder
	sealKeys seal.KeyCache

	watchSlots  *watchSlots
	activeWaits atomic.Int64                             // number of handles that are watching their tasks
	completions coalescer[task.ID, taskstore.Completion] // batches reads of task results
}

// Open creates a client. The client connects on its first call; see [Client.Connect].
func Open(cfg Config) (*Client, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	sessions := coordinator.NewClient(cfg.Coordinator)
	c := &Client{
		cfg:        cfg,
		sessions:   sessions,
		master:     newMasterClient(cfg.Coordinator.Servers, cfg.Log),
		outputs:    output.Fetcher{HTTP: cfg.HTTP, Sessions: sessions, Servers: cfg.Coordinator.Servers, Log: cfg.Log},
		blobs:      blobstore.NewClient(sessions.Session, cfg.Coordinator.Servers),
		watchSlots: newWatchSlots(cfg.MaxWatches),
	}
	c.creator = newCreator(c)
	c.finder.AskMaster, c.completions.Send = c.master.retryCoverage, taskstore.Completions
	return c, nil
}

// Connect waits for a session and checks that the chroot exists. The error wraps
// [coordinator.ErrNoServer] if ctx is done first, and [ErrNoQueue] if the chroot is missing.
func (c *Client) Connect(ctx context.Context) error {
	return c.withSession(ctx, func(*coordinator.Session) error { return nil })
}

// Close closes the client's session and its idle connections. Calls in progress return an error that wraps
// [coordinator.ErrClosed].
func (c *Client) Close() error {
	c.outputs.Close()
	c.blobs.Close()
	return c.sessions.Close()
}

// Session returns the current session, without checking the chroot.
func (c *Client) Session(ctx context.Context) (*coordinator.Session, error) {
	return c.sessions.Session(ctx)
}

// usesACLs reports whether the znodes that the client creates must be protected from the start.
func (c *Client) usesACLs() bool { return c.cfg.Coordinator.Identities != nil }

// Blobs returns the client of the cluster's blob store.
func (c *Client) Blobs() *blobstore.Client { return c.blobs }

// Retries returns the reader of the runs that have retried a task.
func (c *Client) Retries() lookup.Client {
	return lookup.Client{Finder: &c.finder, WithSession: c.withSession}
}

// AuditLog returns the cluster's audit log.
func (c *Client) AuditLog() audit.Log {
	return audit.Log{Sessions: c.sessions, Log: c.cfg.Log, User: c.cfg.Owner}
}
