package zkserver

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/internal/command"
	"github.com/mwqueue/mw/zkserver/internal/session"
	"github.com/mwqueue/mw/zkserver/operators"
	"github.com/mwqueue/mw/zkserver/wire"
)

// These errors end a connection before it has a session.
var (
	errWordAnswered    = errors.New("zkserver: four-letter word answered")
	errNotServing      = errors.New("zkserver: no quorum, or recovery has not finished")
	errBadCertificate  = errors.New("zkserver: invalid certificate subject")
	errAhead           = errors.New("zkserver: client has seen a newer zxid than this server has")
	errSessionRefused  = errors.New("zkserver: no such session, or wrong password")
	errTooManySessions = errors.New("zkserver: too many sessions")
)

// passwordSize is the size of a session's password on the wire.
const passwordSize = 16

// handshake reads the first frame, and creates a session or resumes the client's existing session.
// If it returns an error, any response has already been sent and the caller closes the connection.
func (c *conn) handshake(ctx context.Context) error {
	if err := c.nc.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return err
	}
	first, err := c.br.Peek(4)
	if err != nil {
		return fmt.Errorf("zkserver: handshake: %w", err)
	}
	if operators.IsWord(string(first)) {
		c.answerWord(string(first))
		return errWordAnswered
	}
	if !c.srv.serves() && !c.srv.isReadOnly() {
		return errNotServing
	}
	if !c.addCertIdentity() {
		return errBadCertificate
	}
	frame, err := wire.ReadFrame(c.br, nil, maxHandshake)
	if err != nil {
		return fmt.Errorf("zkserver: handshake: %w", err)
	}
	var q wire.ConnectRequest
	if err := wire.Decode(frame, &q); err != nil {
		return fmt.Errorf("zkserver: handshake: %w", err)
	}
	c.srv.stats.Connects.Add(1)
	c.received.Add(1)
	c.bytesIn.Add(int64(len(frame)) + 4)
	if c.srv.isReadOnly() {
		return c.joinReadOnly(&q)
	}
	if err := c.catchUp(ctx, q.LastZxidSeen); err != nil {
		return err
	}
	if q.SessionID == 0 {
		return c.newSession(ctx, &q)
	}
	return c.reattach(ctx, &q)
}

// answerWord answers a four-letter word, which a client may send instead of a handshake. A word
// cannot be mistaken for a frame: read as a length prefix, its four bytes exceed every size limit.
func (c *conn) answerWord(word string) {
	c.received.Add(1)
	c.br.Discard(c.br.Buffered()) // closing a socket with unread input would send a TCP reset
	if err := c.srv.words.Answer(c.nc, word, c.srv, c.done); err != nil {
		c.log.Debug().Err(err).Msg("four-letter word not answered")
	}
	c.mu.Lock()
	c.sent++
	c.mu.Unlock()
}

// catchUp waits until this member has applied the last zxid that the client has seen. That write
// was committed, so this member must have applied it once a ReadIndex completes. If it has not, the
// zxid belongs to a different ensemble. Apache ZooKeeper does not wait, and rejects any client that
// is ahead of the member.
func (c *conn) catchUp(ctx context.Context, seen int64) error {
	if seen <= c.srv.replica.lastZxid() {
		return nil
	}
	limit, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	if c.srv.member.ReadIndex(limit) != nil {
		return errNotServing
	}
	return c.checkZxid(seen)
}

// checkZxid returns errAhead if the client has seen a zxid that this member has not applied.
func (c *conn) checkZxid(seen int64) error {
	if last := c.srv.replica.lastZxid(); seen > last {
		return fmt.Errorf("%w: %#x, but the server is at %#x", errAhead, seen, last)
	}
	return nil
}

// newSession creates a session and answers the client.
func (c *conn) newSession(ctx context.Context, q *wire.ConnectRequest) error {
	all, here := c.srv.replica.sessionCount(c.addr)
	if all >= c.srv.cfg.MaxSessions || here >= c.srv.cfg.MaxSessionsPerAddr {
		c.log.Warn().Msg("too many sessions, connection refused")
		return errTooManySessions
	}
	for {
		id := c.srv.newSessionID()
		g, err := c.proposeAndWait(ctx, command.Command{Kind: command.CreateSession, Session: id, Timeout: c.srv.negotiateTimeout(q.TimeoutMillis)})
		if err != nil {
			return err
		}
		if g.ok {
			return c.acceptSession(q, g.session)
		}
	}
}

// newSessionID returns a random session ID. As in Apache ZooKeeper, the high byte is this member's
// number, or 1 on a standalone server.
func (s *Server) newSessionID() session.ID {
	var b [8]byte
	rand.Read(b[1:])
	b[0] = 1
	if !s.cfg.Ensemble.standalone() {
		b[0] = byte(s.cfg.Ensemble.Number)
	}
	return session.ID(binary.BigEndian.Uint64(b[:]))
}

// reattach resumes the client's existing session if the password is correct. Unlike in Apache
// ZooKeeper, the password is checked first, so a wrong password cannot disconnect the session's
// owner.
func (c *conn) reattach(ctx context.Context, q *wire.ConnectRequest) error {
	id := session.ID(q.SessionID)
	if !hmac.Equal(c.srv.replica.password(id), q.Password) {
		return c.rejectSession(q)
	}
	known, _ := c.srv.replica.session(id) // the session may be missing if this member lags behind
	attach := command.Command{Kind: command.AttachSession, Session: id, Timeout: c.srv.negotiateTimeout(q.TimeoutMillis), Attach: known.Attach}
	for {
		switch g, err := c.proposeAndWait(ctx, attach); {
		case err != nil:
			return err
		case g.ok:
			return c.acceptSession(q, g.session)
		case !g.outdated:
			return c.rejectSession(q)
		case c.clientClosed():
			return errClientGone
		default:
			attach.Attach = g.session.Attach
		}
	}
}

// clientClosed reports whether the client has closed the connection. A leader election can delay an
// attach command until the client has given up and moved to another member. The delayed attach must
// not take the session away from that member.
func (c *conn) clientClosed() bool {
	if c.nc.SetReadDeadline(time.Now().Add(time.Millisecond)) != nil {
		return true
	}
	_, err := c.br.Peek(1)
	return err != nil && !errors.Is(err, os.ErrDeadlineExceeded)
}

// proposeAndWait proposes a command that creates or attaches the connection's session, and waits
// for its result.
func (c *conn) proposeAndWait(ctx context.Context, cmd command.Command) (handshakeResult, error) {
	p := ensemble.Proposal{Origin: c.origin, Seq: uint64(c.number) << 32, Data: cmd.Append(nil), Reserved: true}
	if err := c.srv.writes.Enqueue(ctx, p); err != nil {
		return handshakeResult{}, fmt.Errorf("zkserver: propose: %w", err)
	}
	select {
	case g := <-c.handshakeDone:
		return g, nil
	case <-c.done:
		return handshakeResult{}, c.cause
	}
}

// negotiateTimeout clamps a client's requested session timeout to the configured range.
func (s *Server) negotiateTimeout(millis int32) time.Duration {
	wanted := time.Duration(millis) * time.Millisecond
	return min(max(wanted, s.cfg.MinSessionTimeout), s.cfg.MaxSessionTimeout)
}

// acceptSession binds the session to the connection and sends the connect response.
func (c *conn) acceptSession(q *wire.ConnectRequest, s session.Session) error {
	if !c.readOnly.Load() { // in read-only mode, joinReadOnly has already set these fields
		c.session, c.attach, c.timeout = s.ID, s.Attach, s.Timeout
	}
	c.lastActive.Store(int64(c.srv.clock()))
	err := c.sendResponse(&wire.ConnectResponse{
		TimeoutMillis: int32(s.Timeout.Milliseconds()),
		SessionID:     int64(s.ID),
		Password:      c.srv.replica.password(s.ID),
		HasReadOnly:   q.HasReadOnly,
		ReadOnly:      c.readOnly.Load(),
	})
	if err != nil {
		return err
	}
	return c.nc.SetDeadline(time.Time{})
}

// rejectSession sends the connect response that means "session expired".
func (c *conn) rejectSession(q *wire.ConnectRequest) error {
	err := c.sendResponse(&wire.ConnectResponse{
		Password:    make([]byte, passwordSize),
		HasReadOnly: q.HasReadOnly,
	})
	if err != nil {
		return err
	}
	return errSessionRefused
}

func (c *conn) sendResponse(r *wire.ConnectResponse) error {
	b, start := wire.BeginFrame(nil)
	b = wire.EndFrame(r.Append(b), start)
	// Renew the deadline, because committing the command may have taken a long time.
	if err := c.nc.SetWriteDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return fmt.Errorf("zkserver: handshake: %w", err)
	}
	if _, err := c.nc.Write(b); err != nil {
		return fmt.Errorf("zkserver: handshake: %w", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sent++
	c.tally.BytesOut += int64(len(b))
	return nil
}

// In read-only mode (ZooKeeper Administrator's Guide, "Experimental Options"), a member without a
// leader keeps serving the clients that opt in. These clients read the member's local state, which
// may be stale, and get NotReadOnly for writes and syncs. Their sessions are not recorded in the
// replicated log. A new client gets a session ID that is local to this member, and a client with an
// existing session keeps its ID.

// joinReadOnly completes a handshake in read-only mode. The connection lasts until the member has a
// leader again.
func (c *conn) joinReadOnly(q *wire.ConnectRequest) error {
	r := c.srv.replica
	if !q.HasReadOnly || !q.ReadOnly {
		return errNotServing
	}
	if err := c.checkZxid(q.LastZxidSeen); err != nil {
		return err
	}
	sess := session.Session{ID: session.ID(q.SessionID), Timeout: c.srv.negotiateTimeout(q.TimeoutMillis)}
	if sess.ID == 0 {
		sess.ID = c.srv.newSessionID()
	} else if known, ok := r.session(sess.ID); ok && hmac.Equal(r.password(sess.ID), q.Password) {
		sess = known
	} else {
		return errNotServing // do not answer "expired": the session may exist on other members
	}
	c.session, c.attach, c.timeout = sess.ID, sess.Attach, sess.Timeout
	c.readOnly.Store(true)
	if !c.srv.isReadOnly() { // Read-only mode ended concurrently, and resumeService may have missed this connection.
		return errNotServing
	}
	return c.acceptSession(q, sess)
}

// whenReadOnly returns the op that replaces o on a read-only connection.
func (o *op) whenReadOnly(c *conn) *op {
	switch o.kind {
	case isWrite, isSync:
		return notReadOnly
	case isClose:
		if _, ok := c.srv.replica.session(c.session); ok {
			return cannotClose
		}
		return closeHere
	}
	return o
}

var (
	notReadOnly = &op{read: rejectReadOnly}
	cannotClose = &op{kind: isLast, read: rejectReadOnly}
	closeHere   = &op{kind: isLast, read: readNothing}
)

// rejectReadOnly answers a request with NotReadOnly.
func rejectReadOnly(_ *view, _ *wire.Decoder, b []byte) ([]byte, wire.Code) {
	return b, wire.NotReadOnly
}
