package zkserver

import (
	"bytes"
	"context"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/internal/command"
	"github.com/mwqueue/mw/zkserver/operators"
	"github.com/mwqueue/mw/zkserver/tree"
	"github.com/mwqueue/mw/zkserver/wire"
)

// A scriptedConn is a connection that delivers fixed input and then EOF, and records the output.
type scriptedConn struct {
	net.Conn // nil; the server calls only the methods defined below
	in       io.Reader

	mu  sync.Mutex // protects the fields below
	out bytes.Buffer
}

func (r *scriptedConn) Read(b []byte) (int, error) { return r.in.Read(b) }

func (r *scriptedConn) Write(b []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.out.Write(b)
}

func (*scriptedConn) Close() error { return nil }

func (*scriptedConn) SetDeadline(time.Time) error { return nil }

func (*scriptedConn) SetReadDeadline(time.Time) error { return nil }

func (*scriptedConn) SetWriteDeadline(time.Time) error { return nil }

func (*scriptedConn) LocalAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)} }

func (*scriptedConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 9} }

// immediate is a proposer that applies each command as soon as it is proposed.
type immediate struct{ *rig }

func (b immediate) Enqueue(_ context.Context, p ensemble.Proposal) error {
	b.replica.Apply(ensemble.Batch{Term: 1, Time: 1000, Commands: []ensemble.Command{{Origin: rigOrigin, Seq: p.Seq, Data: p.Data}}})
	return nil
}

// FuzzConnection feeds arbitrary bytes to a connection, with and without a preceding handshake.
// After a handshake, the output must be a connect response followed by valid frames. The server
// must release all of the connection's resources.
func FuzzConnection(f *testing.F) {
	hello := framed(&wire.ConnectRequest{TimeoutMillis: 5000, Password: make([]byte, 16)})
	open := []wire.ACL{{Perms: 31, Scheme: "world", ID: "anyone"}}
	create := &wire.CreateRequest{Path: "/a", ACL: open}
	for op := range ops {
		if q := wire.NewRequest(op); q != nil {
			f.Add(true, framed(&wire.RequestHeader{Xid: 1, Op: op}, q))
		}
	}
	f.Add(true, append(framed(&wire.RequestHeader{Xid: 1, Op: wire.OpCreate}, create),
		framed(&wire.RequestHeader{Xid: 2, Op: wire.OpGetData}, &wire.PathWatchRequest{Path: "/a", Watch: true})...))
	f.Add(true, framed(&wire.RequestHeader{Xid: 1, Op: wire.OpMulti}, &wire.MultiRequest{Ops: []wire.MultiOp{{Op: wire.OpCreate, Request: create}}}))
	f.Add(true, framed(&wire.RequestHeader{Xid: wire.XidAuth, Op: wire.OpAuth}, &wire.AuthRequest{Scheme: "digest", Auth: []byte("a:b")}))
	f.Add(true, framed(&wire.RequestHeader{Xid: 1, Op: wire.OpSetWatches}, &wire.SetWatchesRequest{Data: []string{"/a"}, Exist: []string{"/"}, Child: []string{"/"}}))
	f.Add(false, hello)
	f.Add(false, []byte("mntr"))
	f.Add(false, []byte("wchp\n"))
	f.Add(false, []byte("\xff\xff\xff\xff"))
	f.Fuzz(func(t *testing.T, greeted bool, sent []byte) {
		b := newRig(t)
		b.writes = immediate{b}
		b.words = operators.NewWords([]string{"*"})
		ctx, cancel := context.WithCancel(t.Context())
		var syncing sync.WaitGroup
		syncing.Go(func() { _ = b.syncs.run(ctx, func(context.Context, []*conn) error { return nil }) })
		defer syncing.Wait()
		defer cancel()

		if greeted {
			sent = append(bytes.Clone(hello), sent...)
		}
		client := &scriptedConn{in: bytes.NewReader(sent)}
		newConn(b.Server, client, addrOf(client)).run(ctx)
		if greeted {
			checkFrames(t, client.out.Bytes())
		}
		if n, held, output := len(b.replica.conns), b.pendingBytes.Load(), b.output.Load(); n != 0 || held != 0 || output != 0 {
			t.Errorf("leaked %d connections, %d bytes of requests, %d bytes of output", n, held, output)
		}
		if n := b.replica.watches.Len() + b.replica.awaits.Len(); n != 0 {
			t.Errorf("leaked %d watches and awaits", n)
		}
		if !b.input.bytes.TryAcquire(b.cfg.MaxInput) {
			t.Error("leaked a reservation of the input budget")
		}
	})
}

func framed(records ...wire.Record) []byte {
	b, start := wire.BeginFrame(nil)
	for _, r := range records {
		b = r.Append(b)
	}
	return wire.EndFrame(b, start)
}

// checkFrames validates the server's output. The last frame may be truncated.
func checkFrames(t *testing.T, got []byte) {
	t.Helper()
	r := bytes.NewReader(got)
	frame, err := wire.ReadFrame(r, nil, 1<<10)
	var hello wire.ConnectResponse
	if err != nil || wire.Decode(frame, &hello) != nil || hello.SessionID == 0 {
		t.Fatalf("no session: %x, %v", frame, err)
	}
	for {
		frame, err := wire.ReadFrame(r, nil, 64<<20)
		if err != nil {
			if err != io.EOF && err != io.ErrUnexpectedEOF {
				t.Errorf("read a reply: %v", err)
			}
			return
		}
		var h wire.ReplyHeader
		d := wire.NewDecoder(frame)
		if h.Decode(&d); d.Err() != nil {
			t.Errorf("reply without header: %x", frame)
		}
	}
}

// FuzzRequest processes a request with an arbitrary opcode and body, both as a read and as a
// command from the log.
func FuzzRequest(f *testing.F) {
	for op := range ops {
		if r := wire.NewRequest(op); r != nil {
			f.Add(int32(op), r.Append(nil))
		}
	}
	create := wire.CreateRequest{Path: "/a", ACL: []wire.ACL{{Perms: 31, Scheme: "world", ID: "anyone"}}}
	multi := wire.MultiRequest{Ops: []wire.MultiOp{{Op: wire.OpCreate, Request: &create}}}
	f.Add(int32(wire.OpCreate), create.Append(nil))
	f.Add(int32(wire.OpMulti), multi.Append(nil))

	b := newRig(f)
	near, far := net.Pipe()
	f.Cleanup(func() { near.Close() })
	c := newConn(b.Server, far, addrOf(far))
	b.replica.addConn(c)
	b.replica.sessions.Create(1, time.Minute)
	c.session = 1
	auth := command.AppendIdentities(nil, []tree.ID{{Scheme: "digest", ID: "a:b"}})

	f.Fuzz(func(t *testing.T, code int32, body []byte) {
		o := opFor(wire.Op(code))
		c.queue.out = nil
		if o.read != nil {
			end := b.replica.read(c, 1, o, body, false)
			var h wire.ReplyHeader
			if end == nil {
				end = wire.Decode(c.queue.out[4:], &h)
			}
			if end != nil && end != errBadFrame {
				t.Errorf("no reply: %v", end)
			}
		}
		var q wire.AuthRequest
		if wire.Decode(body, &q) == nil {
			c.authenticate(&q)
		}
		h := wire.RequestHeader{Xid: 1, Op: wire.Op(code)}
		cmd := command.Command{Kind: command.Request, Session: 1, Identities: auth, Frame: append(h.Append(nil), body...)}
		b.propose(0, cmd)
		b.apply()
		b.replica.sessions.Create(1, time.Minute)
	})
}
