package zkconn

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/mwqueue/mw/zkserver/wire"
)

const (
	// minHandshake and maxHandshake bound the size of a connect response. The response has these
	// fields, with their sizes in bytes: protocol version (4), timeout (4), session (8), password
	// (4+16), and usually a read-only flag (1).
	minHandshake = 20
	maxHandshake = 1 << 10

	// readBuffer holds about 50 short replies. Longer replies bypass the buffer.
	readBuffer = 8 << 10
)

// errNotZooKeeper means that the peer uses another protocol.
var errNotZooKeeper = errors.New("peer is not a ZooKeeper server")

// errBehind means that the session exists, but the server lacks writes that the session has seen.
var errBehind = errors.New("server is behind what the session has seen")

// A Handshake is a server's reply to a connect request. The client library does not expose it.
type Handshake struct {
	Session int64         // 0 if the session has expired
	Timeout time.Duration // the granted session timeout
	Sent    time.Time     // when the request was sent; the lease counts from this time
}

// conn is the net.Conn that the client library uses. It differs from a plain connection as follows:
//
//   - Reads time out after two thirds of the session timeout, and the handshake after the dialer's
//     limit. The library would wait ten times as long for the handshake's length, and forever for
//     its body.
//   - The handshake is validated before the library acts on its length.
//   - Write never fails. A failed write closes the connection, which the reader detects. The
//     library blocks forever if a write fails while it resends credentials. It could also decode
//     the reply to a failed request into memory that the caller is already reusing.
//   - After a reconnect, watches are restored before any other request, as in the Java client.
//     Other replies would advance the session's last seen zxid, and the server would then skip
//     events.
//   - Credentials are sent even earlier, without waiting for the reply, because the server
//     processes requests in order. The library sends them only after a reconnect, and blocks all
//     requests until a reply that may be lost.
//   - A ping is dropped if a recent request of the library has served the same purpose.
//   - Under load, one system call carries many requests or replies.
//   - Most requests bypass the library (see [Call]), and so do all watches and events.
//
// One goroutine at a time may call Read, and one may call Write.
type conn struct {
	net.Conn
	maxWait     atomic.Int64                 // timeout for a read or a write, in nanoseconds
	onHandshake func(Handshake, error)       // called when the handshake succeeds or fails
	broken      atomic.Bool                  // a read has failed
	latestXid   atomic.Int32                 // the library's latest request, not counting pings
	answered    atomic.Pointer[libraryReply] // the library's latest reply, not counting pings

	// These fields are owned by the reader goroutine.
	handshake []byte        // the bytes of the handshake received so far
	done      bool          // the handshake has succeeded or failed
	replies   *bufio.Reader // buffers the replies after the handshake
	left      int           // bytes of the current reply that the library has not read
	deadline  time.Time     // deadline of the current read

	// checkOnly is true if the handshake's sole purpose is to check whether the session exists; see
	// [Dialer.handshakeDone]. The writer goroutine sets this field before the reply is read.
	checkOnly bool
	sent      time.Time // when the connect request was written; zero until then

	auth    []byte        // the encoded auth request; nil without credentials
	watches *watchSet     // shared by all connections of the session
	seen    *atomic.Int64 // the last zxid that the session has seen
	xids    *atomic.Int32 // the session's xid counter; see Call.xid

	// These fields are protected by out.mu, which also determines the order of requests.
	out            *frameWriter
	ready          bool            // the handshake has succeeded, and the watches are restored
	pending        []*Call         // calls that are waiting for replies, oldest first
	awaits         map[int32]*Call // pending awaits, by xid
	extensionCheck *Call           // checks whether the server supports awaits; nil until ready
}

// newConn wraps nc. The server must reply to the handshake within handshakeTimeout.
func newConn(nc net.Conn, handshakeTimeout time.Duration, onHandshake func(Handshake, error)) *conn {
	nc = socket.WrapTCP(nc)
	c := &conn{Conn: nc, onHandshake: onHandshake, watches: newWatchSet(), seen: new(atomic.Int64), xids: new(atomic.Int32)}
	c.maxWait.Store(int64(handshakeTimeout))
	c.replies = bufio.NewReaderSize(nc, readBuffer)
	c.out = newFrameWriter(nc, func() time.Duration { return time.Duration(c.maxWait.Load()) })
	return c
}

// readTimeout returns how long a server may send nothing before the connection is closed.
func readTimeout(session time.Duration) time.Duration { return session * 2 / 3 }

// SetReadDeadline sets the read deadline, but never later than maxWait from now, even for the zero
// time.
func (c *conn) SetReadDeadline(t time.Time) error {
	c.deadline = c.limit(t)
	return c.Conn.SetReadDeadline(c.deadline)
}

// SetWriteDeadline does nothing, because every write uses maxWait as its timeout.
func (c *conn) SetWriteDeadline(time.Time) error { return nil }

func (c *conn) limit(t time.Time) time.Time {
	latest := time.Now().Add(time.Duration(c.maxWait.Load()))
	if t.IsZero() || t.After(latest) {
		return latest
	}
	return t
}

// Read returns the handshake, which it validates, and then the replies that belong to the library.
func (c *conn) Read(b []byte) (int, error) {
	if c.done {
		n, err := c.readForLibrary(b)
		if err != nil {
			c.broken.Store(true)
			c.failPending()
		}
		return n, err
	}
	n, err := c.Conn.Read(b)
	if err != nil {
		c.broken.Store(true)
	}
	h, complete, bad := c.parseHandshake(b[:n])
	if bad == nil && !complete {
		bad = err
	}
	switch {
	case bad != nil:
		c.done = true
		_ = c.Conn.Close()
		c.onHandshake(Handshake{}, bad)
		return 0, bad // return no bytes, because the client library would accept any four bytes as a frame length
	case complete:
		c.done, c.handshake = true, nil
		c.onHandshake(h, nil)
		if h.Session != 0 {
			c.start()
		}
	}
	return n, err
}

// start queues the credentials, the watches and the extension check, and then allows calls.
func (c *conn) start() {
	c.out.mu.Lock()
	c.out.addLocked(c.auth)
	c.out.addLocked(c.watches.renewal(c.seen.Load()))
	urgent := len(c.out.queued) > 0
	c.extensionCheck = newExtensionCheck()
	c.sendLocked(c.extensionCheck)
	c.ready = true
	c.out.mu.Unlock()
	if urgent { // if not urgent, the extension check is sent with the session's first request, which follows immediately
		c.out.flush()
	}
}

// Close closes the connection and wakes all callers that are waiting for replies.
func (c *conn) Close() error {
	err := c.Conn.Close()
	c.failPending()
	return err
}

// parseHandshake appends b to the handshake, and decodes the handshake once it is complete.
func (c *conn) parseHandshake(b []byte) (h Handshake, complete bool, err error) {
	c.handshake = append(c.handshake, b...)
	if string(c.handshake) == socket.ZooKeeperRefusal {
		return h, false, socket.ErrPeerRefused
	}
	if len(c.handshake) < 4 {
		return h, false, nil
	}
	size := binary.BigEndian.Uint32(c.handshake)
	if size < minHandshake || size > maxHandshake {
		return h, false, fmt.Errorf("%w: its reply starts with %q", errNotZooKeeper, c.handshake[:4])
	}
	if len(c.handshake) < 4+int(size) {
		return h, false, nil
	}
	var r wire.ConnectResponse
	if err := wire.Decode(c.handshake[4:], &r); err != nil {
		return h, false, fmt.Errorf("%w: %w", errNotZooKeeper, err)
	}
	h = Handshake{Session: r.SessionID, Timeout: time.Duration(r.TimeoutMillis) * time.Millisecond, Sent: c.sent}
	if h.Session == 0 {
		return h, true, nil
	}
	if h.Timeout <= 0 {
		return h, false, fmt.Errorf("%w: it granted a session timeout of %v", errNotZooKeeper, h.Timeout)
	}
	if c.checkOnly {
		return h, false, errBehind
	}
	c.maxWait.Store(int64(readTimeout(h.Timeout)))
	return h, true, nil
}

// Write queues one frame; the library always passes whole frames. Write never blocks and never
// fails.
func (c *conn) Write(b []byte) (int, error) {
	if c.sent.IsZero() {
		c.checkOnly = setSeen(b, c.seen.Load(), c.checkOnly)
		c.sent = time.Now() // The first frame is the connect request. Record its time before its reply can be read.
	}
	if len(b) >= 8 {
		if xid := int32(binary.BigEndian.Uint32(b[4:])); xid != wire.XidPing {
			c.latestXid.Store(xid)
		} else if c.wasJustAnswered() {
			return len(b), nil
		}
	}
	c.out.send(b)
	return len(b), nil
}

// wasJustAnswered reports whether the library's latest request, such as a session's probe, was answered recently.
// A ping is then redundant. The library pings every third of the session timeout, even on a busy connection.
// A server that stalls on a request must still receive pings; the session's lease depends on that.
//
// "Recently" is a little more than a quarter of the session timeout, which is the longest interval between probes.
// The ping that follows a dropped ping is thus still sent before the read deadline.
func (c *conn) wasJustAnswered() bool {
	r := c.answered.Load()
	return r != nil && r.xid == c.latestXid.Load() && time.Since(r.at) < time.Duration(c.maxWait.Load())*2/5
}

// A libraryReply records the arrival of a reply to one of the library's requests.
type libraryReply struct {
	xid int32
	at  time.Time
}

// setSeen overwrites the last seen zxid in the connect request b. The client library's own value is
// stale, because most replies bypass the library. If checkOnly is true, setSeen writes 0 instead.
// It returns checkOnly, except that it returns false for a request that opens a new session.
//
// The request starts with these fields, with their sizes in bytes: length (4), version (4), zxid
// (8), timeout (4) and session (8).
func setSeen(b []byte, seen int64, checkOnly bool) bool {
	if len(b) < 28 || binary.BigEndian.Uint64(b[20:]) == 0 {
		return false
	}
	if checkOnly {
		seen = 0
	}
	binary.BigEndian.PutUint64(b[8:], uint64(seen))
	return checkOnly
}

// errAuthRejected means that the server rejected the credentials.
var errAuthRejected = errors.New("server rejected the credentials")

// authRequest returns an encoded auth request.
func authRequest(scheme, secret string) []byte {
	var c Call
	at := c.begin(wire.OpAuth)
	c.frames = (&wire.AuthRequest{Scheme: scheme, Auth: []byte(secret)}).Append(c.frames)
	c.end(at)
	c.stamp(wire.XidAuth)
	return c.frames
}

// checkAuth checks the code of an auth reply. After a rejection, the server closes the connection.
func (c *conn) checkAuth(code int32) error {
	if code == 0 {
		return nil
	}
	err := fmt.Errorf("%w: code %d", errAuthRejected, code)
	c.onHandshake(Handshake{}, err) // the dialer treats it as a failed handshake
	return err
}
