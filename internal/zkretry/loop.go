// Package zkretry repeats an idempotent ZooKeeper write after a conflict or a lost reply.
//
//	err := zkretry.InSession(s, coordinator.ErrBadVersion).Do(ctx, readModifyWrite)
//
// After a lost reply, the write is in doubt until a later try succeeds. Every error of a write that is in doubt wraps
// [coordinator.ErrUnknownOutcome], so a caller never reports a failure for a write that took effect.
package zkretry

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
)

const (
	// maxTries bounds a loop that is not persistent. Version conflicts do not count, because each of them
	// means that another writer has succeeded.
	maxTries = 20

	// reconnectTimeout is how long [Reconnecting] waits for a new session.
	reconnectTimeout = 10 * time.Second
)

// WriteConflicts lists the errors of a write that has lost a race with another client.
var WriteConflicts = []error{coordinator.ErrBadVersion, coordinator.ErrNodeExists, coordinator.ErrNoNode}

// A Loop describes how a write is repeated.
type Loop struct {
	// WithSession calls a function with a session. It may repeat the call, and so decides how long an outage may last.
	WithSession func(context.Context, func(*coordinator.Session) error) error

	RetryOn    []error // the errors that cause another try, besides a lost reply
	Persistent bool    // retry with backoff until ctx is done, instead of immediately and at most maxTries times
}

// InSession returns a loop that ends together with a session.
func InSession(s *coordinator.Session, retryOn ...error) Loop {
	withSession := func(_ context.Context, use func(*coordinator.Session) error) error { return use(s) }
	return Loop{WithSession: withSession, RetryOn: retryOn}
}

// Reconnecting returns a loop for one write. If its session is lost, it waits up to 10 seconds for another session.
func Reconnecting(connect func(context.Context) (*coordinator.Session, error), retryOn ...error) Loop {
	var s *coordinator.Session
	withSession := func(ctx context.Context, use func(*coordinator.Session) error) (err error) {
		if s == nil {
			if s, err = connect(ctx); err != nil {
				return err
			}
		}
		if err = use(s); !errors.Is(err, coordinator.ErrSessionLost) {
			return err
		}
		waiting, cancel := context.WithTimeout(ctx, reconnectTimeout)
		defer cancel()
		next, err := connect(waiting)
		if err != nil {
			return fmt.Errorf("%w: %v", coordinator.ErrSessionLost, err) // %v, because the deadline is not the caller's
		}
		s = next
		return use(s)
	}
	return Loop{WithSession: withSession, RetryOn: retryOn}
}

// A Try is one attempt at a write. If inDoubt is true, an earlier try may have taken effect, and reads show whether it has.
type Try func(s *coordinator.Session, inDoubt bool) error

// Do is like [Loop.Run], for a write that need not recognize its earlier tries.
func (l Loop) Do(ctx context.Context, write func(*coordinator.Session) error) error {
	return l.Run(ctx, func(s *coordinator.Session, _ bool) error { return write(s) })
}

// Run calls try until it succeeds, fails permanently, or ctx is done.
func (l Loop) Run(ctx context.Context, try Try) error {
	inDoubt := false
	pause := coordinator.Backoff{First: 10 * time.Millisecond, Most: time.Second}
	for tries := 0; ; {
		err := l.WithSession(ctx, func(s *coordinator.Session) error {
			if inDoubt { // The session may have moved to a server that lags behind.
				if err := s.Sync(ctx, "/"); err != nil {
					return err
				}
			}
			err := try(s, inDoubt)
			inDoubt = inDoubt || isUnknown(err)
			return err
		})
		if !errors.Is(err, coordinator.ErrBadVersion) {
			tries++
		}
		if isUnknown(err) || isAny(err, l.RetryOn...) {
			if l.Persistent && pause.Wait(ctx) == nil || ctx.Err() == nil && tries < maxTries {
				continue
			}
			if cause := context.Cause(ctx); cause != nil && !errors.Is(err, cause) {
				err = fmt.Errorf("%w (%w)", cause, err)
			}
		}
		if inDoubt {
			return asUnknown(err)
		}
		return err
	}
}

// Deletion returns a try that deletes a znode, or returns the "missing" error.
func Deletion(ctx context.Context, path string, missing error) Try {
	return func(s *coordinator.Session, inDoubt bool) error {
		switch err := s.Delete(ctx, path, coordinator.AnyVersion); {
		case !errors.Is(err, coordinator.ErrNoNode):
			return err
		case inDoubt:
			return nil
		}
		return missing
	}
}

// Unfinished is for the error of a step that follows a successful write. It turns an outage into an unknown outcome,
// because the operation has partly taken effect. It returns other errors unchanged.
func Unfinished(err error) error {
	if IsOutage(err) {
		return asUnknown(err)
	}
	return err
}

// IsOutage reports whether a request got no reply, as opposed to a rejection.
func IsOutage(err error) bool {
	return isUnknown(err) || isAny(err, coordinator.ErrSessionLost, coordinator.ErrNoServer, coordinator.ErrClosed, context.DeadlineExceeded)
}

func asUnknown(err error) error {
	if err == nil || isUnknown(err) {
		return err
	}
	return fmt.Errorf("%w: %w", coordinator.ErrUnknownOutcome, err)
}

func isUnknown(err error) bool { return errors.Is(err, coordinator.ErrUnknownOutcome) }

func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}
