package zkserver_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
)

func TestABurstAboveAllBoundsIsAnsweredInOrder(t *testing.T) {
	t.Parallel()
	c := connect(t, zktest.NewServer(t))
	c.create("/a", "", 0)
	const n = 6000
	first := c.xid + 1
	var burst []byte
	for i := range n {
		switch i % 3 {
		case 0:
			burst = append(burst, c.request(wire.OpSetData, &wire.SetDataRequest{Path: "/a", Version: -1, Data: make([]byte, 2000)})...)
		case 1:
			burst = append(burst, c.request(wire.OpExists, &wire.PathWatchRequest{Path: "/a"})...)
		case 2:
			burst = append(burst, c.request(wire.OpGetData, &wire.PathWatchRequest{Path: "/a"})...)
		}
	}
	var sending sync.WaitGroup
	sending.Go(func() { c.nc.Write(burst) })
	for xid := first; xid < first+n; xid++ {
		if r := c.reply(); r.Xid != xid || r.Err != wire.OK {
			t.Fatalf("reply %+v, want xid %d", r.ReplyHeader, xid)
		}
	}
	sending.Wait()
}

func TestFramesOutOfBoundsEndTheConnection(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t)
	for name, size := range map[string]uint32{
		"one above the limit": wire.MaxFrame + 1,
		"2^31-1":              1<<31 - 1,
		"negative":            1 << 31,
		"-1":                  1<<32 - 1,
	} {
		t.Run(name, func(t *testing.T) {
			c := connect(t, s)
			c.write(binary.BigEndian.AppendUint32(nil, size))
			c.closed()
		})
	}
	t.Run("empty", func(t *testing.T) {
		c := connect(t, s)
		c.write(make([]byte, 4))
		c.closed()
	})
	t.Run("the largest", func(t *testing.T) {
		c := connect(t, s)
		q := wire.CreateRequest{Path: "/large", ACL: openACL}
		size := len(c.request(wire.OpCreate, &q)) - 4
		q.Data = make([]byte, wire.MaxFrame-size)
		if r := c.do(wire.OpCreate, &q, nil); r.Err != wire.OK {
			t.Errorf("create in a frame of %d bytes: %v", wire.MaxFrame, r.Err)
		}
		if data, _, _ := c.get("/large", false); len(data) != len(q.Data) {
			t.Errorf("read %d bytes, want %d", len(data), len(q.Data))
		}
	})
}

func TestGarbageNeverStopsTheServer(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t)
	random := rand.New(rand.NewPCG(1, 2))
	ops := []wire.Op{1, 2, 3, 4, 5, 6, 7, 8, 9, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 100, 101, 102, 103, 104, 105, 106, 107}
	for _, op := range ops {
		for range 20 {
			b, start := wire.BeginFrame(nil)
			h := wire.RequestHeader{Xid: 1, Op: op}
			b = h.Append(b)
			for range random.IntN(60) {
				// Favor bytes that produce wrong length fields, which are the most likely to cause
				// harm.
				b = append(b, [...]byte{0, 0, 0, 0, 0, 1, 0x7f, 0xff, byte(random.Uint32())}[random.IntN(9)])
			}
			c := connect(t, s)
			c.write(wire.EndFrame(b, start))
			c.nc.Close()
		}
	}
	c := connect(t, s)
	c.create("/alive", "", 0)
}

// The test uses a pipe, which has no buffer, so all pending output stays in the server.
func TestClientThatNeverReadsItsEventsIsCutOff(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t, zktest.InMemory)
	path := "/" + strings.Repeat("x", 2000)
	writer := connect(t, s)
	writer.create(path, "", 0)
	deaf := connect(t, s)
	deaf.do(wire.OpAddWatch, &wire.AddWatchRequest{Path: path, Mode: wire.AddPersistent}, nil)

	const n = 4000 // 8 MB of events
	var sending sync.WaitGroup
	sending.Go(func() {
		for range n {
			writer.nc.Write(frame(&wire.RequestHeader{Xid: 1, Op: wire.OpSetData}, &wire.SetDataRequest{Path: path, Version: -1}))
		}
	})
	for range n {
		writer.reply()
	}
	sending.Wait()
	events := bytes.Count(func() []byte { b, _ := readAll(deaf); return b }(), []byte(path))
	if events >= n {
		t.Errorf("all %d events were kept for a client that does not read", n)
	}
}

// readAll reads until the server closes.
func readAll(c *client) ([]byte, error) {
	c.nc.SetReadDeadline(time.Now().Add(30 * time.Second))
	var b bytes.Buffer
	_, err := b.ReadFrom(c.br)
	return b.Bytes(), err
}

func TestClientThatNeverReadsItsRepliesIsNotReadFrom(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t, zktest.InMemory)
	c := connect(t, s)
	q := wire.CreateRequest{Path: "/large", ACL: openACL, Data: make([]byte, 500_000)}
	c.do(wire.OpCreate, &q, nil)
	for i := range 100 {
		c.nc.SetWriteDeadline(time.Now().Add(500 * time.Millisecond))
		_, err := c.nc.Write(c.request(wire.OpGetData, &wire.PathWatchRequest{Path: "/large"}))
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return
		}
		if err != nil {
			t.Fatalf("request %d: %v", i, err)
		}
	}
	t.Error("the server took 100 requests for 500 kB each and kept the replies")
}

func TestClientThatDoesNotReadIsDisconnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := zktest.NewServer(t, zktest.InMemory)
		c := session(t, s, 4*time.Second)
		c.send(wire.OpGetData, &wire.PathWatchRequest{Path: "/"})
		start := time.Now()
		for {
			time.Sleep(time.Second)
			if _, err := c.nc.Write(frame(&wire.RequestHeader{Xid: wire.XidPing, Op: wire.OpPing})); err != nil {
				break
			}
		}
		if took := time.Since(start); took > 10*time.Second {
			t.Errorf("disconnected after %v", took)
		}
	})
}

func TestConnectionsAreBounded(t *testing.T) {
	t.Parallel()
	for name, option := range map[string]func(*zkserver.Config){
		"total":       func(cfg *zkserver.Config) { cfg.MaxConns = 3; cfg.MaxConnsPerAddr = 100 },
		"per address": func(cfg *zkserver.Config) { cfg.MaxConnsPerAddr = 3 },
	} {
		t.Run(name, func(t *testing.T) {
			s := zktest.NewServer(t, option)
			first := connect(t, s)
			connect(t, s)
			connect(t, s)
			dial(t, s).closed()
			first.do(wire.OpCloseSession, &wire.Empty{}, nil)
			first.closed()
			first.nc.Close()
			for !dial(t, s).tryHandshake() {
			}
		})
	}
}

// tryHandshake reports whether the server answers a handshake.
func (c *client) tryHandshake() bool {
	c.nc.Write(frame(&wire.ConnectRequest{TimeoutMillis: 5_000, Password: make([]byte, 16)}))
	_, err := wire.ReadFrame(c.br, nil, 1024)
	return err == nil
}

func TestSessionsAreBounded(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t, func(cfg *zkserver.Config) { cfg.MaxSessions = 2 })
	first := connect(t, s)
	connect(t, s)
	if dial(t, s).tryHandshake() {
		t.Error("a third session was granted")
	}
	if _, ok := reconnect(t, s, first); !ok {
		t.Error("an old session was refused")
	}
}

func TestWatchesAreBounded(t *testing.T) {
	t.Parallel()
	c := connect(t, zktest.NewServer(t, func(cfg *zkserver.Config) { cfg.MaxWatchesPerConn = 2 }))
	for path, want := range map[string]wire.Code{"/a": wire.NoNode, "/b": wire.NoNode} {
		if r := c.do(wire.OpExists, &wire.PathWatchRequest{Path: path, Watch: true}, nil); r.Err != want {
			t.Errorf("watch on %s: %v, want %v", path, r.Err, want)
		}
	}
	if r := c.do(wire.OpExists, &wire.PathWatchRequest{Path: "/c", Watch: true}, nil); r.Err != wire.OperationTimeout {
		t.Errorf("watch on /c: %v, want operation timeout", r.Err)
	}
}

// Clients ignore the reply to setWatches and assume that all of the watches are set, so the server
// must close the connection instead.
func TestSetWatchesAboveTheLimitEndsTheConnection(t *testing.T) {
	t.Parallel()
	c := connect(t, zktest.NewServer(t, func(cfg *zkserver.Config) { cfg.MaxWatchesPerConn = 2 }))
	set := func(paths ...string) { c.send(wire.OpSetWatches, &wire.SetWatchesRequest{Exist: paths}) }
	for range 2 { // the second round adds no watches
		set("/a", "/b")
		if r := c.reply(); r.Err != wire.OK {
			t.Fatalf("setWatches of two: %v", r.Err)
		}
	}
	if r := c.do(wire.OpExists, &wire.PathWatchRequest{Path: "/a", Watch: true}, nil); r.Err != wire.NoNode {
		t.Errorf("duplicate watch: %v, want no node", r.Err)
	}
	set("/a", "/c")
	c.closed()
}

func TestDroppedClientsAreLogged(t *testing.T) {
	for want, misbehave := range map[string]func(*testing.T, *zktest.Server){
		"raise jute.maxbuffer": func(t *testing.T, s *zktest.Server) {
			c := connect(t, s)
			c.write([]byte{0, 0x20, 0, 0}) // the length of a request of 2 MiB
			c.closed()
		},
		"restores too many watches": func(t *testing.T, s *zktest.Server) {
			c := connect(t, s)
			c.send(wire.OpSetWatches, &wire.SetWatchesRequest{Exist: []string{"/a", "/b"}})
			c.closed()
		},
		"has seen a newer zxid": func(t *testing.T, s *zktest.Server) {
			c := dial(t, s)
			c.write(frame(&wire.ConnectRequest{LastZxidSeen: 1 << 50, TimeoutMillis: 10_000, Password: make([]byte, 16)}))
			c.closed()
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			var logged atomic.Int32
			count := zerolog.HookFunc(func(_ *zerolog.Event, _ zerolog.Level, message string) {
				if strings.Contains(message, want) {
					logged.Add(1)
				}
			})
			s := zktest.NewServer(t, zktest.InMemory, func(cfg *zkserver.Config) {
				cfg.MaxWatchesPerConn, cfg.Log = 1, zerolog.New(io.Discard).Level(zerolog.InfoLevel).Hook(count)
			})
			for range 30 {
				misbehave(t, s)
			}
			synctest.Wait()
			if n := logged.Load(); n == 0 || n > 10 {
				t.Errorf("%q is logged %d times for 30 clients, want 1 to 10", want, n)
			}
		})
	}
}

func TestRefusedWatchDoesNotCount(t *testing.T) {
	t.Parallel()
	c := connect(t, zktest.NewServer(t, func(cfg *zkserver.Config) { cfg.MaxWatchMemory = 1 << 20 }))
	watch := func(path string) wire.Code {
		return c.do(wire.OpExists, &wire.PathWatchRequest{Path: path, Watch: true}, nil).Err
	}
	for i := range 80 {
		if code := watch(fmt.Sprintf("/%d", i)); code != wire.NoNode {
			t.Fatalf("watch %d: %v", i, code)
		}
	}
	if code := watch("/" + strings.Repeat("x", 1_000_000)); code != wire.OperationTimeout {
		t.Errorf("watch of a megabyte after 80 others: %v, want operation timeout", code)
	}
	if code := watch("/one-more"); code != wire.NoNode {
		t.Errorf("watch after one that was refused: %v, want no node", code)
	}
}

// Each slow client announces a megabyte and sends half of it. Together they exhaust the input
// budget until they are disconnected.
func TestStalledLargeRequestsDoNotBlockOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := zktest.NewServer(t, zktest.InMemory, func(cfg *zkserver.Config) { cfg.MaxInput = 2 << 20 })
		good := session(t, s, 40*time.Second)
		good.create("/large", "", 0)
		var slow []*client
		for range 4 {
			c := session(t, s, 40*time.Second)
			q := c.request(wire.OpSetData, &wire.SetDataRequest{Path: "/large", Version: -1, Data: make([]byte, 1_000_000)})
			go c.nc.Write(q[:len(q)/2]) // ends when the connection is closed
			slow = append(slow, c)
		}
		synctest.Wait()
		start := time.Now()
		good.set("/", "small")
		if took := time.Since(start); took > 100*time.Millisecond {
			t.Errorf("a small request took %v", took)
		}
		good.set("/large", string(make([]byte, 900_000)))
		if took := time.Since(start); took > 5*time.Second {
			t.Errorf("a large request took %v", took)
		}
		for _, c := range slow[:2] {
			c.closed()
		}
	})
}

// A slow sender is not disconnected as long as no other connection waits for the input budget.
func TestSlowClientWithALargeRequestIsServed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := zktest.NewServer(t, zktest.InMemory)
		c := session(t, s, 40*time.Second)
		c.create("/large", "", 0)
		q := c.request(wire.OpSetData, &wire.SetDataRequest{Path: "/large", Version: -1, Data: make([]byte, 1_000_000)})
		for part := range 10 {
			c.write(q[part*len(q)/10 : (part+1)*len(q)/10])
			time.Sleep(3 * time.Second)
		}
		if r := c.reply(); r.Err != wire.OK {
			t.Errorf("a request that took 30s to send: %v", r.Err)
		}
	})
}

// Many clients request far more output than the limit and never read it. A well-behaved client must
// be served throughout.
func TestStalledClientsAreDisconnectedAboveMaxOutput(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t, func(cfg *zkserver.Config) { cfg.MaxOutput = 4 << 20 })
	good := connect(t, s)
	good.create("/large", string(make([]byte, 900<<10)), 0)
	var hogs []*client
	for range 10 {
		hog := connect(t, s)
		for range 20 {
			hog.send(wire.OpGetData, &wire.PathWatchRequest{Path: "/large"})
		}
		hogs = append(hogs, hog)
	}
	for deadline := time.Now().Add(90 * time.Second); !slices.ContainsFunc(hogs, (*client).disconnected); {
		if data, _, code := good.get("/large", false); code != wire.OK || len(data) != 900<<10 {
			t.Fatalf("a good client got %d bytes, %v", len(data), code)
		}
		if time.Now().After(deadline) {
			t.Fatal("no client was disconnected")
		}
	}
}

// disconnected reports whether the server has closed the connection. It does not read the pending
// replies.
func (c *client) disconnected() bool {
	c.nc.SetWriteDeadline(time.Now().Add(10 * time.Millisecond))
	_, err := c.nc.Write(frame(&wire.RequestHeader{Xid: wire.XidPing, Op: wire.OpPing}))
	return err != nil && !errors.Is(err, os.ErrDeadlineExceeded)
}

func TestSessionsOfOneAddressAreBounded(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t, func(cfg *zkserver.Config) { cfg.MaxSessionsPerAddr = 2 })
	first := connect(t, s)
	connect(t, s)
	c := dial(t, s)
	c.write(frame(&wire.ConnectRequest{TimeoutMillis: 10_000, Password: make([]byte, 16)}))
	c.closed()
	if _, ok := reconnect(t, s, first); !ok {
		t.Error("a session that exists is refused")
	}
	again, _ := reconnect(t, s, first)
	again.do(wire.OpCloseSession, &wire.Empty{}, nil)
	connect(t, s)
}

func TestWatchesOfAllConnectionsAreBounded(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t, func(cfg *zkserver.Config) { cfg.MaxWatches = 3 })
	a, b := connect(t, s), connect(t, s)
	a.create("/a", "", 0)
	a.create("/b", "", 0)
	a.get("/a", true)
	a.get("/b", true)
	b.get("/a", true)
	if _, _, code := b.get("/b", true); code != wire.OperationTimeout {
		t.Errorf("one watch too many: %v, want operation timeout", code)
	}
	if _, _, code := b.get("/a", true); code != wire.OK {
		t.Errorf("duplicate watch: %v", code)
	}
}

// The first large multi upgrades the log's format, and must be replayed from the log.
func TestLargeMultiSurvivesAPowerCut(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t, zktest.OnDisk(waltest.New(1)))
	check := wire.MultiOp{Op: wire.OpCheck, Request: &wire.CheckRequest{Path: "/", Version: -1}}
	set := wire.MultiOp{Op: wire.OpSetData, Request: &wire.SetDataRequest{Path: "/", Data: []byte("set"), Version: -1}}
	multi := wire.MultiRequest{Ops: append(slices.Repeat([]wire.MultiOp{check}, 12_000), set)}
	if r := connect(t, s).do(wire.OpMulti, &multi, nil); r.Err != wire.OK {
		t.Fatalf("multi of %d operations: %v", len(multi.Ops), r.Err)
	}
	s.PowerCut()
	s.Restart()
	if data, _, code := connect(t, s).get("/", false); data != "set" {
		t.Errorf("after the restart: %q, %v", data, code)
	}
}

// With a larger jute.maxbuffer, the largest request must survive both a power cut (recovered from
// the log) and a clean shutdown (recovered from a snapshot).
func TestRequestsAsLargeAsConfiguredSurviveARestart(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("moves many megabytes, which takes long under the race detector")
	}
	t.Run("beyond a group of default size", func(t *testing.T) {
		s := zktest.NewServer(t, zktest.OnDisk(waltest.New(1)), func(cfg *zkserver.Config) { cfg.MaxFrame = 8 << 20 })
		checkLargeSurvives(t, s, 5<<20, s.PowerCut, s.Stop)
	})
	t.Run("beyond a segment of default size", func(t *testing.T) {
		s := zktest.NewServer(t, func(cfg *zkserver.Config) { cfg.MaxFrame = 18 << 20 })
		checkLargeSurvives(t, s, 17<<20, s.Stop)
	})
}

// checkLargeSurvives creates a znode with the given number of bytes, and checks that it survives
// each way of stopping the server.
func checkLargeSurvives(t *testing.T, s *zktest.Server, size int, ends ...func()) {
	c := connect(t, s)
	data := bytes.Repeat([]byte("0123456789abcdef"), size/16)
	q := wire.CreateRequest{Path: "/large", Data: data, ACL: openACL}
	if r := c.do(wire.OpCreate, &q, nil); r.Err != wire.OK {
		t.Fatalf("create with %d bytes: %v", len(data), r.Err)
	}
	c.create("/small", "", 0)
	for i, end := range ends {
		end()
		s.Restart()
		c = connect(t, s)
		if got, _, _ := c.get("/large", false); string(got) != string(data) {
			t.Fatalf("after restart %d: read %d bytes, want %d", i+1, len(got), len(data))
		}
		if !c.exists("/small", false) {
			t.Fatalf("after restart %d: the following write was lost", i+1)
		}
	}
}
