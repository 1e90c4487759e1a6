package tcp

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/internal/membership"
)

const (
	drainTimeout = 500 * time.Millisecond

	// joiningBytes is the maximum record size while the sender or the receiver has not joined an
	// ensemble yet.
	joiningBytes = 1 << 20
)

// closeRefused revalidates the accepted connections after each membership change, and closes those
// with invalid credentials.
func (t *Transport) closeRefused(ctx context.Context, r ensemble.Receiver) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-t.membersChanged:
		}
		for _, c := range t.streams.list() {
			err := r.Judge(c.credentials)
			if err != nil {
				t.cfg.Log.Info().Int("member", c.credentials.Number).Err(err).Msg("connection closed")
				c.Close()
			}
		}
	}
}

// accept accepts connections until ctx is done or the listener fails.
func (t *Transport) accept(ctx context.Context, r ensemble.Receiver) error {
	var g errgroup.Group
	defer g.Wait()
	for {
		c, err := t.cfg.Listener.Accept()
		if ctx.Err() != nil {
			if err == nil {
				c.Close()
			}
			return nil
		}
		if err != nil {
			if errors.Is(err, net.ErrClosed) {
				return fmt.Errorf("tcp: accept: %w", err)
			}
			t.cfg.Log.Warn().Err(err).Msg("cannot accept member connection")
			_ = async.Sleep(ctx, redialMax) // the process may have run out of file descriptors
			continue
		}
		// Handshakes are registered here, in the order of their arrival. Otherwise an earlier connection whose
		// goroutine starts late could evict a later one.
		pending, evicted := t.limiter.begin(c)
		g.Go(func() error {
			for _, old := range evicted {
				old.Close() // not in the loop that accepts, because closing a TLS connection writes to the network
			}
			t.handle(ctx, c, pending, r)
			return nil
		})
	}
}

// handle serves one connection.
func (t *Transport) handle(ctx context.Context, nc net.Conn, pending *handshake, r ensemble.Receiver) {
	defer nc.Close()
	defer context.AfterFunc(ctx, func() { nc.Close() })()
	h, processID, leave, err := t.acceptHandshake(nc, r, pending)
	if t.limiter.end(pending) {
		err = errEvicted
	}
	if leave != nil {
		defer leave()
	}
	c := h.accept(nc)
	if err == nil {
		in := &acceptedConn{conn: c, stream: h.stream, processID: processID, credentials: h.from, done: make(chan struct{})}
		defer close(in.done)
		err = t.enter(ctx, in)
		defer t.streams.leave(in)
	}
	if err != nil {
		if ctx.Err() == nil && t.refusals.shouldLog(nc.RemoteAddr(), err, time.Now()) {
			t.cfg.Log.Warn().Stringer("addr", nc.RemoteAddr()).Err(err).Msg("connection refused")
		}
		return
	}
	if h.stream == streamSnapshot {
		t.receiveSnapshot(ctx, c, r, h.from)
		return
	}
	if err := t.receive(c, r, h); ctx.Err() == nil && !isClosed(err) {
		t.cfg.Log.Debug().Int("member", h.from.Number).Err(err).Msg("member connection closed")
	}
}

// receive reads a stream's records until the connection closes.
func (t *Transport) receive(c *conn, r ensemble.Receiver, h hello) error {
	done := make(chan struct{})
	var life sync.WaitGroup
	life.Go(func() { c.keepAlive(done) })
	defer life.Wait()
	defer c.Close()
	defer close(done)
	in := bufio.NewReaderSize(c, 64<<10)
	allowed := func(size int64) bool {
		return size <= joiningBytes || size <= maxRecord && !c.joining && r.Credentials().Cluster != 0
	}
	for {
		b, err := readRecord(in, allowed)
		if err == nil && len(b) > 0 { // an empty record is a keepalive
			err = deliver(r, h, b)
		}
		if err != nil {
			return err
		}
	}
}

// acceptHandshake performs the acceptor's side of the handshake. If the returned leave function is
// not nil, the caller must call it when the connection closes.
func (t *Transport) acceptHandshake(c net.Conn, r ensemble.Receiver, k *handshake) (h hello, processID uint64, leave func(), err error) {
	if err := c.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return hello{}, 0, nil, err
	}
	if h, err = readHello(c); err != nil && !errors.Is(err, errVersion) {
		return hello{}, 0, nil, fmt.Errorf("handshake: %w", err)
	}
	h.from.Address = membership.SeenFrom(c.RemoteAddr().String(), h.from.Address, t.address(h.from.Number))
	refused := t.check(c, h)
	if refused == nil {
		leave, refused = t.admit(c, r, h.from)
	}
	if refused == nil {
		t.limiter.end(k) // the handshake limit must not evict an admitted peer
	}
	version, ok := h.negotiate()
	if !ok {
		version = newestVersion
	}
	err = writeAnswer(c, magic, []byte{version}, refused)
	if refused != nil {
		drain(c)
		return hello{}, 0, nil, refused
	}
	if err == nil {
		processID, err = readProcessID(c)
	}
	if err == nil {
		err = c.SetDeadline(time.Time{})
	}
	if err != nil {
		return hello{}, 0, leave, fmt.Errorf("handshake: %w", err)
	}
	return h, processID, leave, nil
}

// admit asks the Receiver to admit the dialer's credentials. It also enforces the connection limits
// for servers that have not joined an ensemble yet.
func (t *Transport) admit(c net.Conn, r ensemble.Receiver, from ensemble.Credentials) (leave func(), err error) {
	gone := func() {}
	if from.Cluster == 0 || r.Credentials().Cluster == 0 {
		if gone, err = t.limiter.addJoining(c.RemoteAddr()); err != nil {
			return nil, fmt.Errorf("member %d: %w", from.Number, err)
		}
	}
	left, err := r.Admit(from)
	if err != nil {
		gone()
		return nil, err
	}
	if from.Cluster != 0 && from.Cluster == r.Credentials().Cluster {
		t.limiter.remember(c.RemoteAddr())
	}
	return func() { left(); gone() }, nil
}

// drain discards the data that a refused dialer sent after its hello message. Closing a socket with
// unread data would reset the connection, and the dialer might never receive the refusal.
func drain(c net.Conn) {
	if half, ok := c.(interface{ CloseWrite() error }); ok && half.CloseWrite() != nil {
		return
	}
	if c.SetReadDeadline(time.Now().Add(drainTimeout)) == nil {
		_, _ = io.CopyN(io.Discard, c, 4<<10) // best effort
	}
}

// check validates a dialer's hello message, and returns the reason to refuse the dialer, if any.
func (t *Transport) check(c net.Conn, h hello) error {
	_, supported := h.negotiate()
	switch {
	case !supported:
		return fmt.Errorf("the peer supports protocol versions %d to %d, but member %d supports versions %d to %d: their mw releases are too far apart", h.low, h.high, t.cfg.Number, oldestVersion, newestVersion)
	case h.to != t.cfg.Number:
		return fmt.Errorf("member %d expects member %d at this address, but this is member %d", h.from.Number, h.to, t.cfg.Number)
	case h.stream < streamRaft || h.stream > streamSnapshot:
		return fmt.Errorf("member %d asks for a stream of kind %d", h.from.Number, h.stream)
	case h.from.Cluster == 0 && h.stream != streamFrames:
		return fmt.Errorf("member %d belongs to no ensemble yet and may only send hellos", h.from.Number)
	}
	other := ensemble.Member{Number: h.from.Number, Address: h.from.Address}
	if known := t.member(other.Number); known != nil {
		other = known.Member
	}
	if err := t.cfg.Check(other, c); err != nil {
		return fmt.Errorf("member %d: %w", h.from.Number, err)
	}
	return nil
}

// deliver passes a record to the Receiver.
func deliver(r ensemble.Receiver, h hello, b []byte) error {
	if h.stream == streamFrames {
		r.ReceiveFrame(h.from, b)
		return nil
	}
	m := &pb.Message{}
	if err := proto.Unmarshal(b, m); err != nil {
		return fmt.Errorf("%w: %w", errMalformed, err)
	}
	r.ReceiveRaft(h.from, m)
	return nil
}
