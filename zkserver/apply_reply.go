package zkserver

import (
	"encoding/binary"
	"time"

	"github.com/mwqueue/mw/zkserver/internal/txn"
	"github.com/mwqueue/mw/zkserver/internal/watch"
	"github.com/mwqueue/mw/zkserver/tree"
	"github.com/mwqueue/mw/zkserver/wire"
)

// An appliedWrite holds the outcome of a write, from which its reply is encoded.
type appliedWrite struct {
	body wire.Decoder // the request body
	txn  txn.Txn
	zxid int64
	code wire.Code
	res  tree.Result
	by   uint32 // number of the requesting connection, or 0 if it is not on this member

	config []byte // for a reconfig, the new configuration
}

// appendReply appends the frame that answers the write r.
func appendReply(b []byte, r *request, a *appliedWrite) []byte {
	code := a.code
	// A failed multi is reported with an OK header. Its body carries the error code of each
	// operation.
	whole := code == wire.OK || len(a.res.Ops) > 0
	if whole {
		code = wire.OK
	}
	b, start := wire.BeginFrame(b)
	h := wire.ReplyHeader{Xid: r.xid, Zxid: a.zxid, Err: code}
	b = h.Append(b)
	switch {
	case a.config != nil:
		reply := wire.GetDataResponse{Data: a.config, Stat: wire.Stat(a.res.Stat)}
		b = reply.Append(b)
	case whole:
		b = a.txn.AppendResult(b, a.code, &a.res)
	}
	return wire.EndFrame(b, start)
}

// eventOverhead is the size of an event's frame without the path.
const eventOverhead = 4 + 16 + 3*4

// appendEvent appends the frame of a watch event. The zxid identifies the write that caused the
// event. It is -1 for an event that the client missed while it was disconnected.
func appendEvent(b []byte, t wire.EventType, path string, zxid int64) []byte {
	b, start := wire.BeginFrame(b)
	h := wire.ReplyHeader{Xid: wire.XidWatch, Zxid: zxid}
	e := wire.WatcherEvent{Type: t, State: wire.StateSyncConnected, Path: path}
	return wire.EndFrame(e.Append(h.Append(b)), start)
}

// setCode overwrites the error code in the reply header at the end of b.
func setCode(b []byte, code wire.Code) { binary.BigEndian.PutUint32(b[len(b)-4:], uint32(code)) }

// The apply thread appends replies and events to the connections' output buffers, and never waits
// for a client. If only a few connections have new output, the apply thread sends it with
// non-blocking writes. Otherwise it wakes each connection's writeLoop, so that the connections send
// in parallel.

// If at most this many connections have new output, the apply thread writes to their sockets
// directly. For a few connections, that is cheaper than waking a goroutine for each.
const (
	// memberDirectSends is the limit for an ensemble member. It is small because the next batch may
	// already be waiting to be applied.
	memberDirectSends = 16

	// standaloneDirectSends is the limit for a standalone server. It covers every reply of a usual
	// chunk of commands (see applyChunk). Sending delays nothing, because the server waits for the
	// clients that it has just answered before it writes the next batch: see standaloneInlineBytes.
	standaloneDirectSends = applyChunk
)

// fireWatches sends an event to each connection that watches a changed znode and has permission to
// read it. It then answers the await requests whose conditions the changes satisfy.
func (r *replica) fireWatches(changes []tree.Change) {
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
	r.fireAwaits(changes)
}

// notify appends an event to a connection's output, or disconnects the client if its buffered
// events would exceed the limit. The limit is checked before allocating, because one change may
// have thousands of watchers, and one multi may make thousands of changes.
func (r *replica) notify(c *conn, ch tree.Change) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || !ch.Readable(c.ids) {
		return
	}
	q := &c.queue
	size := eventOverhead + len(ch.Path)
	if q.outEvents+q.sendingEvents+size > c.eventLimit() {
		c.refused(limitEvents)
		// Close immediately: the client missed the event, so it must not get a reply that shows the
		// change.
		c.markClosed(errSlowReader)
		r.socketsToClose = append(r.socketsToClose, c)
		return
	}
	q.out = appendEvent(q.out, wire.EventType(ch.Kind), ch.Path, r.zxid)
	q.outEvents += size
	c.sent++
	c.countOutput()
	r.markDirty(c)
}

// replyToWrite appends the reply to a write. The write is always its connection's oldest request:
// earlier reads were answered before it was proposed, and earlier writes were applied first.
func (r *replica) replyToWrite(c *conn, seq uint64, a *appliedWrite, now time.Duration) {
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
	r.popAnswered(c)
	r.markDirty(c)
}

// flushOutputs finishes the work that applying commands has deferred. It sends the appended output,
// closes the connections that were marked for closing, and logs messages. The caller must hold no
// lock.
func (r *replica) flushOutputs() {
	now := time.Now()
	for i, c := range r.dirty {
		c.dirty = false
		if len(r.dirty) <= r.directSends {
			c.flushNow(now)
		} else {
			c.workReady.Signal()
		}
		r.dirty[i] = nil
	}
	r.dirty = r.dirty[:0]
	for _, d := range r.toClose {
		d.conn.close(d.cause)
	}
	clear(r.toClose)
	r.toClose = r.toClose[:0]
	for _, c := range r.socketsToClose {
		c.closeSocket()
		c.logRefusals()
	}
	clear(r.socketsToClose)
	r.socketsToClose = r.socketsToClose[:0]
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

func (r *replica) markDirty(c *conn) {
	if !c.dirty {
		c.dirty = true
		r.dirty = append(r.dirty, c)
	}
}
