package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/submit/internal/coalesce"
	"github.com/mwqueue/mw/submit/output"
	"github.com/mwqueue/mw/task"
	"github.com/rs/zerolog"
)

// Config says how to reach the service. The zero value of a field means its default.
type Config struct {
	// Coordinator names the service. Its Servers are required. Its SessionTimeout is
	// [coordinator.LongTimeout] by default.
	Coordinator coordinator.Config

	// MaxWatches bounds how many of this client's handles hear of the end of their tasks at
	// once; further handles wait for a turn, and look now and then. Default: as many as the
	// service has room for, see package coordinator.
	MaxWatches int

	// HTTP fetches output from workers. Default: a client of its own that gives up
	// when a worker does not answer within 5 s.
	HTTP *http.Client

	// Log gets what an operator would want to know. The zero Logger is silent.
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

// A Client submits and follows tasks. It owns nothing in the tree, so it can go on
// with a new session when one is lost.
type Client struct {
	cfg        Config
	log        zerolog.Logger
	sessions   *coordinator.Client
	outputs    output.Fetcher
	watchSlots *watchSlots
	waits      atomic.Int64 // handles that wait for the ends of their tasks

	master masterClient
	index  taskIndex
	keyed  *keyedWriter

	singles coalesce.Coalescer[single, answer]  // creates of one task without an idempotency key
	ends    coalesce.Coalescer[task.ID, end]    // reads of completion records
	terms   coalesce.Coalescer[struct{}, reign] // reads of the master's term

	chrootSeen atomic.Bool // the chroot exists
	waiting    atomic.Bool // the service refuses requests for now, and the log says so
}

// Open makes a client. It does not connect: the first call does, see [Client.Connect].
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
		outputs:    output.Fetcher{HTTP: cfg.HTTP, Sessions: sessions, Servers: cfg.Coordinator.Servers, Log: cfg.Log},
		watchSlots: newWatchSlots(cfg.MaxWatches),
		master:     masterClient{servers: cfg.Coordinator.Servers, log: cfg.Log},
	}
	c.keyed = newKeyedWriter(&c.index)
	c.singles.Send, c.singles.Select = createSingles, fittingSingles
	c.ends.Send, c.terms.Send = readEnds, readReigns
	return c, nil
}

// ErrNoQueue: the client's chroot does not exist, so no master and no worker has ever
// run in it. Clients do not create it: a mistyped chroot would become a queue that
// nobody serves.
var ErrNoQueue = errors.New("submit: no queue")

// Connect waits until the client has a session, and checks that the chroot exists. The
// error wraps [coordinator.ErrNoServer] when ctx ends first, and [ErrNoQueue] when
// there is no such chroot.
func (c *Client) Connect(ctx context.Context) error {
	return c.with(ctx, func(*coordinator.Session) error { return nil })
}

// Close ends the client's session. Calls under way return an error that wraps
// [coordinator.ErrClosed].
func (c *Client) Close() error {
	c.outputs.Close()
	return c.sessions.Close()
}

// with calls read with a live session. When the session is lost meanwhile, or the
// service refuses requests for now, it calls read again, until ctx ends. So read must
// be safe to repeat.
func (c *Client) with(ctx context.Context, read func(*coordinator.Session) error) error {
	pause := newBackoff()
	for {
		s, err := c.sessions.Session(ctx)
		if err != nil {
			return err
		}
		if err = c.checkChroot(ctx, s); err == nil {
			err = read(s)
		}
		if !temporary(err) {
			return err
		}
		c.logRefusal(err)
		if pause.Wait(ctx) != nil {
			return fmt.Errorf("%w (%w)", context.Cause(ctx), err)
		}
	}
}

// checkChroot returns [ErrNoQueue] if the chroot does not exist. It asks only until the
// chroot has existed once.
func (c *Client) checkChroot(ctx context.Context, s *coordinator.Session) error {
	if c.cfg.Coordinator.Chroot == "" || c.chrootSeen.Load() {
		return nil
	}
	if err := s.Sync(ctx, "/"); err != nil { // a server that lags may not have it yet
		return err
	}
	_, exists, err := s.Exists(ctx, "/")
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
	return fmt.Errorf("%w: there is no %s on the service", ErrNoQueue, c.cfg.Coordinator.Chroot)
}

// temporary reports whether err only says that the service cannot be reached or takes
// no requests for now, so that the call is worth repeating.
func temporary(err error) bool {
	return errors.Is(err, coordinator.ErrSessionLost) || errors.Is(err, coordinator.ErrNoServer) ||
		errors.Is(err, coordinator.ErrTryLater)
}

// logRefusal logs that the service refuses requests for now, once until it takes them
// again.
func (c *Client) logRefusal(err error) {
	if errors.Is(err, coordinator.ErrTryLater) && c.waiting.CompareAndSwap(false, true) {
		c.log.Warn().Err(err).Msg("service takes no requests for now, its disk may be full; still trying")
	}
}

// newBackoff paces repeated calls. The first pause is short, as most conflicts are with
// other clients and over at once.
func newBackoff() coordinator.Backoff {
	return coordinator.Backoff{First: 10 * time.Millisecond, Most: time.Second}
}
