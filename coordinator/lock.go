package coordinator

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// A LockRequest says which lock is wanted, and how.
type LockRequest struct {
	// Path of the lock. If it is missing it is created as a container, which the
	// service deletes when it has not been used for a while.
	Path string

	// Shared locks are held by any number of sessions at a time, but not beside one
	// that is not shared. Only contenders of this package understand them.
	Shared bool

	// NoWait makes the request fail with [ErrLockHeld] where it would wait.
	NoWait bool

	// Note is the data of our znode in the queue, for people who want to know who
	// holds the lock.
	Note []byte
}

// Lock is a lock of the service that we hold: our znode is the first of the ephemeral
// sequential ones under the lock's path.
type Lock struct{ p *participant }

// Lock blocks until the session holds the lock at path, and nobody else does.
func (s *Session) Lock(ctx context.Context, path string) (*Lock, error) {
	return s.Acquire(ctx, LockRequest{Path: path})
}

// Acquire blocks until the session holds a lock. Contenders are served in the order
// they came. Each watches only the last one that it has to wait for, so that a
// release wakes the next, or the next readers, and nobody else. A session that asks
// for a lock it holds waits for itself.
//
// The error is the cause of ctx's or the session's end, [ErrLockHeld], [ErrLockLost]
// when somebody deleted our znode in the queue, or a definite refusal. Our znode is
// deleted then, or will be shortly.
func (s *Session) Acquire(ctx context.Context, r LockRequest) (*Lock, error) {
	lock, err := s.acquire(ctx, r)
	if err != nil {
		return nil, fmt.Errorf("lock %s: %w", r.Path, err)
	}
	return lock, nil
}

func (s *Session) acquire(ctx context.Context, r LockRequest) (*Lock, error) {
	if r.NoWait { // look first, so that a refused request changes nothing
		names, _, err := s.Children(ctx, r.Path)
		if err != nil && !errors.Is(err, ErrNoNode) {
			return nil, err
		}
		if busy(names, r.Shared) {
			return nil, ErrLockHeld
		}
	}
	word := lockWord
	if r.Shared {
		word = readWord
	}
	p, err := s.participate(ctx, r.Path, word, r.Note, s.ensureContainer)
	if err != nil {
		return nil, err
	}
	err = p.awaitTurn(ctx, r.NoWait)
	if err == nil {
		err = p.hold(ctx, ErrLockLost)
	}
	if err != nil {
		p.withdraw()
		return nil, err
	}
	return &Lock{p}, nil
}

// awaitTurn blocks until our znode has no other before it that it must wait for.
func (p *participant) awaitTurn(ctx context.Context, noWait bool) error {
	for {
		names, _, err := p.s.Children(ctx, p.parent)
		if err != nil {
			return err
		}
		for _, name := range names {
			if name != p.name && strings.HasPrefix(name, p.prefix) { // else we would wait for ourselves
				if err := p.s.remove(ctx, p.parent+"/"+name); err != nil {
					return err
				}
			}
		}
		ahead, queued := predecessor(names, p.name, p.prefix)
		switch {
		case !queued:
			return ErrLockLost
		case ahead == "":
			return nil
		case noWait:
			return ErrLockHeld
		}
		if err := p.s.AwaitGone(ctx, p.parent+"/"+ahead); err != nil {
			return err
		}
	}
}

// Context ends when the lock is no longer ours: with cause [ErrClosed] when it was
// released, [ErrLockLost] when somebody deleted its znode, [ErrSessionLost] when the
// session is lost or suspected lost.
//
// A process that was stopped for a while finds its Context alive for a moment after
// it wakes, though somebody else may have the lock by then; see [Lock.Held].
func (l *Lock) Context() context.Context { return l.p.ctx }

// Held reports whether the lock is ours at this moment, by the clock and without
// asking the service: since Acquire returned, nobody else has held it, unless an
// operator deleted our znode and we were not told yet. After a stop of the process
// that outlasted the lease it is false at once. Once false, it stays false.
//
// If the process is stopped after the answer, what it does next may still come too
// late: what the lock protects should refuse an older [Lock.Fence].
func (l *Lock) Held() bool {
	return l.p.ctx.Err() == nil && l.p.s.checkLease(context.Background()) == nil
}

// Fence returns a number that is greater than that of every holder before. Pass it to
// what the lock protects, which can then refuse holders of the past.
func (l *Lock) Fence() int64 { return l.p.zxid }

// Multi carries out all operations as one write if the lock is still ours at the
// service. A holder that has lost it without knowing writes nothing and gets
// [ErrLockLost]. Otherwise it is like [Session.Multi]; the Index of a [MultiError]
// counts the given operations.
func (l *Lock) Multi(ctx context.Context, ops ...Op) ([]OpResult, error) {
	if err := checkMulti(ops); err != nil {
		return nil, fmt.Errorf("multi: %w", err)
	}
	if l.p.ctx.Err() != nil {
		return nil, fmt.Errorf("multi: %w", l.lost())
	}
	// No other znode ever gets our name, so it is enough to check that it exists.
	done, fenced, err := l.p.s.fencedMulti(ctx, CheckOp(l.p.path(), AnyVersion), ops)
	if fenced {
		l.p.cancel(ErrLockLost)
	}
	if fenced || err != nil && l.p.s.ctx.Err() != nil {
		return nil, fmt.Errorf("%w: %w", ErrLockLost, err)
	}
	return done.results(), err
}

// lost says why the lock is no longer ours.
func (l *Lock) lost() error {
	if cause := context.Cause(l.p.ctx); !errors.Is(cause, ErrLockLost) {
		return fmt.Errorf("%w: %w", ErrLockLost, cause)
	}
	return ErrLockLost
}

// Unlock releases the lock. It returns nil when the lock was lost already.
func (l *Lock) Unlock(ctx context.Context) error {
	if err := l.p.leave(ctx); err != nil {
		return fmt.Errorf("unlock: %w", err)
	}
	return nil
}
