package zkserver

import (
	"bytes"
	"slices"
	"time"

	"github.com/mwqueue/mw/zkserver/internal/await"
	"github.com/mwqueue/mw/zkserver/internal/watch"
	"github.com/mwqueue/mw/zkserver/tree"
	"github.com/mwqueue/mw/zkserver/wire"
)

// watch adds a watch for the reading connection. It returns false, and adds nothing, if a watch
// limit is reached.
func (v *view) watch(k watch.Kind, path string) bool {
	v.watchMu.Lock()
	defer v.watchMu.Unlock()
	id := watch.Conn(v.conn.number)
	if limit, reached := v.watchLimitReached(len(path)); reached && !v.watches.Has(k, path, id) {
		v.conn.refused(limit)
		return false
	}
	v.watches.Add(k, path, id)
	v.conn.watchPeak = max(v.conn.watchPeak, v.watches.ConnMemory(id))
	return true
}

// watchLimitReached returns the limit, if any, that forbids adding a watch or await request of the
// given size in bytes. watchMu must be held.
func (v *view) watchLimitReached(size int) (limit requestLimit, reached bool) {
	cfg, id, cost := &v.conn.srv.cfg, watch.Conn(v.conn.number), watch.Cost(1, size)
	awaits, awaitBytes := v.awaits.Count(v.conn.number)
	switch {
	case v.watches.ConnMemory(id)+watch.Cost(awaits, awaitBytes)+cost > cfg.MaxWatchMemoryPerConn:
		return limitConnWatchMemory, true
	case v.watchMemory()+cost > cfg.MaxWatchMemory:
		return limitWatchMemory, true
	case v.watches.Count(id)+awaits >= cfg.MaxWatchesPerConn, v.watches.Len()+v.awaits.Len() >= cfg.MaxWatches:
		return limitWatchCount, true
	}
	return 0, false
}

// watchMemory returns the estimated memory of all watches and await requests. watchMu must be held.
func (r *replica) watchMemory() int64 {
	return r.watches.Memory() + watch.Cost(r.awaits.Len(), r.awaits.Bytes())
}

// setWatches restores the watches that a client had on its previous connection. A watch whose znode
// has changed in the meantime fires immediately. Watches on znodes that the client may not read are
// ignored (CVE-2026-59739). If a watch limit is reached, the connection is closed. An error reply
// would not help, because clients ignore the reply and assume that all watches are set.
func setWatches(v *view, d *wire.Decoder, b []byte) ([]byte, wire.Code) {
	var q wire.SetWatches2Request
	q.SetWatchesRequest.Decode(d)
	if d.Err() != nil {
		return b, wire.MarshallingError
	}
	q.Persistent, q.PersistentRecursive = []string{}, []string{}
	return v.setWatches(&q, b)
}

// setWatches2 is like setWatches, but also restores persistent watches.
func setWatches2(v *view, d *wire.Decoder, b []byte) ([]byte, wire.Code) {
	var q wire.SetWatches2Request
	q.Decode(d)
	if d.Err() != nil {
		return b, wire.MarshallingError
	}
	return v.setWatches(&q, b)
}

// setWatches restores the watches in q. Like Apache ZooKeeper, it processes the lists in order and
// stops at the first null list.
func (v *view) setWatches(q *wire.SetWatches2Request, b []byte) ([]byte, wire.Code) {
	start := len(b)
	ok := true
	resume := func(k watch.Kind, path string, missed wire.EventType) {
		if missed == 0 {
			ok = v.watch(k, path) && ok
			return
		}
		b = appendEvent(b, missed, path, -1)
		v.conn.sent++
	}
	lists := [][]string{q.Data, q.Exist, q.Child, q.Persistent, q.PersistentRecursive}
	null := slices.IndexFunc(lists, func(l []string) bool { return l == nil })
	if null >= 0 {
		clear(lists[null:])
	}
	for _, path := range lists[0] {
		if _, stat, err := v.tree.Get(path, v.conn.ids); err != tree.ErrNoAuth {
			resume(watch.Data, path, missedEvent(err, stat.Mzxid > q.RelativeZxid, wire.EventDataChanged))
		}
	}
	for _, path := range lists[1] {
		if _, err := v.tree.Exists(path); err == nil {
			resume(watch.Data, path, wire.EventCreated)
		} else {
			resume(watch.Data, path, 0)
		}
	}
	for _, path := range lists[2] {
		if _, stat, err := v.tree.Get(path, v.conn.ids); err != tree.ErrNoAuth {
			resume(watch.Child, path, missedEvent(err, stat.Pzxid > q.RelativeZxid, wire.EventChildrenChanged))
		}
	}
	for _, path := range lists[3] {
		resume(watch.Persistent, path, 0)
	}
	for _, path := range lists[4] {
		resume(watch.PersistentRecursive, path, 0)
	}
	v.conn.queue.outEvents += len(b) - start
	if !ok {
		v.err = errTooManyWatches
	}
	if null >= 0 {
		return b, wire.MarshallingError
	}
	return b, wire.OK
}

// missedEvent returns the event that a watch missed while its client was disconnected, or 0 if
// there is none. err is the result of reading the watched znode.
func missedEvent(err error, changed bool, change wire.EventType) wire.EventType {
	switch {
	case err != nil:
		return wire.EventDeleted
	case changed:
		return change
	}
	return 0
}

func addWatch(v *view, d *wire.Decoder, b []byte) ([]byte, wire.Code) {
	var q wire.AddWatchRequest
	q.Decode(d)
	if d.Err() != nil {
		return b, wire.MarshallingError
	}
	kinds := map[int32]watch.Kind{
		wire.AddPersistent:          watch.Persistent,
		wire.AddPersistentRecursive: watch.PersistentRecursive,
	}
	k, ok := kinds[q.Mode]
	if !ok {
		return b, wire.MarshallingError
	}
	if !v.watch(k, q.Path) {
		return b, wire.OperationTimeout
	}
	reply := wire.ErrorResponse{Err: wire.OK}
	return reply.Append(b), wire.OK
}

// The watcher types that ZooKeeper 3.9 adds to those in package wire.
const (
	watchPersistent = 4
	watchRecursive  = 5
)

// watchKinds maps the watcher type in a removeWatches or checkWatches request to the kinds of watch
// that it covers.
var watchKinds = map[int32][]watch.Kind{
	wire.WatchChildren: {watch.Child},
	wire.WatchData:     {watch.Data},
	wire.WatchAny:      {watch.Child, watch.Data, watch.Persistent, watch.PersistentRecursive},

	watchPersistent: {watch.Persistent},
	watchRecursive:  {watch.PersistentRecursive},
}

func checkWatches(v *view, d *wire.Decoder, b []byte) ([]byte, wire.Code) {
	return v.eachWatch(d, b, v.watches.Has)
}

func removeWatches(v *view, d *wire.Decoder, b []byte) ([]byte, wire.Code) {
	return v.eachWatch(d, b, v.watches.Remove)
}

// eachWatch calls the do function for each kind of watch that the request covers. It returns
// NoWatcher if every call returns false.
func (v *view) eachWatch(d *wire.Decoder, b []byte, do func(watch.Kind, string, watch.Conn) bool) ([]byte, wire.Code) {
	var q wire.RemoveWatchesRequest
	q.Decode(d)
	kinds := watchKinds[q.Type]
	if d.Err() != nil || kinds == nil {
		return b, wire.MarshallingError
	}
	v.watchMu.Lock()
	defer v.watchMu.Unlock()
	found := false
	for _, k := range kinds {
		found = do(k, q.Path, watch.Conn(v.conn.number)) || found
	}
	if !found {
		return b, wire.NoWatcher
	}
	return b, wire.OK
}

// An await request is an mw extension to the protocol. It holds a list of reads that the server
// defers until a condition on a znode holds. A client that waits for a change thus gets the new
// data without another round trip. The replies to these reads need not follow the connection's
// request order, but they never show an older state than the replies sent before them.

// These ops answer an await request that performs no reads: one that is malformed, or that removes
// an earlier await.
var (
	badAwait     = &op{tag: "AWAI", read: rejectArguments}
	awaitRemoved = &op{tag: "AWAI", read: readNothing}
	noSuchAwait  = &op{tag: "AWAI", read: rejectNoWatcher}
)

func rejectArguments(_ *view, _ *wire.Decoder, b []byte) ([]byte, wire.Code) {
	return b, wire.BadArguments
}

func rejectNoWatcher(_ *view, _ *wire.Decoder, b []byte) ([]byte, wire.Code) {
	return b, wire.NoWatcher
}

// await handles an await request. If the condition already holds, or the watch limits are reached,
// it performs the reads immediately. Otherwise it registers the await.
func (v *view) await(xid int32, body []byte, since time.Duration) error {
	var q wire.AwaitRequest
	if wire.Decode(body, &q) != nil {
		return v.reply(xid, badAwait, nil, since)
	}
	c := v.conn
	if q.When == wire.AwaitRemove {
		return v.reply(xid, v.removeAwait(int32(q.Zxid)), nil, since)
	}
	a := await.Await{
		ID:   await.ID{Conn: c.number, Xid: xid},
		When: await.Condition(q.When), Path: q.Path, Zxid: q.Zxid, Reads: q.Reads,
	}
	if !a.When.Valid() || a.Path == "" || !validAwaitReads(a.Reads) {
		return v.reply(xid, badAwait, nil, since)
	}
	// The condition would reveal the stat of a znode that the client may not read.
	_, err := v.stat(a.Path)
	if err == tree.ErrNoAuth || a.Holds(v.pathState(a.Path)) || !v.addAwait(a) {
		return v.readAll(xid, a.Reads, since)
	}
	return nil
}

// validAwaitReads reports whether its argument is a valid encoded list of reads for an await
// request.
func validAwaitReads(reads []byte) bool {
	n := 0
	for rest := reads; len(rest) > 0; n++ {
		op, _, next, err := wire.NextRead(rest)
		if o := opFor(op); err != nil || o.kind != isRead || !o.readsTree || o.countsDescendants {
			return false
		}
		rest = next
	}
	return 0 < n && n <= wire.MaxAwaitReads && len(reads) <= wire.MaxAwaitBytes
}

// pathState returns a znode's state in the form needed to evaluate the condition of an await
// request.
func (r *replica) pathState(path string) await.State {
	stat, err := r.tree.Exists(path)
	return await.State{Exists: err == nil, Mzxid: stat.Mzxid, Pzxid: stat.Pzxid}
}

// addAwait registers an await. It returns false if a limit on watches and awaits is reached.
func (v *view) addAwait(a await.Await) bool {
	v.watchMu.Lock()
	defer v.watchMu.Unlock()
	if limit, reached := v.watchLimitReached(len(a.Path) + len(a.Reads)); reached {
		v.conn.refused(limit)
		return false
	}
	a.Reads = bytes.Clone(a.Reads)
	v.awaits.Add(a)
	return true
}

func (v *view) removeAwait(xid int32) *op {
	v.watchMu.Lock()
	defer v.watchMu.Unlock()
	if v.awaits.Remove(await.ID{Conn: v.conn.number, Xid: xid}) {
		return awaitRemoved
	}
	return noSuchAwait
}

// readAll performs the reads of an await. Once the connection's output buffer is full, the
// remaining reads are queued like newly received requests.
func (v *view) readAll(xid int32, reads []byte, since time.Duration) error {
	c := v.conn
	limit := c.srv.outLimit() // load the limit only once, so that a later read cannot overtake a queued read
	for len(reads) > 0 {
		op, body, rest, err := wire.NextRead(reads)
		if err != nil {
			return err // unreachable: validAwaitReads has already parsed the reads
		}
		reads = rest
		if len(c.queue.out) < limit {
			err = v.reply(xid, opFor(op), body, since)
		} else {
			err = c.enqueueLocked(request{xid: xid, stage: ready, op: opFor(op), body: bytes.Clone(body), size: len(body), since: since})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// fireAwaits answers the await requests whose conditions hold after the given changes.
func (r *replica) fireAwaits(changes []tree.Change) {
	for _, ch := range changes {
		if !r.awaits.Waits(ch.Path) {
			continue
		}
		now := r.pathState(ch.Path)
		now.By = r.current.by
		for _, a := range r.awaits.Take(ch.Path, now) {
			if c := r.conns[a.Conn]; c != nil {
				r.answerAwait(c, &a)
			}
		}
	}
}

func (r *replica) answerAwait(c *conn, a *await.Await) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return
	}
	c.view = view{replica: r, conn: c}
	if err := c.view.readAll(a.Xid, a.Reads, c.srv.clock()); err != nil {
		r.toClose = append(r.toClose, closing{c, err})
	}
	r.markDirty(c)
}
