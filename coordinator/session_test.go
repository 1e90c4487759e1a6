package coordinator_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/zktest"
	"github.com/rs/zerolog"
)

// closedPort returns an address where nobody listens.
func closedPort(t testing.TB) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	must(t, l.Close())
	return l.Addr().String()
}

func TestConnectSaysWhyThereIsNoServer(t *testing.T) {
	addr := closedPort(t)
	_, err := coordinator.Connect(t.Context(), coordinator.Config{Servers: []string{addr}, ConnectTimeout: 300 * time.Millisecond})
	if !errors.Is(err, coordinator.ErrNoServer) || !strings.Contains(err.Error(), addr) || !strings.Contains(err.Error(), "refused") {
		t.Errorf("err = %v, want ErrNoServer with the address and the reason", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := coordinator.Connect(ctx, coordinator.Config{Servers: []string{addr}}); !errors.Is(err, context.Canceled) {
		t.Errorf("err = %v, want the context's, too", err)
	}
}

func TestCloseEndsEphemeralsAtOnce(t *testing.T) {
	v := newService(t)
	s, other := v.connect(t), v.connect(t)
	path := create(t, s, "/workers/w", coordinator.Ephemeral)
	began := time.Now()
	must(t, s.Close())
	if exists(t, other, path) {
		t.Error("the ephemeral znode is still there")
	}
	if took := time.Since(began); took > leeway {
		t.Errorf("Close took %v", took)
	}
	if err := ended(t, s.Context()); !errors.Is(err, coordinator.ErrClosed) {
		t.Errorf("cause = %v, want ErrClosed", err)
	}
	if _, err := s.Create(t.Context(), "/workers/x", nil, 0); !errors.Is(err, coordinator.ErrClosed) || errors.Is(err, coordinator.ErrUnknownOutcome) {
		t.Errorf("a write after Close = %v, want only ErrClosed", err)
	}
	must(t, s.Close())
}

func TestQuickCloseEndsEphemerals(t *testing.T) {
	v := newService(t)
	other, cfg := v.connect(t), v.config()
	cfg.QuickClose = true
	s := connect(t, cfg)
	path := create(t, s, "/workers/w", coordinator.Ephemeral)
	must(t, s.Close())
	if err := context.Cause(s.Context()); !errors.Is(err, coordinator.ErrClosed) {
		t.Errorf("cause = %v, want ErrClosed", err)
	}
	for began := time.Now(); exists(t, other, path); {
		if time.Since(began) > timeout {
			t.Fatal("the ephemeral znode is still there")
		}
	}
}

func TestCloseIsBounded(t *testing.T) {
	v := newService(t)
	proxy := zktest.NewProxy(t, v.addr)
	s := v.via(proxy).connect(t)
	proxy.SetMode(zktest.Silence)
	began := time.Now()
	if err := s.Close(); !errors.Is(err, coordinator.ErrUnknownOutcome) {
		t.Errorf("Close without an answer = %v, want ErrUnknownOutcome", err)
	}
	if took := time.Since(began); took > time.Second+leeway {
		t.Errorf("Close took %v, should take a second at most", took)
	}
}

// A session outlives its connections: one can break without any effect on callers. The
// log says that it broke, and that there is another.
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
			if _, _, err := s.Get(within(t, time.Second), path); err != nil {
				t.Fatalf("a read after the cut: %v", err)
			}
		}
		if s.ID() != before || s.Context().Err() != nil {
			t.Errorf("session = %x, was %x: %v", s.ID(), before, context.Cause(s.Context()))
		}
		must(t, s.Close()) // it logs no more
		if lost, again := strings.Count(log.String(), "connection lost"), strings.Count(log.String(), "connected again"); lost != 3 || again != 3 {
			t.Errorf("the log tells of %d losses and %d new connections, want 3 of each:\n%s", lost, again, &log)
		}
		if !strings.Contains(log.String(), `"the connection ended soon after its handshake","message":"no server reached`) {
			t.Errorf("the log does not say why the session goes on trying:\n%s", &log)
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
		<-s.Renewed() // there may be one from before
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

// The session is given up before the service can expire it. So nobody else takes over
// while this program still works.
func TestSilenceEndsTheSessionBeforeTheServiceDoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, other, proxy := apart(t)
		path := create(t, s, "/workers/w", coordinator.Ephemeral)

		proxy.SetMode(zktest.Silence)
		write := make(chan error, 1)
		go func() {
			_, err := s.Create(context.Background(), "/workers/x", nil, coordinator.Ephemeral)
			write <- err
		}()
		if err := ended(t, s.Context()); !errors.Is(err, coordinator.ErrSessionLost) {
			t.Errorf("cause = %v, want ErrSessionLost", err)
		}
		if !exists(t, other, path) {
			t.Error("the service has expired the session already")
		}
		if err := <-write; !errors.Is(err, coordinator.ErrUnknownOutcome) || !errors.Is(err, coordinator.ErrSessionLost) {
			t.Errorf("a write on its way = %v, want ErrUnknownOutcome and ErrSessionLost", err)
		}
		must(t, other.AwaitGone(within(t, s.Timeout()), path))
	})
}

// The library would open a new session by itself and send there what was queued for the
// old one: 18 of 140 ephemeral creates in one measurement.
func TestNothingIsSentAfterTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, other, proxy := apart(t)
		proxy.SetMode(zktest.Silence)
		writes := make(chan error)
		for range 40 {
			go func() {
				_, err := s.Create(context.Background(), "/workers/w-", nil, coordinator.EphemeralSequential)
				writes <- err
			}()
		}
		_ = ended(t, s.Context())
		proxy.Cut() // requests under way are lost
		proxy.SetMode(zktest.Pass)
		for range 40 {
			if err := <-writes; !errors.Is(err, coordinator.ErrSessionLost) {
				t.Errorf("write = %v, want ErrSessionLost", err)
			}
		}
		if _, err := s.Create(t.Context(), "/workers/late", nil, coordinator.Ephemeral); !errors.Is(err, coordinator.ErrSessionLost) {
			t.Errorf("a write after the end = %v", err)
		}
		ctx := within(t, 2*s.Timeout())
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

// The answer to a create is lost. The session and the znode exist, and the error says that
// the outcome is unknown.
func TestLostReplyIsUnknown(t *testing.T) {
	v := newService(t)
	proxy := zktest.NewProxy(t, v.addr)
	s, other := v.via(proxy).connect(t), v.connect(t)
	follow := other.FollowChildren(within(t, 5*time.Second), "/tasks")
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
	proxy.SetMode(zktest.Pass)
	proxy.Cut()
	if err := <-write; !errors.Is(err, coordinator.ErrUnknownOutcome) || errors.Is(err, coordinator.ErrSessionLost) {
		t.Errorf("write = %v, want only ErrUnknownOutcome", err)
	}
	must(t, s.Sync(within(t, time.Second), "/"))
	if s.Context().Err() != nil {
		t.Error("the session is over")
	}
}

// While there is no server, requests wait. A caller that gives up then knows that nothing
// was done.
func TestCallsWaitForAServer(t *testing.T) {
	v := newService(t)
	proxy := zktest.NewProxy(t, v.addr)
	s := v.via(proxy).connect(t)
	proxy.SetMode(zktest.Refuse)
	proxy.Cut()
	var path string
	for i := 0; ; i++ {
		path = fmt.Sprintf("/tasks/x%d", i)
		_, err := s.Create(within(t, 20*time.Millisecond), path, nil, coordinator.Persistent)
		if errors.Is(err, coordinator.ErrUnknownOutcome) {
			continue // the cut was not noticed yet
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
		t.Error("a write that was not executed was")
	}
}

// The client leaves a server that hangs while the session is still safe.
func TestSilentServerIsLeft(t *testing.T) {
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
		must(t, s.Sync(within(t, 5*time.Second), "/"))
		if s.ID() != id || s.Context().Err() != nil {
			t.Errorf("session lost: %v", context.Cause(s.Context()))
		}
		if took := time.Since(began); took > s.Timeout()*6/10 {
			t.Errorf("the silent server was left after %v", took)
		}
	})
}

// Peers that hang in the handshake, or speak another protocol, do not keep a client from
// the server beside them.
func TestBadPeersAreLeft(t *testing.T) {
	tests := []struct {
		name string
		peer func(net.Conn)
	}{
		{"says nothing", func(net.Conn) {}},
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
					if dials.Add(1) == 1 { // whichever comes first is the bad one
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

// A server that has lost its data refuses clients that have seen more. The library would
// try for ever. Here the session is lost, without waiting for its lease, and the next one
// works.
func TestServerThatLostItsData(t *testing.T) {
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
	if err := ended(t, s.Context()); !errors.Is(err, coordinator.ErrSessionLost) {
		t.Errorf("cause = %v, want ErrSessionLost", err)
	}
	if exists(t, connect(t, cfg), "/tasks/x") {
		t.Error("not the empty server")
	}
}

func TestShorterSessionThanAskedForIsSaid(t *testing.T) {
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
