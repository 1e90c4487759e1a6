package coordinator_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/zktest"
)

func TestConnectReportsDialError(t *testing.T) {
	t.Parallel()
	proxy := zktest.NewProxy(t, "") // It keeps its port reserved, so that no other test's server can answer.
	proxy.SetMode(zktest.Refuse)
	addr := proxy.Addr()
	_, err := coordinator.Connect(t.Context(), coordinator.Config{Servers: []string{addr}, ConnectTimeout: 300 * time.Millisecond})
	if !errors.Is(err, coordinator.ErrNoServer) || !strings.Contains(err.Error(), addr) || !strings.Contains(err.Error(), "refused") {
		t.Errorf("err = %v, want ErrNoServer with the address and the reason", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := coordinator.Connect(ctx, coordinator.Config{Servers: []string{addr}}); !errors.Is(err, context.Canceled) {
		t.Errorf("err = %v, want it to wrap context.Canceled", err)
	}
}

func TestCloseDeletesEphemerals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, _ := inMemory(t)
		s, other := connect(t, cfg), connect(t, cfg)
		path := create(t, s, "/workers/w", coordinator.Ephemeral)
		must(t, s.Close())
		if exists(t, other, path) {
			t.Error("the ephemeral znode is still there")
		}
		if err := waitCause(t, s.Context()); !errors.Is(err, coordinator.ErrClosed) {
			t.Errorf("cause = %v, want ErrClosed", err)
		}
		if _, err := s.Create(t.Context(), "/workers/x", nil, 0); !errors.Is(err, coordinator.ErrClosed) || errors.Is(err, coordinator.ErrUnknownOutcome) {
			t.Errorf("a write after Close = %v, want only ErrClosed", err)
		}
		must(t, s.Close())
	})
}

func TestQuickCloseDeletesEphemerals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, _ := inMemory(t)
		other := connect(t, cfg)
		cfg.QuickClose = true
		s := connect(t, cfg)
		path := create(t, s, "/workers/w", coordinator.Ephemeral)
		must(t, s.Close())
		if err := context.Cause(s.Context()); !errors.Is(err, coordinator.ErrClosed) {
			t.Errorf("cause = %v, want ErrClosed", err)
		}
		time.Sleep(100 * time.Millisecond) // long before the session expires
		if exists(t, other, path) {
			t.Error("the ephemeral znode is still there")
		}
	})
}

// A session survives broken connections without any effect on callers. Each loss and each reconnect
// is logged.
func TestSessionOutlivesItsConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, proxy := inMemory(t)
		var log bytes.Buffer
		cfg.Log = zerolog.New(zerolog.SyncWriter(&log))
		s := connect(t, cfg)
		path := create(t, s, "/workers/w", coordinator.Ephemeral)
		before := s.ID()
		for range 3 {
			proxy.Cut()
			if _, _, err := s.Get(timeoutCtx(t, time.Second), path); err != nil {
				t.Fatalf("a read after the cut: %v", err)
			}
		}
		if s.ID() != before || s.Context().Err() != nil {
			t.Errorf("session = %x, was %x: %v", s.ID(), before, context.Cause(s.Context()))
		}
		must(t, s.Close()) // stops further writes to the log
		if lost, again := strings.Count(log.String(), "connection lost"), strings.Count(log.String(), "connected again"); lost != 3 || again != 3 {
			t.Errorf("logged %d losses and %d reconnects, want 3 of each:\n%s", lost, again, &log)
		}
		if !strings.Contains(log.String(), `"the connection ended soon after its handshake","message":"no server reached`) {
			t.Errorf("the log lacks the reason for retrying:\n%s", &log)
		}
	})
}

func TestLeaseIsRenewed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, _ := inMemory(t)
		s := connect(t, cfg)
		if s.Timeout() != cfg.SessionTimeout {
			t.Fatalf("granted %v, want %v", s.Timeout(), cfg.SessionTimeout)
		}
		<-s.Renewed() // drain any earlier signal
		last := s.Lease()
		for range 3 {
			select {
			case <-s.Renewed():
			case <-time.After(s.Timeout()):
				t.Fatal("the lease is not renewed")
			}
			now := s.Lease()
			if !now.After(last) || time.Until(now) > s.Timeout()*6/10 {
				t.Errorf("lease moved from %v to %v", last, now)
			}
			last = now
		}
	})
}

// The client ends the session before the service can expire it, so no other process can take over
// while the client still considers its session live.
func TestSilenceEndsTheSessionBeforeTheServiceDoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, other, proxy := proxiedPair(t)
		path := create(t, s, "/workers/w", coordinator.Ephemeral)

		proxy.SetMode(zktest.Silence)
		write := make(chan error, 1)
		go func() {
			_, err := s.Create(context.Background(), "/workers/x", nil, coordinator.Ephemeral)
			write <- err
		}()
		if err := waitCause(t, s.Context()); !errors.Is(err, coordinator.ErrSessionLost) {
			t.Errorf("cause = %v, want ErrSessionLost", err)
		}
		if !exists(t, other, path) {
			t.Error("the service has expired the session already")
		}
		if err := <-write; !errors.Is(err, coordinator.ErrUnknownOutcome) || !errors.Is(err, coordinator.ErrSessionLost) {
			t.Errorf("write in flight = %v, want ErrUnknownOutcome and ErrSessionLost", err)
		}
		must(t, other.AwaitGone(timeoutCtx(t, s.Timeout()), path))
	})
}

// After a session expires, the client library would open a new session and send the old session's
// queued requests in it. In one measurement, that happened to 18 of 140 ephemeral creates.
func TestNothingIsSentAfterTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, other, proxy := proxiedPair(t)
		proxy.SetMode(zktest.Silence)
		writes := make(chan error)
		for range 40 {
			go func() {
				_, err := s.Create(context.Background(), "/workers/w-", nil, coordinator.EphemeralSequential)
				writes <- err
			}()
		}
		_ = waitCause(t, s.Context())
		proxy.Cut() // drops the requests in flight
		proxy.SetMode(zktest.Pass)
		for range 40 {
			if err := <-writes; !errors.Is(err, coordinator.ErrSessionLost) {
				t.Errorf("write = %v, want ErrSessionLost", err)
			}
		}
		if _, err := s.Create(t.Context(), "/workers/late", nil, coordinator.Ephemeral); !errors.Is(err, coordinator.ErrSessionLost) {
			t.Errorf("a write after the end = %v", err)
		}
		ctx := timeoutCtx(t, 2*s.Timeout())
		for state := range other.FollowChildren(ctx, "/workers") {
			if len(state.Names) > 0 {
				t.Fatalf("executed after the end: %q", state.Names)
			}
			if proxy.Conns() == 0 {
				break
			}
		}
	})
}

// The reply to a create is lost. The session and the znode survive, and the error is
// ErrUnknownOutcome.
func TestLostReplyIsUnknown(t *testing.T) {
	t.Parallel()
	v := newService(t)
	proxy := zktest.NewProxy(t, v.addr)
	s, other := v.via(proxy).connect(t), v.connect(t)
	follow := other.FollowChildren(timeoutCtx(t, patience), "/tasks")
	<-follow

	proxy.SetMode(zktest.DropReplies)
	write := make(chan error, 1)
	go func() {
		_, err := s.Create(context.Background(), "/tasks/task-", nil, coordinator.Sequential)
		write <- err
	}()
	if state := <-follow; len(state.Names) != 1 {
		t.Fatalf("tasks = %q, want the one whose reply is lost", state.Names)
	}
	proxy.Cut() // The reply may not have reached the proxy yet, so the mode changes afterwards.
	proxy.SetMode(zktest.Pass)
	if err := <-write; !errors.Is(err, coordinator.ErrUnknownOutcome) || errors.Is(err, coordinator.ErrSessionLost) {
		t.Errorf("write = %v, want only ErrUnknownOutcome", err)
	}
	must(t, s.Sync(timeoutCtx(t, patience), "/"))
	if s.Context().Err() != nil {
		t.Error("the session is over")
	}
}

// Requests wait while no server is reachable. If the caller gives up, the error guarantees that
// nothing was executed.
func TestCallsWaitForAServer(t *testing.T) {
	t.Parallel()
	v := newService(t)
	proxy := zktest.NewProxy(t, v.addr)
	s := v.via(proxy).connect(t)
	proxy.SetMode(zktest.Refuse)
	proxy.Cut()
	var path string
	for i := 0; ; i++ {
		path = fmt.Sprintf("/tasks/x%d", i)
		_, err := s.Create(timeoutCtx(t, 20*time.Millisecond), path, nil, coordinator.Persistent)
		if errors.Is(err, coordinator.ErrUnknownOutcome) {
			continue // the client has not detected the cut yet
		}
		if !errors.Is(err, coordinator.ErrNoServer) || !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("write = %v, want ErrNoServer", err)
		}
		break
	}
	writes := make(chan error)
	go func() {
		_, err := s.Create(context.Background(), "/tasks/y", nil, coordinator.Persistent)
		writes <- err
	}()
	proxy.SetMode(zktest.Pass)
	if err := <-writes; err != nil {
		t.Errorf("a write that waited = %v", err)
	}
	if exists(t, s, path) {
		t.Error("a write that failed with ErrNoServer was executed")
	}
}

// The client leaves a hung server before the lease expires.
func TestFailoverFromUnresponsiveServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := zktest.NewServer(t, zktest.InMemory)
		ways := map[string]*zktest.Listener{"one:1": zktest.NewListener(), "two:1": zktest.NewListener()}
		one, two := zktest.NewMemoryProxy(t, ways["one:1"], server.Listener()), zktest.NewMemoryProxy(t, ways["two:1"], server.Listener())
		s := connect(t, coordinator.Config{
			Servers: slices.Collect(maps.Keys(ways)), SessionTimeout: 10 * time.Second,
			Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
				return ways[addr].Dial(ctx, network, addr)
			},
		})
		id := s.ID()
		if one.Conns() == 1 {
			one.SetMode(zktest.Silence)
		} else {
			two.SetMode(zktest.Silence)
		}
		began := time.Now()
		must(t, s.Sync(timeoutCtx(t, patience), "/"))
		if s.ID() != id || s.Context().Err() != nil {
			t.Errorf("session lost: %v", context.Cause(s.Context()))
		}
		if took := time.Since(began); took > s.Timeout()*6/10 {
			t.Errorf("the silent server was left after %v", took)
		}
	})
}

// A peer that hangs in the handshake, or uses another protocol, does not keep the client from
// reaching a working server.
func TestConnectSkipsBadPeers(t *testing.T) {
	tests := []struct {
		name string
		peer func(net.Conn)
	}{
		{"never replies", func(net.Conn) {}},
		{"stops after the length", func(c net.Conn) { _, _ = c.Write([]byte{0, 0, 0, 37}) }},
		{"speaks HTTP", func(c net.Conn) { _, _ = c.Write([]byte("HTTP/1.1 400 Bad Request\r\n\r\n")) }},
		{"hangs up", func(c net.Conn) { _ = c.Close() }},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cfg, _ := inMemory(t)
				good := cfg.Dial
				cfg.Servers = []string{"bad:1", "good:1"}
				var dials, bad atomic.Int32
				cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
					if dials.Add(1) == 1 { // the first dial reaches the bad peer, whatever its address
						bad.Add(1)
						near, far := net.Pipe()
						t.Cleanup(func() { _ = far.Close() })
						go func() {
							_, _ = far.Read(make([]byte, 100))
							tt.peer(far)
						}()
						return near, nil
					}
					return good(ctx, network, addr)
				}
				began := time.Now()
				s := connect(t, cfg)
				if took := time.Since(began); took > cfg.SessionTimeout/2 || bad.Load() != 1 {
					t.Errorf("connected after %v, past %d bad peers", took, bad.Load())
				}
				must(t, s.Sync(t.Context(), "/"))
			})
		})
	}
}

// A server that has lost its data rejects clients that have seen a later zxid. The client library
// would retry forever. The session must end without waiting for its lease, and a new session must
// work.
func TestServerThatLostItsData(t *testing.T) {
	t.Parallel()
	old, empty := zktest.NewServer(t), zktest.NewServer(t)
	var now atomic.Pointer[zktest.Server]
	now.Store(old)
	cfg := coordinator.Config{SessionTimeout: time.Minute, ConnectTimeout: 10 * time.Second,
		Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
			return now.Load().Dial(ctx, network, addr)
		}}
	s := connect(t, cfg)
	create(t, s, "/tasks/x", coordinator.Persistent)
	now.Store(empty)
	old.Stop()
	if err := waitCause(t, s.Context()); !errors.Is(err, coordinator.ErrSessionLost) {
		t.Errorf("cause = %v, want ErrSessionLost", err)
	}
	if exists(t, connect(t, cfg), "/tasks/x") {
		t.Error("the new session did not connect to the empty server")
	}
}

func TestWarnIfShort(t *testing.T) {
	t.Parallel()
	server := zktest.NewServer(t, func(cfg *zkserver.Config) { cfg.MaxSessionTimeout = 10 * time.Second })
	var log bytes.Buffer
	for _, asked := range []time.Duration{10 * time.Second, coordinator.LongTimeout} {
		log.Reset()
		s := connect(t, coordinator.Config{Servers: []string{server.Addr()}, SessionTimeout: asked, Log: zerolog.New(&log)})
		s.WarnIfShort()
		must(t, s.Close())
		if said := strings.Contains(log.String(), `"granted":"10s"`); said != (asked > 10*time.Second) {
			t.Errorf("%v asked for: log = %s", asked, &log)
		}
	}
}

func TestClientSharesAndReplacesSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, proxy := inMemory(t)
		client := coordinator.NewClient(cfg)
		defer client.Close()

		var wg sync.WaitGroup
		ids := make([]int64, 8)
		for i := range ids {
			wg.Go(func() {
				s, err := client.Session(t.Context())
				if err != nil {
					t.Error(err)
					return
				}
				ids[i] = s.ID()
			})
		}
		wg.Wait()
		for _, id := range ids {
			if id != ids[0] {
				t.Fatalf("session IDs = %x, want all equal", ids)
			}
		}
		s, err := client.Session(t.Context())
		must(t, err)
		proxy.SetMode(zktest.Silence)
		_ = waitCause(t, s.Context())
		if _, err := client.Session(timeoutCtx(t, 100*time.Millisecond)); !errors.Is(err, coordinator.ErrNoServer) {
			t.Errorf("without a server = %v, want ErrNoServer", err)
		}
		proxy.SetMode(zktest.Pass)
		again, err := client.Session(timeoutCtx(t, patience))
		if err != nil || again.ID() == s.ID() {
			t.Errorf("after the loss: %v", err)
		}
		must(t, client.Close())
		if _, err := client.Session(t.Context()); !errors.Is(err, coordinator.ErrClosed) {
			t.Errorf("after Close = %v, want ErrClosed", err)
		}
	})
}

func TestAdvertise(t *testing.T) {
	host, err := os.Hostname()
	must(t, err)
	for _, tt := range []struct{ listens, want string }{
		{"127.0.0.1:2223", "127.0.0.1:2223"},
		{"10.0.0.7:2223", "10.0.0.7:2223"},
		{"0.0.0.0:2223", net.JoinHostPort(host, "2223")},
		{"[::]:2223", net.JoinHostPort(host, "2223")},
	} {
		addr, err := net.ResolveTCPAddr("tcp", tt.listens)
		must(t, err)
		if got := coordinator.Advertise(addr); got != tt.want {
			t.Errorf("Advertise(%s) = %s, want %s", tt.listens, got, tt.want)
		}
	}
}

// Tests in other packages use the zero Session as a session whose lease has expired.
func TestZeroSessionHasNoLease(t *testing.T) {
	var s coordinator.Session
	if !s.Lease().IsZero() || s.ID() != 0 || s.Timeout() != 0 || s.Context() != nil {
		t.Errorf("got lease %v, ID %d, timeout %v, context %v, want zero values", s.Lease(), s.ID(), s.Timeout(), s.Context())
	}
}

func TestClientCloseEndsAttemptToConnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		refuse := func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }
		c := coordinator.NewClient(coordinator.Config{Servers: []string{"127.0.0.1:1"}, Dial: refuse})
		time.AfterFunc(time.Second, func() { _ = c.Close() })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := c.Session(ctx); !errors.Is(err, coordinator.ErrClosed) {
			t.Errorf("got %v, want ErrClosed", err)
		}
	})
}
