package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/record/backlog"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/submit/output"
	"github.com/mwqueue/mw/task"
	"github.com/rs/zerolog"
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
// lost session.
type Client struct {
	cfg         Config
	log         zerolog.Logger
	sessions    *coordinator.Client
	outputs     output.Fetcher
	blobs       *blobstore.Client
	watchSlots  *watchSlots
	activeWaits atomic.Int64 // number of handles that are watching their tasks

	master  masterClient
	index   taskIndex
	backlog backlog.Ledger
	keyed   *keyedWriter

	singles     coalescer[singleCreate, createResult]    // batches single-task submits that have no idempotency key
	completions coalescer[task.ID, taskstore.Completion] // batches reads of task results
	leader      coalescer[struct{}, leaderInfo]          // batches reads of the master's term
	lastLeader  atomic.Pointer[leaderInfo]               // the latest of those reads
	keyProbes   coalescer[*batch, keyProbe]              // batches the first reads of submits with idempotency keys

	sealKey seal.KeyCache

	chrootSeen   atomic.Bool // the chroot is known to exist
	fullLogged   atomic.Bool // a wait for room has been logged
	outageLogged atomic.Bool // the current outage has been logged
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
		log:        cfg.Log,
		sessions:   sessions,
		blobs:      blobstore.NewClient(sessions.Session, cfg.Coordinator.Servers),
		outputs:    output.Fetcher{HTTP: cfg.HTTP, Sessions: sessions, Servers: cfg.Coordinator.Servers, Log: cfg.Log},
		watchSlots: newWatchSlots(cfg.MaxWatches),
		master:     masterClient{servers: cfg.Coordinator.Servers, log: cfg.Log},
	}
	c.index.retries.AskMaster = c.master.retryCoverage
	c.keyed = newKeyedWriter(&c.index)
	c.singles.Send, c.singles.Select, c.singles.MaxLinger = sendUnkeyed, selectUnkeyed, unkeyedLinger
	c.completions.Send, c.leader.Send, c.keyProbes.Send = taskstore.Completions, readLeaderInfo, c.probeKeys
	return c, nil
}

// ErrNoQueue reports that the client's chroot does not exist, which means that no master or worker
// has ever run in it. Clients do not create the chroot, because a typo would create a queue that no
// worker serves.
var ErrNoQueue = errors.New("submit: no queue")

// Connect waits for a session and checks that the chroot exists. The error wraps
// [coordinator.ErrNoServer] if ctx is done first, and [ErrNoQueue] if the chroot is missing.
func (c *Client) Connect(ctx context.Context) error {
	return c.withSession(ctx, func(*coordinator.Session) error { return nil })
}

// Session returns the client's current session. It is for mw's own packages.
func (c *Client) Session(ctx context.Context) (*coordinator.Session, error) {
	return c.sessions.Session(ctx)
}

// Close closes the client's session. Calls in progress return an error that wraps
// [coordinator.ErrClosed].
func (c *Client) Close() error {
	c.outputs.Close()
	c.blobs.Close()
	return c.sessions.Close()
}

// withSession calls the "read" function with a live session. If the session is lost or the service
// is temporarily unavailable, it retries until ctx is done. The function must therefore be
// idempotent.
func (c *Client) withSession(ctx context.Context, read func(*coordinator.Session) error) error {
	pause := newBackoff()
	for {
		s, err := c.sessions.Session(ctx)
		if err != nil {
			return err
		}
		if err = c.checkChroot(ctx, s); err == nil {
			err = read(s)
		}
		if !isTransient(err) {
			return err
		}
		c.logUnavailable(err)
		if pause.Wait(ctx) != nil {
			return fmt.Errorf("%w (%w)", context.Cause(ctx), err)
		}
	}
}

// A sessionSource is a [Client] or a [Handle].
type sessionSource interface {
	withSession(context.Context, func(*coordinator.Session) error) error
}

// fetch is like [Client.withSession] for a function with a result. An error gets the "what" parameter as its prefix.
func fetch[T any](ctx context.Context, from sessionSource, what string, read func(*coordinator.Session) (T, error)) (T, error) {
	var value, zero T
	err := from.withSession(ctx, func(s *coordinator.Session) (err error) {
		value, err = read(s)
		return err
	})
	if err != nil {
		return zero, fmt.Errorf("submit: %s: %w", what, err)
	}
	return value, nil
}

// writeConflicts lists the errors of a write that has lost a race with another client.
var writeConflicts = []error{coordinator.ErrBadVersion, coordinator.ErrNodeExists, coordinator.ErrNoNode}

// update is like withSession, but also repeats the idempotent write after a lost reply or one of the given conflicts.
func (c *Client) update(ctx context.Context, conflicts []error, write func(*coordinator.Session) error) error {
	for pause := newBackoff(); ; {
		err := c.withSession(ctx, write)
		isConflict := slices.ContainsFunc(conflicts, func(conflict error) bool { return errors.Is(err, conflict) })
		if !isConflict && !errors.Is(err, coordinator.ErrUnknownOutcome) || pause.Wait(ctx) != nil {
			return err
		}
	}
}

// deletion returns a write for [Client.update] that deletes a znode, or returns the "missing" error.
func deletion(ctx context.Context, path string, missing error) func(*coordinator.Session) error {
	return func(s *coordinator.Session) error {
		err := s.Delete(ctx, path, coordinator.AnyVersion)
		switch {
		case errors.Is(err, coordinator.ErrNoNode):
			return missing
		case errors.Is(err, coordinator.ErrUnknownOutcome):
			missing = nil // this try may have deleted the znode
		}
		return err
	}
}

// checkChroot returns [ErrNoQueue] if the chroot does not exist. A positive result is cached.
func (c *Client) checkChroot(ctx context.Context, s *coordinator.Session) error {
	if c.cfg.Coordinator.Chroot == "" || c.chrootSeen.Load() {
		return nil
	}
	if err := s.Sync(ctx, "/"); err != nil { // a lagging server may not have the chroot yet
		return err
	}
	_, exists, err := s.Exists(ctx, "/")
	if errors.Is(err, coordinator.ErrNoAuth) { // only an existing znode has an ACL
		exists, err = true, nil
	}
	if err != nil {
		return err
	}
	if !exists {
		return c.noQueue()
	}
	c.chrootSeen.Store(true)
	return nil
}

func (c *Client) noQueue() error {
	return fmt.Errorf("%w: the chroot %s does not exist on the server", ErrNoQueue, c.cfg.Coordinator.Chroot)
}

// isTransient reports whether err means that the service is unreachable or temporarily unavailable,
// so that the call should be retried.
func isTransient(err error) bool {
	return errors.Is(err, coordinator.ErrSessionLost) || errors.Is(err, coordinator.ErrNoServer) ||
		errors.Is(err, coordinator.ErrTryLater)
}

// logUnavailable logs that the service is rejecting requests. It logs once per outage.
func (c *Client) logUnavailable(err error) {
	if errors.Is(err, coordinator.ErrTryLater) && c.outageLogged.CompareAndSwap(false, true) {
		c.log.Warn().Err(err).Msg("service is rejecting requests, its disk may be full; retrying")
	}
}

// newBackoff returns the backoff for retried calls. The first delay is short, because most failures
// are brief conflicts with other clients.
func newBackoff() coordinator.Backoff {
	return coordinator.Backoff{First: 10 * time.Millisecond, Most: time.Second}
}
