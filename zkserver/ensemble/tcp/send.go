package tcp

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"syscall"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/mwqueue/mw/internal/ctxtime"
	"github.com/mwqueue/mw/internal/rawio"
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
		_ = ctxtime.Sleep(ctx, wait)
		wait = min(2*wait, redialMax)
	}
}

// dial connects to a member and performs the handshake. The caller must close the connection.
func (t *Transport) dial(ctx context.Context, r ensemble.Receiver, to ensemble.Member, s stream) (*conn, error) {
	dialing, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	c, err := t.cfg.Dial(dialing, to)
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
	return &conn{Conn: rawio.WrapTCP(c)}, nil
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

var errDropped = errors.New("tcp: the queue was full, and frames were dropped")

// pump writes queued items, and writes keepalives while the queue is idle.
func pump(ctx context.Context, c *conn, q *queue) error {
	w := bufio.NewWriterSize(c, 64<<10)
	every := time.NewTicker(keepaliveEvery)
	defer every.Stop()
	var items []outgoing
	var b []byte
	for silent, dropped := true, false; ; {
		var err error
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-every.C:
			if silent {
				err = writeRecord(w, nil)
			}
			silent = true
		case <-q.wake:
			silent = false
			items, dropped = q.take(items)
			b, err = writeAll(w, items, b)
		}
		if err == nil {
			err = w.Flush()
		}
		if err == nil && dropped {
			err = errDropped
		}
		if err != nil {
			return err
		}
	}
}

// writeAll writes each item as a record. b is a scratch buffer, which writeAll returns for reuse.
func writeAll(w io.Writer, items []outgoing, b []byte) ([]byte, error) {
	for _, o := range items {
		payload := o.frame
		if o.message != nil {
			var err error
			if b, err = (proto.MarshalOptions{}).MarshalAppend(b[:0], o.message); err != nil {
				return b, err
			}
			payload = b
		}
		if err := writeRecord(w, payload); err != nil {
			return b, err
		}
	}
	return b, nil
}

// A queue is the send queue of one stream. The put method drops messages while the queue is full.
// After a frame has been dropped, the sender flushes the queue and closes the connection, which
// makes the ensemble retransmit.
type queue struct {
	wake chan struct{} // signaled when an item is added

	mu      sync.Mutex // protects the fields below
	items   []outgoing
	bytes   int
	dropped bool // a frame was dropped
}

// An outgoing value is a queued Raft message or frame.
type outgoing struct {
	message *pb.Message
	frame   []byte
	size    int // approximate size in bytes
}

func newQueue() *queue { return &queue{wake: make(chan struct{}, 1)} }

func (q *queue) put(o outgoing) {
	q.mu.Lock()
	room := q.bytes == 0 || q.bytes+o.size <= queueBytes
	if room {
		q.items = append(q.items, o)
		q.bytes += o.size
	} else if o.message == nil {
		q.dropped = true
	}
	q.mu.Unlock()
	if room {
		select {
		case q.wake <- struct{}{}:
		default:
		}
	}
}

// take removes and returns all items. The spent parameter is a slice from an earlier call, which
// the queue reuses as its buffer. The dropped result is true if a frame was dropped since the last
// call.
func (q *queue) take(spent []outgoing) (taken []outgoing, dropped bool) {
	clear(spent)
	q.mu.Lock()
	defer q.mu.Unlock()
	taken, dropped = q.items, q.dropped
	q.items, q.bytes, q.dropped = spent[:0], 0, false
	return taken, dropped
}
