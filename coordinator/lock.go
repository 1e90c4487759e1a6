package coordinator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"
)

// A LockRequest describes the lock that [Session.Acquire] acquires.
type LockRequest struct {
	// Path is the lock's znode. If it is missing, it is created as a container, which the service
	// deletes after it has been unused for a while.
	Path string

	// Shared requests a read lock. Any number of sessions can hold a shared lock at the same time,
	// but not while a session holds the lock exclusively. Only contenders that use this package
	// recognize shared locks.
	Shared bool

	// NoWait makes the request fail with [ErrLockHeld] instead of waiting.
	NoWait bool

	// Note is stored in the contender's znode, so that operators can identify the holder.
	Note []byte
}

// Lock is a distributed lock that the session holds. Contenders queue up as ephemeral sequential
// znodes under the lock's path, and the first contender holds the lock.
type Lock struct{ p *participant }

// Lock blocks until the session holds the exclusive lock at path.
func (s *Session) Lock(ctx context.Context, path string) (*Lock, error) {
	return s.Acquire(ctx, LockRequest{Path: path})
}

// Acquire blocks until the session holds a lock. Contenders are served in FIFO order. Each
// contender watches only its predecessor, so a release wakes only the next writer or the next
// readers. Locks are not reentrant: a session that requests a lock that it holds waits for itself.
//
// Acquire fails when ctx or the session ends, or when the service definitely rejects a request. It
// returns [ErrLockHeld] for NoWait requests, and [ErrLockLost] if the contender's znode is deleted
// while it waits. After an error, the contender's znode has been deleted or soon will be.
func (s *Session) Acquire(ctx context.Context, r LockRequest) (*Lock, error) {
	lock, err := acquireLock(ctx, s, r)
	if err != nil {
		return nil, fmt.Errorf("lock %s: %w", r.Path, err)
	}
	return lock, nil
}

func acquireLock(ctx context.Context, s *Session, r LockRequest) (*Lock, error) {
	if r.NoWait { // check first, so that a rejected request writes nothing
		names, _, err := s.Children(ctx, r.Path)
		if err != nil && !errors.Is(err, ErrNoNode) {
			return nil, err
		}
		if mustWait(names, r.Shared) {
			return nil, ErrLockHeld
		}
	}
	infix := lockInfix
	if r.Shared {
		infix = readInfix
	}
	p, err := newParticipant(ctx, s, r.Path, infix, r.Note, s.writer.ensureContainer)
	if err != nil {
		return nil, err
	}
	err = p.awaitTurn(ctx, r.NoWait)
	if err == nil {
		err = p.watch(ctx, ErrLockLost)
	}
	if err != nil {
		p.withdraw()
		return nil, err
	}
	return &Lock{p}, nil
}

// awaitTurn blocks until no conflicting contender precedes the participant.
func (p *participant) awaitTurn(ctx context.Context, noWait bool) error {
	for {
		names, _, err := p.s.Children(ctx, p.parent)
		if err != nil {
			return err
		}
		for _, name := range names {
			// A create whose reply was lost may have left a duplicate of the participant's znode.
			// The duplicate would block the participant forever.
			if name != p.name && strings.HasPrefix(name, p.prefix) {
				if err := p.s.writer.remove(ctx, p.parent+"/"+name); err != nil {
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

// Context returns a context that is cancelled when the lock is released or lost. The cause is
// [ErrClosed] after Unlock, [ErrLockLost] if the holder's znode was deleted, and [ErrSessionLost]
// if the session is lost or suspected lost.
//
// When a paused process resumes, the context stays live for a moment even if another session has
// acquired the lock. Use [Lock.Held] to detect this.
func (l *Lock) Context() context.Context { return l.p.ctx }

// Held reports whether the lock is still held. It checks the session's lease against the local
// clock and sends no request. True means that no other session has held the lock since Acquire
// returned, unless an operator deleted the holder's znode and the event has not arrived yet. Held
// returns false immediately after a process pause that outlasted the lease, and stays false.
//
// The process can still be paused after Held returns, so the protected resource should reject
// requests with an outdated [Lock.Fence].
func (l *Lock) Held() bool {
	return l.p.ctx.Err() == nil && l.p.s.tr.checkLease(context.Background()) == nil
}

// Fence returns the lock's fencing token, which is greater than the token of every earlier holder.
// Pass it to the protected resource, so that the resource can reject earlier holders.
func (l *Lock) Fence() int64 { return l.p.zxid }

// Multi is like [Session.Multi], but is fenced by the lock. If the lock has been lost, even without
// the holder noticing, Multi writes nothing and returns [ErrLockLost]. The Index of a [MultiError]
// is a position in ops, and does not count the fencing check.
func (l *Lock) Multi(ctx context.Context, ops ...Op) ([]OpResult, error) {
	if err := checkMulti(ops); err != nil {
		return nil, fmt.Errorf("multi: %w", err)
	}
	if l.p.ctx.Err() != nil {
		return nil, fmt.Errorf("multi: %w", l.lost())
	}
	// The znode's name is never reused, so an existence check is a sufficient fence.
	done, fenced, err := l.p.s.writer.fencedMulti(ctx, CheckOp(l.p.path(), AnyVersion), ops)
	if fenced {
		l.p.cancel(ErrLockLost)
	}
	if fenced || err != nil && l.p.s.life.ctx.Err() != nil {
		return nil, fmt.Errorf("%w: %w", ErrLockLost, err)
	}
	return done.results(), err
}

// lost returns an ErrLockLost that includes the reason.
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

// These infixes precede the sequence number in a contender's name. Curator's InterProcessMutex also
// uses names of the form "_c_<hex>-lock-<number>", so it can share a lock with this package.
const (
	lockInfix = "-lock-"
	readInfix = "-read-"
)

// A Contender holds a lock or waits for it.
type Contender struct {
	Name   string // name of the znode, whose data is the request's Note
	Shared bool
	Holds  bool // holds the lock, or will as soon as it is notified
}

// Contenders returns the holders of the lock at path and the waiting contenders, in queue order.
// The list reflects the state of the connected server. It is empty if the lock does not exist.
func (s *Session) Contenders(ctx context.Context, path string) ([]Contender, error) {
	names, _, err := s.Children(ctx, path)
	if err != nil && !errors.Is(err, ErrNoNode) {
		return nil, err
	}
	return contenders(names), nil
}

// contenders parses and sorts the children of a lock.
func contenders(names []string) []Contender {
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { _, _, ok := parseContender(name); return !ok })
	slices.SortFunc(names, func(a, b string) int {
		na, _, _ := parseContender(a)
		nb, _, _ := parseContender(b)
		return cmp.Compare(na-nb, 0) // correct even after the counter overflows
	})
	queue := make([]Contender, len(names))
	onlyShared := true // all contenders so far are shared
	for i, name := range names {
		_, shared, _ := parseContender(name)
		onlyShared = onlyShared && shared
		queue[i] = Contender{Name: name, Shared: shared, Holds: i == 0 || onlyShared}
	}
	return queue
}

// predecessor returns the nearest contender that the named contender must wait for, or "" if there
// is none. The queued result reports whether the named contender is in the queue. A shared
// contender waits only for exclusive contenders. Names with the given prefix belong to the caller
// and are ignored.
func predecessor(names []string, name, prefix string) (ahead string, queued bool) {
	own, shared, ok := parseContender(name)
	if !ok {
		return "", false
	}
	var nearest int32
	for _, other := range names {
		if strings.HasPrefix(other, prefix) {
			queued = queued || other == name
			continue
		}
		number, otherShared, ok := parseContender(other)
		if !ok || shared && otherShared {
			continue
		}
		if distance := own - number; distance > 0 && (ahead == "" || distance < nearest) {
			ahead, nearest = other, distance
		}
	}
	return ahead, queued
}

// mustWait reports whether a new request would have to wait.
func mustWait(names []string, shared bool) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		_, otherShared, ok := parseContender(name)
		return ok && !(shared && otherShared)
	})
}

// parseContender extracts the sequence number from a contender's name. The number is an int32 that
// can overflow, so compare two numbers by the sign of their difference.
func parseContender(name string) (number int32, shared, ok bool) {
	i, infix := strings.LastIndex(name, lockInfix), lockInfix
	if j := strings.LastIndex(name, readInfix); j > i {
		i, infix = j, readInfix
	}
	if i < 0 {
		return 0, false, false
	}
	n, err := strconv.ParseInt(name[i+len(infix):], 10, 32)
	return int32(n), infix == readInfix, err == nil
}

// withdrawTimeout limits how long a caller waits for the deletion of its znode after it has given
// up on a lock or group. After the timeout, the deletion continues in the background.
const withdrawTimeout = time.Second

// A participant is the session's entry in a lock queue or a group: an ephemeral sequential znode.
// Its name consists of "_c_", 32 random hex digits, an infix and the sequence number. The unique
// prefix identifies the znode if the reply to the create is lost. Apache Curator calls this
// technique "protection".
type participant struct {
	s      *Session
	parent string // path of the lock or group
	prefix string // the name without the sequence number
	name   string // name of the znode; "" if no znode is known to exist

	// maybeDuplicate is set when the reply to a create was lost. A second znode with the same
	// prefix may then exist, or may appear later. Unless it is removed, it blocks the lock queue
	// until the session ends.
	maybeDuplicate bool

	// These fields are set by the watch method.
	zxid   int64           // zxid of the znode's creation
	ctx    context.Context // cancelled when the znode is deleted or the session ends
	cancel context.CancelCauseFunc
}

// newParticipant creates a participant's znode under the parent path. If the parent znode is
// missing, it calls the create function to create the parent.
func newParticipant(ctx context.Context, s *Session, parent, infix string, data []byte, create func(context.Context, string) error) (*participant, error) {
	p := &participant{s: s, parent: parent, prefix: "_c_" + strings.ReplaceAll(uuid.NewString(), "-", "") + infix}
	for {
		created, err := retryWrite(ctx, s.tr, func() (string, error) {
			return s.Create(ctx, parent+"/"+p.prefix, data, EphemeralSequential)
		})
		switch {
		case err == nil:
			p.name = created[strings.LastIndexByte(created, '/')+1:]
		case errors.Is(err, ErrNoNode):
			err = create(ctx, parent)
		case errors.Is(err, ErrUnknownOutcome):
			p.maybeDuplicate = true
			if !s.life.ended(ctx) {
				var names []string
				if names, err = p.find(ctx); len(names) > 0 {
					p.name = names[0]
				}
			}
		}
		if p.name != "" {
			return p, nil
		}
		if err != nil {
			p.withdraw()
			return nil, err
		}
	}
}

func (p *participant) path() string { return p.parent + "/" + p.name }

// find syncs with the leader and lists the znodes that have the participant's prefix.
func (p *participant) find(ctx context.Context) ([]string, error) {
	if err := p.s.Sync(ctx, p.parent); err != nil {
		return nil, err
	}
	names, _, err := p.s.Children(ctx, p.parent)
	if err != nil && !errors.Is(err, ErrNoNode) {
		return nil, err
	}
	return slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, p.prefix) }), nil
}

// watch starts watching the participant's znode. When the znode is deleted, p.ctx is cancelled,
// with the "lost" error as the cause. If the znode is already gone, watch returns that error.
func (p *participant) watch(ctx context.Context, lost error) error {
	stat, exists, err := p.s.Exists(ctx, p.path())
	if err != nil {
		return err
	}
	if !exists {
		return lost
	}
	p.zxid = stat.Czxid
	p.ctx, p.cancel = context.WithCancelCause(p.s.life.ctx)
	p.s.life.spawn(func() { // until p.ctx ends
		for d := range p.s.FollowData(p.ctx, p.path()) {
			if !d.Exists || d.Stat.Czxid != p.zxid {
				p.cancel(lost)
			}
		}
	})
	return nil
}

// leave cancels p.ctx with ErrClosed and deletes the participant's znode, if it exists.
func (p *participant) leave(ctx context.Context) error {
	p.cancel(ErrClosed)
	_, exists, err := p.s.Exists(ctx, p.path())
	if err == nil && exists {
		err = p.s.writer.remove(ctx, p.path())
	}
	if err == nil && p.maybeDuplicate {
		err = p.removeAll(ctx)
	}
	return err
}

// withdraw deletes the participant's znode after the caller has given up. It waits for at most
// withdrawTimeout. The deletion continues in the background until the session ends.
func (p *participant) withdraw() {
	if p.name == "" && !p.maybeDuplicate {
		return
	}
	gone := make(chan struct{})
	if !p.s.life.spawn(func() {
		defer close(gone)
		if p.name != "" && p.s.writer.remove(p.s.life.ctx, p.path()) != nil {
			return
		}
		if p.maybeDuplicate {
			_ = p.removeAll(p.s.life.ctx)
		}
	}) {
		return
	}
	select {
	case <-gone:
	case <-time.After(withdrawTimeout):
	}
}

// removeAll deletes every znode that has the participant's prefix.
func (p *participant) removeAll(ctx context.Context) error {
	names, err := p.find(ctx)
	for _, name := range names {
		err = errors.Join(err, p.s.writer.remove(ctx, p.parent+"/"+name))
	}
	return err
}
