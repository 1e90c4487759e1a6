package zkconn

import (
	"context"

	"github.com/mwqueue/mw/zkserver/wire"
)

// GetNewChildren is the operation of [Call.ReadNew]. It is a protocol extension that only mw's
// server supports.
const GetNewChildren = Op(wire.OpGetNewChildren)

// A Condition is the event that an await waits for.
type Condition int32

const (
	UntilExists  = Condition(wire.AwaitExists)   // the znode exists
	UntilNewList = Condition(wire.AwaitChildren) // the child list changed after a zxid, or the znode is missing
	// Like UntilNewList, but ignores changes that this session makes while it waits.
	UntilOthersList = Condition(wire.AwaitOthers)
)

// NewAwait returns an await: a call that the server holds until a condition is true for the znode
// at path. The caller must add n reads to the call, and the server performs them once the condition
// is true. A condition on the child list is true if the list has changed after the given zxid.
//
// The server replies immediately if it has no room for the await. It returns an error if the await
// has more than 128 reads or 8 KiB of reads.
//
// [Dialer.Send] accepts an await only after [Dialer.KeepsAwaits] has returned true. Use
// [Dialer.TakeBack] to cancel an await.
func NewAwait(until Condition, path string, zxid int64, n int) *Call {
	c := NewCall(n)
	c.isAwait = true
	c.begin(wire.OpAwait)
	c.requests = c.requests[:0]
	c.frames = (&wire.AwaitRequest{When: int32(until), Path: path, Zxid: zxid}).Append(c.frames)
	return c
}

// ReadNew adds a read of a znode's children. The reply includes the data of the new children,
// oldest first, up to 512 KiB. A child is new if it was created after the zxid in the since
// parameter. The server must support awaits; see [Dialer.KeepsAwaits].
func (c *Call) ReadNew(path string, since int64, watch bool) {
	at := c.begin(wire.OpGetNewChildren)
	c.frames = (&wire.NewChildrenRequest{Path: path, Since: since, Watch: watch}).Append(c.frames)
	c.end(at)
	c.requests[len(c.requests)-1] = request{wire.OpGetNewChildren, path, watch}
}

// Refused reports whether the server rejected an await. It may be called only after Done is closed.
func (c *Call) Refused() bool {
	n := len(c.answers)
	return n > 0 && c.answers[n-1].Code == codeBadArguments
}

// newExtensionCheck returns the call that checks whether the server supports awaits.
func newExtensionCheck() *Call {
	c := NewCall(1)
	c.Read(Exists, wire.OwnOpsPath, false)
	return c
}

// KeepsAwaits reports whether the server supports awaits. After a reconnect it blocks for one round
// trip. ok is false if there is no connection or ctx has ended.
func (d *Dialer) KeepsAwaits(ctx context.Context) (keeps, ok bool) {
	c := d.latest()
	if c == nil {
		return false, false
	}
	c.out.mu.Lock()
	check := c.extensionCheck
	c.out.mu.Unlock()
	if check == nil {
		return false, false
	}
	select {
	case <-check.Done():
	default:
		c.out.flush() // the check's request may be in the write buffer, waiting to be sent with another request
		select {
		case <-check.Done():
		case <-ctx.Done():
			return false, false
		}
	}
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	return c.supportsAwaitsLocked(), check.Complete()
}

// supportsAwaitsLocked reports whether the server has confirmed that it supports awaits.
func (c *conn) supportsAwaitsLocked() bool {
	return c.extensionCheck.Complete() && c.extensionCheck.Answers()[0].Code == 0
}

// TakeBack cancels a pending await. The call's Done channel is then never closed.
func (d *Dialer) TakeBack(call *Call) {
	c := d.latest()
	if c == nil {
		return
	}
	c.out.mu.Lock()
	there := c.awaits[call.xid] == call
	delete(c.awaits, call.xid)
	c.out.mu.Unlock()
	if !there {
		return
	}
	back := NewCall(1)
	at := back.begin(wire.OpAwait)
	back.frames = (&wire.AwaitRequest{When: wire.AwaitRemove, Path: "/", Zxid: int64(call.xid)}).Append(back.frames)
	back.end(at)
	c.call(back)
}

// addAwaitLocked registers an await under an xid that no other pending await has.
func (c *conn) addAwaitLocked(call *Call) {
	xid := c.nextXid() | firstAwait
	for c.awaits[xid] != nil {
		xid = c.nextXid() | firstAwait
	}
	if c.awaits == nil {
		c.awaits = make(map[int32]*Call)
	}
	c.awaits[xid] = call
	call.stamp(xid)
}

// dispatchAwaitLocked delivers a reply to an await. It drops the reply if the await was cancelled.
func (c *conn) dispatchAwaitLocked(xid int32, a Answer) {
	call := c.awaits[xid]
	if call == nil {
		return
	}
	if c.addAnswer(call, a) || call.Refused() {
		delete(c.awaits, xid)
		close(call.done)
	}
}
