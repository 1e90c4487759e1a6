package coordinator_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// inMemory starts an in-memory server behind a proxy, for use in a synctest bubble. The returned
// Config dials the proxy.
func inMemory(t *testing.T) (coordinator.Config, *zktest.Proxy) {
	t.Helper()
	server, front := zktest.NewServer(t, zktest.InMemory), zktest.NewListener()
	return coordinator.Config{SessionTimeout: 10 * time.Second, Dial: front.Dial}, zktest.NewMemoryProxy(t, front, server.Listener())
}

// proxiedPair returns two sessions with one in-memory server. Only the first session goes through
// the proxy.
func proxiedPair(t *testing.T) (one, two *coordinator.Session, proxy *zktest.Proxy) {
	t.Helper()
	server, front := zktest.NewServer(t, zktest.InMemory), zktest.NewListener()
	proxy = zktest.NewMemoryProxy(t, front, server.Listener())
	cfg := coordinator.Config{SessionTimeout: 10 * time.Second, Dial: front.Dial}
	one = connect(t, cfg)
	cfg.Dial = server.Dial
	two = connect(t, cfg)
	// Let the first probe finish. If a test silenced it, the client would reconnect before its lease expires.
	synctest.Wait()
	return one, two, proxy
}

// synctest fails the test if a goroutine is still running when the bubble ends.
func TestFailedConnectLeaksNoGoroutines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, proxy := inMemory(t)
		proxy.SetMode(zktest.Silence)
		cfg.ConnectTimeout = 7 * time.Second
		if _, err := coordinator.Connect(t.Context(), cfg); !errors.Is(err, coordinator.ErrNoServer) {
			t.Error(err)
		}
	})
}

func TestHandshakeErrorNamesServerOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 2181}
		for _, cause := range []error{io.EOF, &net.OpError{Op: "read", Net: "tcp", Addr: server, Err: os.ErrDeadlineExceeded}} {
			_, err := coordinator.Connect(t.Context(), coordinator.Config{
				Servers: []string{server.String()}, ConnectTimeout: time.Second,
				Dial: func(context.Context, string, string) (net.Conn, error) {
					near, far := net.Pipe()
					go io.Copy(io.Discard, far)
					return unreadable{near, cause}, nil
				},
			})
			if _, why, _ := strings.Cut(fmt.Sprint(err), "no server"); !errors.Is(err, cause) || strings.Count(why, server.String()) != 1 {
				t.Errorf("after %v: %v", cause, err)
			}
		}
	})
}

type unreadable struct {
	net.Conn
	err error
}

func (u unreadable) Read([]byte) (int, error) { return 0, u.err }

// The error reports the earlier dial failure, not the cancellation of the last attempt.
func TestConnectTimeoutReportsEarlierError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, _ := inMemory(t)
		refused, dials := errors.New("refused"), 0
		cfg.Dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
			if dials++; dials > 1 {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return nil, refused
		}
		cfg.ConnectTimeout = time.Second
		if _, err := coordinator.Connect(t.Context(), cfg); !errors.Is(err, coordinator.ErrNoServer) || !errors.Is(err, refused) {
			t.Error(err)
		}
	})
}

// Every request adds latency to short-lived commands.
func TestSessionOpensWithFewRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var asked zktest.Tally
		cfg, _ := inMemory(t)
		cfg.Dial = asked.Through(cfg.Dial)
		s, err := coordinator.Connect(t.Context(), cfg)
		must(t, err)
		synctest.Wait()
		// One Exists reads /access, one tests whether the server supports awaits, and the Sync
		// renews the lease.
		want := map[wire.Op]int{wire.OpExists: 2, wire.OpSync: 1}
		if got := asked.Counts(); !maps.Equal(got, want) {
			t.Errorf("requests by op: %v, want %v", got, want)
		}
		must(t, s.Close())
	})
}

func TestIdleSessionStaysAlive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, _ := inMemory(t)
		s := connect(t, cfg)
		time.Sleep(time.Hour)
		if s.Context().Err() != nil {
			t.Fatalf("session lost: %v", context.Cause(s.Context()))
		}
		if left := time.Until(s.Lease()); left < 4*time.Second {
			t.Errorf("the lease has %v left", left)
		}
	})
}

// If the server stops responding, the session ends exactly 0.6 times the session timeout after the
// last successful probe was sent.
func TestLeaseEndsOnTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, proxy := inMemory(t)
		s := connect(t, cfg)
		time.Sleep(time.Minute)
		synctest.Wait()
		lease := s.Lease()
		proxy.SetMode(zktest.Silence)
		<-s.Context().Done()
		if late := time.Since(lease); late != 0 {
			t.Errorf("the session ended %v after the lease expired", late)
		}
		if err := context.Cause(s.Context()); !errors.Is(err, coordinator.ErrSessionLost) {
			t.Errorf("cause = %v", err)
		}
	})
}

// A session and a write in flight both survive a short network stall.
func TestSessionSurvivesShortStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, proxy := inMemory(t)
		s := connect(t, cfg)
		for range 20 {
			proxy.SetMode(zktest.Silence)
			written := make(chan error)
			go func() {
				_, err := s.Create(t.Context(), "/tasks/task-", nil, coordinator.Sequential)
				written <- err
			}()
			time.Sleep(4 * time.Second)
			proxy.SetMode(zktest.Pass)
			if err := <-written; err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * time.Second)
		}
		if s.Context().Err() != nil {
			t.Errorf("session lost: %v", context.Cause(s.Context()))
		}
	})
}

// The network drops a connection without notifying either side. A session with a long timeout
// reconnects before its lease expires.
func TestSilentlyDroppedConnectionIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		back := zktest.NewServer(t, zktest.InMemory).Listener()
		var fronts [3]*zktest.Listener // one per connection
		var links [3]*zktest.Proxy
		for i := range fronts {
			fronts[i] = zktest.NewListener()
			links[i] = zktest.NewMemoryProxy(t, fronts[i], back)
		}
		var dials atomic.Int32
		s := connect(t, coordinator.Config{SessionTimeout: coordinator.LongTimeout, Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
			return fronts[dials.Add(1)-1].Dial(ctx, network, addr)
		}})
		time.Sleep(time.Minute)
		links[0].SetMode(zktest.Silence)
		time.Sleep(time.Minute)
		if s.Context().Err() != nil || dials.Load() != 2 {
			t.Errorf("%d connections, session: %v", dials.Load(), context.Cause(s.Context()))
		}
	})
}

// The only server is down for 20 seconds and then never replies on the first connection, like an
// Apache ZooKeeper that is still starting. The client must retry in time to keep its session.
func TestUnansweredHandshakeIsRetriedInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, proxy := inMemory(t)
		server, unready := cfg.Dial, zktest.NewListener()
		zktest.NewMemoryProxy(t, unready, zktest.NewListener()).SetMode(zktest.Silence)
		var back atomic.Pointer[time.Time]
		cfg.SessionTimeout, cfg.Dial = coordinator.LongTimeout, func(ctx context.Context, network, addr string) (net.Conn, error) {
			switch at := back.Load(); {
			case at == nil:
				return server(ctx, network, addr)
			case time.Now().Before(*at):
				return nil, syscall.ECONNREFUSED
			}
			back.Store(nil)
			return unready.Dial(ctx, network, addr)
		}
		s := connect(t, cfg)
		time.Sleep(time.Minute)
		back.Store(new(time.Now().Add(20 * time.Second)))
		proxy.Cut()
		time.Sleep(time.Minute)
		if s.Context().Err() != nil || back.Load() != nil {
			t.Errorf("session lost: %v", context.Cause(s.Context()))
		}
	})
}

// Two of five servers hang, like machines that are out of memory. A session on one of them survives
// even if it tries the other hung server next.
func TestSessionSurvivesTwoHungServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		back := zktest.NewServer(t, zktest.InMemory).Listener()
		cfg := coordinator.Config{SessionTimeout: 10 * time.Second}
		fronts, proxies := make(map[string]*zktest.Listener), []*zktest.Proxy(nil)
		for _, addr := range []string{"a:1", "b:1", "c:1", "d:1", "e:1"} {
			fronts[addr] = zktest.NewListener()
			proxies = append(proxies, zktest.NewMemoryProxy(t, fronts[addr], back))
			cfg.Servers = append(cfg.Servers, addr)
		}
		cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			return fronts[addr].Dial(ctx, network, addr)
		}
		for n := range 30 {
			s := connect(t, cfg)
			at := slices.IndexFunc(proxies, func(p *zktest.Proxy) bool { return p.Conns() > 0 })
			hanging := []*zktest.Proxy{proxies[at], proxies[(at+1+n%4)%5]}
			time.Sleep(time.Duration(n) * 100 * time.Millisecond)
			for _, p := range hanging {
				p.SetMode(zktest.Silence)
			}
			time.Sleep(cfg.SessionTimeout)
			if s.Context().Err() != nil {
				t.Fatalf("session lost: %v", context.Cause(s.Context()))
			}
			began := time.Now()
			connect(t, cfg).Close()
			if took := time.Since(began); took > 3*time.Second {
				t.Errorf("a session was opened after %v", took)
			}
			for _, p := range hanging {
				p.SetMode(zktest.Pass)
			}
			must(t, s.Close())
			time.Sleep(time.Minute)
		}
	})
}

// An unchanged path is read about once a minute.
func TestFollowersResync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, _ := inMemory(t)
		s := connect(t, cfg)
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		n := 0
		for range s.FollowChildren(ctx, "/tasks") {
			n++
		}
		if n < 40 || n > 120 {
			t.Errorf("got %d states in an idle hour, want 40 to 120", n)
		}
	})
}

func TestSlowProbesSlowDownResyncsButNotWatches(t *testing.T) {
	for interval, perHour := range map[time.Duration]int{time.Millisecond: 60, 5 * time.Second: 12, time.Hour: 6} {
		synctest.Test(t, func(t *testing.T) {
			cfg, _ := inMemory(t)
			s := connect(t, cfg)
			s.SetProbeInterval(interval)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			states, n := s.FollowData(ctx, "/setting"), 0
			for began := time.Now(); time.Since(began) < time.Hour; n++ {
				<-states
			}
			if n < perHour*2/3 || n > 2*perHour+2 {
				t.Errorf("probe interval %v: got %d states in an idle hour, want about %d", interval, n, perHour)
			}
			began := time.Now()
			if _, err := s.Create(ctx, "/setting", nil, coordinator.Persistent); err != nil {
				t.Fatal(err)
			}
			if d := <-states; !d.Exists || time.Since(began) > time.Second {
				t.Errorf("probe interval %v: %+v after %v, want the new znode immediately", interval, d, time.Since(began))
			}
		})
	}
}

func TestCloseIsFast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, _ := inMemory(t)
		s := connect(t, cfg)
		began := time.Now()
		must(t, s.Close())
		if took := time.Since(began); took > 20*time.Millisecond {
			t.Errorf("Close took %v", took)
		}
	})
}

func TestUnansweredCloseTakesAtMostOneSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, proxy := inMemory(t)
		s := connect(t, cfg)
		proxy.SetMode(zktest.Silence)
		began := time.Now()
		if err := s.Close(); !errors.Is(err, coordinator.ErrUnknownOutcome) {
			t.Errorf("Close = %v, want ErrUnknownOutcome", err)
		}
		if took := time.Since(began); took > time.Second {
			t.Errorf("Close took %v", took)
		}
	})
}

func TestStandbyTakesOverImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, _ := inMemory(t)
		one, two := connect(t, cfg), connect(t, cfg)
		must(t, one.EnsureTree(t.Context()))
		term := elect(t, one, "m1:1")
		standby := campaign(two, "m2:1")
		time.Sleep(time.Second)
		began := time.Now()
		must(t, term.Resign(t.Context()))
		<-standby
		if took := time.Since(began); took > 20*time.Millisecond {
			t.Errorf("the standby took over after %v", took)
		}
	})
}

func TestProbeInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var asked zktest.Tally
		cfg, _ := inMemory(t)
		cfg.SessionTimeout, cfg.Dial = 40*time.Second, asked.Through(cfg.Dial)
		s := connect(t, cfg)
		for _, tt := range []struct {
			interval time.Duration
			want     int // probes per minute
		}{{5 * time.Second, 12}, {time.Hour, 6}, {time.Millisecond, 60}, {time.Hour, 6}} {
			s.SetProbeInterval(tt.interval)
			time.Sleep(1500 * time.Millisecond)
			asked.Counts()
			time.Sleep(time.Minute)
			if got := asked.Counts()[wire.OpSync]; got < tt.want-1 || got > tt.want+1 {
				t.Errorf("%d probes per minute with an interval of %v, want %d", got, tt.interval, tt.want)
			}
		}
		s.SetProbeInterval(0)
		time.Sleep(time.Second)
		if left := time.Until(s.Lease()); left < 23*time.Second {
			t.Errorf("the lease ends %v after the default interval was restored, want at least 23s", left)
		}
	})
}
