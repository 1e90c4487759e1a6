package zkserver

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/zkserver/internal/session"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
	"github.com/mwqueue/mw/zkserver/wire"
)

// A testCluster is an ensemble of three complete servers, numbered 1 to 3, in a synctest bubble.
// Its simulated network can be partitioned.
type testCluster struct {
	*testing.T
	net     *simNet
	option  func(*Config)
	servers map[int]*Server // the running members
	disks   map[int]*waltest.Disk
	ends    map[int]func()
	errs    map[int]<-chan error // the result of each member's Run
}

// withCluster starts a testCluster, waits for a leader and runs test.
func withCluster(t *testing.T, option func(*Config), test func(*testCluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		r := &testCluster{
			T: t, net: newSimNet(rand.New(rand.NewPCG(1, 1)), time.Millisecond), option: option,
			servers: map[int]*Server{}, disks: map[int]*waltest.Disk{}, ends: map[int]func(){}, errs: map[int]<-chan error{},
		}
		for n := 1; n <= 3; n++ {
			r.disks[n] = waltest.New(uint64(n))
			r.start(n)
		}
		defer func() {
			for _, end := range r.ends {
				end()
			}
		}()
		r.settle()
		test(r)
	})
}

var trioLog = flag.Bool("trio.log", false, "show what servers log")

func (r *testCluster) start(n int) {
	r.Helper()
	cfg := Config{
		Dir: "/data", FS: r.disks[n], SegmentBytes: 1 << 20, MaxFrame: 64 << 10, Words: []string{"*"},
		Listener: r.net.listen(n, clientAddr(n)),
		Ensemble: Ensemble{Number: n, Listener: r.net.listen(n, peerAddr(n)), Dial: func(ctx context.Context, to Member) (net.Conn, error) {
			return r.net.dial(ctx, n, to.Address)
		}},
	}
	for m := 1; m <= 3; m++ {
		cfg.Ensemble.Members = append(cfg.Ensemble.Members, Member{Number: m, Address: peerAddr(m)})
	}
	if *trioLog {
		cfg.Log = zerolog.New(os.Stderr).Level(zerolog.InfoLevel).With().Int("at", n).Timestamp().Logger()
	}
	if r.option != nil {
		r.option(&cfg)
	}
	s, err := Open(cfg)
	if err != nil {
		r.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended, failed := make(chan struct{}), make(chan error, 1)
	go func() {
		defer close(ended)
		failed <- s.Run(ctx)
	}()
	r.errs[n] = failed
	r.servers[n] = s
	r.ends[n] = func() { cancel(); <-ended }
}

// kill stops a member abruptly, like kill -9.
func (r *testCluster) kill(n int) {
	r.net.end(n, true)
	r.disks[n] = r.disks[n].Kill()
	r.ends[n]()
	delete(r.servers, n)
	delete(r.ends, n)
}

// await waits until the ok function returns true. The what parameter describes the condition in the
// failure message.
func (r *testCluster) await(what string, ok func() bool) {
	r.Helper()
	for range 12_000 {
		if ok() {
			return
		}
		time.Sleep(5 * time.Millisecond)
	}
	r.Fatalf("waited a minute for %s", what)
}

// leader returns the leader that all running members agree on, or 0.
func (r *testCluster) leader() (leader int) {
	for n, s := range r.servers {
		role := s.node.Role()
		if !role.HasLeader || leader != 0 && role.Leader != leader || role.Leading && role.Leader != n {
			return 0
		}
		leader = role.Leader
	}
	if r.servers[leader] == nil {
		return 0
	}
	return leader
}

// settle waits until all running members serve clients under one leader, and that leader tracks
// session timeouts.
func (r *testCluster) settle() {
	r.Helper()
	r.await("a leader", func() bool {
		for _, s := range r.servers {
			if !s.serves() {
				return false
			}
		}
		n := r.leader()
		return n != 0 && r.servers[n].replica.live.Term() == r.servers[n].node.Role().Term
	})
}

// followers returns the two members that are not the leader.
func (r *testCluster) followers() (a, b int) {
	r.Helper()
	switch r.leader() {
	case 1:
		return 2, 3
	case 2:
		return 1, 3
	case 3:
		return 1, 2
	}
	r.Fatal("there is no leader")
	return 0, 0
}

// cut breaks the directed link from one member to another. The heal method restores it.
func (r *testCluster) cut(from, to int) { r.net.setCut(true, [2]int{from, to}) }

func (r *testCluster) heal(from, to int) { r.net.setCut(false, [2]int{from, to}) }

// cutOff partitions a member from the other members, but not from clients. The rejoin method ends
// the partition.
func (r *testCluster) cutOff(n int) { r.net.setCut(true, linksOf(n)...) }

func (r *testCluster) rejoin(n int) { r.net.setCut(false, linksOf(n)...) }

// reset closes a member's connections to the other members, discarding data in transit.
func (r *testCluster) reset(n int) {
	r.net.mu.Lock()
	defer r.net.mu.Unlock()
	for c := range r.net.conns {
		if c.site == n && c.other.site != 0 {
			c.closeLocked()
		}
	}
	r.net.changedLocked()
}

func linksOf(n int) (links [][2]int) {
	for m := 1; m <= 3; m++ {
		if m != n {
			links = append(links, [2]int{n, m}, [2]int{m, n})
		}
	}
	return links
}

// hasSession reports whether member n has the session.
func (r *testCluster) hasSession(n int, id int64) bool {
	_, ok := r.servers[n].replica.session(session.ID(id))
	return ok
}

// A clusterClient is a client of a testCluster that speaks the wire protocol directly.
type clusterClient struct {
	*testCluster
	wire.ConnectResponse
	nc       net.Conn
	br       *bufio.Reader
	xid      int32
	lastSeen int64 // the highest zxid seen
	events   []wire.WatcherEvent
}

// errRefused means that the server reported the session as expired. errSilent means that it closed
// the connection without a response.
var (
	errRefused = errors.New("session refused")
	errSilent  = errors.New("closed without an answer")
)

// connect opens a session on member n.
func (r *testCluster) connect(n int, timeout time.Duration) *clusterClient {
	r.Helper()
	g := &clusterClient{testCluster: r}
	if err := g.handshake(n, wire.ConnectRequest{TimeoutMillis: int32(timeout.Milliseconds()), Password: make([]byte, 16)}); err != nil {
		r.Fatalf("connect to member %d: %v", n, err)
	}
	return g
}

// handshake dials member n and sends q. Any previous connection stays open.
func (g *clusterClient) handshake(n int, q wire.ConnectRequest) error {
	nc, err := g.net.dial(context.Background(), 0, clientAddr(n))
	if err != nil {
		return err
	}
	g.nc, g.br = nc, bufio.NewReader(nc)
	g.Cleanup(func() { nc.Close() })
	b, start := wire.BeginFrame(nil)
	nc.Write(wire.EndFrame(q.Append(b), start))
	nc.SetReadDeadline(time.Now().Add(time.Minute))
	frame, err := wire.ReadFrame(g.br, nil, wire.MaxFrame)
	if err != nil {
		return fmt.Errorf("%w: %w", errSilent, err)
	}
	var a wire.ConnectResponse
	if err := wire.Decode(frame, &a); err != nil {
		return err
	}
	if a.SessionID == 0 {
		return errRefused
	}
	g.ConnectResponse = a
	return nil
}

// resumeRequest returns the handshake that resumes the client's session.
func (g *clusterClient) resumeRequest() wire.ConnectRequest {
	return wire.ConnectRequest{LastZxidSeen: g.lastSeen, TimeoutMillis: g.TimeoutMillis, SessionID: g.SessionID, Password: g.Password}
}

// move resumes the session on member n.
func (g *clusterClient) move(n int) {
	g.Helper()
	if err := g.handshake(n, g.resumeRequest()); err != nil {
		g.Fatalf("move to member %d: %v", n, err)
	}
}

func (g *clusterClient) send(xid int32, op wire.Op, body wire.Record) {
	b, start := wire.BeginFrame(nil)
	h := wire.RequestHeader{Xid: xid, Op: op}
	g.nc.Write(wire.EndFrame(body.Append(h.Append(b)), start))
}

// next reads the next reply. It records events and skips ping replies.
func (g *clusterClient) next(reply wire.Record) (wire.ReplyHeader, error) {
	for {
		g.nc.SetReadDeadline(time.Now().Add(time.Minute))
		frame, err := wire.ReadFrame(g.br, nil, wire.MaxFrame)
		if err != nil {
			return wire.ReplyHeader{}, err
		}
		d := wire.NewDecoder(frame)
		var h wire.ReplyHeader
		h.Decode(&d)
		if h.Xid == wire.XidWatch {
			var e wire.WatcherEvent
			e.Decode(&d)
			g.events = append(g.events, e)
			continue
		}
		if h.Zxid < g.lastSeen {
			g.Errorf("zxid %#x was shown after %#x", h.Zxid, g.lastSeen)
		}
		g.lastSeen = max(g.lastSeen, h.Zxid)
		if h.Xid == wire.XidPing {
			continue
		}
		if h.Err == wire.OK && reply != nil {
			reply.Decode(&d)
		}
		return h, d.Err()
	}
}

// do sends a request and returns the code of its answer.
func (g *clusterClient) do(op wire.Op, body, reply wire.Record) wire.Code {
	g.Helper()
	g.xid++
	g.send(g.xid, op, body)
	h, err := g.next(reply)
	if err != nil {
		g.Fatalf("%v: %v", op, err)
	}
	if h.Xid != g.xid {
		g.Fatalf("%v: answer to request %d, want %d", op, h.Xid, g.xid)
	}
	return h.Err
}

func (g *clusterClient) create(path string, flags int32) {
	g.Helper()
	acl := []wire.ACL{{Perms: wire.PermAll, Scheme: "world", ID: "anyone"}}
	if code := g.do(wire.OpCreate, &wire.CreateRequest{Path: path, ACL: acl, Flags: flags}, nil); code != wire.OK {
		g.Fatalf("create %s: %v", path, code)
	}
}

func (g *clusterClient) set(path, data string) {
	g.Helper()
	if code := g.do(wire.OpSetData, &wire.SetDataRequest{Path: path, Data: []byte(data), Version: -1}, nil); code != wire.OK {
		g.Fatalf("set %s: %v", path, code)
	}
}

func (g *clusterClient) get(path string) string {
	g.Helper()
	var r wire.GetDataResponse
	if code := g.do(wire.OpGetData, &wire.PathWatchRequest{Path: path}, &r); code != wire.OK {
		g.Fatalf("get %s: %v", path, code)
	}
	return string(r.Data)
}

func (g *clusterClient) exists(path string, watch bool) bool {
	g.Helper()
	return g.do(wire.OpExists, &wire.PathWatchRequest{Path: path, Watch: watch}, nil) == wire.OK
}

// ping sends a heartbeat without waiting for the reply.
func (g *clusterClient) ping() { g.send(wire.XidPing, wire.OpPing, &wire.Empty{}) }

// keepAlive pings on the current connection until the function it returns is called. The pings do not follow a move.
func (g *clusterClient) keepAlive(every time.Duration) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	g.Cleanup(cancel)
	current := &clusterClient{nc: g.nc}
	go func() {
		for sleep(ctx, every); ctx.Err() == nil; sleep(ctx, every) {
			current.ping()
		}
	}()
	return cancel
}

// endsAfter waits up to limit for the server to close the connection, and returns the elapsed time.
func (g *clusterClient) endsAfter(limit time.Duration) (took time.Duration, ended bool) {
	begin := time.Now()
	for {
		g.nc.SetReadDeadline(begin.Add(limit))
		if _, err := wire.ReadFrame(g.br, nil, wire.MaxFrame); err != nil {
			var timeout net.Error
			return time.Since(begin), !(errors.As(err, &timeout) && timeout.Timeout())
		}
	}
}

// awaitGone waits until a znode is deleted and returns the elapsed time.
func (g *clusterClient) awaitGone(path string, limit time.Duration) time.Duration {
	g.Helper()
	begin := time.Now()
	for g.exists(path, false) {
		if time.Since(begin) > limit {
			g.Fatalf("%s is there after %v", path, limit)
		}
		time.Sleep(10 * time.Millisecond)
	}
	return time.Since(begin)
}

const ephemeral = wire.FlagEphemeral
