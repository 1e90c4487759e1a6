package zkserver

import (
	"context"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
)

const (
	// writeChunk is how many bytes a client must accept within its session timeout to stay
	// connected.
	writeChunk = 64 << 10

	// maxReusedOutput is the capacity of the largest output buffer that a connection reuses.
	maxReusedOutput = 64 << 10

	// maxDirectOutput is the most output that readLoop or the apply thread sends without waking
	// writeLoop. This amount nearly always fits into the socket's buffer.
	maxDirectOutput = 16 << 10
)

// writeLoop processes the queued requests in order, and sends all buffered output in one write. It
// returns the cause with which to close the connection.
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

// waitWork blocks until writeLoop has work, and then returns nil. If the connection must be closed,
// it returns the cause.
func (c *conn) waitWork() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		switch {
		case c.closed:
			return c.cause
		case c.hasWork():
			return nil
		case c.finishing && c.queue.len() == 0 && !c.writing: // flushNow signals when its write ends
			return errFinished
		}
		c.workReady.Wait()
	}
}

// hasWork reports whether there is something for writeLoop to do. c.mu is held.
func (c *conn) hasWork() bool {
	return len(c.queue.out) > 0 && !c.writing || c.queue.step(c.srv.outLimit()) != nothing
}

// serveQueued answers queued reads and proposes queued writes until queue.step has no further
// action.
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
			// The request is still the oldest, because only this goroutine removes requests in the
			// ready stage.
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

// flushDirect is called by readLoop when it has no more buffered requests. It sends short output
// directly, which is cheaper than waking writeLoop. It leaves all other work to writeLoop.
func (c *conn) flushDirect() error {
	c.mu.Lock()
	short := len(c.queue.out) <= maxDirectOutput
	c.mu.Unlock()
	if short {
		if err := c.flush(); err != nil {
			return err
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hasWork() {
		c.workReady.Signal()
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

// flushNow sends short output with one non-blocking write, and leaves any remainder to writeLoop.
func (c *conn) flushNow(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	// A non-blocking write needs no deadline, but it would fail if the socket's existing deadline
	// had passed.
	able := c.socket != nil && !c.writing && !c.closed && c.deadline.Sub(now) >= c.timeout
	if n := len(c.queue.out); able && 0 < n && n <= maxDirectOutput {
		out := c.beginSending(now)
		c.mu.Unlock()
		sent := c.socket.TryWrite(out)
		if sent > 0 && c.notReading.Load() {
			c.lastActive.Store(int64(now.Sub(c.srv.start)))
		}
		c.mu.Lock()
		c.endSending(out, sent)
	}
	if c.hasWork() || c.finishing || c.closed {
		c.workReady.Signal()
	}
}

// beginSending removes the buffered output from the queue and returns it. c.mu must be held.
func (c *conn) beginSending(now time.Time) []byte {
	out := c.queue.out
	c.writing = true
	c.queue.out, c.spare = c.spare, nil
	c.queue.sendingEvents, c.queue.outEvents = c.queue.outEvents, 0
	c.queue.sending = len(out)
	c.peak = max(c.peak, len(out))
	c.progress.Store(int64(now.Sub(c.srv.start))) // a stall is measured from the start of the write
	return out
}

// endSending records that the first n bytes of the out slice were sent. It puts the remainder back
// at the front of the output buffer. c.mu must be held.
func (c *conn) endSending(out []byte, n int) {
	q := &c.queue
	if n < len(out) {
		q.out = append(out[n:len(out):len(out)], q.out...)
		q.outEvents += q.sendingEvents
	}
	c.writing = false
	q.sendingEvents, q.sending = 0, 0
	c.countOutput()
	if n == len(out) && cap(out) <= maxReusedOutput {
		c.spare = out[:0]
	}
	c.queueSpace.Signal()
}

// write sends b. It fails if the client does not accept writeChunk bytes within the session
// timeout.
func (c *conn) write(b []byte, now time.Time) error {
	for {
		// Setting a deadline costs as much as answering a small read, so renew the deadline only
		// when half of its time has elapsed.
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
			c.lastActive.Store(int64(c.srv.clock()))
		}
		if len(b) == 0 {
			return nil
		}
		now = time.Now()
		c.progress.Store(int64(now.Sub(c.srv.start)))
	}
}

// A request of a few bytes can produce a reply of a megabyte, which stays in memory until the
// client reads it. So the server tracks the total buffered output, and lowers each connection's
// limit when the total is high.

// countStep is the granularity, in bytes, at which a connection updates Server.output. Updating it
// for every reply would make all connections contend for one counter.
const countStep = 4 << 10

// countOutput updates the connection's share of Server.output. c.mu must be held.
func (c *conn) countOutput() {
	if c.closed {
		return // removeConn subtracts a closed connection's share, and may already have done so
	}
	have := len(c.queue.out) + c.queue.sending
	diff := have - c.counted
	if diff == 0 || -countStep < diff && diff < countStep && have > 0 {
		return
	}
	c.counted = have
	c.srv.output.Add(int64(diff))
}

// outLimit returns the current limit on one connection's buffered output, in bytes. At the limit,
// the server pauses serving the connection.
func (s *Server) outLimit() int {
	output := s.output.Load()
	if output < s.cfg.MaxOutput {
		return outputLimit
	}
	s.paused.Store(true)
	if output < 2*s.cfg.MaxOutput {
		return reducedOutputLimit
	}
	return 0
}

// eventLimit returns the current limit on the connection's buffered events, in bytes. An event is
// smaller than its watch, so all watches of a connection can fire at once while the server has
// memory for output. A persistent watch can fire for every operation of a multi, so the limit also
// grows with the request size. c.mu must be held.
func (c *conn) eventLimit() int {
	s := c.srv
	switch output := s.output.Load(); {
	case output < s.cfg.MaxOutput:
		return max(maxEventBytes, int(min(max(c.watchPeak, 4*int64(s.cfg.MaxFrame)), s.cfg.MaxOutput)))
	case output < 2*s.cfg.MaxOutput:
		return reducedEventBytes
	}
	return reducedOutputLimit
}

// maintenancePeriod is the interval of maintenanceLoop.
const maintenancePeriod = 500 * time.Millisecond

// maintenanceLoop reclaims memory until ctx ends. It disconnects stalled clients when the output or
// input budget is exhausted, and frees the buffers of idle connections.
func (s *Server) maintenanceLoop(ctx context.Context) error {
	tick := async.NewAlignedTicker(maintenancePeriod)
	defer tick.Stop()
	for trimmed := time.Now(); ; {
		select {
		case <-ctx.Done():
			return nil
		case now := <-tick.C:
			s.closeSlowReceivers()
			s.closeSlowSenders()
			if now.Sub(trimmed) >= trimPeriod {
				s.trimBuffers()
				trimmed = now
			}
		}
	}
}

// closeSlowReceivers disconnects clients that have stopped reading, if the total output exceeds
// Config.MaxOutput. It also wakes the connections that were paused by that limit.
func (s *Server) closeSlowReceivers() {
	paused := s.paused.Swap(false)
	overLimit := s.output.Load() >= s.cfg.MaxOutput
	if !paused && !overLimit {
		return
	}
	now, timeout := s.clock(), stallTimeout
	if s.output.Load() >= 2*s.cfg.MaxOutput {
		timeout = stallTimeout / 4 // act sooner, because no client is served at this level
	}
	for _, c := range s.replica.connections() {
		c.mu.Lock()
		stuck := overLimit && c.queue.sending > 0 && c.counted > reducedOutputLimit && now-time.Duration(c.progress.Load()) > timeout
		c.workReady.Signal()
		c.queueSpace.Signal()
		c.mu.Unlock()
		if stuck {
			c.log.Warn().Msg("client does not read its replies, connection closed")
			c.close(errSlowReader)
		}
	}
}

// A connection frees its output buffers if they are larger than maxIdleBuffer and no socket write
// has exceeded that size for trimPeriod.
const (
	maxIdleBuffer = 2 << 10
	trimPeriod    = 10 * time.Second
)

// trimBuffers frees large output buffers that have not been needed recently. Otherwise thousands of
// connections that were each busy once would keep their memory.
func (s *Server) trimBuffers() {
	for _, c := range s.replica.connections() {
		c.mu.Lock()
		if c.peak <= maxIdleBuffer {
			if cap(c.spare) > maxIdleBuffer {
				c.spare = nil
			}
			if len(c.queue.out) == 0 && cap(c.queue.out) > maxIdleBuffer {
				c.queue.out = nil
			}
		}
		c.peak = 0
		c.mu.Unlock()
	}
}
