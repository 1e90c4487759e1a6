package zkserver

import (
	"time"

	"github.com/mwqueue/mw/zkserver/tree"
	"github.com/mwqueue/mw/zkserver/watch"
	"github.com/mwqueue/mw/zkserver/wire"
)

// How the apply thread reaches the connections. It appends to their outputs, and never waits
// for a client. If few have something new it sends that itself, as far as the sockets take it;
// else the connections do the sending, on all processors.

// The apply thread writes to the sockets itself if at most this many connections have new output.
// For a few connections, sending is cheaper than waking a goroutine for each.
const (
	// memberDirectSends is small because the next batch may be waiting.
	memberDirectSends = 16

	// standaloneDirectSends covers every reply of one run. A standalone server waits for the clients that it
	// has just answered before it writes the next batch: see standaloneInlineBytes.
	standaloneDirectSends = applyRun
)

// fire sends an event to each connection that watches one of the changes and may read
// the znode. Then it answers what waited for them.
func (r *replica) fire(changes []tree.Change) {
	for _, ch := range changes {
		event := watch.Event{Type: watch.EventType(ch.Kind), Path: ch.Path}
		var last *conn
		n := 0
		for _, id := range r.watches.Fire(event) {
			if c := r.conns[uint32(id)]; c != nil {
				r.notify(c, ch)
				last = c
				n++
			}
		}
		if n > 0 {
			last.srv.stats.Notified(int(ch.Kind), n)
		}
	}
	r.wake(changes)
}

// notify appends an event to a connection's output, or disconnects the client when too
// much would wait for it. The limit is checked before the memory is taken: one change
// may have thousands of watchers, and a multi thousands of changes.
func (r *replica) notify(c *conn, ch tree.Change) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || !ch.Readable(c.ids) {
		return
	}
	q := &c.queue
	size := eventOverhead + len(ch.Path)
	if q.outEvents+q.sendingEvents+size > c.srv.eventLimit() {
		// At once: the client must get no reply that shows the change.
		c.shut(errSlowReader)
		r.toHangUp = append(r.toHangUp, c)
		return
	}
	q.out = appendEvent(q.out, wire.EventType(ch.Kind), ch.Path)
	q.outEvents += size
	c.sent++
	c.countOutput()
	r.touch(c)
}

// answer sends the reply to a write. The write is the oldest request of its connection:
// reads before it were answered before it was proposed, and writes before it were
// applied first.
func (r *replica) answer(c *conn, seq uint64, a *applied, now time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return
	}
	if c.queue.len() == 0 || c.queue.oldest().seq != seq {
		r.toClose = append(r.toClose, closing{c, errOrder})
		return
	}
	q := c.queue.oldest()
	before := len(c.queue.out)
	c.queue.out = appendReply(c.queue.out, q, a)
	c.countOutput()
	c.sent++
	c.tally.Add(q.op.tag, q.xid, a.zxid, len(c.queue.out)-before, now, now-q.since)
	c.srv.stats.Writes.Add(now - q.since)
	r.answered(c)
	r.touch(c)
}

// flushOutputs has the connections send what apply has appended, and closes those that
// must end. No lock is held.
func (r *replica) flushOutputs() {
	now := time.Now()
	for i, c := range r.touched {
		c.touched = false
		if len(r.touched) <= r.directSends {
			c.flushNow(now)
		} else {
			c.work.Signal()
		}
		r.touched[i] = nil
	}
	r.touched = r.touched[:0]
	for _, d := range r.toClose {
		d.conn.close(d.cause)
	}
	clear(r.toClose)
	r.toClose = r.toClose[:0]
	for _, c := range r.toHangUp {
		c.hangUp()
	}
	clear(r.toHangUp)
	r.toHangUp = r.toHangUp[:0]
	for _, path := range r.overQuota {
		r.quotaLog.Warn().Str("path", path).Msg("soft quota exceeded")
	}
	r.overQuota = r.overQuota[:0]
	for _, id := range r.expired {
		if r.onExpiry != nil {
			r.onExpiry(id)
		}
	}
	r.expired = r.expired[:0]
}

func (r *replica) touch(c *conn) {
	if !c.touched {
		c.touched = true
		r.touched = append(r.touched, c)
	}
}
