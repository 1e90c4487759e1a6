package coordinator_test

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/zktest"
)

func TestLockExcludes(t *testing.T) {
	t.Parallel()
	v := newService(t)
	var holders atomic.Int32
	var mu sync.Mutex
	var fences []int64
	var wg sync.WaitGroup
	for range 10 {
		s := v.connect(t)
		wg.Go(func() {
			lock, err := s.Lock(timeoutCtx(t, 10*time.Second), "/locks/a")
			if err != nil {
				t.Error(err)
				return
			}
			if holders.Add(1) != 1 {
				t.Error("two sessions hold the lock")
			}
			mu.Lock()
			fences = append(fences, lock.Fence())
			mu.Unlock()
			holders.Add(-1)
			if err := lock.Unlock(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if len(fences) != 10 || !slices.IsSorted(fences) {
		t.Errorf("fences = %v, want ten increasing values", fences)
	}
}

// Ten contenders wait. Each release wakes one of them, and the others receive no event.
func TestLockAvoidsThunderingHerd(t *testing.T) {
	t.Parallel()
	v := newService(t)
	held, err := v.connect(t).Lock(t.Context(), "/locks/a")
	must(t, err)
	queue := v.connect(t).FollowChildren(timeoutCtx(t, 20*time.Second), "/locks/a")
	const contenders = 10
	locks := make(chan *coordinator.Lock)
	var events atomic.Int32
	for i := range contenders {
		cfg := v.config()
		cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			c, err := new(net.Dialer).DialContext(ctx, network, addr)
			return eventCounter{c, &events}, err
		}
		s := connect(t, cfg)
		go func() {
			lock, err := s.Lock(timeoutCtx(t, 20*time.Second), "/locks/a")
			if err != nil {
				t.Error(err)
			}
			locks <- lock
		}()
		for state := range queue {
			if len(state.Names) == i+2 {
				break
			}
		}
	}
	for range contenders {
		must(t, held.Unlock(t.Context()))
		held = <-locks
		select {
		case <-locks:
			t.Fatal("two sessions hold the lock")
		default:
		}
	}
	// Each contender receives two events: the deletion of its predecessor, and the deletion of its
	// own znode.
	if n := events.Load(); n > 2*contenders {
		t.Errorf("%d events for %d contenders", n, contenders)
	}
}

// eventCounter counts incoming watch events, which are frames with xid -1. The client library reads
// a frame's length separately, so the next read starts with the xid.
type eventCounter struct {
	net.Conn
	n *atomic.Int32
}

func (c eventCounter) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 4 && int32(binary.BigEndian.Uint32(b)) == -1 {
		c.n.Add(1)
	}
	return n, err
}

func TestLockIsLostWithItsZnode(t *testing.T) {
	t.Parallel()
	v := newService(t)
	s, other := v.connect(t), v.connect(t)
	lock, err := s.Lock(t.Context(), "/locks/a")
	must(t, err)
	names, _, err := other.Children(t.Context(), "/locks/a")
	must(t, err)
	must(t, other.Delete(t.Context(), "/locks/a/"+names[0], coordinator.AnyVersion))
	_ = waitCause(t, lock.Context())
	must(t, lock.Unlock(t.Context()))

	lock, err = s.Lock(t.Context(), "/locks/a")
	must(t, err)
	must(t, s.Close())
	_ = waitCause(t, lock.Context())
	next, err := other.Lock(timeoutCtx(t, patience), "/locks/a")
	if err != nil || next.Fence() <= lock.Fence() {
		t.Errorf("the next lock = %v, %v", next, err)
	}
}

func TestLockTimeoutRemovesZnode(t *testing.T) {
	t.Parallel()
	v := newService(t)
	s, other := v.connect(t), v.connect(t)
	lock, err := s.Lock(t.Context(), "/locks/a")
	must(t, err)
	if _, err := other.Lock(timeoutCtx(t, 50*time.Millisecond), "/locks/a"); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("Lock = %v, want DeadlineExceeded", err)
	}
	names, _, err := s.Children(t.Context(), "/locks/a")
	if err != nil || len(names) != 1 {
		t.Errorf("in the queue: %q, %v", names, err)
	}
	must(t, lock.Unlock(t.Context()))
}

// The reply to the create is lost. The contender finds its znode by the prefix, and creates no
// duplicate.
func TestLockSurvivesLostCreateReply(t *testing.T) {
	t.Parallel()
	v := newService(t)
	proxy := zktest.NewProxy(t, v.addr)
	s, other := v.via(proxy).connect(t), v.connect(t)
	create(t, other, "/locks", coordinator.Persistent)
	create(t, other, "/locks/a", coordinator.Persistent)
	queue := other.FollowChildren(timeoutCtx(t, patience), "/locks/a")
	<-queue
	proxy.SetMode(zktest.DropReplies)
	held := make(chan error)
	go func() {
		_, err := s.Lock(context.Background(), "/locks/a")
		held <- err
	}()
	<-queue
	proxy.SetMode(zktest.Pass)
	proxy.Cut()
	must(t, <-held)
	if names, _, err := other.Children(t.Context(), "/locks/a"); err != nil || len(names) != 1 {
		t.Errorf("in the queue: %q, %v", names, err)
	}
}

func TestReadersShareALockAndWritersDoNot(t *testing.T) {
	t.Parallel()
	v := newService(t)
	ctx := timeoutCtx(t, 10*time.Second)
	shared := coordinator.LockRequest{Path: "/locks/a", Shared: true}
	one, err := v.connect(t).Acquire(ctx, shared)
	must(t, err)
	two, err := v.connect(t).Acquire(ctx, shared)
	must(t, err)

	queue := v.connect(t).FollowChildren(ctx, "/locks/a")
	writer, reader := v.connect(t), v.connect(t)
	order := make(chan string, 2)
	locks := make(chan *coordinator.Lock, 2)
	waits := func(name string, s *coordinator.Session, r coordinator.LockRequest, inQueue int) {
		go func() {
			lock, err := s.Acquire(ctx, r)
			if err != nil {
				t.Error(err)
			}
			order <- name
			locks <- lock
		}()
		for state := range queue {
			if len(state.Names) == inQueue {
				return
			}
		}
	}
	waits("writer", writer, coordinator.LockRequest{Path: "/locks/a"}, 3)
	waits("reader", reader, shared, 4) // queues behind the writer, so that the writer cannot starve
	must(t, one.Unlock(ctx))
	select {
	case name := <-order:
		t.Fatalf("the %s acquired the lock while a reader holds it", name)
	case <-time.After(50 * time.Millisecond):
	}
	must(t, two.Unlock(ctx))
	if name := <-order; name != "writer" {
		t.Fatalf("the %s was before the writer", name)
	}
	must(t, (<-locks).Unlock(ctx))
	if name := <-order; name != "reader" {
		t.Fatalf("the %s came after the writer", name)
	}
}

func TestNoWaitFailsWithoutWriting(t *testing.T) {
	t.Parallel()
	v := newService(t)
	s, other := v.connect(t), v.connect(t)
	try := coordinator.LockRequest{Path: "/locks/a", NoWait: true, Note: []byte("a note")}
	lock, err := s.Acquire(t.Context(), try)
	must(t, err)
	if _, err := other.Acquire(t.Context(), try); !errors.Is(err, coordinator.ErrLockHeld) {
		t.Errorf("Acquire = %v, want ErrLockHeld", err)
	}
	names, stat, err := other.Children(t.Context(), "/locks/a")
	if err != nil || len(names) != 1 || stat.Cversion != 1 {
		t.Errorf("in the queue: %q, %d changes, %v", names, stat.Cversion, err)
	}
	if note, _, err := other.Get(t.Context(), "/locks/a/"+names[0]); string(note) != "a note" {
		t.Errorf("the note = %q, %v", note, err)
	}
	must(t, lock.Unlock(t.Context()))
	_, err = other.Acquire(t.Context(), try)
	must(t, err)
}

// A holder that has lost the lock cannot write, even before it notices the loss.
func TestLostLockFencesWrites(t *testing.T) {
	t.Parallel()
	v := newService(t)
	s, other := v.connect(t), v.connect(t)
	create(t, other, "/state", coordinator.Persistent)
	lock, err := s.Lock(t.Context(), "/locks/a")
	must(t, err)
	if _, err := lock.Multi(t.Context(), coordinator.SetOp("/state", []byte("1"), 0)); err != nil {
		t.Fatal(err)
	}
	_, err = lock.Multi(t.Context(), coordinator.SetOp("/state", []byte("1"), 0))
	if refused, ok := errors.AsType[*coordinator.MultiError](err); !ok || refused.Index != 0 || !lock.Held() {
		t.Errorf("a refused write = %v, want a MultiError at 0, and the lock held", err)
	}
	names, _, err := other.Children(t.Context(), "/locks/a")
	must(t, err)
	must(t, other.Delete(t.Context(), "/locks/a/"+names[0], coordinator.AnyVersion))
	next, err := other.Lock(timeoutCtx(t, patience), "/locks/a")
	must(t, err)
	if _, err := lock.Multi(t.Context(), coordinator.SetOp("/state", []byte("2"), 1)); !errors.Is(err, coordinator.ErrLockLost) {
		t.Errorf("a write without the lock = %v, want ErrLockLost", err)
	}
	if err := waitCause(t, lock.Context()); !errors.Is(err, coordinator.ErrLockLost) || lock.Held() {
		t.Errorf("cause = %v, want ErrLockLost", err)
	}
	if _, err := next.Multi(t.Context(), coordinator.SetOp("/state", []byte("2"), 1)); err != nil {
		t.Errorf("the next holder's write = %v", err)
	}
}

// The reply to the create is lost, and then the caller gives up. The znode must be removed, or it
// would block the queue until the session ends.
func TestCancelledLockRemovesZnodeAfterLostReply(t *testing.T) {
	t.Parallel()
	v := newService(t)
	proxy := zktest.NewProxy(t, v.addr)
	s, other := v.via(proxy).connect(t), v.connect(t)
	create(t, other, "/locks", coordinator.Persistent)
	create(t, other, "/locks/a", coordinator.Persistent)
	queue := other.FollowChildren(timeoutCtx(t, 10*time.Second), "/locks/a")
	<-queue
	proxy.SetMode(zktest.DropReplies)
	ctx, giveUp := context.WithCancel(t.Context())
	refused := make(chan error)
	go func() {
		_, err := s.Lock(ctx, "/locks/a")
		refused <- err
	}()
	for state := range queue {
		if len(state.Names) == 1 {
			break
		}
	}
	giveUp()
	if err := <-refused; !errors.Is(err, context.Canceled) {
		t.Errorf("Lock = %v", err)
	}
	proxy.SetMode(zktest.Pass)
	proxy.Cut()
	_, err := other.Lock(timeoutCtx(t, 10*time.Second), "/locks/a")
	if err != nil || s.Context().Err() != nil {
		t.Errorf("Lock by another session = %v; first session's cause: %v", err, context.Cause(s.Context()))
	}
}

func TestSessionLossEndsLockWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, other, proxy := proxiedPair(t)
		lock, err := other.Lock(t.Context(), "/locks/a")
		must(t, err)
		queue := other.FollowChildren(timeoutCtx(t, 20*time.Second), "/locks/a")
		refused := make(chan error, 1)
		go func() {
			_, err := s.Lock(context.Background(), "/locks/a")
			refused <- err
		}()
		awaitQueue := func(n int) {
			for state := range queue {
				if len(state.Names) == n {
					return
				}
			}
			t.Fatalf("the queue never had %d contenders", n)
		}
		awaitQueue(2)
		proxy.SetMode(zktest.Silence)
		if err := <-refused; !errors.Is(err, coordinator.ErrSessionLost) {
			t.Errorf("Lock = %v, want ErrSessionLost", err)
		}
		awaitQueue(1) // the service expires the session too
		must(t, lock.Unlock(t.Context()))
	})
}

// The service deletes unused locks, because their number is unbounded.
func TestUnusedLocksAreDeleted(t *testing.T) {
	t.Parallel()
	often := func(cfg *zkserver.Config) { cfg.SweepInterval = 20 * time.Millisecond }
	s := service{addr: zktest.NewServer(t, often).Addr()}.connect(t)
	ctx := timeoutCtx(t, 10*time.Second)
	for _, path := range []string{"/locks/a", "/lock", "/locks/a"} {
		lock, err := s.Lock(ctx, path)
		must(t, err)
		must(t, lock.Unlock(ctx))
		must(t, s.AwaitGone(ctx, path))
	}
	if !exists(t, s, "/locks") {
		t.Error("/locks is gone")
	}
}

// A lost reply can leave a duplicate znode of the same contender in the queue. The contender must
// not wait for it.
func TestDuplicateContenderIsRemoved(t *testing.T) {
	t.Parallel()
	v := newService(t)
	s, other := v.connect(t), v.connect(t)
	lock, err := other.Lock(t.Context(), "/locks/a")
	must(t, err)
	ctx := timeoutCtx(t, 10*time.Second)
	queue := other.FollowChildren(ctx, "/locks/a")
	locked := make(chan error, 1)
	go func() {
		_, err := s.Lock(ctx, "/locks/a")
		locked <- err
	}()
	var names []string
	for len(names) < 2 {
		names = (<-queue).Names
	}
	slices.SortFunc(names, func(a, b string) int { return slices.Compare([]byte(a[len(a)-10:]), []byte(b[len(b)-10:])) })
	// The duplicate has the contender's prefix and the lowest number.
	create(t, other, "/locks/a/"+names[1][:len(names[1])-10]+"-000000001", coordinator.Ephemeral)
	must(t, lock.Unlock(ctx))
	must(t, <-locked)
	if left, _, err := other.Children(ctx, "/locks/a"); err != nil || !slices.Equal(left, names[1:]) {
		t.Errorf("in the queue: %q, %v, want %q", left, err, names[1:])
	}
}
