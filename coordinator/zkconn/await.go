package zkconn

import "context"

// What mw's own server knows beyond ZooKeeper's protocol. Its answer to [Exists] of knownByPath says that it does.
const (
	opAwait        Op = 0x6d77
	GetNewChildren Op = 0x6d78 // see Call.ReadNew

	knownByPath = "/zookeeper/mw"
)

const codeBadArguments = -8

// A Condition is what a call can wait for at the server.
type Condition int32

const (
	takenBack       Condition = 0 // not a condition: the call with the xid is to wait no more
	UntilExists     Condition = 1 // there is such a znode
	UntilNewList    Condition = 2 // its list of children has changed after a zxid, or there is no such znode
	UntilOthersList Condition = 4 // the same, but what this session itself changes while the call waits does not count
)

// NewAwait returns a call for n reads, to which they must be added. The server makes them, and answers, at the
// first moment when the condition holds for the znode; also at once if it cannot keep the call, and with an error
// if there are more than 128 reads or 8 KiB of them. The zxid is for conditions that name one.
//
// [Dialer.Send] takes it only after [Dialer.KeepsAwaits]. Who waits no longer calls [Dialer.TakeBack].
func NewAwait(until Condition, path string, zxid int64, n int) *Call {
	c := NewCall(n)
	c.isAwait = true
	c.begin(opAwait)
	c.asked = c.asked[:0]
	c.number(int32(until))
	c.text(path)
	c.long(zxid)
	return c
}

// ReadNew adds a read of a znode's children, with the data of those that were created after a zxid, as far as
// half a MiB has room for them, the oldest first. The server must be one that [Dialer.KeepsAwaits].
func (c *Call) ReadNew(path string, since int64, watch bool) {
	at := c.begin(GetNewChildren)
	c.text(path)
	c.long(since)
	c.flag(watch)
	c.end(at)
	c.asked[len(c.asked)-1] = request{GetNewChildren, path, watch}
}

// Refused reports whether the server has refused a call to wait. It may be called only when Done is closed.
func (c *Call) Refused() bool {
	n := len(c.answers)
	return n > 0 && c.answers[n-1].Code == codeBadArguments
}

// askForAwaits returns the call that finds out whether the server knows what is in this file.
func askForAwaits() *Call {
	c := NewCall(1)
	c.Read(Exists, knownByPath, false)
	return c
}

// KeepsAwaits reports whether the server keeps calls until something happens. After a reconnect it blocks until the
// server has said so, which takes a round trip. It is not ok if there is no connection by then, or ctx has ended.
func (d *Dialer) KeepsAwaits(ctx context.Context) (keeps, ok bool) {
	c := d.latest()
	if c == nil {
		return false, false
	}
	c.out.mu.Lock()
	knows := c.knows
	c.out.mu.Unlock()
	if knows == nil {
		return false, false
	}
	select {
	case <-knows.Done():
	default:
		c.out.flush() // the question may still wait for a request to go with
		select {
		case <-knows.Done():
		case <-ctx.Done():
			return false, false
		}
	}
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	return c.keepsAwaitsLocked(), knows.Complete()
}

// keepsAwaitsLocked reports whether the server has said that it keeps calls.
func (c *conn) keepsAwaitsLocked() bool { return c.knows.Complete() && c.knows.Answers()[0].Code == 0 }

// TakeBack ends the wait of a call that was sent and has no answer yet. There will be none.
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
	at := back.begin(opAwait)
	back.number(int32(takenBack))
	back.text("/")
	back.long(int64(call.xid))
	back.end(at)
	c.call(back)
}

// keepLocked gives a call an xid that no other has that waits.
func (c *conn) keepLocked(call *Call) {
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

// awaitAnsweredLocked passes an answer to the call that has waited for it. It may have been taken back meanwhile.
func (c *conn) awaitAnsweredLocked(xid int32, a Answer) {
	call := c.awaits[xid]
	if call == nil {
		return
	}
	if c.addAnswer(call, a) || call.Refused() {
		delete(c.awaits, xid)
		close(call.done)
	}
}
