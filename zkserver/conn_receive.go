package zkserver

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"github.com/mwqueue/mw/zkserver/wire"
)

// maxReusedFrame is the largest frame buffer a connection keeps while it is idle.
const maxReusedFrame = smallFrame

// readLoop receives requests until the connection or ctx ends. It returns nil after the client's
// last request; writeLoop then closes the connection once the last reply is sent.
func (c *conn) readLoop(ctx context.Context) error {
	var buf []byte
	for {
		if c.draining.Load() {
			c.finish()
			return nil
		}
		if err := c.awaitQueue(); err != nil {
			return err
		}
		reserved, err := c.reserveInput(ctx)
		if err != nil && c.draining.Load() {
			continue
		}
		if err != nil {
			return err
		}
		var more bool
		if reserved > 0 {
			more, err = c.receiveLarge(ctx, int(reserved))
			c.srv.input.bytes.Release(reserved)
		} else {
			more, buf, err = c.receive(ctx, buf)
		}
		if err != nil && c.draining.Load() {
			continue
		}
		if err != nil {
			return err
		}
		if !more {
			c.finish()
			return nil
		}
		if !c.frameBuffered() {
			// Send the replies to all buffered requests in one write.
			if err := c.flushDirect(); err != nil {
				return err
			}
		}
		if cap(buf) > maxReusedFrame {
			buf = nil
		}
	}
}

// largeFrames holds buffers for large requests, such as a multi that submits many tasks. The
// connections share these buffers, so that an idle connection keeps none. The index is a size class:
// the buffers' capacity is a multiple of smallFrame, so it exceeds the reservation by less than smallFrame.
var largeFrames [16]sync.Pool

// receiveLarge is like [conn.receive], but reads a request of the given size into a pooled buffer.
func (c *conn) receiveLarge(ctx context.Context, size int) (more bool, err error) {
	class := (size - 1) / smallFrame
	if class >= len(largeFrames) {
		more, _, err = c.receive(ctx, nil)
		return more, err
	}
	buf, ok := largeFrames[class].Get().(*[]byte)
	if !ok {
		buf = new(make([]byte, 0, (class+1)*smallFrame))
	}
	defer largeFrames[class].Put(buf)
	more, _, err = c.receive(ctx, *buf)
	return more, err
}

// receive reads a request and dispatches it. The request is read into buf if it fits. The method
// reports whether more requests may follow, and returns the frame's buffer for reuse.
func (c *conn) receive(ctx context.Context, buf []byte) (more bool, frame []byte, err error) {
	frame, err = wire.ReadFrame(c.br, buf, c.srv.cfg.MaxFrame)
	c.receiving.Store(0)
	if err != nil {
		switch {
		case err == io.EOF:
			err = errClientGone
		case errors.Is(err, wire.ErrFrameSize):
			c.srv.stats.LargeRejected.Add(1)
		}
		return false, nil, err
	}
	c.received.Add(1)
	c.bytesIn.Add(int64(len(frame)) + 4)
	more, err = c.dispatch(ctx, frame)
	return more, frame, err
}

// frameBuffered reports whether the next frame can be read without waiting for
// the client.
func (c *conn) frameBuffered() bool {
	have := c.br.Buffered()
	if have < 4 {
		return false
	}
	size, _ := c.br.Peek(4)
	return int64(have)-4 >= int64(binary.BigEndian.Uint32(size))
}

// awaitQueue blocks until the next request may be read. It applies backpressure to a client that
// sends faster than it is served, or that does not read its replies.
func (c *conn) awaitQueue() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for !c.closed {
		full, onServer := c.queue.full(c.srv.pendingBytes.Load() >= c.srv.cfg.pendingLimit(), c.srv.outLimit())
		if !full {
			return nil
		}
		c.workReady.Signal()
		if onServer {
			c.waiting.Add(1)
			c.queueSpace.Wait()
			c.waiting.Add(-1)
			continue
		}
		c.notReading.Store(true)
		c.queueSpace.Wait()
		c.notReading.Store(false)
	}
	return c.cause
}

// enqueue appends a request to the connection's queue.
func (c *conn) enqueue(r request) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.enqueueLocked(r)
}

func (c *conn) enqueueLocked(r request) error {
	if c.closed {
		return c.cause
	}
	c.queue.push(r)
	c.srv.pendingBytes.Add(int64(r.size))
	return nil
}

// finish makes writeLoop close the connection after the last reply.
func (c *conn) finish() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.finishing = true
	c.workReady.Signal()
}

// A large request uses memory that no queue accounts for: from the time its first bytes arrive
// until the log accepts it. Thousands of connections may each be sending such a request. So a large
// request must first reserve its size from the input budget (Config.MaxInput), and blocks until the
// reservation succeeds.

// smallFrame is the size up to which a request needs no reservation from the input budget.
const smallFrame = 16 << 10

// errSlowSender closes a connection that is slow to send a large request while other connections
// wait for the input budget.
var errSlowSender = errors.New("zkserver: client is too slow to send its request")

// An inputBudget limits the memory of the large requests that are being received.
type inputBudget struct {
	bytes   *semaphore.Weighted
	waiting atomic.Int32 // number of connections waiting for a reservation
}

func newInputBudget(bytes int64) inputBudget { return inputBudget{bytes: semaphore.NewWeighted(bytes)} }

// reserveInput waits for the next request's length prefix, and reserves memory if the request is
// large. The caller releases the reservation after dispatching the request. Read errors and invalid
// lengths are not returned here; the following ReadFrame reports them.
func (c *conn) reserveInput(ctx context.Context) (reserved int64, err error) {
	head, err := c.br.Peek(4)
	if err != nil {
		return 0, nil
	}
	size := int64(int32(binary.BigEndian.Uint32(head)))
	if size <= smallFrame || size > int64(c.srv.cfg.MaxFrame) {
		return 0, nil
	}
	if !c.srv.input.bytes.TryAcquire(size) {
		if err := c.awaitInput(ctx, size); err != nil {
			return 0, err
		}
	}
	c.receiving.Store(max(1, int64(c.srv.clock())))
	return size, nil
}

// awaitInput blocks until the given number of bytes of the input budget are free. The server cannot
// receive the client's pings meanwhile, so the wait counts as session activity.
func (c *conn) awaitInput(ctx context.Context, size int64) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() { // exits when awaitInput returns
		select {
		case <-c.done:
			cancel()
		case <-ctx.Done():
		}
	}()
	in := &c.srv.input
	in.waiting.Add(1)
	defer in.waiting.Add(-1)
	c.waiting.Add(1)
	defer c.waiting.Add(-1)
	if err := in.bytes.Acquire(ctx, size); err != nil {
		return errShuttingDown
	}
	return nil
}

// closeSlowSenders closes connections that are stalled in a large request while other connections
// wait for the input budget.
func (s *Server) closeSlowSenders() {
	if s.input.waiting.Load() == 0 {
		return
	}
	now := int64(s.clock())
	for _, c := range s.replica.connections() {
		if since := c.receiving.Load(); since != 0 && now-since > int64(stallTimeout) {
			c.log.Warn().Msg("client is too slow to send its request, connection closed")
			c.close(errSlowSender)
		}
	}
}
