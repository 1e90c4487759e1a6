package zkserver_test

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"net"
	"runtime"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw/zkserver"
	goodclient "github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/internal/watch"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// hostileScale multiplies the size of the hostile-input tests.
var hostileScale = flag.Int("hostile.scale", 1, "multiply the sizes of the tests against hostile input by `N`; 5 is 5,000 idle connections")

// maxLatency is how long a well-behaved client may wait for a reply while other clients misbehave.
// It allows for a heavily loaded machine.
const maxLatency = 30 * time.Second

// A bystander is a well-behaved client that reads and writes continuously.
type bystander struct {
	t    testing.TB
	path string
	stop context.CancelFunc
	done sync.WaitGroup

	// These fields are valid after the bystander has stopped.
	acked  int
	worst  time.Duration
	reason error // the error that stopped it early
}

// startBystander starts a bystander on s.
func startBystander(t testing.TB, s *zktest.Server) *bystander {
	t.Helper()
	c := dialGood(t, s)
	b := &bystander{t: t, path: "/bystander"}
	if _, err := c.Create(t.Context(), b.path, nil, wire.FlagPersistent, goodclient.OpenACL); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	b.stop = cancel
	b.done.Go(func() {
		defer c.Close()
		for ctx.Err() == nil {
			began := time.Now()
			if _, err := c.Set(context.Background(), b.path, []byte(strconv.Itoa(b.acked+1)), -1); err != nil {
				b.reason = err
				return
			}
			b.acked++
			if _, _, err := c.Get(context.Background(), b.path, false); err != nil {
				b.reason = err
				return
			}
			b.worst = max(b.worst, time.Since(began))
		}
	})
	t.Cleanup(func() { cancel() })
	return b
}

func dialGood(t testing.TB, s *zktest.Server) *goodclient.Client {
	t.Helper()
	c, err := goodclient.Dial(t.Context(), goodclient.Config{Servers: []string{s.Addr()}, SessionTimeout: maxLatency, Dial: s.Dial})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// checkServed stops the bystander, and fails the test unless it was served in time.
func (b *bystander) checkServed() {
	b.t.Helper()
	b.stop()
	b.done.Wait()
	switch {
	case b.reason != nil:
		b.t.Errorf("a good client was refused: %v", b.reason)
	case b.acked == 0, b.worst > maxLatency:
		b.t.Errorf("a good client had %d writes answered, the slowest after %v", b.acked, b.worst)
	}
	b.t.Logf("a good client had %d writes and reads answered, the slowest pair after %v", b.acked, b.worst)
}

// checkNoLoss restarts the server, and fails the test unless the bystander's last acknowledged
// write survived.
func (b *bystander) checkNoLoss(s *zktest.Server) {
	b.t.Helper()
	s.Restart()
	data, _, code := connect(b.t, s).get(b.path, false)
	if n, err := strconv.Atoi(data); code != wire.OK || err != nil || n < b.acked || n > b.acked+1 {
		b.t.Errorf("%d writes were acknowledged, after a restart there are %q, %v", b.acked, data, code)
	}
}

// heap returns the live heap and stack bytes of the whole process, including the test's clients.
func heap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc + m.StackInuse)
}

// sockets returns how many in-process connections a test can open: n, or fewer if the file
// descriptor limit is too low.
func sockets(n int) int {
	var l syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l); err != nil {
		return min(n, 100)
	}
	return min(n, int(min(l.Cur, 1<<20))/2-300)
}

// eventually waits until a condition holds.
func eventually(t testing.TB, what string, holds func() bool) {
	t.Helper()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	deadline := time.After(30 * time.Second)
	for !holds() {
		select {
		case <-tick.C:
		case <-deadline:
			t.Fatalf("not within 30s: %s", what)
		}
	}
}

// Twenty connections of each kind are opened concurrently. All must be closed at the handshake
// deadline.
func TestHostileHandshakesAreCutWhileOthersAreServed(t *testing.T) {
	s := zktest.NewServer(t)
	good := startBystander(t, s)
	hello := frame(&wire.ConnectRequest{TimeoutMillis: 5000, Password: make([]byte, 16)})
	kinds := map[string][]byte{
		"nothing":                    nil,
		"a part of a length":         hello[:3],
		"a part of a frame":          hello[:20],
		"length -1":                  bytes.Repeat([]byte{0xff}, 4),
		"length 2^31-1":              {0x7f, 0xff, 0xff, 0xff},
		"a first frame of 1 MiB":     {0, 0x0f, 0xff, 0xff, 0, 0},
		"garbage":                    []byte("GET / HTTP/1.1\r\nHost: example.org\r\n\r\n"),
		"TLS":                        {0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3},
		"a request before the hello": frame(&wire.RequestHeader{Xid: 1, Op: wire.OpGetData}, &wire.PathWatchRequest{Path: "/"}),
	}
	var all []net.Conn
	for _, sent := range kinds {
		for range 20 {
			c := dial(t, s)
			c.write(sent)
			all = append(all, c.nc)
		}
	}
	slow := dial(t, s) // sends one byte per second
	began := time.Now()
	second := time.NewTicker(time.Second)
	defer second.Stop()
	// The deadline is five seconds. The rest is a margin for a busy machine.
	const latest = 30 * time.Second
	for i := 0; ; i++ {
		<-second.C
		if _, err := slow.nc.Write(hello[i : i+1]); err != nil {
			break
		}
		if took := time.Since(began); took > latest {
			t.Fatalf("a client sending one byte per second stayed connected for %v", took)
		}
	}
	for i, nc := range all {
		nc.SetReadDeadline(time.Now().Add(latest))
		var b [64]byte
		for {
			_, err := nc.Read(b[:])
			if e, ok := err.(net.Error); ok && e.Timeout() {
				t.Fatalf("connection %d is still open after %v", i, time.Since(began))
			}
			if err != nil {
				break
			}
		}
	}
	good.checkServed()
}

func TestIdleConnectionsCostLittle(t *testing.T) {
	if testing.Short() {
		t.Skip("the race detector distorts memory measurements")
	}
	const each = 128 << 10 // memory allowed for both ends of a connection; five times the measured value
	n := sockets(1000 * *hostileScale)
	s := zktest.NewServer(t, func(cfg *zkserver.Config) { cfg.MaxConnsPerAddr, cfg.MaxSessionTimeout = n+100, time.Minute })
	good := startBystander(t, s)
	before := heap()
	idle := make([]*client, n)
	for i := range idle {
		idle[i] = dial(t, s)
		idle[i].handshake(wire.ConnectRequest{TimeoutMillis: 60_000})
	}
	cost := (heap() - before) / int64(n)
	t.Logf("%d idle connections take %d bytes each, the client's end included", n, cost)
	if cost > each {
		t.Errorf("an idle connection takes %d bytes, the bound is %d", cost, each)
	}
	good.checkServed()
	for _, c := range idle {
		c.nc.Close()
	}
}

// One address opens connections as fast as it can. It closes most of them immediately. It leaves
// the rest open without a handshake, until it reaches the per-address limit.
func TestConnectFloodOfOneAddressIsBounded(t *testing.T) {
	const most = 100
	s := zktest.NewServer(t, func(cfg *zkserver.Config) { cfg.MaxConnsPerAddr = most })
	good := startBystander(t, s)
	before := runtime.NumGoroutine()
	for range 1000 * *hostileScale {
		dial(t, s).nc.Close()
	}
	refused, half := 0, make([]*client, 3*most)
	for i := range half {
		half[i] = dial(t, s)
	}
	eventually(t, "connections above the limit are closed", func() bool {
		refused = 0
		for _, c := range half {
			c.nc.SetReadDeadline(time.Now().Add(time.Millisecond))
			_, err := c.nc.Read(make([]byte, 1))
			if e, ok := err.(net.Error); err != nil && !(ok && e.Timeout()) {
				refused++
			}
		}
		return refused >= 2*most
	})
	if grown := runtime.NumGoroutine() - before; grown > 4*most {
		t.Errorf("%d more goroutines for at most %d connections", grown, most)
	}
	for _, c := range half {
		c.nc.Close()
	}
	eventually(t, "connections are accepted again", func() bool { return dial(t, s).tryHandshake() })
	good.checkServed()
}

// A session sets the maximum number of watches and then disconnects. Their memory must be freed.
func TestSessionWatchesAreBoundedAndFreed(t *testing.T) {
	const n = 100_000
	s := zktest.NewServer(t, func(cfg *zkserver.Config) { cfg.MaxWatchMemoryPerConn = watch.Cost(n, n*len("/w/000000")) })
	good := startBystander(t, s)
	before := heap()
	c := connect(t, s)
	for from := 0; from < n; from += n / 4 {
		q := wire.SetWatchesRequest{Data: []string{}, Exist: []string{}, Child: []string{}}
		for i := range n / 4 {
			q.Exist = append(q.Exist, fmt.Sprintf("/w/%06d", from+i))
		}
		if r := c.do(wire.OpSetWatches, &q, nil); r.Err != wire.OK {
			t.Fatalf("setWatches from %d on: %v", from, r.Err)
		}
	}
	cost := (heap() - before) / n
	t.Logf("a watch takes %d bytes", cost)
	if cost > 1000 { // a watch takes about 110 bytes; the rest allows for the bystander's allocations
		t.Errorf("a watch takes %d bytes", cost)
	}
	if r := c.do(wire.OpExists, &wire.PathWatchRequest{Path: "/one-more", Watch: true}, nil); r.Err != wire.OperationTimeout {
		t.Errorf("watch %d: %v, want operation timeout", n+1, r.Err)
	}
	taken := heap() - before
	c.nc.Close()
	c = nil
	eventually(t, "the memory of the watches is free", func() bool { return heap()-before < max(taken/2, 8<<20) })
	good.checkServed()
}
