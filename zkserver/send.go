package zkserver

import (
	"context"
	"time"
)

const (
	// writeChunk is how much a client must receive within its session timeout, or it
	// is disconnected.
	writeChunk = 64 << 10

	// keepOut is the largest output buffer that a connection keeps.
	keepOut = 64 << 10

	// directOut is the most that readLoop sends itself. So much nearly always fits
	// into the socket's buffer.
	directOut = 16 << 10
)

// writeLoop serves the queued requests, each in its turn, and sends all output that is
// ready in one write. It returns the cause to close the connection with.
func (c *conn) writeLoop(ctx context.Context) error {
	for {
		if err := c.waitWork(); err != nil {
			return err
		}
		if err := c.serveQueued(ctx); err != nil {
			return err
		}
		if err := c.flush(); err != nil {
			return err
		}
	}
}

// waitWork returns nil when there is something to do, or the cause when the connection
// is to be closed.
func (c *conn) waitWork() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		switch {
		case c.closed:
			return c.cause
		case c.hasWork():
			return nil
		case c.finishing && c.queue.len() == 0:
			return errFinished
		}
		c.work.Wait()
	}
}

// hasWork reports whether there is something for writeLoop to do. c.mu is held.
func (c *conn) hasWork() bool {
	return len(c.queue.out) > 0 && !c.writing || c.queue.step(c.srv.outLimit()) != nothing
}

// serveQueued answers queued reads and proposes held writes, as far as it can without
// waiting.
func (c *conn) serveQueued(ctx context.Context) error {
	for {
		c.mu.Lock()
		if c.closed {
			c.mu.Unlock()
			return c.cause
		}
		step := c.queue.step(c.srv.outLimit())
		var oldest request
		if step == serveOldest {
			oldest = *c.queue.oldest()
		}
		c.mu.Unlock()

		switch step {
		case nothing:
			return nil
		case serveOldest:
			// It is still the oldest: only this goroutine removes a ready request.
			if err := c.srv.replica.read(c, oldest.xid, oldest.op, oldest.body, true); err != nil {
				return err
			}
		case proposeNext:
			if err := c.proposeNext(ctx); err != nil {
				return err
			}
		}
	}
}

// flushDirect is for readLoop at the end of a burst: sending a short reply itself costs
// less than waking writeLoop. Everything else is left to writeLoop.
func (c *conn) flushDirect() error {
	c.mu.Lock()
	short := len(c.queue.out) <= directOut
	c.mu.Unlock()
	if short {
		if err := c.flush(); err != nil {
			return err
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hasWork() {
		c.work.Signal()
	}
	return nil
}

// flush sends the output, unless another goroutine is doing so.
func (c *conn) flush() error {
	c.mu.Lock()
	if c.writing || len(c.queue.out) == 0 {
		c.mu.Unlock()
		return nil
	}
	now := time.Now()
	out := c.beginSending(now)
	c.mu.Unlock()

	err := c.write(out, now)

	c.mu.Lock()
	defer c.mu.Unlock()
	c.endSending(out, len(out))
	return err
}

// flushNow sends a short output as far as the socket takes it, and leaves the rest to writeLoop.
// It never waits for the client.
func (c *conn) flushNow(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	// Only a write that may wait needs the deadline, but with one that has passed none is made.
	able := c.socket != nil && !c.writing && !c.closed && c.deadline.Sub(now) >= c.timeout
	if n := len(c.queue.out); able && 0 < n && n <= directOut {
		out := c.beginSending(now)
		c.mu.Unlock()
		sent := c.socket.TryWrite(out)
		if sent > 0 && c.notReading.Load() {
			c.heard.Store(int64(now.Sub(c.srv.start)))
		}
		c.mu.Lock()
		c.endSending(out, sent)
	}
	if c.hasWork() || c.finishing || c.closed {
		c.work.Signal()
	}
}

// beginSending takes the output. c.mu is locked.
func (c *conn) beginSending(now time.Time) []byte {
	out := c.queue.out
	c.writing = true
	c.queue.out, c.spare = c.spare, nil
	c.queue.sendingEvents, c.queue.outEvents = c.queue.outEvents, 0
	c.queue.sending = len(out)
	c.peak = max(c.peak, len(out))
	c.progress.Store(int64(now.Sub(c.srv.start))) // until now there was nothing to receive
	return out
}

// endSending is called when n bytes of out were sent. The rest is output again. c.mu is locked.
func (c *conn) endSending(out []byte, n int) {
	q := &c.queue
	if n < len(out) {
		q.out = append(out[n:len(out):len(out)], q.out...)
		q.outEvents += q.sendingEvents
	}
	c.writing = false
	q.sendingEvents, q.sending = 0, 0
	c.countOutput()
	if n == len(out) && cap(out) <= keepOut {
		c.spare = out[:0]
	}
	c.room.Signal()
}

// write sends b. It fails when the client does not receive a chunk within the session
// timeout.
func (c *conn) write(b []byte, now time.Time) error {
	for {
		// Setting a deadline costs as much as answering a small read, so it is moved only
		// when half of it has passed.
		if c.deadline.Sub(now) < c.timeout {
			c.deadline = now.Add(2 * c.timeout)
			if err := c.nc.SetWriteDeadline(c.deadline); err != nil {
				return err
			}
		}
		n := min(len(b), writeChunk)
		if _, err := c.nc.Write(b[:n]); err != nil {
			return err
		}
		b = b[n:]
		if c.notReading.Load() {
			c.heard.Store(int64(c.srv.clock()))
		}
		if len(b) == 0 {
			return nil
		}
		now = time.Now()
		c.progress.Store(int64(now.Sub(c.srv.start)))
	}
}
