package submit

import (
	"context"
	"net/http"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/client"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/security/audit"
	"github.com/mwqueue/mw/internal/security/caller"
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

// A Client submits and monitors tasks. It owns no ephemeral znodes, so it transparently replaces a
// lost session.
type Client client.Client

// core returns the same client with the methods that are internal to mw.
func (c *Client) core() *client.Client { return (*client.Client)(c) }

// Open creates a client. The client connects on its first call; see [Client.Connect].
func Open(cfg Config) (*Client, error) {
	c, err := client.Open(client.Config(cfg))
	return (*Client)(c), err
}

// ErrNoQueue reports that the client's chroot does not exist, which means that no master or worker
// has ever run in it. Clients do not create the chroot, because a typo would create a queue that no
// worker serves.
var ErrNoQueue = client.ErrNoQueue

// Connect waits for a session and checks that the chroot exists. The error wraps
// [coordinator.ErrNoServer] if ctx is done first, and [ErrNoQueue] if the chroot is missing.
func (c *Client) Connect(ctx context.Context) error {
	return c.core().WithSession(ctx, func(*coordinator.Session) error { return nil })
}

// Session returns the client's current session. It is for mw's own packages.
func (c *Client) Session(ctx context.Context) (*coordinator.Session, error) {
	return c.core().Session(ctx)
}

// Close closes the client's session. Calls in progress return an error that wraps
// [coordinator.ErrClosed].
func (c *Client) Close() error { return c.core().Close() }

// Blobs returns the client of the cluster's blob store. It is for mw's own packages.
func (c *Client) Blobs() *blobstore.Client { return c.core().Blobs() }

// RequireBlobSupport returns an error that wraps [ErrNotUnderstood] if the master is too old for a
// blob store. It is for mw's own packages.
func (c *Client) RequireBlobSupport(ctx context.Context) error {
	return c.core().WithSession(ctx, func(s *coordinator.Session) error {
		_, err := c.core().CheckMasterSupports(ctx, s, []string{blobstore.Capability})
		return err
	})
}

// AuditLog returns the cluster's audit log. It is for mw's own packages.
func (c *Client) AuditLog() audit.Log { return c.core().AuditLog() }

// Caller returns the user on whose behalf the client acts in ctx. It is for mw's own packages.
func (c *Client) Caller(ctx context.Context) caller.Identity { return c.core().Caller(ctx) }
