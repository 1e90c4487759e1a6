package zkconn

import (
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/mwqueue/mw/zkserver/wire"
)

// An Op is an opcode of ZooKeeper's protocol.
type Op int32

// These are the operations that [Call.Read] accepts.
const (
	Exists      = Op(wire.OpExists)
	GetData     = Op(wire.OpGetData)
	GetChildren = Op(wire.OpGetChildren2) // getChildren2, which includes the Stat
	Sync        = Op(wire.OpSync)         // cannot set a watch
)

// These constants are the protocol's result codes, converted to the type of Answer.Code.
const (
	codeNoNode       = int32(wire.NoNode)
	codeBadArguments = int32(wire.BadArguments)
)

// A reply carries the xid (request ID) of its request. Calls and awaits use the xid ranges below.
// The client library counts its own xids from 1 and sends about one request per second, so it never
// reaches these ranges.
const (
	firstXid   = 1 << 30          // lowest xid of a call
	firstAwait = firstXid | 1<<29 // lowest xid of an await
)

// A Call is a batch of requests that bypasses the client library. The caller writes the requests to
// the socket, and the reader goroutine wakes the caller after the last reply.
//
//	c := zkconn.NewCall(2)
//	c.Read(zkconn.Exists, "/a", false)
//	c.Read(zkconn.GetData, "/b", true)
//	if d.Send(c) {
//		<-c.Done()
//		c.Answers()
//	}
//
// The server treats them as ordinary requests, and replies to a session's requests in order. The
// exception is an await from [NewAwait], whose replies arrive when its condition becomes true.
type Call struct {
	frames   []byte    // the encoded requests; Call.stamp fills in their xid
	pooled   *[]byte   // not nil if frames comes from framePool
	requests []request // one entry per request
	answers  []Answer  // appended to by the reader goroutine until done is closed
	done     chan struct{}

	// xid is shared by all requests of the call. It is unique within the session, even across
	// connections. Apache ZooKeeper matches committed writes to requests by session and xid, and a
	// write from the previous connection may still be in flight.
	xid int32

	sent    time.Time // set by Send
	multi   bool      // operations are currently being added to a multi
	isAwait bool      // all requests are nested in one await request
}

type request struct {
	op    wire.Op
	path  string // set only if the request adds or removes a watch
	watch bool
}

// NewCall returns an empty call with capacity for n requests.
func NewCall(n int) *Call {
	return &Call{frames: make([]byte, 0, 64*n), requests: make([]request, 0, n), answers: make([]Answer, 0, n), done: make(chan struct{})}
}

// Grow preallocates space for the given number of bytes of requests.
func (c *Call) Grow(bytes int) {
	if len(c.frames) == 0 && minPooledFrames <= bytes && bytes <= maxPooledFrames {
		c.pooled = framePool.Get().(*[]byte)
		c.frames = (*c.pooled)[:0]
	}
	c.frames = slices.Grow(c.frames, bytes)
}

// framePool holds the buffers of large calls, such as a multi that assigns or reports many tasks.
var framePool = sync.Pool{New: func() any { return new([]byte) }}

const (
	minPooledFrames = 2 << 10
	maxPooledFrames = 256 << 10
)

// releaseFrames returns the call's buffer to framePool. The call must not be sent again.
func (c *Call) releaseFrames() {
	if c.pooled != nil {
		*c.pooled = c.frames
		framePool.Put(c.pooled)
		c.frames, c.pooled = nil, nil
	}
}

// Read adds a read of one znode. If watch is true, the reply has an [Answer.Watch].
func (c *Call) Read(op Op, path string, watch bool) {
	at := c.begin(wire.Op(op))
	if op == Sync {
		c.frames = (&wire.PathRequest{Path: path}).Append(c.frames)
	} else {
		c.frames = (&wire.PathWatchRequest{Path: path, Watch: watch}).Append(c.frames)
	}
	c.end(at)
	if watch {
		c.requests[len(c.requests)-1] = request{wire.Op(op), path, true}
	}
}

// Forget adds a request that removes the data or creation watch on a znode. Goroutines that wait
// for the watch are woken; see [Watch.Forgotten].
func (c *Call) Forget(path string) {
	at := c.begin(wire.OpRemoveWatches)
	c.frames = (&wire.RemoveWatchesRequest{Path: path, Type: wire.WatchData}).Append(c.frames)
	c.end(at)
	c.requests[len(c.requests)-1].path = path
}

// Multi adds an atomic transaction. It calls the write function, which must add the transaction's
// operations to c.
func (c *Call) Multi(write func()) {
	at := c.begin(wire.OpMulti)
	c.multi = true
	write()
	c.multi = false
	c.frames = wire.AppendMultiEnd(c.frames)
	c.end(at)
}

// Create adds a request that creates a znode.
func (c *Call) Create(path string, data []byte, acl []zk.ACL, flags int32) {
	// Encode the fields directly, because a wire.CreateRequest would need a converted copy of the
	// ACL.
	at := c.begin(wire.OpCreate)
	b := wire.AppendString(c.frames, path)
	b = wire.AppendBytes(b, notNull(data))
	b = wire.AppendInt32(b, int32(len(acl)))
	for i := range acl {
		b = (*wire.ACL)(&acl[i]).Append(b)
	}
	c.frames = wire.AppendInt32(b, flags)
	c.end(at)
}

// Set adds a request that replaces a znode's data.
func (c *Call) Set(path string, data []byte, version int32) {
	at := c.begin(wire.OpSetData)
	c.frames = (&wire.SetDataRequest{Path: path, Data: notNull(data), Version: version}).Append(c.frames)
	c.end(at)
}

// Delete adds a request that deletes a znode.
func (c *Call) Delete(path string, version int32) {
	at := c.begin(wire.OpDelete)
	c.frames = (&wire.DeleteRequest{Path: path, Version: version}).Append(c.frames)
	c.end(at)
}

// Check adds an operation of a multi that fails unless the znode has that version.
func (c *Call) Check(path string, version int32) {
	at := c.begin(wire.OpCheck)
	c.frames = (&wire.CheckRequest{Path: path, Version: version}).Append(c.frames)
	c.end(at)
}

// notNull replaces nil with an empty slice. The protocol distinguishes null from empty data, and calls never write null.
func notNull(data []byte) []byte {
	if data == nil {
		return []byte{}
	}
	return data
}

// begin starts a request and returns the offset of its frame. Inside a multi, it starts an
// operation and returns -1.
func (c *Call) begin(op wire.Op) (at int) {
	if c.multi {
		c.frames = (&wire.MultiHeader{Op: op, Err: -1}).Append(c.frames)
		return -1
	}
	c.frames, at = wire.BeginFrame(c.frames)
	c.frames = (&wire.RequestHeader{Op: op}).Append(c.frames)
	c.requests = append(c.requests, request{op: op})
	return at
}

// end completes a request. The at parameter is the offset that [Call.begin] returned.
func (c *Call) end(at int) {
	if at >= 0 {
		c.frames = wire.EndFrame(c.frames, at)
	}
}

// stamp writes the xid into all requests.
func (c *Call) stamp(xid int32) {
	c.xid = xid
	if c.isAwait {
		c.end(0)
		binary.BigEndian.PutUint32(c.frames[4:], uint32(xid))
		return
	}
	for b := c.frames; len(b) > 0; b = b[4+binary.BigEndian.Uint32(b):] {
		binary.BigEndian.PutUint32(b[4:], uint32(xid))
	}
}

// Done returns a channel that is closed when all replies have arrived or the connection is lost.
func (c *Call) Done() <-chan struct{} { return c.done }

// Complete reports whether every request has a reply. Like Answers, it may be called only after
// Done is closed.
func (c *Call) Complete() bool { return len(c.answers) == len(c.requests) }

// Answers returns the replies in request order. The slice is incomplete if the connection was lost.
func (c *Call) Answers() []Answer { return c.answers }
