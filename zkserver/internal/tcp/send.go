package tcp

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/mwqueue/mw/zkserver/ensemble"
)

// send maintains the connection for one stream to a member, and sends the queued items until ctx is
// done. Items queued while there is no connection are dropped, because the ensemble retransmits
// them if necessary.
func (t *Transport) send(ctx context.Context, r ensemble.Receiver, m *member, s stream, q *queue) {
	log := t.cfg.Log.With().Int("member", m.Number).Str("addr", m.Address).Logger()
	logged := "" // the last error that was logged
	inEnsemble := r.Credentials().Cluster != 0
	if s == streamRaft && !inEnsemble {
		<-ctx.Done() // SetMembers restarts this sender once this server has joined an ensemble
		return
	}
	first := s == streamRaft || !inEnsemble // only one stream per member logs, to avoid duplicate messages
	up := false                             // true from a successful dial until the member's host refuses a connection
	for wait := redialMin; ctx.Err() == nil; {
		q.take(nil)
		c, err := t.dial(ctx, r, m.Member, s)
		if s == streamRaft {
			m.refuses.Store(errors.Is(err, syscall.ECONNREFUSED))
		}
		if err == nil {
			if first {
				log.Info().Msg("member reached")
			}
			if s == streamFrames {
				r.ReceiveReached(m.Number)
			}
			logged, wait, up = "", redialMin, true
			began := time.Now()
			err = t.sendOn(ctx, c, q)
			if time.Since(began) > redialMax {
				wait = redialFirst
			}
		} else if up && errors.Is(err, syscall.ECONNREFUSED) {
			up = false
			if first {
				r.ReceiveGone(m.Number)
			}
		}
		if ctx.Err() != nil {
			return
		}
		refused, isRefused := errors.AsType[*refusal](err)
		if isRefused && refused.removed && first {
			r.ReceiveRemoved(m.Number, refused.why)
		}
		if text := err.Error(); first && text != logged {
			logged = text
			if isRefused {
				log.Error().Err(err).Msg("member refused the connection")
			} else {
				log.Warn().Err(err).Msg("member not reached")
			}
		}
		_ = async.Sleep(ctx, wait)
		wait = min(2*wait, redialMax)
	}
}

// dial connects to a member and performs the handshake. The caller must close the connection.
func (t *Transport) dial(ctx context.Context, r ensemble.Receiver, to ensemble.Member, s stream) (*conn, error) {
	c, to, err := t.connectWithFallback(ctx, to)
	if err != nil {
		return nil, err // the error already mentions dialing
	}
	stop := context.AfterFunc(ctx, func() { c.Close() })
	defer stop()
	if err := t.dialHandshake(c, r, to, s); err != nil {
		c.Close()
		return nil, fmt.Errorf("handshake: %w", err)
	}
	t.limiter.remember(c.RemoteAddr()) // the member probably dials this server from the same IP address
	return &conn{Conn: socket.WrapTCP(c)}, nil
}

// connectWithFallback connects to a member, and returns the member with the address that it has used. If
// the host name does not resolve, it tries the configured address. A member advertises the name in its own
// server line, which other hosts may not know.
func (t *Transport) connectWithFallback(ctx context.Context, to ensemble.Member) (net.Conn, ensemble.Member, error) {
	c, err := t.connect(ctx, to)
	_, unresolved := errors.AsType[*net.DNSError](err)
	i := slices.IndexFunc(t.cfg.Members, func(m ensemble.Member) bool { return m.Number == to.Number && m.Address != to.Address })
	if !unresolved || i < 0 {
		return c, to, err
	}
	configured := t.cfg.Members[i]
	c, fallbackErr := t.connect(ctx, configured)
	if fallbackErr != nil {
		return nil, to, err // the configured address may be outdated, so a refusal there does not show that the member has exited
	}
	return c, configured, nil
}

func (t *Transport) connect(ctx context.Context, to ensemble.Member) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	return t.cfg.Dial(ctx, to)
}

// dialHandshake performs the dialer's side of the handshake.
func (t *Transport) dialHandshake(c net.Conn, r ensemble.Receiver, to ensemble.Member, s stream) error {
	if err := c.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return err
	}
	h := hello{low: oldestVersion, high: newestVersion, stream: s, to: to.Number, from: r.Credentials()}
	if _, err := c.Write(h.append(nil)); err != nil {
		return err
	}
	spoken, err := readAnswer(c, magic, 1)
	if err != nil {
		return err
	}
	if spoken[0] < oldestVersion || spoken[0] > newestVersion {
		return errMalformed
	}
	if err := t.cfg.Check(to, c); err != nil {
		return err
	}
	if _, err := c.Write(appendProcessID(nil, t.processID)); err != nil {
		return err
	}
	if _, err := readAnswer(c, "", 0); err != nil {
		return err
	}
	return c.SetDeadline(time.Time{})
}

// sendOn sends queued items until the connection fails or ctx is done, and then closes the
// connection.
func (t *Transport) sendOn(ctx context.Context, c *conn, q *queue) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(ctx, func() { c.Close() })()
	var listening sync.WaitGroup
	listening.Go(func() { cancel(c.readKeepalives()) })
	defer listening.Wait()
	defer c.Close()
	err := pump(ctx, c, q)
	if why := context.Cause(ctx); why != nil {
		err = why
	}
	return err
}

// pump writes queued items, and keepalives.
func pump(ctx context.Context, c *conn, q *queue) error {
	w := bufio.NewWriterSize(c, 64<<10)
	every := async.NewAlignedTicker(keepaliveEvery)
	defer every.Stop()
	socket, _ := c.Conn.(tryWriter)
	q.attach(socket)
	defer q.attach(nil)
	for {
		withKeepalive := false
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-every.C:
			withKeepalive = true // also renews the write deadline, which direct writes do not
		case <-q.wake:
		}
		if err := q.flush(w, withKeepalive); err != nil {
			return err
		}
	}
}
