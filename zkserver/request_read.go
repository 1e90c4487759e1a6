package zkserver

import (
	"cmp"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/zkserver/internal/txn"
	"github.com/mwqueue/mw/zkserver/internal/watch"
	"github.com/mwqueue/mw/zkserver/tree"
	"github.com/mwqueue/mw/zkserver/wire"
)

// serve answers a read immediately if no request is pending, and queues it otherwise. body may
// alias the receive buffer.
func (c *conn) serve(xid int32, o *op, body []byte) error {
	c.mu.Lock()
	idle := c.queue.len() == 0 || c.overtakes(o)
	c.mu.Unlock()
	if idle {
		return c.srv.replica.read(c, xid, o, body, false)
	}
	return c.enqueue(request{xid: xid, stage: ready, op: o, body: slices.Clone(body), size: len(body), since: c.srv.clock()})
}

// A view is the context of one read: the replica's state between two writes, and the reading
// connection. It is valid until the read returns.
type view struct {
	*replica
	conn *conn        // conn.mu is held
	body wire.Decoder // the request body

	// descendants is the precomputed result of a getAllChildrenNumber request.
	descendants int

	// err, if set by the read, closes the connection without a reply.
	err error
}

// read answers one request from the tree and appends the reply to the connection's output. If the
// queued parameter is true, the request is the oldest in the queue and is removed from it. An error
// closes the connection.
//
// The method holds r.mu and c.mu throughout. So a watch that the request sets misses no later
// change, and the watch's event is appended after the reply.
func (r *replica) read(c *conn, xid int32, o *op, body []byte, queued bool) error {
	defer c.logRefusals() // after the locks are released
	descendants := 0
	if o.countsDescendants {
		descendants = r.countDescendants(c, body)
	}
	r.mu.RLock()
	defer r.mu.RUnlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return c.cause
	}
	if !queued && c.queue.len() > 0 && !c.overtakes(o) {
		// The caller found the queue empty, but an await has fired since then and queued its
		// remaining reads. This request must follow them.
		return c.enqueueLocked(request{xid: xid, stage: ready, op: o, body: slices.Clone(body), size: len(body), since: c.srv.clock()})
	}
	since := time.Duration(c.lastActive.Load())
	if queued {
		since = c.queue.oldest().since
	}
	v := &c.view
	*v = view{replica: r, conn: c, descendants: descendants}
	var err error
	if o.kind == isAwait {
		err = v.await(xid, body, since)
	} else {
		err = v.reply(xid, o, body, since)
	}
	if err != nil {
		return err
	}
	if queued {
		r.popAnswered(c)
	}
	return nil
}

// reply performs a read and appends its reply. The since parameter is the request's arrival time.
// An error closes the connection.
func (v *view) reply(xid int32, o *op, body []byte, since time.Duration) error {
	c := v.conn
	v.body = wire.NewDecoder(body)
	b := c.queue.out
	code := wire.OK
	if o.eventsOnly {
		b, code = o.read(v, &v.body, b)
	}
	h := wire.ReplyHeader{Xid: cmp.Or(o.xid, xid), Zxid: v.headerZxid(o.zxid), Err: code}
	b, start := wire.BeginFrame(b)
	b = h.Append(b)
	if end := len(b); !o.eventsOnly {
		if b, code = o.read(v, &v.body, b); code != wire.OK {
			setCode(b[:end], code)
			if !o.bodyOnError {
				b = b[:end]
			}
		}
	}
	if v.err != nil {
		return v.err
	}
	c.queue.out = wire.EndFrame(b, start)
	c.countOutput()
	c.sent++
	now := c.srv.clock()
	c.tally.Add(o.tag, h.Xid, h.Zxid, len(c.queue.out)-start, now, now-since)
	c.srv.stats.Read(c.number, now-since)
	v.body = wire.Decoder{} // release the reference to the frame
	return nil
}

func (r *replica) headerZxid(rule headerZxid) int64 {
	switch rule {
	case zeroZxid:
		return 0
	case noZxid:
		return -1
	}
	return r.zxid
}

// popAnswered removes the oldest request from c's queue after its reply has been appended. c.mu
// must be held.
func (r *replica) popAnswered(c *conn) {
	size := c.queue.oldest().size
	c.queue.pop()
	r.pendingBytes.Add(-int64(size))
	c.queueSpace.Signal()
}

// The functions below implement op.read for the entries in the ops table.

func readExists(v *view, d *wire.Decoder, b []byte) ([]byte, wire.Code) {
	var q wire.PathWatchRequest
	q.Decode(d)
	if d.Err() != nil {
		return b, wire.MarshallingError
	}
	stat, err := v.stat(q.Path)
	if q.Path == wire.OwnOpsPath {
		err = nil
	}
	if err == tree.ErrNoAuth {
		return b, wire.NoAuth
	}
	if strings.IndexByte(q.Path, 0) >= 0 {
		return b, wire.BadArguments // "exists" is the only read that validates its path
	}
	if q.Watch && !v.watch(watch.Data, q.Path) {
		return b, wire.OperationTimeout
	}
	reply := wire.StatResponse{Stat: wire.Stat(stat)}
	return reply.Append(b), txn.Code(err)
}

func readData(v *view, d *wire.Decoder, b []byte) ([]byte, wire.Code) {
	var q wire.PathWatchRequest
	q.Decode(d)
	if d.Err() != nil {
		return b, wire.MarshallingError
	}
	data, stat, err := v.get(q.Path)
	if err != nil {
		return b, txn.Code(err)
	}
	if q.Watch && !v.watch(watch.Data, q.Path) {
		return b, wire.OperationTimeout
	}
	reply := wire.GetDataResponse{Data: data, Stat: wire.Stat(stat)}
	return reply.Append(b), wire.OK
}

func readChildren(v *view, d *wire.Decoder, b []byte) ([]byte, wire.Code) {
	names, _, code := v.children(d)
	reply := wire.ChildrenResponse{Children: names}
	return reply.Append(b), code
}

func readChildren2(v *view, d *wire.Decoder, b []byte) ([]byte, wire.Code) {
	names, stat, code := v.children(d)
	reply := wire.Children2Response{Children: names, Stat: wire.Stat(stat)}
	return reply.Append(b), code
}

func (v *view) children(d *wire.Decoder) ([]string, tree.Stat, wire.Code) {
	var q wire.PathWatchRequest
	q.Decode(d)
	if d.Err() != nil {
		return nil, tree.Stat{}, wire.MarshallingError
	}
	names, stat, err := v.tree.Children(q.Path, v.conn.ids)
	if err != nil {
		return nil, stat, txn.Code(err)
	}
	if q.Watch && !v.watch(watch.Child, q.Path) {
		return nil, stat, wire.OperationTimeout
	}
	return names, stat, wire.OK
}

// maxNewData limits the total size of the children's data in one getNewChildren reply. Clients
// fetch the remaining children separately.
const maxNewData = 512 << 10

func readNewChildren(v *view, d *wire.Decoder, b []byte) ([]byte, wire.Code) {
	var q wire.NewChildrenRequest
	q.Decode(d)
	if d.Err() != nil {
		return b, wire.MarshallingError
	}
	names, stat, created, err := v.tree.ChildrenSince(q.Path, q.Since, v.conn.ids)
	if err != nil {
		return b, txn.Code(err)
	}
	if q.Watch && !v.watch(watch.Child, q.Path) {
		return b, wire.OperationTimeout
	}
	reply := wire.NewChildrenResponse{Children2Response: wire.Children2Response{Children: names, Stat: wire.Stat(stat)}}
	reply.New = make([]wire.NewChild, 0, len(created))
	size := 0
	for _, c := range created {
		if size += len(c.Data); size > maxNewData {
			break
		}
		reply.New = append(reply.New, wire.NewChild{Index: int32(c.Index), GetDataResponse: wire.GetDataResponse{Data: c.Data, Stat: wire.Stat(c.Stat)}})
	}
	return reply.Append(b), wire.OK
}

func readACL(v *view, d *wire.Decoder, b []byte) ([]byte, wire.Code) {
	var q wire.PathRequest
	q.Decode(d)
	if d.Err() != nil {
		return b, wire.MarshallingError
	}
	acl, stat, err := v.tree.ACL(q.Path, v.conn.ids)
	if err != nil {
		return b, txn.Code(err)
	}
	reply := wire.GetACLResponse{ACL: make([]wire.ACL, len(acl)), Stat: wire.Stat(stat)}
	for i, a := range acl {
		reply.ACL[i] = wire.ACL(a)
	}
	return reply.Append(b), wire.OK
}

func readChildrenNumber(v *view, d *wire.Decoder, b []byte) ([]byte, wire.Code) {
	var q wire.PathRequest
	q.Decode(d)
	if d.Err() != nil {
		return b, wire.MarshallingError
	}
	_, stat, err := v.tree.Get(q.Path, v.conn.ids)
	reply := wire.CountResponse{Count: int32(v.descendants)}
	switch {
	case stat.NumChildren == 0:
		reply.Count = 0
	case q.Path == "":
		reply.Count++ // the path "" is the parent of the root, so the root counts too
	}
	return reply.Append(b), txn.Code(err)
}

// countDescendants does the slow part of a getAllChildrenNumber request. It locks one part of the
// tree at a time, so that writes can proceed. As in Apache ZooKeeper, the count is not a consistent
// snapshot, but it includes every write that the connection has seen.
func (r *replica) countDescendants(c *conn, body []byte) (n int) {
	var q wire.PathRequest
	d := wire.NewDecoder(body)
	if q.Decode(&d); d.Err() != nil {
		return 0
	}
	c.waiting.Add(1)
	defer c.waiting.Add(-1)
	c.mu.Lock()
	ids := c.ids
	c.mu.Unlock()
	r.mu.RLock()
	_, stat, err := r.tree.Get(q.Path, ids)
	r.mu.RUnlock()
	if err != nil || stat.NumChildren == 0 {
		return 0
	}
	for part := range tree.Parts {
		r.mu.RLock()
		n += r.tree.CountBelow(q.Path, part)
		r.mu.RUnlock()
	}
	return n
}

// readEphemerals lists the ephemeral znodes of the client's own session.
func readEphemerals(v *view, d *wire.Decoder, b []byte) ([]byte, wire.Code) {
	var q wire.PrefixRequest
	q.Decode(d)
	if d.Err() != nil {
		return b, wire.MarshallingError
	}
	if trimmed := strings.TrimSpace(q.Prefix); trimmed == "" || trimmed == "/" {
		q.Prefix = ""
	}
	reply := wire.ChildrenResponse{Children: v.tree.Ephemerals(int64(v.conn.session), q.Prefix)}
	return reply.Append(b), wire.OK
}

// readMulti answers a multiRead: several reads of the same state. Unlike a multi, it continues
// after a failed operation. If it encounters a write, it stops and replies with the results so far.
func readMulti(v *view, d *wire.Decoder, b []byte) ([]byte, wire.Code) {
	var q wire.MultiRequest
	q.Decode(d)
	if d.Err() != nil {
		return b, wire.MarshallingError
	}
	if !q.Fits(wire.OpMultiRead) && !q.Fits(wire.OpMulti) {
		return b, wire.MarshallingError // the request mixes reads and writes
	}
	start := len(b)
	for _, part := range q.Ops {
		p, ok := part.Request.(*wire.PathWatchRequest)
		if !ok {
			return wire.AppendMultiEnd(b), wire.MarshallingError
		}
		b = v.appendMultiResult(part.Op, p.Path, b)
		if len(b)-start > max(maxReply, v.conn.srv.cfg.MaxFrame) {
			v.conn.refused(limitMultiReply)
			return b[:start], wire.BadArguments
		}
	}
	return wire.AppendMultiEnd(b), wire.OK
}

// appendMultiResult performs one operation of a multiRead and appends its result.
func (v *view) appendMultiResult(o wire.Op, path string, b []byte) []byte {
	var reply wire.Record
	var err error
	switch o {
	case wire.OpGetData:
		data, stat, e := v.tree.Get(path, v.conn.ids)
		reply, err = &wire.GetDataResponse{Data: data, Stat: wire.Stat(stat)}, e
	case wire.OpGetChildren:
		names, _, e := v.tree.Children(path, v.conn.ids)
		reply, err = &wire.ChildrenResponse{Children: names}, e
	default:
		err = tree.ErrBadArguments
	}
	if err != nil {
		return wire.Failed(txn.Code(err)).Append(b)
	}
	return wire.MultiResult{Op: o, Reply: reply}.Append(b)
}

// readWhoAmI lists the identities of the connection, without secrets. As in Apache
// ZooKeeper the super user has no name.
func readWhoAmI(v *view, _ *wire.Decoder, b []byte) ([]byte, wire.Code) {
	var reply wire.WhoAmIResponse
	for _, id := range v.conn.ids {
		user := id.ID
		if id == aclSkipped {
			continue
		}
		switch id.Scheme {
		case schemeDigest:
			user, _, _ = strings.Cut(user, ":")
		case schemeSuper:
			user = ""
		}
		reply.IDs = append(reply.IDs, wire.ID{Scheme: id.Scheme, ID: user})
	}
	return reply.Append(b), wire.OK
}

// readSync answers a sync after its ReadIndex has completed. It does not validate the path.
func readSync(_ *view, d *wire.Decoder, b []byte) ([]byte, wire.Code) {
	var q wire.PathRequest
	q.Decode(d)
	if d.Err() != nil {
		return b, wire.MarshallingError
	}
	reply := wire.PathResponse(q)
	return reply.Append(b), wire.OK
}

func readNothing(_ *view, _ *wire.Decoder, b []byte) ([]byte, wire.Code) { return b, wire.OK }

func unimplemented(_ *view, _ *wire.Decoder, b []byte) ([]byte, wire.Code) {
	return b, wire.Unimplemented
}

// closeWithoutReply closes the connection instead of answering the request.
func closeWithoutReply(v *view, _ *wire.Decoder, b []byte) ([]byte, wire.Code) {
	v.err = errBadFrame
	return b, wire.OK
}

func rejectAuth(_ *view, _ *wire.Decoder, b []byte) ([]byte, wire.Code) { return b, wire.AuthFailed }

func rejectBody(_ *view, _ *wire.Decoder, b []byte) ([]byte, wire.Code) {
	return b, wire.MarshallingError
}

// rejectWrite answers with OperationTimeout: the write had no effect and may be retried. Every
// client library understands this code, and Curator and kazoo retry it. ThrottledOp would fit
// better, but kazoo and the Go client do not support it.
func rejectWrite(_ *view, _ *wire.Decoder, b []byte) ([]byte, wire.Code) {
	return b, wire.OperationTimeout
}

// stat returns the result of an exists request, which requires read permission (ZOOKEEPER-2590).
func (v *view) stat(at string) (tree.Stat, error) {
	_, stat, err := v.tree.Get(at, v.conn.ids)
	if err == tree.ErrNoAuth && v.isListedSecret(at) {
		return v.tree.Exists(at)
	}
	return stat, err
}

// isListedSecret reports whether the path is a shared secret of a task queue, in any chroot, in which the client has
// a role. "mw secret ls" shows the modification times to roles that may not read the values.
func (v *view) isListedSecret(at string) bool {
	dir := path.Dir(at)
	chroot := path.Dir(dir)
	return path.Base(dir) == "secrets" && v.canRead(dir) && v.canRead(chroot) && v.canRead(path.Join(chroot, "access"))
}

func (v *view) canRead(at string) bool {
	_, _, err := v.tree.Get(at, v.conn.ids)
	return err == nil
}
