package zkserver_test

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// session dials and starts a session with the given timeout.
func session(t testing.TB, s *zktest.Server, timeout time.Duration) *client {
	t.Helper()
	c := dial(t, s)
	if !c.handshake(wire.ConnectRequest{TimeoutMillis: int32(timeout.Milliseconds())}) {
		t.Fatal("no session")
	}
	return c
}

// awaitGone waits until path is deleted and returns the elapsed time.
func (c *client) awaitGone(path string) time.Duration {
	c.t.Helper()
	start := time.Now()
	if !c.exists(path, true) {
		return 0
	}
	for {
		c.nc.SetReadDeadline(time.Time{})
		if _, err := c.br.Peek(1); err != nil {
			c.t.Fatal(err)
		}
		if r := c.reply(); r.Xid == wire.XidWatch {
			return time.Since(start)
		}
	}
}

// keepAlive pings every interval, until the test ends.
func (c *client) keepAlive(interval time.Duration) {
	ctx := c.t.Context()
	go func() {
		for tick := time.NewTicker(interval); ; {
			select {
			case <-ctx.Done():
				tick.Stop()
				return
			case <-tick.C:
				c.nc.Write(frame(&wire.RequestHeader{Xid: wire.XidPing, Op: wire.OpPing}))
			}
		}
	}()
}

func TestSilentSessionExpiresWithin100msOfItsTimeout(t *testing.T) {
	for _, timeout := range []time.Duration{time.Second, 2500 * time.Millisecond, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			s := zktest.NewServer(t, zktest.InMemory)
			watcher := session(t, s, time.Minute)
			watcher.keepAlive(10 * time.Second)
			c := session(t, s, timeout)
			c.create("/e", "", wire.FlagEphemeral)

			took := watcher.awaitGone("/e")
			if took < timeout || took > timeout+100*time.Millisecond {
				t.Errorf("session of %v ended after %v", timeout, took)
			}
			c.closed()
		})
	}
}

func TestAnyRequestKeepsASessionAlive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := zktest.NewServer(t, zktest.InMemory)
		c := session(t, s, 2*time.Second)
		c.create("/e", "", wire.FlagEphemeral)
		for range 20 {
			time.Sleep(1900 * time.Millisecond)
			c.get("/e", false)
			time.Sleep(1900 * time.Millisecond)
			c.ping()
		}
		if !c.exists("/e", false) {
			t.Error("session has ended")
		}
	})
}

// This matches Apache ZooKeeper. A kazoo client that is configured for SASL retries until its
// session expires.
func TestAuthAndSASLDoNotKeepASessionAlive(t *testing.T) {
	for _, op := range []wire.Op{wire.OpAuth, wire.OpSASL} {
		synctest.Test(t, func(t *testing.T) {
			s := zktest.NewServer(t, zktest.InMemory)
			c := session(t, s, 2*time.Second)
			q := wire.Record(&wire.SASLRequest{Token: []byte("x")})
			if op == wire.OpAuth {
				q = &wire.AuthRequest{Scheme: "digest", Auth: []byte("a:b")}
			}
			begun := time.Now()
			for range 3 {
				time.Sleep(600 * time.Millisecond)
				c.do(op, q, nil)
			}
			c.closed()
			if took := time.Since(begun); took > 2100*time.Millisecond {
				t.Errorf("%v: a session of 2 s ended after %v", op, took)
			}
		})
	}
}

func TestSessionLivesWithoutAConnectionForItsTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := zktest.NewServer(t, zktest.InMemory)
		c := session(t, s, 5*time.Second)
		for range 3 {
			c.nc.Close()
			time.Sleep(4900 * time.Millisecond)
			var ok bool
			if c, ok = reconnect(t, s, c); !ok {
				t.Fatal("session ended before its timeout")
			}
		}
		c.nc.Close()
		time.Sleep(5200 * time.Millisecond)
		if _, ok := reconnect(t, s, c); ok {
			t.Error("session lives after its timeout")
		}
	})
}

func TestRestartGivesSessionsTheirFullTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := zktest.NewServer(t, zktest.InMemory)
		c := session(t, s, 4*time.Second)
		c.create("/e", "", wire.FlagEphemeral)
		time.Sleep(3 * time.Second)
		s.Stop()
		time.Sleep(time.Hour)
		s.Restart()
		time.Sleep(3900 * time.Millisecond)
		c, ok := reconnect(t, s, c)
		if !ok || !c.exists("/e", false) {
			t.Error("session did not get its full timeout after the restart")
		}
	})
}

// While a client has a large backlog of output, the server reads nothing from it, including its
// pings.
func TestSessionOfASlowReaderLivesAsLongAsItReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := zktest.NewServer(t, zktest.InMemory)
		c := session(t, s, 2*time.Second)
		c.create("/e", "", wire.FlagEphemeral)
		c.do(wire.OpCreate, &wire.CreateRequest{Path: "/large", ACL: openACL, Data: make([]byte, 500_000)}, nil)

		var requests []byte
		for range 100 {
			requests = append(requests, c.request(wire.OpGetData, &wire.PathWatchRequest{Path: "/large"})...)
		}
		c.write(requests) // fits into the server's read buffer
		c.keepAlive(300 * time.Millisecond)

		c.nc.SetReadDeadline(time.Time{})
		slow := make([]byte, 64<<10)
		for range 60 {
			time.Sleep(time.Second)
			if _, err := io.ReadFull(c.br, slow); err != nil {
				t.Fatal(err)
			}
		}
		watcher := session(t, s, time.Minute)
		if !watcher.exists("/e", false) {
			t.Error("session expired while its client was reading")
		}
		if took := watcher.awaitGone("/e"); took > 2100*time.Millisecond {
			t.Errorf("session ended %v after its client had stopped reading", took)
		}
	})
}

// lines is an io.Writer that sends each log line to a channel.
type lines chan string

func (l lines) Write(b []byte) (int, error) {
	select {
	case l <- string(b):
	default: // drop the line if the channel is full
	}
	return len(b), nil
}

func TestRefusedAuthsDoNotHideThatASessionExpired(t *testing.T) {
	t.Parallel()
	log := make(lines, 1000)
	s := zktest.NewServer(t, func(cfg *zkserver.Config) {
		cfg.Tick = time.Millisecond
		cfg.Log = zerolog.New(log)
	})
	for range 30 {
		c := connect(t, s)
		c.auth("nonsense", "")
	}
	// The session can expire before the server has replied to its handshake.
	dial(t, s).write(frame(&wire.ConnectRequest{TimeoutMillis: 1, Password: make([]byte, 16)}))
	deadline := time.After(10 * time.Second)
	for {
		select {
		case line := <-log:
			if strings.Contains(line, "session expired") {
				return
			}
		case <-deadline:
			t.Fatal("the session expiry was not logged")
		}
	}
}
