package zkserver

import (
	"context"
	"encoding/binary"
	"errors"
	"io"

	"github.com/mwqueue/mw/zkserver/wire"
)

// keepFrame is the largest frame buffer a connection keeps while it is idle.
const keepFrame = smallFrame

// readLoop receives requests until the connection or ctx ends. It returns nil after
// the client's last request: then writeLoop closes the connection when it has sent the
// last reply.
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
		more, frame, err := c.receive(ctx, buf)
		if reserved > 0 {
			c.srv.input.room.Release(reserved)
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
			// One write for all replies of a burst.
			if err := c.flushDirect(); err != nil {
				return err
			}
		}
		if buf = frame; cap(buf) > keepFrame {
			buf = nil
		}
	}
}

// receive reads a request, into buf if it fits, and dispatches it. It reports
// whether more may follow, and returns the frame for reuse.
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

// awaitQueue returns when the next request may be read. It slows down a client that
// sends faster than it is served, or does not receive its replies.
func (c *conn) awaitQueue() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for !c.closed {
		full, onServer := c.queue.full(c.srv.held.Load(), c.srv.outLimit())
		if !full {
			return nil
		}
		c.work.Signal()
		if onServer {
			c.waiting.Add(1)
			c.room.Wait()
			c.waiting.Add(-1)
			continue
		}
		c.notReading.Store(true)
		c.room.Wait()
		c.notReading.Store(false)
	}
	return c.cause
}

// enqueue adds a request behind the unanswered ones.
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
	c.srv.held.Add(int64(r.size))
	return nil
}

// finish has writeLoop close the connection after the last reply.
func (c *conn) finish() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.finishing = true
	c.work.Signal()
}
