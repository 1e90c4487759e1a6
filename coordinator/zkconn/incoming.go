package zkconn

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/go-zookeeper/zk"
)

const (
	// An answer has length (4), xid (4), zxid (8), code (4), and what was asked for.
	answerHead = 16 // after the length

	// maxAnswer bounds what is believed of an answer's length.
	maxAnswer = 64 << 20

	codeNoNode = -101

	// overdue is how many of the longest waits a call may wait at most.
	overdue = 3

	// awaitYields is how many times an await lets other goroutines go first, to share a write with them. A worker awaits
	// its next assignment as soon as it has one. If that task is short, its report comes three goroutines later: after
	// the loop, the attempt and the reporter.
	awaitYields = 3
)

// errOverdue: a request got no answer though the connection is alive.
var errOverdue = errors.New("no answer in time")

// readAnswer reads an answer, or a part of it, for the library. On the way it takes what is not for
// the library: answers to each [Call], and events.
func (c *conn) readAnswer(b []byte) (int, error) {
	for c.left == 0 {
		if err := c.beginAnswer(); err != nil {
			return 0, err
		}
	}
	n, err := c.answers.Read(b[:min(len(b), c.left)])
	c.left -= n
	return n, err
}

// beginAnswer looks at the head of the next answer. If that is for the library, it sets c.left, else it
// takes the answer.
func (c *conn) beginAnswer() error {
	c.extendWait(4 + answerHead)
	head, err := c.answers.Peek(4 + answerHead)
	if err != nil {
		return err
	}
	size := int(binary.BigEndian.Uint32(head))
	xid, zxid, code := int32(binary.BigEndian.Uint32(head[4:])), int64(binary.BigEndian.Uint64(head[8:])), int32(binary.BigEndian.Uint32(head[16:]))
	if size < answerHead || size > maxAnswer {
		return fmt.Errorf("%w: it has %d bytes", errGarbled, size)
	}
	switch {
	case xid == xidAuth:
		err = c.checkProof(code)
	case xid == xidEvent, xid == xidSetWatches, xid >= firstXid:
	default:
		c.saw(xid, zxid)
		c.left = 4 + size
		return c.checkOldest()
	}
	if err != nil {
		return err
	}
	body, err := c.body(size - answerHead)
	if err != nil {
		return err
	}
	if xid == xidEvent {
		d := decoder{b: body}
		event := zk.EventType(d.number())
		d.number() // the state of the session
		c.watches.event(event, string(d.data()))
		return nil
	}
	if xid >= firstXid {
		err = c.answered(xid, Answer{Code: code, Zxid: zxid, body: body})
		c.saw(xid, zxid)
	}
	return err
}

// saw notes the newest write that the session has seen. Those before it, too, for an event comes before
// every answer that shows its change.
func (c *conn) saw(xid int32, zxid int64) {
	if xid > 0 && zxid > c.seen.Load() {
		c.seen.Store(zxid)
	}
}

// body reads the rest of an answer whose head was looked at.
func (c *conn) body(size int) ([]byte, error) {
	_, _ = c.answers.Discard(4 + answerHead)
	if size == 0 {
		return nil, nil
	}
	c.extendWait(size)
	b := make([]byte, size)
	_, err := io.ReadFull(c.answers, b)
	return b, err
}

// extendWait gives the server the whole time again, unless n bytes are here already. It leaves a deadline
// that is nearly as late.
func (c *conn) extendWait(n int) {
	if c.answers.Buffered() >= n {
		return
	}
	longest := time.Duration(c.maxWait.Load())
	if now := time.Now(); c.deadline.Sub(now) < longest-longest/16 {
		_ = c.SetReadDeadline(time.Time{})
	}
}

// call sends the requests of a call. It returns false, and sends nothing, if the connection is not ready,
// or is no more, or if the call is to wait at a server that has not said that it keeps such calls.
func (c *conn) call(call *Call) bool {
	c.out.mu.Lock()
	if !c.ready || c.out.broken || call.isAwait && !c.keepsAwaitsLocked() {
		c.out.mu.Unlock()
		return false
	}
	yields := 0 // with nobody about to send, a yield would only wake an idle processor
	switch {
	case call.isAwait:
		yields = awaitYields
	case len(c.pending) > 0: // their callers are likely to send again soon
		yields = 1
	}
	c.sendLocked(call)
	c.out.mu.Unlock()
	c.out.flushAfter(yields)
	return true
}

// sendLocked adds a call to what the next flush writes.
func (c *conn) sendLocked(call *Call) {
	call.sent = time.Now()
	if call.isAwait {
		c.keepLocked(call)
	} else {
		call.stamp(c.nextXid())
		c.pending = append(c.pending, call)
	}
	c.out.addLocked(call.frames)
}

func (c *conn) nextXid() int32 { return firstXid | c.xids.Add(1)&(firstAwait-firstXid-1) }

// answered passes an answer to the oldest call that waits for one, or to the one that has waited at the server.
func (c *conn) answered(xid int32, a Answer) error {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	if xid >= firstAwait {
		c.awaitAnsweredLocked(xid, a)
		return nil
	}
	if len(c.pending) == 0 || c.pending[0].xid != xid {
		return fmt.Errorf("%w: to a request that was not made", errGarbled)
	}
	if call := c.pending[0]; c.addAnswer(call, a) {
		c.pending[0] = nil
		c.pending = c.pending[1:]
		close(call.done)
	}
	return nil
}

// addAnswer adds the answer to the next request of a call, and reports whether it is the last.
func (c *conn) addAnswer(call *Call, a Answer) bool {
	c.setWatch(call.asked[len(call.answers)], &a)
	call.answers = append(call.answers, a)
	return call.Complete()
}

// checkOldest returns an error if the service has not answered the oldest call though it answers the library,
// which asks it for a sign all the time.
func (c *conn) checkOldest() error {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	if len(c.pending) > 0 && time.Since(c.pending[0].sent) > overdue*time.Duration(c.maxWait.Load()) {
		return errOverdue
	}
	return nil
}

// setWatch notes the watch that a request has set or taken back.
func (c *conn) setWatch(r request, a *Answer) {
	switch {
	case r.op == opForget && a.Code == 0:
		c.watches.forget(r.path)
	case !r.watch:
	case a.Code == 0 && (r.op == GetChildren || r.op == GetNewChildren):
		a.Watch = c.watches.set(childWatch, r.path)
	case a.Code == 0:
		a.Watch = c.watches.set(dataWatch, r.path)
	case a.Code == codeNoNode && r.op == Exists:
		a.Watch = c.watches.set(creationWatch, r.path)
	}
}

// abandon tells all callers that wait that the connection is lost.
func (c *conn) abandon() {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	c.out.broken = true
	for _, call := range c.pending {
		for _, r := range call.asked[len(call.answers):] {
			if r.op == opForget {
				c.watches.forget(r.path) // so that it is not renewed
			}
		}
		close(call.done)
	}
	for _, call := range c.awaits {
		close(call.done)
	}
	c.pending, c.awaits = nil, nil
}
