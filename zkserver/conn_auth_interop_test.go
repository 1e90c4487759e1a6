package zkserver_test

import (
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/reference"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// bothServers runs a test against both Apache ZooKeeper and mw. The line parameter is added to
// Apache ZooKeeper's zoo.cfg, and the option parameter is the equivalent setting for mw. Apache
// ZooKeeper is skipped unless MW_INTEROP is set.
func bothServers(t *testing.T, line string, option func(*zkserver.Config), test func(t *testing.T, addr string)) {
	t.Run("mw", func(t *testing.T) { test(t, zktest.NewServer(t, allWords, option).Addr()) })
	t.Run("Apache ZooKeeper", func(t *testing.T) {
		reference.Need(t)
		test(t, reference.Start(t, line).Addr())
	})
}

func noOptions(*zkserver.Config) {}

func TestInteropAuthAndSASLDoNotKeepASessionAlive(t *testing.T) {
	reference.Need(t) // without Apache ZooKeeper, TestAuthAndSASLDoNotKeepASessionAlive suffices
	bothServers(t, "", noOptions, func(t *testing.T, addr string) {
		for _, op := range []wire.Op{wire.OpAuth, wire.OpSASL} {
			c := (&fixture{t: t, addr: addr}).client()
			if !c.handshake(wire.ConnectRequest{TimeoutMillis: 2000}) {
				t.Fatal("no session")
			}
			// Apache ZooKeeper rounds up to its tick, here 500 ms.
			if took := untilClosed(t, c, op); took < 1900*time.Millisecond || took > 4*time.Second {
				t.Errorf("%v: a session of 2 s ended after %v", op, took)
			}
		}
	})
}

// untilClosed repeats one request until the connection closes, for at most 10 s, and returns the
// elapsed time.
func untilClosed(t *testing.T, c *client, op wire.Op) time.Duration {
	t.Helper()
	q := wire.Record(&wire.SASLRequest{Token: []byte("x")})
	if op == wire.OpAuth {
		q = &wire.AuthRequest{Scheme: "digest", Auth: []byte("a:b")}
	}
	begun := time.Now()
	c.nc.SetDeadline(begun.Add(10 * time.Second))
	for {
		if _, err := c.nc.Write(c.request(op, q)); err != nil {
			return time.Since(begun)
		}
		if _, err := wire.ReadFrame(c.br, nil, 1<<20); err != nil {
			return time.Since(begun)
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// Against a server without SASL, kazoo retries until it is disconnected.
func TestInteropKazooWithSASLGetsAuthFailed(t *testing.T) {
	reference.Need(t)
	bothServers(t, "", noOptions, func(t *testing.T, addr string) {
		reference.Install(t, "/usr/lib/python3/dist-packages/kazoo/client.py", "python3-kazoo")
		reference.Install(t, "/usr/lib/python3/dist-packages/puresasl/client.py", "python3-pure-sasl")
		out, err := exec.Command("/usr/bin/python3", "testdata/sasl.py", addr).Output()
		if got := strings.TrimSpace(string(out)); got != "AuthFailedError" || err != nil {
			t.Errorf("a request ends with %q, %v; want AuthFailedError", got, err)
		}
	})
}

// With skipACL=yes, an unauthenticated client may do everything.
func TestInteropSkipACL(t *testing.T) {
	bothServers(t, "skipACL=yes", func(cfg *zkserver.Config) { cfg.SkipACL = true }, func(t *testing.T, addr string) {
		c := (&fixture{t: t, addr: addr}).client()
		if !c.handshake(wire.ConnectRequest{TimeoutMillis: 10_000}) {
			t.Fatal("no session")
		}
		closed := []wire.ACL{{Perms: wire.PermRead, Scheme: "digest", ID: "somebody:else"}}
		for _, step := range []struct {
			op   wire.Op
			body wire.Record
		}{
			{wire.OpCreate, &wire.CreateRequest{Path: "/closed", ACL: closed}},
			{wire.OpCreate, &wire.CreateRequest{Path: "/closed/below", ACL: closed}},
			{wire.OpGetData, &wire.PathWatchRequest{Path: "/closed"}},
			{wire.OpSetData, &wire.SetDataRequest{Path: "/closed", Version: -1}},
			{wire.OpSetACL, &wire.SetACLRequest{Path: "/closed", ACL: openACL, Version: -1}},
			{wire.OpDelete, &wire.DeleteRequest{Path: "/closed/below", Version: -1}},
		} {
			if r := c.do(step.op, step.body, nil); r.Err != wire.OK {
				t.Errorf("%v: %v", step.op, r.Err)
			}
		}
		var who wire.WhoAmIResponse
		if c.do(wire.OpWhoAmI, &wire.Empty{}, &who); len(who.IDs) != 1 || who.IDs[0].Scheme != "ip" {
			t.Errorf("whoAmI = %v, want only an ip identity", who.IDs)
		}
	})
}

// The four-letter word "crst" resets only per-connection statistics. The response sizes that "mntr"
// shows are not reset until "srst".
func TestInteropResponseSizesStayAfterCrst(t *testing.T) {
	bothServers(t, "", noOptions, func(t *testing.T, addr string) {
		s := prepare(t, addr)
		most := func() string {
			for line := range strings.Lines(s.word("mntr")) {
				if size, ok := strings.CutPrefix(line, "zk_max_client_response_size\t"); ok {
					return strings.TrimSpace(size)
				}
			}
			return ""
		}
		before := most()
		s.word("crst")
		if after := most(); before == "-1" || before == "" || after != before {
			t.Errorf("max response size = %s before crst and %s after, want it unchanged", before, after)
		}
		s.a.nc.Close()
		s.b.nc.Close()
		if after := most(); after != before {
			t.Errorf("max response size = %s before the disconnect and %s after, want it unchanged", before, after)
		}
		s.word("srst")
		if after := most(); after == before {
			t.Errorf("max response size is still %s after srst", after)
		}
	})
}

// With enforced authentication, a client is rejected before it authenticates and served afterwards.
func TestInteropEnforcedAuthentication(t *testing.T) {
	lines := "enforce.auth.enabled=true\nenforce.auth.schemes=digest"
	bothServers(t, lines, func(cfg *zkserver.Config) { cfg.EnforceAuth = []string{"digest"} }, func(t *testing.T, addr string) {
		for _, op := range []wire.Op{wire.OpGetData, wire.OpPing, wire.OpCreate, wire.OpCloseSession} {
			c := (&fixture{t: t, addr: addr}).client()
			if !c.handshake(wire.ConnectRequest{TimeoutMillis: 10_000}) {
				t.Fatal("no session")
			}
			c.send(op, &wire.PathWatchRequest{Path: "/"})
			if r := c.reply(); r.Err != wire.SessionClosedRequireSASLAuth || r.Zxid != 0 || len(r.body) != 0 {
				t.Errorf("%v before the authentication: %+v", op, r)
			}
			c.closed()
		}
		c := (&fixture{t: t, addr: addr}).client()
		if !c.handshake(wire.ConnectRequest{TimeoutMillis: 10_000}) {
			t.Fatal("no session")
		}
		if r := c.do(wire.OpAuth, &wire.AuthRequest{Scheme: "digest", Auth: []byte("a:b")}, nil); r.Err != wire.OK {
			t.Fatal(r.Err)
		}
		c.create("/x", "", 0)
	})
}
