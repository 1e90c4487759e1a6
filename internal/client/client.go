package client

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
	"github.com/mwqueue/mw/internal/security/audit"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/submit/output"
	"github.com/mwqueue/mw/task"
)

// Config configures a [Client]. Package submit has the same struct, and describes its fields.
type Config struct {
	Coordinator coordinator.Config
	MaxWatches  int
	HTTP        *http.Client
	WaitIfFull  bool
	Owner       string
	Log         zerolog.Logger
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

// A Client is a connection to one queue that outlives sessions. It is safe for concurrent use.
//
// NB: submit.Client has this struct as its underlying type, so an exported field would become public.
type Client struct {
	cfg Config

	sessions     *coordinator.Client
	chrootSeen   atomic.Bool // the chroot is known to exist
	outageLogged atomic.Bool // the current outage has been logged

	master  *Master
	outputs output.Fetcher
	blobs   *blobstore.Client

	creator  *creator
	finder   lookup.Finder
	sealKeys seal.KeyCache

	watchSlots  *watchSlots
	activeWaits atomic.Int64                             // number of handles that are watching their tasks
	completions coalescer[task.ID, taskstore.Completion] // batches reads of task results
}

// Open creates a client, which connects on its first call.
func Open(cfg Config) (*Client, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	sessions := coordinator.NewClient(cfg.Coordinator)
	c := &Client{
		cfg:        cfg,
		sessions:   sessions,
		master:     newMaster(cfg.Coordinator.Servers, cfg.Log),
		outputs:    output.Fetcher{HTTP: cfg.HTTP, Sessions: sessions, Servers: cfg.Coordinator.Servers, Log: cfg.Log},
		blobs:      blobstore.NewClient(sessions.Session, cfg.Coordinator.Servers),
		watchSlots: newWatchSlots(cfg.MaxWatches),
	}
	c.creator = newCreator(c)
	c.finder.AskMaster, c.completions.Send = c.master.retryCoverage, taskstore.Completions
	return c, nil
}

// Close closes the client's session and its idle connections.
func (c *Client) Close() error {
	c.outputs.Close()
	c.blobs.Close()
	return c.sessions.Close()
}

// Session returns the current session, without checking the chroot.
func (c *Client) Session(ctx context.Context) (*coordinator.Session, error) {
	return c.sessions.Session(ctx)
}

// UsesACLs reports whether the znodes that the client creates must be protected from the start.
func (c *Client) UsesACLs() bool { return c.cfg.Coordinator.Identities != nil }

// Master returns the client of the active master's queries.
func (c *Client) Master() *Master { return c.master }

// Blobs returns the client of the cluster's blob store.
func (c *Client) Blobs() *blobstore.Client { return c.blobs }

// Retries returns the reader of the runs that have retried a task.
func (c *Client) Retries() lookup.Client {
	return lookup.Client{Finder: &c.finder, WithSession: c.WithSession}
}

// AuditLog returns the cluster's audit log.
func (c *Client) AuditLog() audit.Log {
	return audit.Log{Sessions: c.sessions, Log: c.cfg.Log, User: c.cfg.Owner}
}
