package difftest

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/mwqueue/mw/zkserver/wire"
)

// clients is the number of clients in a stream.
const clients = 4

// A run is the execution of one stream against one server.
type run struct {
	normalizer

	server      Server
	step        int
	clients     [clients]client
	allSessions []session     // all sessions of the run, oldest first
	closing     [clients]bool // by client: some session may have ended since this client's last reply, so its events need sorting
	lines       []Line
}

type client struct {
	conn    *conn // nil if the client is not connected
	session session
}

type session struct {
	id       int64 // 0 if there is no session
	password []byte
}

// Run executes s against a server and returns the normalized responses. The root parameter replaces
// the [Root] placeholder in the stream's paths. It must be as long as the placeholder, and its
// znode must not exist yet. Run deletes its znodes afterwards, unless their ACLs prevent that.
func Run(server Server, root string, s Stream) ([]Line, error) {
	r := &run{server: server, normalizer: normalizer{root: root, sessions: map[int64]string{}}}
	k, err := openJanitor(r)
	if err != nil {
		return nil, err
	}
	defer k.conn.close()
	for i := range s.Steps {
		r.step = i
		if err := r.do(&s.Steps[i]); err != nil {
			return r.lines, err
		}
	}
	r.step = len(s.Steps)
	if err := r.finish(); err != nil {
		return r.lines, err
	}
	return r.lines, k.finish()
}

func (r *run) do(s *Step) error {
	switch c := &r.clients[s.Client]; s.Do {
	case Connect:
		return r.connect(s)
	case Drop:
		r.flush(s.Client)
		c.drop()
	case Expire:
		r.flush(s.Client)
		c.drop()
		return r.awaitExpiry(c.session.id)
	case Send:
		// Apache serves TLS with Netty, where the reply to auth, or a close, can overtake queued events.
		if r.server.Secure != "" {
			r.flush(s.Client)
		}
		if c.conn != nil {
			r.send(s.Client, s.Requests)
		}
	}
	return nil
}

// awaitExpiry polls the server's "dump" command until the session with the given ID is gone.
func (r *run) awaitExpiry(id int64) error {
	r.closing = [clients]bool{true, true, true, true}
	for deadline := time.Now().Add(replyTimeout); ; time.Sleep(20 * time.Millisecond) {
		sessions, err := socket.FourLetterClient{Timeout: replyTimeout}.Send(context.Background(), r.server.Addr, "dump")
		if err != nil {
			return err
		}
		if !strings.Contains(sessions, fmt.Sprintf("0x%x", uint64(id))) {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("difftest: session %#x did not expire:\n%s", id, sessions)
		}
	}
}

// connect executes a Connect step. If other connections hold the requested session, it first
// collects their pending events, so that no events are lost. After the handshake, it reads from
// those connections until the server closes them.
func (r *run) connect(s *Step) error {
	q, want := s.Connect, session{}
	q.SessionID, q.Password = 0, make([]byte, 16)
	if q.LastZxidSeen > 0 {
		q.LastZxidSeen += r.base
	}
	switch s.Attach {
	case KnownSession, WrongPassword:
		want = r.clients[s.Of].session
		q.SessionID, q.Password = want.id, want.password
		if s.Attach == WrongPassword {
			q.Password = []byte("not the password")
		}
	case NoSuchSession:
		q.SessionID = 0x7fff_0000_0000_0001
	}
	r.flush(s.Client)
	var cut []int
	for i := range r.clients {
		if c := &r.clients[i]; i != s.Client && c.conn != nil && want.id != 0 && c.session.id == want.id {
			r.flush(i)
			if s.Attach == WrongPassword { // see Differences
				c.drop()
				continue
			}
			cut = append(cut, i)
		}
	}
	c := &r.clients[s.Client]
	old := c.conn
	if old != nil && (s.Attach != KnownSession || want.id == 0 || c.session.id != want.id) {
		old.close()
		old = nil
	}
	nc, err := r.server.dial(s.As)
	if err != nil {
		return err
	}
	c.conn = nc
	// The server rejects this request before it looks up the session, so existing connections are
	// unaffected.
	if !r.handshake(s, &q) {
		c.conn = old
		return nil
	}
	if old != nil {
		r.readToEnd(s.Client, old)
	}
	for _, i := range cut {
		r.readToEnd(i, r.clients[i].conn)
		r.clients[i].conn = nil
	}
	return nil
}

// handshake performs and records the handshake on the client's new connection. It returns false if
// the server closed the connection without a response.
func (r *run) handshake(s *Step, q *wire.ConnectRequest) bool {
	c := &r.clients[s.Client]
	a, rest, ok := c.conn.handshake(q, s.Junk)
	if !ok {
		r.add(s.Client, wire.OpCreateSession, 0, "no handshake, "+c.conn.ended)
		c.drop()
		return false
	}
	if a.SessionID != 0 {
		if _, known := r.sessions[a.SessionID]; !known {
			r.sessions[a.SessionID] = fmt.Sprintf("s%d", len(r.sessions))
			r.allSessions = append(r.allSessions, session{a.SessionID, a.Password})
		}
		c.session = session{a.SessionID, a.Password}
	}
	r.add(s.Client, wire.OpCreateSession, 0, fmt.Sprintf("handshake protocol %d timeout %d session %s password of %d bytes, read-only %v %v, then %x",
		a.ProtocolVersion, a.TimeoutMillis, r.session(a.SessionID), len(a.Password), a.HasReadOnly, a.ReadOnly, rest))
	if a.SessionID == 0 {
		r.readToEnd(s.Client, c.conn)
		c.conn = nil
	}
	return true
}

// send writes the requests in one batch, and reads until all are answered or the connection closes.
func (r *run) send(n int, requests []Request) {
	c := &r.clients[n]
	var b []byte
	for i := range requests {
		b = append(b, requests[i].frame(r.root, r.base)...)
		if requests[i].Op == wire.OpCloseSession {
			r.closing = [clients]bool{true, true, true, true}
		}
	}
	c.conn.write(b)
	for i := 0; i < len(requests); {
		f, ok := c.conn.read()
		if !ok {
			r.add(n, wire.OpNotification, 0, c.conn.ended+" in place of an answer to "+requests[i].Op.String())
			c.drop()
			return
		}
		if r.recordFrame(n, &requests[i], f) {
			i++
		}
	}
	last := r.lines[len(r.lines)-1]
	authFailed := last.Op == wire.OpAuth && last.Code != wire.OK
	if authFailed || slices.ContainsFunc(requests, func(q Request) bool { return q.closesConn() }) {
		r.readToEnd(n, c.conn)
		c.conn = nil
	}
}

// closesConn reports whether the server closes the connection after it answers q.
func (q *Request) closesConn() bool {
	return q.Op == wire.OpCloseSession || wire.NewRequest(q.Op) == nil
}

// recordFrame records a frame that client n received, and reports whether it was a reply.
func (r *run) recordFrame(n int, q *Request, f []byte) bool {
	d := wire.NewDecoder(f)
	var h wire.ReplyHeader
	h.Decode(&d)
	if h.Xid == wire.XidWatch {
		r.add(n, wire.OpNotification, h.Err, r.event(h, &d))
		r.lines[len(r.lines)-1].eventZxid = r.zxid(h.Zxid)
		return false
	}
	if r.closing[n] {
		r.sortEvents(n)
	}
	r.closing[n] = false
	// Use the request as it was sent, with the run's actual paths.
	sent := Request{Xid: q.Xid, Op: q.Op, Body: q.frame(r.root, r.base)[12:]}
	r.add(n, q.Op, h.Err, fmt.Sprintf("%v %s", q.Op, r.reply(&sent, h, &d)))
	return true
}

// sortEvents sorts the events that client n has just received, within each transaction. Apache
// ZooKeeper reports the deletion of a closed session's ephemeral znodes in hash table order.
func (r *run) sortEvents(n int) {
	from := len(r.lines)
	for from > 0 && r.lines[from-1].Client == n && r.lines[from-1].Step == r.step && r.lines[from-1].eventZxid != "" {
		from--
	}
	for events := r.lines[from:]; len(events) > 0; {
		end := 1
		for end < len(events) && events[end].eventZxid == events[0].eventZxid {
			end++
		}
		slices.SortFunc(events[:end], func(a, b Line) int { return cmp.Compare(a.Text, b.Text) })
		events = events[end:]
	}
}

func (r *run) add(n int, op wire.Op, code wire.Code, text string) {
	r.lines = append(r.lines, Line{Step: r.step, Client: n, Op: op, Code: code, Text: text})
}

var ping = []Request{{Xid: wire.XidPing, Op: wire.OpPing}}

// flush sends a ping to collect client n's pending events.
func (r *run) flush(n int) {
	if r.clients[n].conn != nil {
		r.send(n, ping)
	}
}

// readToEnd records frames until the server closes the connection or the read times out.
func (r *run) readToEnd(n int, c *conn) {
	for {
		f, ok := c.read()
		if !ok {
			break
		}
		r.recordFrame(n, &Request{Op: wire.OpError}, f)
	}
	r.add(n, wire.OpNotification, 0, c.ended)
	c.close()
}

func (c *client) drop() {
	if c.conn != nil {
		c.conn.close()
	}
	c.conn = nil
}

// finish collects all pending events, and then closes each session over a new connection.
func (r *run) finish() error {
	for i := range r.clients {
		r.flush(i)
	}
	for i := range r.clients {
		r.clients[i].drop()
	}
	for _, s := range r.allSessions {
		r.clients[0].session = s
		if err := r.connect(&Step{Attach: KnownSession, Connect: wire.ConnectRequest{TimeoutMillis: 60_000}}); err != nil {
			return err
		}
		if r.clients[0].conn != nil {
			r.send(0, []Request{{Xid: 1, Op: wire.OpCloseSession}})
		}
	}
	return nil
}
