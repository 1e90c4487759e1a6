package zkserver_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
)

func TestOpenErrors(t *testing.T) {
	t.Parallel()
	inUse := t.TempDir()
	first, err := zkserver.Open(zkserver.Config{Listen: "127.0.0.1:0", Dir: inUse})
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}

	tests := []struct {
		name string
		cfg  zkserver.Config
		want string // a substring of the error
	}{
		{"no directory", zkserver.Config{}, "no data directory"},
		{"directory in use", zkserver.Config{Dir: inUse}, inUse},
		{"directory is a file", zkserver.Config{Dir: file}, file},
		{"address in use", zkserver.Config{Dir: t.TempDir(), Listen: first.Addr().String()}, "address already in use"},
		{"no such address", zkserver.Config{Dir: t.TempDir(), Listen: "nowhere"}, "nowhere"},
		{"minimum timeout above maximum", zkserver.Config{Dir: t.TempDir(), MaxSessionTimeout: time.Millisecond}, "session timeout"},
		{"requests larger than the log takes", zkserver.Config{Dir: t.TempDir(), MaxFrame: 64<<20 + 1}, "fit the log"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if tt.cfg.Listen == "" {
				tt.cfg.Listen = "127.0.0.1:0"
			}
			s, err := zkserver.Open(tt.cfg)
			if err == nil {
				s.Close()
				t.Fatal("no error")
			}
			if msg := err.Error(); !strings.Contains(msg, tt.want) || strings.Contains(msg, "\n") {
				t.Errorf("error is %q, want one line with %q", msg, tt.want)
			}
		})
	}
}

func TestCloseReleasesPortAndDirectory(t *testing.T) {
	dir := t.TempDir()
	var addr net.Addr
	for range 2 {
		cfg := zkserver.Config{Listen: "127.0.0.1:0", Dir: dir}
		if addr != nil {
			cfg.Listen = addr.String()
		}
		s, err := zkserver.Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		addr = s.Addr()
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// A slowClose is a listener whose first Close returns late.
type slowClose struct {
	net.Listener
	calls, returns atomic.Int32
}

func (l *slowClose) Close() error {
	defer l.returns.Add(1)
	isFirst := l.calls.Add(1) == 1
	err := l.Listener.Close()
	if isFirst {
		time.Sleep(time.Second)
	}
	return err
}

// A goroutine that outlived Run could close a listener that has been reopened for the next server.
func TestRunWaitsUntilListenersAreClosed(t *testing.T) {
	for _, name := range []string{"members", "clients"} {
		synctest.Test(t, func(t *testing.T) {
			slow := &slowClose{Listener: zktest.NewListener()}
			listeners := map[string]net.Listener{"clients": zktest.NewListener(), "members": zktest.NewListener()}
			listeners[name] = slow
			s, err := zkserver.Open(zkserver.Config{
				Listener: listeners["clients"], Dir: "/data", FS: waltest.New(1),
				Ensemble: zkserver.Ensemble{
					Number: 1, Listener: listeners["members"],
					Members: []zkserver.Member{{Number: 1, Address: "127.0.0.1:1"}, {Number: 2, Address: "127.0.0.1:2"}},
					Dial:    func(context.Context, zkserver.Member) (net.Conn, error) { return nil, errors.New("unreachable") },
				},
			})
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_ = s.Run(ctx) // only the shutdown matters
			if pending := slow.calls.Load() - slow.returns.Load(); pending != 0 {
				t.Errorf("Run has returned while it was closing the listener for %s", name)
			}
			time.Sleep(time.Second)
		})
	}
}

func TestStateSurvivesRestart(t *testing.T) {
	t.Parallel()
	for name, options := range map[string][]func(*zkserver.Config){
		"from the log": nil,
		"from many snapshots": {func(cfg *zkserver.Config) {
			cfg.SnapshotEntries = 20
			cfg.SegmentBytes = 64 << 10
			cfg.MaxFrame = 32 << 10
		}},
	} {
		t.Run(name, func(t *testing.T) {
			s := zktest.NewServer(t, options...)
			c := connect(t, s)
			c.create("/e", "mine", wire.FlagEphemeral)
			c.create("/p", "", 0)
			for round := range 4 {
				for i := range 50 {
					want := fmt.Sprintf("/p/s-%010d", round*50+i)
					if got := c.create("/p/s-", "data", wire.FlagSequential); got != want {
						t.Fatalf("created %s, want %s", got, want)
					}
				}
				before := c.ping().Zxid
				s.Restart()
				var ok bool
				if c, ok = reconnect(t, s, c); !ok {
					t.Fatal("session is gone")
				}
				if after := c.ping().Zxid; after <= before {
					t.Errorf("zxid fell from %#x to %#x", before, after)
				}
				if n := len(c.children("/p", false)); n != (round+1)*50 {
					t.Fatalf("%d children, want %d", n, (round+1)*50)
				}
				data, stat, _ := c.get("/e", false)
				if data != "mine" || stat.EphemeralOwner != c.conn.SessionID {
					t.Fatalf("/e is %q, %+v", data, stat)
				}
			}
		})
	}
}

func TestAClosedSessionStaysClosedAfterARestart(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t)
	c := connect(t, s)
	c.create("/e", "", wire.FlagEphemeral)
	c.do(wire.OpCloseSession, &wire.Empty{}, nil)
	s.Restart()
	if _, ok := reconnect(t, s, c); ok {
		t.Error("closed session can be attached to")
	}
	if connect(t, s).exists("/e", false) {
		t.Error("its ephemeral znode is there")
	}
}

// testdata/format1 holds a snapshot and a log written by an old version without containers, TTL
// znodes and quotas. Writes that the old version rejected must also be rejected when the log is
// replayed.
func TestFormat1DirectoryIsReadable(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/format1")); err != nil {
		t.Fatal(err)
	}
	c := connect(t, zktest.NewServer(t, func(cfg *zkserver.Config) { cfg.Dir = dir }))
	for path, want := range map[string]bool{
		"/a": true, "/a/s-0000000000": true, "/a/s-0000000005": true,
		"/m": false, "/n": false, // created in multis that were rejected because they included a container
		"/gone":                              false, // an ephemeral znode of a closed session
		"/zookeeper/quota/a/zookeeper_stats": true,
	} {
		if got := c.exists(path, false); got != want {
			t.Errorf("%s exists: %v, want %v", path, got, want)
		}
	}
	data, stat, code := c.get("/a", false)
	if data != "1" || code != wire.OK || stat.Version != 1 || stat.Cversion != 6 || stat.Czxid != 1<<32+2 || stat.Mzxid != 1<<32+11 {
		t.Errorf("/a = %q, %+v, %v", data, stat, code)
	}
	if _, _, code := c.get("/p", false); code != wire.NoAuth {
		t.Errorf("get of ann's znode: %v, want no auth", code)
	}
	c.auth("digest", "ann:pw")
	if data, _, code := c.get("/p", false); data != "x" || code != wire.OK {
		t.Errorf("get by ann: %q, %v", data, code)
	}
	if path := c.create("/a/s-", "", wire.FlagSequential); path != "/a/s-0000000006" {
		t.Errorf("next sequential name = %s", path)
	}
}
