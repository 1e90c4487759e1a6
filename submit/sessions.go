package submit

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/mwqueue/mw/internal/zkretry"
)

// ErrNoQueue reports that the client's chroot does not exist, which means that no master or worker
// has ever run in it. Clients do not create the chroot, because a typo would create a queue that no
// worker serves.
var ErrNoQueue = errors.New("submit: no queue")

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
		if err = c.checkQueue(ctx, s); err == nil {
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

// fetch is like [Client.withSession] for a function with a result. An error gets the "what" parameter as its prefix.
func fetch[T any](ctx context.Context, c *Client, what string, read func(*coordinator.Session) (T, error)) (T, error) {
	return fetchWith(ctx, c.withSession, what, read)
}

// fetchWith implements [fetch] for a client or a handle.
func fetchWith[T any](
	ctx context.Context, withSession func(context.Context, func(*coordinator.Session) error) error,
	what string, read func(*coordinator.Session) (T, error),
) (T, error) {
	var value, zero T
	err := withSession(ctx, func(s *coordinator.Session) (err error) {
		value, err = read(s)
		return err
	})
	if err != nil {
		return zero, fmt.Errorf("submit: %s: %w", what, err)
	}
	return value, nil
}

// Update is like withSession, but also repeats the idempotent write after a lost reply or one of the given conflicts.
// After a lost reply, every error wraps [coordinator.ErrUnknownOutcome].
func (c *Client) Update(ctx context.Context, conflicts []error, write func(*coordinator.Session) error) error {
	return c.writeLoop(conflicts...).Do(ctx, write)
}

// deleteZnode deletes a znode as [Client.Update] would, or returns the "missing" error.
func (c *Client) deleteZnode(ctx context.Context, path string, missing error) error {
	return c.writeLoop().Run(ctx, zkretry.Deletion(ctx, path, missing))
}

// writeLoop returns the loop of [Client.Update].
func (c *Client) writeLoop(conflicts ...error) zkretry.Loop {
	return zkretry.Loop{WithSession: c.withSession, RetryOn: conflicts, Persistent: true}
}

// checkQueue fails if the queue does not exist, or if its master is too old.
func (c *Client) checkQueue(ctx context.Context, s *coordinator.Session) error {
	if err := c.checkChroot(ctx, s); err != nil {
		return err
	}
	return c.master.checkRelease(ctx, s)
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

// noQueue returns the error for a missing chroot.
func (c *Client) noQueue() error {
	return fmt.Errorf("%w: the chroot %s does not exist on the server", ErrNoQueue, c.cfg.Coordinator.Chroot)
}

// isTransient reports whether err means that the service is unreachable or temporarily unavailable,
// so that the call should be retried.
func isTransient(err error) bool {
	return errors.Is(err, coordinator.ErrSessionLost) || errors.Is(err, coordinator.ErrNoServer) && !socket.IsRefusal(err) ||
		errors.Is(err, coordinator.ErrTryLater)
}

// logUnavailable logs that the service is rejecting requests. It logs once per outage.
func (c *Client) logUnavailable(err error) {
	if errors.Is(err, coordinator.ErrTryLater) && c.outageLogged.CompareAndSwap(false, true) {
		c.cfg.Log.Warn().Err(err).Msg("service is rejecting requests, its disk may be full; retrying")
	}
}

// markAvailable records that the service has accepted a write, so that the next outage is logged.
func (c *Client) markAvailable() { c.outageLogged.Store(false) }

// newBackoff returns the backoff for retried calls. The first delay is short, because most failures
// are brief conflicts with other clients.
func newBackoff() coordinator.Backoff {
	return coordinator.Backoff{First: 10 * time.Millisecond, Most: time.Second}
}

// listChildren lists a znode's children. A missing znode has no children.
func listChildren(ctx context.Context, s *coordinator.Session, path string) ([]string, error) {
	names, _, err := s.Children(ctx, path)
	if errors.Is(err, coordinator.ErrNoNode) {
		return nil, nil
	}
	return names, err
}

// getChildren reads the data of the named children of a znode.
func getChildren(ctx context.Context, s *coordinator.Session, parent string, names []string) []coordinator.Got {
	paths := make([]string, len(names))
	for i, name := range names {
		paths[i] = parent + "/" + name
	}
	return s.GetEach(ctx, paths)
}

// ignoreUnreadable returns nil if err means that a znode is missing or access is denied. Otherwise
// it returns err.
func ignoreUnreadable(err error) error {
	if errors.Is(err, coordinator.ErrNoNode) || errors.Is(err, coordinator.ErrNoAuth) {
		return nil
	}
	return err
}

// readRecords parses the data of all children of a znode, by name.
func readRecords[T any](ctx context.Context, s *coordinator.Session, parent string, parse func([]byte) T) (map[string]T, error) {
	names, err := listChildren(ctx, s, parent)
	records := make(map[string]T)
	for i, got := range getChildren(ctx, s, parent, names) {
		if got.Err == nil {
			records[names[i]] = parse(got.Bytes)
		} else if !errors.Is(got.Err, coordinator.ErrNoNode) {
			return nil, got.Err
		}
	}
	return records, err
}
