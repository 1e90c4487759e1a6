package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
)

const (
	lockPath  = "/examples/failover/lock"
	crumbPath = "/examples/failover/active" // the "breadcrumb" znode, which names the node whose service may be active
)

// checkEvery is the interval between health checks.
const checkEvery = 300 * time.Millisecond

var errUnhealthy = errors.New("the service is not healthy")

// A controller decides whether the service of its node is active.
type controller struct {
	node  string
	hooks hooks
	cfg   coordinator.Config
	out   io.Writer
}

// run competes for the active role until ctx is done. Errors are logged and retried.
func (c *controller) run(ctx context.Context) error {
	for {
		if err := c.runTerm(ctx); ctx.Err() == nil {
			c.logf("%s", strings.ReplaceAll(err.Error(), "\n", "; "))
		}
		select {
		case <-time.After(checkEvery):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// runTerm waits for the lock and keeps the service active until the lock is lost or the service is
// unhealthy. It then closes the session, so that no delayed request from this period as the lock
// holder can succeed.
func (c *controller) runTerm(ctx context.Context) error {
	if err := c.hooks.checkHealth(ctx, "standby", 0); err != nil {
		return err
	}
	s, err := coordinator.Connect(ctx, c.cfg)
	if err != nil {
		return err
	}
	defer s.Close()

	healthy, stop := c.whileHealthy(ctx, "standby", 0)
	lock, err := s.Lock(healthy, lockPath)
	stop()
	if err != nil {
		return err
	}

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(lock.Context(), func() { cancel(context.Cause(lock.Context())) })()
	if err := c.fencePrevious(ctx, s, lock); err != nil {
		return err // Return without stepping down, because the breadcrumb znode does not name this node.
	}
	return errors.Join(c.lead(ctx, lock), c.stepDown(lock))
}

// lead activates the service and returns when the service must step down.
func (c *controller) lead(ctx context.Context, lock *coordinator.Lock) error {
	if !lock.Held() { // The lock may have been lost while this process was paused, before any notification.
		return coordinator.ErrLockLost
	}
	c.logf("becoming active, with fence %d", lock.Fence())
	if err := c.hooks.activateService(ctx, lock.Fence()); err != nil {
		return err
	}
	ctx, stop := c.whileHealthy(ctx, "active", lock.Fence())
	defer stop()
	<-ctx.Done()
	return context.Cause(ctx)
}

// fencePrevious fences the previously active node, and then writes this node's name into the
// breadcrumb znode. Both steps must succeed before the service is activated.
func (c *controller) fencePrevious(ctx context.Context, s *coordinator.Session, lock *coordinator.Lock) error {
	crumb, _, err := s.Get(ctx, crumbPath)
	none := errors.Is(err, coordinator.ErrNoNode)
	if err != nil && !none {
		return err
	}
	if before := string(crumb); !none && before != c.node {
		c.logf("fencing %s", before)
		if err := c.hooks.fenceNode(ctx, before, lock.Fence()); err != nil {
			return err
		}
	}
	leave := coordinator.SetOp(crumbPath, []byte(c.node), coordinator.AnyVersion)
	if none {
		leave = coordinator.CreateOp(crumbPath, []byte(c.node), coordinator.Persistent)
	}
	_, err = lock.Multi(ctx, leave) // fails if this controller has lost the lock
	return err
}

// stepDown switches the service to standby, and deletes the breadcrumb znode if the switch
// succeeded. If the breadcrumb remains, the next active controller fences this node.
func (c *controller) stepDown(lock *coordinator.Lock) error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*hookTimeout) // must also run during shutdown
	defer cancel()
	err := c.hooks.standbyService(ctx, lock.Fence())
	if err == nil {
		_, err = lock.Multi(ctx, coordinator.DeleteOp(crumbPath, coordinator.AnyVersion))
	}
	if err != nil {
		return fmt.Errorf("leaving the breadcrumb: %w", err)
	}
	c.logf("standby")
	return lock.Unlock(ctx)
}

// whileHealthy returns a context that is cancelled when a health check fails.
func (c *controller) whileHealthy(ctx context.Context, role string, fence int64) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() { // returns when ctx is done
		for ctx.Err() == nil {
			if err := c.hooks.checkHealth(ctx, role, fence); err != nil {
				cancel(err)
			}
			select {
			case <-time.After(checkEvery):
			case <-ctx.Done():
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}

func (c *controller) logf(format string, args ...any) {
	fmt.Fprintf(c.out, "%s: %s\n", c.node, fmt.Sprintf(format, args...))
}
