package client

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/mwqueue/mw/zkserver/wire"
)

// A connection is one network connection to a server, including its request queue.
type connection struct {
	c       *Client
	nc      net.Conn
	socket  *socket.RawTCPConn // the same as nc for a plain TCP connection, otherwise nil
	br      *bufio.Reader      // read by handshake, then by readLoop
	timeout time.Duration      // session timeout; set before run is called

	readDeadline time.Time // owned by readLoop

	wake chan struct{} // wakes writeLoop; has capacity 1 and is never closed

	mu         sync.Mutex // protects the fields below
	closed     bool       // new calls are rejected
	out        []byte     // frames not yet written
	writing    bool       // writeLoop is writing earlier frames, which must be sent before the out buffer
	wrote      bool       // something was written since writeLoop's last tick
	delivering bool       // readLoop is delivering replies, and will flush the out buffer before its next read
	pending    ring       // calls not yet answered, oldest first
	// auths holds the unanswered auth calls, with nil for each auth request that [Client.connect]
	// sent. They are not in the pending queue, because their replies can overtake other replies.
	auths []*Call
}

func newConnection(c *Client, nc net.Conn) *connection {
	cn := &connection{c: c, nc: nc, wake: make(chan struct{}, 1), pending: newRing(c.cfg.MaxInFlight)}
	cn.socket, _ = nc.(*socket.RawTCPConn)
	cn.br = bufio.NewReaderSize(deadlineReader{cn}, 64<<10)
	return cn
}

// A deadlineReader reads from a connection and fails if the server is silent for about two thirds
// of the session timeout. That leaves time to find another server. Before each read, it flushes the
// queued requests, because the reply that it waits for may belong to one of them.
type deadlineReader struct{ l *connection }

func (r deadlineReader) Read(b []byte) (int, error) {
	if r.l.timeout > 0 { // zero during the handshake, which has its own deadline
		r.l.flush()
		r.l.extendReadDeadline()
	}
	return r.l.nc.Read(b)
}

// extendReadDeadline renews the read deadline. It does so at most once per hundredth of the session
// timeout, because a renewal takes as much CPU time as handling a small reply.
func (cn *connection) extendReadDeadline() {
	if silence := cn.timeout * 2 / 3; time.Until(cn.readDeadline) < silence-cn.timeout/100 {
		cn.readDeadline = time.Now().Add(silence)
		cn.nc.SetReadDeadline(cn.readDeadline)
	}
}

// handshake requests a new session, or resumes the client's existing session.
func (cn *connection) handshake() (wire.ConnectResponse, error) {
	s := cn.c.Session()
	q := wire.ConnectRequest{
		LastZxidSeen:  cn.c.zxid.Load(),
		TimeoutMillis: int32(min(cn.c.cfg.SessionTimeout.Milliseconds(), 1<<31-1)),
		SessionID:     s.ID,
		Password:      s.Password,
		HasReadOnly:   true,
		ReadOnly:      cn.c.cfg.ReadOnly,
	}
	if q.Password == nil {
		q.Password = make([]byte, 16)
	}
	b, start := wire.BeginFrame(nil)
	if _, err := cn.nc.Write(wire.EndFrame(q.Append(b), start)); err != nil {
		return wire.ConnectResponse{}, err
	}
	frame, err := cn.br.Peek(len(socket.ZooKeeperRefusal))
	if string(frame) == socket.ZooKeeperRefusal {
		return wire.ConnectResponse{}, socket.ErrPeerRefused
	}
	if err == nil {
		frame, err = wire.ReadFrame(cn.br, nil, cn.c.cfg.MaxReply)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return wire.ConnectResponse{}, fmt.Errorf("server did not answer the handshake: %w", err)
	}
	if err != nil {
		return wire.ConnectResponse{}, fmt.Errorf("server closed the connection during the handshake: %w", err)
	}
	var answer wire.ConnectResponse
	if err := wire.Decode(frame, &answer); err != nil {
		return answer, fmt.Errorf("decode handshake: %w", err)
	}
	switch refused := answer.SessionID == 0 || answer.TimeoutMillis <= 0; {
	case refused && s.ID != 0:
		return answer, ErrSessionExpired
	case refused:
		return answer, errors.New("server refused a new session")
	}
	return answer, nil
}

// run runs the read and write loops until ctx is done or the connection fails.
func (cn *connection) run(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var wg sync.WaitGroup
	wg.Go(func() { cancel(cn.writeLoop(ctx)) })
	wg.Go(func() { cancel(cn.readLoop()) })
	<-ctx.Done()
	cn.nc.Close()
	wg.Wait()
	return context.Cause(ctx)
}

// queue adds a call to the outgoing buffer. It returns false if the connection is closed.
func (cn *connection) queue(call *Call) bool {
	cn.mu.Lock()
	if cn.closed {
		cn.mu.Unlock()
		return false
	}
	if call.Op == wire.OpAuth {
		call.xid = wire.XidAuth
		cn.auths = append(cn.auths, call)
	} else {
		call.xid = cn.c.nextXid()
		call.watch = watchChangeOf(call)
		cn.pending.push(call)
	}
	cn.append(call.xid, call.Op, call.Request)
	delivering := cn.delivering
	cn.mu.Unlock()
	if !delivering {
		async.Wake(cn.wake)
	}
	return true
}

// flush writes the requests that callbacks queued while readLoop was delivering replies. This is
// cheaper than waking writeLoop. It runs on readLoop and never blocks: bytes that the socket does
// not accept immediately are left to writeLoop.
func (cn *connection) flush() {
	cn.mu.Lock()
	defer cn.mu.Unlock()
	if !cn.delivering {
		return
	}
	cn.delivering = false
	if !cn.writing {
		// TryWrite never blocks, so holding mu is safe. If the last write deadline has passed, it
		// writes nothing, and writeLoop takes over with a new deadline.
		n := cn.socket.TryWrite(cn.out)
		cn.out, cn.wrote = slices.Delete(cn.out, 0, n), cn.wrote || n > 0
	}
	if len(cn.out) > 0 {
		async.Wake(cn.wake)
	}
}

// append adds a frame to the cn.out buffer. The caller must hold cn.mu or have exclusive access to
// the connection.
func (cn *connection) append(xid int32, op wire.Op, body wire.Record) {
	b, start := wire.BeginFrame(cn.out)
	b = wire.AppendInt32(b, xid)
	b = wire.AppendInt32(b, int32(op))
	if body != nil {
		b = body.Append(b)
	}
	cn.out = wire.EndFrame(b, start)
}

// maxReusedBuffer is the capacity above which a buffer is dropped instead of reused.
const maxReusedBuffer = 1 << 20

// writeLoop writes queued frames until ctx is done. It ticks six times per session timeout, and
// sends a ping if nothing was written since the previous tick.
func (cn *connection) writeLoop(ctx context.Context) error {
	tick := time.NewTicker(max(cn.timeout/6, time.Millisecond))
	defer tick.Stop()
	var spare []byte
	for ticked := false; ; {
		out := cn.beginWrite(spare, ticked)
		if len(out) > 0 {
			cn.nc.SetWriteDeadline(time.Now().Add(cn.timeout * 2 / 3))
			if _, err := cn.nc.Write(out); err != nil {
				return err
			}
			cn.endWrite()
		}
		if spare = out[:0]; cap(spare) > maxReusedBuffer {
			spare = nil
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-cn.wake:
			ticked = false
		case <-tick.C:
			ticked = true
		}
	}
}

// beginWrite returns the queued frames, and makes the spare parameter the new outgoing buffer. If
// ticked is true and a ping is due, it first queues the ping. If the result is not empty, the
// caller must write it and then call endWrite.
func (cn *connection) beginWrite(spare []byte, ticked bool) []byte {
	cn.mu.Lock()
	defer cn.mu.Unlock()
	if ticked {
		if !cn.wrote && len(cn.out) == 0 {
			cn.append(wire.XidPing, wire.OpPing, nil)
		}
		cn.wrote = false
	}
	out := cn.out
	cn.out, cn.writing = spare[:0], len(out) > 0
	return out
}

func (cn *connection) endWrite() {
	cn.mu.Lock()
	defer cn.mu.Unlock()
	cn.writing, cn.wrote = false, true
}

// readLoop delivers replies and events until the connection fails.
func (cn *connection) readLoop() error {
	var buf []byte
	for {
		frame, err := wire.ReadFrame(cn.br, buf, cn.c.cfg.MaxReply)
		if err != nil {
			return err
		}
		if err := cn.receive(frame); err != nil {
			return err
		}
		if buf = frame; cap(buf) > maxReusedBuffer {
			buf = nil
		}
	}
}

// receive handles one frame from the server.
func (cn *connection) receive(frame []byte) error {
	d := wire.NewDecoder(frame)
	var h wire.ReplyHeader
	h.Decode(&d)
	if d.Err() != nil {
		return fmt.Errorf("decode reply header: %w", d.Err())
	}
	// One write can cause several events. If an event's zxid counted as seen, a disconnect between
	// those events would lose the remaining ones.
	if h.Xid != wire.XidWatch {
		cn.c.observeZxid(h.Zxid)
	}
	switch h.Xid {
	case wire.XidPing, wire.XidSetWatches:
		return nil
	case wire.XidWatch:
		var e wire.WatcherEvent
		if err := wire.Decode(d.Rest(), &e); err != nil {
			return fmt.Errorf("decode event: %w", err)
		}
		cn.c.dispatchEvent(e)
		return nil
	case wire.XidAuth:
		return cn.handleAuthReply(h)
	}
	cn.mu.Lock()
	call := cn.pending.pop()
	cn.delivering = cn.socket != nil
	cn.mu.Unlock()
	switch {
	case call == nil:
		return fmt.Errorf("unexpected reply %d: no request is pending", h.Xid)
	case call.xid != h.Xid:
		cn.c.fail(call, ErrConnectionLost)
		return fmt.Errorf("reply %d, want %d", h.Xid, call.xid)
	}
	cn.c.deliver(call, h, d.Rest())
	return nil
}

// handleAuthReply handles the reply to an auth request. The request came either from a caller or
// from [Client.connect].
func (cn *connection) handleAuthReply(h wire.ReplyHeader) error {
	var call *Call
	cn.mu.Lock()
	if len(cn.auths) > 0 {
		call, cn.auths = cn.auths[0], cn.auths[1:]
	}
	cn.mu.Unlock()
	if call != nil {
		cn.c.rememberAuth(call, h.Err)
		cn.c.deliver(call, h, nil)
	}
	if h.Err != wire.OK {
		return ErrAuthFailed
	}
	return nil
}

// failAll fails every call in flight with err, oldest first, and rejects new calls.
func (cn *connection) failAll(err error) {
	cn.mu.Lock()
	cn.closed = true
	var calls []*Call
	for call := cn.pending.pop(); call != nil; call = cn.pending.pop() {
		calls = append(calls, call)
	}
	for _, call := range cn.auths {
		if call != nil {
			calls = append(calls, call)
		}
	}
	cn.auths, cn.out = nil, nil
	cn.mu.Unlock()
	for _, call := range calls {
		cn.c.fail(call, err)
	}
}

// A ring is a fixed-capacity FIFO queue of calls. The caller must not exceed the capacity.
type ring struct {
	calls []*Call
	head  int // index of the oldest call
	n     int
}

func newRing(capacity int) ring { return ring{calls: make([]*Call, capacity)} }

func (r *ring) push(call *Call) {
	i := r.head + r.n
	if i >= len(r.calls) {
		i -= len(r.calls)
	}
	r.calls[i] = call
	r.n++
}

// pop returns the oldest call, or nil when there is none.
func (r *ring) pop() *Call {
	if r.n == 0 {
		return nil
	}
	call := r.calls[r.head]
	r.calls[r.head] = nil
	r.n--
	if r.head++; r.head == len(r.calls) {
		r.head = 0
	}
	return call
}
