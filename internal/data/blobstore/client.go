package blobstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/security/direct"
	"github.com/mwqueue/mw/task"
)

// A Client is a [blob.Backend] for the store that the cluster is configured with. It is safe for
// concurrent use.
type Client struct {
	session func(context.Context) (*coordinator.Session, error)
	servers []string // the addresses of ZooKeeper

	watched atomic.Pointer[Settings] // nil unless Watch is running
	route   atomic.Pointer[route]    // nil before the first request, and after a failed request
	routing chan struct{}            // capacity 1; a cancellable mutex that is held while a route is chosen

	// refused is the time at which the store last refused a direct request of this process.
	refused atomic.Pointer[time.Time]

	hadStore atomic.Bool // the latest settings that Watch received have a store

	restore atomic.Pointer[string] // the latest label that Label has read

	uncounted uncounted
}

// A route is the way in which a process accesses a store: directly, or through one master.
type route struct {
	blob.Backend
	root      Location
	isDefault bool            // the store can move at any time
	transport *http.Transport // nil for direct access
	expires   time.Time       // when direct access is tried again; zero if the route does not expire
}

func (r *route) close() {
	if r != nil && r.transport != nil {
		r.transport.CloseIdleConnections()
	}
}

// NewClient returns a client that reads the settings through the sessions that the given function
// returns. The servers are the addresses of ZooKeeper.
func NewClient(session func(context.Context) (*coordinator.Session, error), servers []string) *Client {
	return &Client{session: session, servers: servers, routing: make(chan struct{}, 1)}
}

// Close closes the client's idle connections.
func (c *Client) Close() { c.route.Swap(nil).close() }

// Store returns a store that retries failed requests for the given time.
func (c *Client) Store(patience time.Duration) blob.Store {
	return blob.Store{Backend: c, Patience: patience}
}

// Watch keeps the settings in memory until ctx or the session ends.
func (c *Client) Watch(ctx context.Context, s *coordinator.Session) {
	defer c.watched.Store(nil)
	for data := range s.FollowData(ctx, Path) {
		settings := parseSettings(data.Bytes)
		c.hadStore.Store(settings.URL != "")
		c.watched.Store(&settings)
	}
}

// HasStore reports whether the cluster has a store. If the settings cannot be read, it answers from
// the latest settings that [Client.Watch] received.
func (c *Client) HasStore(ctx context.Context) bool {
	settings, err := c.Settings(ctx)
	return settings.URL != "" || err != nil && c.hadStore.Load()
}

// Settings returns the store's settings. Their URL is empty if the cluster has no store.
func (c *Client) Settings(ctx context.Context) (Settings, error) {
	if watched := c.watched.Load(); watched != nil {
		return *watched, nil
	}
	return c.readSettings(ctx)
}

func (c *Client) readSettings(ctx context.Context) (settings Settings, err error) {
	err = c.withSession(ctx, func(s *coordinator.Session) error {
		settings, err = loadSettings(ctx, s)
		return err
	})
	return settings, err
}

// Require is like [Client.Settings], but returns [ErrNoStore] if the cluster has no store.
func (c *Client) Require(ctx context.Context) (Settings, error) {
	return c.RequireWithin(ctx, time.Second)
}

// RequireWithin is like [Client.Require]. If the cluster has neither a store nor an active master, it
// waits up to the given time for a master, because the first master creates the store before the election.
func (c *Client) RequireWithin(ctx context.Context, wait time.Duration) (Settings, error) {
	settings, err := c.Settings(ctx)
	if err != nil || settings.URL != "" {
		return settings, err
	}
	err = c.withSession(ctx, func(s *coordinator.Session) error {
		starting, cancel := context.WithTimeout(ctx, wait)
		defer cancel()
		_ = s.AwaitExists(starting, task.MasterPath)
		return s.Sync(ctx, "/")
	})
	if err == nil {
		settings, err = c.readSettings(ctx)
	}
	if err == nil && settings.URL == "" {
		err = ErrNoStore
	}
	return settings, err
}

// withSession calls f with a session, and marks the errors after which a retry may succeed.
func (c *Client) withSession(ctx context.Context, f func(*coordinator.Session) error) error {
	s, err := c.session(ctx)
	if err == nil {
		err = f(s)
	}
	for _, transient := range []error{coordinator.ErrSessionLost, coordinator.ErrNoServer, coordinator.ErrTryLater, coordinator.ErrUnknownOutcome} {
		if errors.Is(err, transient) {
			return blob.Unavailable(err)
		}
	}
	return err
}

// retryWithSession is like withSession, but it retries for up to ClientPatience.
func (c *Client) retryWithSession(ctx context.Context, f func(*coordinator.Session) error) error {
	return c.Store(ClientPatience).Retry(ctx, func() error { return c.withSession(ctx, f) })
}

// do sends one request to the store.
func (c *Client) do(ctx context.Context, request func(blob.Backend) error) error {
	r, err := c.currentRoute(ctx)
	if err != nil {
		return err
	}
	return c.doVia(ctx, r, request)
}

func (c *Client) doVia(ctx context.Context, r *route, request func(blob.Backend) error) error {
	err := blob.Classify(request(r.Backend))
	if err == nil || errors.Is(err, blob.ErrNotFound) || ctx.Err() != nil {
		return err
	}
	// A master may have more permissions. If the store refuses the master too, the master reports that.
	refused := r.transport == nil && (errors.Is(err, blob.ErrDenied) || errors.Is(err, blob.ErrFull))
	if refused {
		c.refused.Store(new(time.Now()))
	}
	if c.route.CompareAndSwap(r, nil) {
		r.close()
	}
	if !refused {
		return err
	}
	if next, routeErr := c.currentRoute(ctx); routeErr == nil && next.transport != nil {
		return fmt.Errorf("%w: %v", blob.ErrRerouted, err)
	}
	if errors.Is(err, blob.ErrDenied) { // a master with more permissions may be restarting
		return blob.Unavailable(err)
	}
	return err
}

// HasRoute reports whether this process or a running master has the store. It sends no request if the route is known.
func (c *Client) HasRoute(ctx context.Context) bool {
	if c.route.Load() != nil {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, readStallLimit)
	defer cancel()
	_, err := c.currentRoute(ctx)
	return err == nil
}

// detourTime is how long a process uses a master after the store has refused a direct request.
const detourTime = 10 * time.Minute

func (c *Client) currentRoute(ctx context.Context) (*route, error) {
	settings, err := c.Require(ctx)
	if err != nil {
		return nil, err
	}
	select {
	case c.routing <- struct{}{}:
		defer func() { <-c.routing }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	root := settings.root()
	if r := c.route.Load(); r != nil && r.root == root && (r.expires.IsZero() || time.Now().Before(r.expires)) {
		return r, nil
	}
	if at := c.refused.Load(); at != nil && time.Since(*at) < detourTime {
		r := &route{root: root, isDefault: settings.Default, expires: at.Add(detourTime)}
		if c.withSession(ctx, func(s *coordinator.Session) error { return c.routeThroughMaster(ctx, s, r) }) == nil {
			c.route.Swap(r).close()
			return r, nil
		}
	}
	r := &route{root: root, isDefault: settings.Default}
	var directErr error
	if r.Backend, directErr = openBackend(ctx, root, false); directErr == nil && !root.isS3() {
		r.expires = time.Now().Add(recheckInterval)
		directErr = c.withSession(ctx, func(s *coordinator.Session) error { return checkCurrent(ctx, s, root, r.Backend) })
	}
	if directErr != nil {
		err = c.withSession(ctx, func(s *coordinator.Session) error { return c.routeThroughMaster(ctx, s, r) })
		if err != nil && (root.isS3() && OpenS3 != nil || errors.Is(directErr, errOutdated)) {
			return nil, blob.Unavailable(fmt.Errorf("%s; direct access: %s", blob.Detail(err), blob.Detail(directErr)))
		}
		if err != nil {
			return nil, blob.Unavailable(err)
		}
	}
	c.route.Swap(r).close()
	return r, nil
}

// routeThroughMaster sets r's back end to a master that serves the store and responds.
func (c *Client) routeThroughMaster(ctx context.Context, s *coordinator.Session, r *route) error {
	servers, err := readServers(ctx, s, r.root)
	if err != nil {
		return err
	}
	key, _, err := s.Get(ctx, uploadKeyPath)
	if err != nil && !errors.Is(err, coordinator.ErrNoAuth) { // viewers only download
		return err
	}
	failure := fmt.Errorf("no running master can access %s", r.root.URL)
	if len(servers) > 0 && servers[0].accessTo(r.root).Error != "" {
		failure = fmt.Errorf("%w: %s", failure, servers[0].Access.Error)
	}
	for _, server := range servers {
		if server.Root != r.root.URL {
			continue
		}
		if failure = r.connect(ctx, s, server.Direct, c.servers, string(key)); failure == nil {
			break
		}
	}
	return failure
}

// connect sets r's back end to a master, and checks that the master responds.
func (r *route) connect(ctx context.Context, s *coordinator.Session, master task.Direct, servers []string, key string) error {
	t := direct.Transport(master, direct.Addrs(master, s.LocalAddr(), servers)...)
	t.DisableKeepAlives, t.MaxIdleConnsPerHost, t.IdleConnTimeout = false, Concurrency, 2*time.Second
	t.ResponseHeaderTimeout = 0 // blob.Store detects stalls
	r.Backend, r.transport = &blob.Remote{Transport: t, URL: "http://localhost", UploadKey: key}, t
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	_, err := r.Size(ctx, blob.Key(inputsDir, blob.Sum(nil)))
	if err == nil || errors.Is(err, blob.ErrNotFound) {
		return nil
	}
	r.close()
	return fmt.Errorf("%w (master at %s)", err, master.Addr)
}

// Concurrency is the number of blobs that one operation transfers in parallel.
const Concurrency = 8

// Put implements [blob.Backend].
func (c *Client) Put(ctx context.Context, key string, size int64, r io.Reader) error {
	via, err := c.currentRoute(ctx)
	if err != nil {
		return err
	}
	err = c.doVia(ctx, via, func(b blob.Backend) error { return b.Put(ctx, key, size, r) })
	if err == nil && via.isDefault {
		err = c.checkNotMoved(ctx, via.root)
	}
	if err == nil {
		c.countUpload(ctx, size)
	}
	return err
}

// checkNotMoved makes the caller repeat an upload that may have missed the move of the store at root.
func (c *Client) checkNotMoved(ctx context.Context, root Location) error {
	settings, err := c.Settings(ctx)
	if err == nil && settings.root() != root {
		return blob.ErrRerouted
	}
	return err
}

// Get implements [blob.Backend].
func (c *Client) Get(ctx context.Context, key string, offset int64) (io.ReadCloser, error) {
	return c.GetRange(ctx, key, offset, 0)
}

// GetRange implements [blob.RangeBackend].
func (c *Client) GetRange(ctx context.Context, key string, offset, length int64) (r io.ReadCloser, err error) {
	err = c.do(ctx, func(b blob.Backend) error {
		r, err = blob.GetRange(ctx, b, key, offset, length)
		return err
	})
	return r, err
}

// ChecksObjects implements [blob.CheckingBackend].
func (c *Client) ChecksObjects(ctx context.Context) bool {
	settings, err := c.Settings(ctx)
	return err == nil && settings.isS3()
}

// Size implements [blob.Backend].
func (c *Client) Size(ctx context.Context, key string) (size int64, err error) {
	err = c.do(ctx, func(b blob.Backend) error {
		size, err = b.Size(ctx, key)
		return err
	})
	return size, err
}

// List implements [blob.Backend].
func (c *Client) List(ctx context.Context, path string, yield func(blob.Object)) error {
	return c.do(ctx, func(b blob.Backend) error { return b.List(ctx, path, yield) })
}

// Delete implements [blob.Backend]. It always fails, because only a [Service] deletes objects.
func (c *Client) Delete(context.Context, string) error { return errors.ErrUnsupported }
