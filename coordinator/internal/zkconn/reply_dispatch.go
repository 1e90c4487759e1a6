package zkconn

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/mwqueue/mw/zkserver/wire"
)

const (
	// replyHeaderSize is the size of a [wire.ReplyHeader]: xid (4), zxid (8) and code (4).
	replyHeaderSize = 16

	// maxReply is the largest reply length that is accepted.
	maxReply = 64 << 20

	// overdueFactor is how long a call may wait for its replies, in multiples of conn.maxWait.
	overdueFactor = 3

	// awaitYields is how many times the sender of an await yields the processor, so that other
	// goroutines can add their requests to the same write.
	//
	// The value suits mw's workers. A worker sends the await for its next assignment as soon as it
	// receives an assignment. If that task is short, its result is sent three goroutine switches
	// later: to the worker's loop, to the goroutine that runs the task, and to the goroutine that
	// reports the result.
	awaitYields = 3
)

// errOverdue means that a request got no reply although the connection is alive.
var errOverdue = errors.New("no answer in time")

// readForLibrary reads all or part of the next reply that belongs to the client library. If replies
// to calls or watch events arrive first, it dispatches them.
func (c *conn) readForLibrary(b []byte) (int, error) {
	for c.left == 0 {
		if err := c.nextReply(); err != nil {
			return 0, err
		}
	}
	n, err := c.replies.Read(b[:min(len(b), c.left)])
	c.left -= n
	return n, err
}

// nextReply peeks at the header of the next reply. If the reply belongs to the library, nextReply
// sets c.left. Otherwise it consumes and dispatches the reply.
func (c *conn) nextReply() error {
	c.extendDeadline(4 + replyHeaderSize)
	head, err := c.replies.Peek(4 + replyHeaderSize)
	if err != nil {
		return err
	}
	d := wire.NewDecoder(head)
	size := int(d.Int32())
	var h wire.ReplyHeader
	h.Decode(&d)
	xid, zxid, code := h.Xid, h.Zxid, int32(h.Err)
	if size < replyHeaderSize || size > maxReply {
		return fmt.Errorf("%w: invalid length %d", errMalformed, size)
	}
	switch {
	case xid == wire.XidAuth:
		err = c.checkAuth(code)
	case xid == wire.XidWatch, xid == wire.XidSetWatches, xid >= firstXid:
	default:
		if xid != wire.XidPing {
			c.answered.Store(&libraryReply{xid, time.Now()})
		}
		c.observeZxid(xid, zxid)
		c.left = 4 + size
		return c.checkOldest()
	}
	if err != nil {
		return err
	}
	body, err := c.readBody(size - replyHeaderSize)
	if err != nil {
		return err
	}
	if xid == wire.XidWatch {
		var event wire.WatcherEvent
		d = wire.NewDecoder(body)
		event.Decode(&d)
		c.watches.event(zk.EventType(event.Type), event.Path)
		return nil
	}
	if xid >= firstXid {
		err = c.dispatch(xid, Answer{Code: code, Zxid: zxid, body: body})
		c.observeZxid(xid, zxid)
	}
	return err
}

// observeZxid advances the session's last seen zxid to the zxid of a reply. This is safe for
// watches: the server sends a watch event before any reply that reflects the change, so the session
// has received the events of all earlier writes.
func (c *conn) observeZxid(xid int32, zxid int64) {
	if xid > 0 && zxid > c.seen.Load() {
		c.seen.Store(zxid)
	}
}

// readBody consumes a reply whose header has been peeked at, and returns its body.
func (c *conn) readBody(size int) ([]byte, error) {
	_, _ = c.replies.Discard(4 + replyHeaderSize)
	if size == 0 {
		return nil, nil
	}
	c.extendDeadline(size)
	b := make([]byte, size)
	_, err := io.ReadFull(c.replies, b)
	return b, err
}

// extendDeadline renews the read deadline, unless n bytes are already buffered or the deadline was
// renewed very recently.
func (c *conn) extendDeadline(n int) {
	if c.replies.Buffered() >= n {
		return
	}
	longest := time.Duration(c.maxWait.Load())
	if now := time.Now(); c.deadline.Sub(now) < longest-longest/16 {
		_ = c.SetReadDeadline(time.Time{})
	}
}

// call sends the requests of a call. It returns false, and sends nothing, if the connection is not
// ready or is broken. It also returns false for an await unless the server has confirmed that it
// supports awaits.
func (c *conn) call(call *Call) bool {
	c.out.mu.Lock()
	if !c.ready || c.out.broken || call.isAwait && !c.supportsAwaitsLocked() {
		c.out.mu.Unlock()
		return false
	}
	yields := 0 // By default, do not yield: with no other sender, a yield would only wake an idle processor.
	switch {
	case call.isAwait:
		yields = awaitYields
	case len(c.pending) > 0: // the callers of pending calls are likely to send again soon
		yields = 1
	}
	c.sendLocked(call)
	c.out.mu.Unlock()
	c.out.flushAfter(yields)
	return true
}

// sendLocked assigns an xid to a call and queues the call for the next flush.
func (c *conn) sendLocked(call *Call) {
	call.sent = time.Now()
	if call.isAwait {
		c.addAwaitLocked(call)
	} else {
		call.stamp(c.nextXid())
		c.pending = append(c.pending, call)
	}
	c.out.addLocked(call.frames)
	call.releaseFrames()
}

func (c *conn) nextXid() int32 { return firstXid | c.xids.Add(1)&(firstAwait-firstXid-1) }

// dispatch delivers a reply to the oldest pending call, or to the await with the given xid.
func (c *conn) dispatch(xid int32, a Answer) error {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	if xid >= firstAwait {
		c.dispatchAwaitLocked(xid, a)
		return nil
	}
	if len(c.pending) == 0 || c.pending[0].xid != xid {
		return fmt.Errorf("%w: unexpected xid", errMalformed)
	}
	if call := c.pending[0]; c.addAnswer(call, a) {
		c.pending[0] = nil
		c.pending = c.pending[1:]
		close(call.done)
	}
	return nil
}

// addAnswer appends a reply to a call, and reports whether the call is complete.
func (c *conn) addAnswer(call *Call, a Answer) bool {
	c.trackWatch(call.requests[len(call.answers)], &a)
	call.answers = append(call.answers, a)
	return call.Complete()
}

// checkOldest returns errOverdue if the oldest call has waited too long. It is called for each
// reply that belongs to the client library. Probes and pings ensure that such replies arrive
// regularly.
func (c *conn) checkOldest() error {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	if len(c.pending) > 0 && time.Since(c.pending[0].sent) > overdueFactor*time.Duration(c.maxWait.Load()) {
		return errOverdue
	}
	return nil
}

// trackWatch records the watch that a request has set or removed.
func (c *conn) trackWatch(r request, a *Answer) {
	switch {
	case r.op == wire.OpRemoveWatches && a.Code == 0:
		c.watches.forget(r.path)
	case !r.watch:
	case a.Code == 0 && (r.op == wire.OpGetChildren2 || r.op == wire.OpGetNewChildren):
		a.Watch = c.watches.set(childWatch, r.path)
	case a.Code == 0:
		a.Watch = c.watches.set(dataWatch, r.path)
	case a.Code == codeNoNode && r.op == wire.OpExists:
		a.Watch = c.watches.set(creationWatch, r.path)
	}
}

// failPending marks the connection as broken and wakes all callers that are waiting for replies.
func (c *conn) failPending() {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	c.out.broken = true
	for _, call := range c.pending {
		for _, r := range call.requests[len(call.answers):] {
			if r.op == wire.OpRemoveWatches {
				c.watches.forget(r.path) // so that the watch is not restored after a reconnect
			}
		}
		close(call.done)
	}
	for _, call := range c.awaits {
		close(call.done)
	}
	c.pending, c.awaits = nil, nil
}
