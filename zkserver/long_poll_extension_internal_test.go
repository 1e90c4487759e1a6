package zkserver

import (
	"bytes"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/zkserver/internal/command"
	"github.com/mwqueue/mw/zkserver/wire"
)

func awaitRoot(zxid int64) *wire.AwaitRequest {
	h := wire.RequestHeader{Op: wire.OpGetData}
	return &wire.AwaitRequest{When: wire.AwaitData, Path: "/", Zxid: zxid, Reads: framed(&h, getRoot)}
}

func TestAwaitsEndWithTheirConnection(t *testing.T) {
	b := newRig(t)
	t.Run("connection", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			b.t = t
			p := b.connect(1)
			p.send(wire.OpAwait, awaitRoot(b.replica.lastZxid()))
			wantReplies(t, p)
			if n := b.replica.awaits.Len(); n != 1 {
				t.Errorf("%d awaits", n)
			}
		})
	})
	if n := b.replica.awaits.Len(); n != 0 {
		t.Errorf("%d awaits are left", n)
	}
}

// The reply to an await does not wait for earlier requests.
func TestAwaitReplyPrecedesTriggeringWriteReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newRig(t)
		p := b.connect(1)
		p.send(wire.OpAwait, awaitRoot(b.replica.lastZxid()))
		p.send(wire.OpSetData, setRoot)
		p.send(wire.OpGetData, getRoot)
		wantReplies(t, p)
		b.apply()
		wantReplies(t, p, 1, 2, 3)
	})
}

func TestEachMemberAnswersItsAwaits(t *testing.T) {
	withCluster(t, func(cfg *Config) { cfg.ReadOnlyMode = true }, func(r *testCluster) {
		writer := r.connect(r.leader(), 30*time.Second)
		writer.create("/x", 0)
		a, b := r.followers()
		for _, n := range []int{a, b} {
			g := r.connect(n, 30*time.Second)
			g.do(wire.OpSync, &wire.PathRequest{Path: "/"}, nil)
			h := wire.RequestHeader{Op: wire.OpGetData}
			q := &wire.AwaitRequest{When: wire.AwaitData, Path: "/x", Zxid: g.lastSeen, Reads: framed(&h, &wire.PathWatchRequest{Path: "/x"})}
			g.send(100, wire.OpAwait, q)
			g.do(wire.OpExists, &wire.PathWatchRequest{Path: "/x"}, nil)
			writer.set("/x", "new")
			var out wire.GetDataResponse
			if h, err := g.next(&out); err != nil || h.Xid != 100 || string(out.Data) != "new" {
				t.Errorf("member %d: %+v, %v, %q", n, h, err, out.Data)
			}
		}
		r.kill(r.leader())
		r.kill(b)
		r.await("read-only mode", func() bool { return r.servers[a].isReadOnly() })
		g := &clusterClient{testCluster: r}
		if err := g.handshake(a, wire.ConnectRequest{TimeoutMillis: 5000, Password: make([]byte, 16), HasReadOnly: true, ReadOnly: true}); err != nil {
			r.Fatal(err)
		}
		if code := g.do(wire.OpAwait, awaitRoot(-1), nil); code != wire.OK {
			t.Errorf("await of a condition that already holds, in read-only mode: %v", code)
		}
	})
}

func TestAwaitsWithLinearizableReads(t *testing.T) {
	withCluster(t, func(cfg *Config) { cfg.LinearizableReads = true }, func(r *testCluster) {
		a, _ := r.followers()
		g := r.connect(a, 30*time.Second)
		if code := g.do(wire.OpAwait, awaitRoot(-1), nil); code != wire.OK {
			t.Errorf("await of a condition that already holds: %v", code)
		}
	})
}

// FuzzAwait sends an await with an arbitrary body, and then writes the znode that it may be waiting
// for. The output must consist of complete frames.
func FuzzAwait(f *testing.F) {
	for _, zxid := range []int64{-1, 1 << 62} {
		f.Add(awaitRoot(zxid).Append(nil))
	}
	b := newRig(f)
	near, far := net.Pipe()
	f.Cleanup(func() { near.Close() })
	c := newConn(b.Server, far, addrOf(far))
	b.replica.addConn(c)
	b.replica.sessions.Create(1, time.Minute)
	c.session = 1
	f.Fuzz(func(t *testing.T, body []byte) {
		c.queue.out = nil
		if err := b.replica.read(c, 1, opFor(wire.OpAwait), body, false); err != nil {
			t.Fatal(err)
		}
		h := wire.RequestHeader{Op: wire.OpSetData}
		b.propose(0, command.Command{Kind: command.Request, Session: 1, Frame: setRoot.Append(h.Append(nil))})
		b.apply()
		for out := bytes.NewReader(c.queue.out); out.Len() > 0; {
			frame, err := wire.ReadFrame(out, nil, 64<<20)
			var h wire.ReplyHeader
			if err != nil || wire.Decode(frame, &h) != nil || h.Xid != 1 && h.Xid != wire.XidWatch {
				t.Fatalf("reply %x, %v", frame, err)
			}
		}
	})
}
