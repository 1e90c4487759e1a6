package zkserver

import (
	"context"

	"github.com/mwqueue/mw/zkserver/internal/command"
	"github.com/mwqueue/mw/zkserver/wire"
)

// An opKind selects how a request is processed.
type opKind uint8

const (
	isRead    opKind = iota // answered from the local tree
	isWrite                 // replicated through the log
	isSync                  // answered after a ReadIndex
	isAuth                  // adds an identity to the connection
	isSASL                  // one step of a SASL exchange
	isClose                 // a write, and the connection's last request
	isAwait                 // answered when its condition holds
	isUnknown               // answered with Unimplemented; then the connection is closed
	isLast                  // answered like a read; then the connection is closed
)

// An op describes how the server handles one type of request.
type op struct {
	kind opKind
	tag  string // the abbreviation shown by the four-letter word "cons"

	// barrier keeps the connection from proposing further writes until this write is answered. It
	// is set for writes that are answered some time after they are applied, such as reconfig.
	barrier bool

	// read is the function that appends the reply's body to b. If it returns an error code, the
	// appended bytes are discarded.
	read func(v *view, d *wire.Decoder, b []byte) ([]byte, wire.Code)

	// bodyOnError means that the bytes that the read function appended are sent even if it returns
	// an error code.
	bodyOnError bool

	// eventsOnly means that the reply has no body. The read function appends complete event frames
	// instead, which are sent before the reply.
	eventsOnly bool

	// readsTree means that the reply exposes the tree's state, so Config.LinearizableReads applies
	// to it.
	readsTree bool

	// countsDescendants makes the replica count the path's descendants before it calls the read
	// function.
	countsDescendants bool

	// noKeepalive means that the request does not extend the session. This ensures that the session
	// of a client that is stuck in an authentication loop times out.
	noKeepalive bool

	// xid, if not 0, replaces the request's xid in the reply header.
	xid int32

	// zxid selects the zxid in the reply header.
	zxid headerZxid
}

type headerZxid uint8

const (
	lastZxid headerZxid = iota // the zxid of the last applied write
	zeroZxid                   // 0, for auth
	noZxid                     // -1, for an unknown op
)

// ops describes every opcode of ZooKeeper 3.9, plus mw's two extensions, OpGetNewChildren and
// OpAwait.
var ops = map[wire.Op]*op{
	wire.OpCreate:          {tag: "CREA", kind: isWrite},
	wire.OpCreate2:         {tag: "CREA", kind: isWrite},
	wire.OpCreateContainer: {tag: "CREA", kind: isWrite},
	wire.OpCreateTTL:       {tag: "CREA", kind: isWrite},
	wire.OpDeleteContainer: {tag: "DELE", kind: isWrite},
	wire.OpDelete:          {tag: "DELE", kind: isWrite},
	wire.OpSetData:         {tag: "SETD", kind: isWrite},
	wire.OpSetACL:          {tag: "SETA", kind: isWrite},
	wire.OpCheck:           {tag: "CHEC", kind: isWrite},
	wire.OpMulti:           {tag: "MULT", kind: isWrite},
	wire.OpReconfig:        {tag: "RECO", kind: isWrite, barrier: true},

	wire.OpExists:               {tag: "EXIS", read: readExists, readsTree: true},
	wire.OpGetData:              {tag: "GETD", read: readData, readsTree: true},
	wire.OpGetACL:               {tag: "GETA", read: readACL, readsTree: true},
	wire.OpGetChildren:          {tag: "GETC", read: readChildren, readsTree: true},
	wire.OpGetChildren2:         {tag: "GETC", read: readChildren2, readsTree: true},
	wire.OpGetAllChildrenNumber: {tag: "GETACN", read: readChildrenNumber, readsTree: true, countsDescendants: true},
	wire.OpGetEphemerals:        {tag: "GETE", read: readEphemerals, readsTree: true},
	wire.OpMultiRead:            {tag: "MLTR", read: readMulti, readsTree: true, bodyOnError: true},
	wire.OpGetNewChildren:       {tag: "GETC", read: readNewChildren, readsTree: true},
	wire.OpAwait:                {tag: "AWAI", kind: isAwait, readsTree: true},
	wire.OpWhoAmI:               {tag: "HOMI", read: readWhoAmI},
	wire.OpPing:                 pingOp,

	wire.OpSetWatches:    {tag: "SETW", read: setWatches, eventsOnly: true},
	wire.OpSetWatches2:   {tag: "STW2", read: setWatches2, eventsOnly: true},
	wire.OpAddWatch:      {tag: "ADDW", read: addWatch},
	wire.OpCheckWatches:  {tag: "CHKW", read: checkWatches},
	wire.OpRemoveWatches: {tag: "REMW", read: removeWatches},

	wire.OpSync:         {tag: "SYNC", kind: isSync, read: readSync},
	wire.OpAuth:         {tag: "AUTH", kind: isAuth, read: readNothing, zxid: zeroZxid, noKeepalive: true},
	wire.OpCloseSession: {tag: "CLOS", kind: isClose},
	wire.OpSASL:         {tag: "SASL", kind: isSASL, read: sendSASLToken, zxid: zeroZxid, noKeepalive: true},
}

var pingOp = &op{tag: "PING", read: readNothing, xid: wire.XidPing}

// These ops answer requests with an unknown opcode or a malformed body.
var (
	unknownOp   = &op{kind: isUnknown, read: unimplemented, zxid: noZxid}
	undecodable = &op{read: rejectBody}
)

func opFor(code wire.Op) *op {
	if o, ok := ops[code]; ok {
		return o
	}
	return unknownOp
}

// dispatch routes a request according to its opcode, and reports whether more requests may follow.
// It does not retain frame.
func (c *conn) dispatch(ctx context.Context, frame []byte) (more bool, err error) {
	d := wire.NewDecoder(frame)
	var h wire.RequestHeader
	h.Decode(&d)
	if d.Err() != nil {
		return false, errBadFrame
	}
	o := opFor(h.Op)
	if !o.noKeepalive {
		c.lastActive.Store(int64(c.srv.clock()))
	}
	if o.kind != isAuth && o.kind != isSASL && !c.hasRequiredAuth() {
		c.log.Warn().Strs("schemes", c.srv.cfg.EnforceAuth).Msg("client lacks the required authentication, connection closed")
		o = authRequired
	} else if c.readOnly.Load() {
		o = o.whenReadOnly(c)
	}
	switch o.kind {
	case isWrite:
		if !isComplete(h.Op, d.Rest()) {
			return true, c.serve(h.Xid, undecodable, nil)
		}
		kind, admitted := command.Request, true
		if h.Op == wire.OpMulti {
			kind, admitted = c.admitMulti(ctx, d.Rest())
		}
		if !admitted {
			return true, c.serve(h.Xid, multiTooLarge, nil)
		}
		return true, c.submit(ctx, h.Xid, o, kind, frame)
	case isClose:
		return false, c.submit(ctx, h.Xid, o, command.Request, frame)
	case isSync:
		return true, c.sync(h.Xid, o, d.Rest())
	case isAuth:
		return c.auth(h.Xid, o, d.Rest())
	case isSASL:
		return c.sasl(ctx, h.Xid, o, d.Rest())
	case isUnknown, isLast:
		return false, c.serve(h.Xid, o, nil)
	}
	if o.readsTree && c.srv.linearizable && !c.readOnly.Load() {
		return true, c.sync(h.Xid, o, d.Rest())
	}
	return true, c.serve(h.Xid, o, d.Rest())
}

// isComplete reports whether the body of a write has all its fields. As in Apache ZooKeeper, an
// incomplete write is rejected before it gets a zxid, unless it is a multi.
//
// The function runs for every write, so it skips over the fields without allocating.
func isComplete(op wire.Op, body []byte) bool {
	d := wire.NewDecoder(body)
	switch op {
	case wire.OpCreate, wire.OpCreate2, wire.OpCreateContainer, wire.OpCreateTTL:
		d.Bytes() // the path
		d.Bytes() // the data
		skipACL(&d)
		d.Int32() // the flags
		if op == wire.OpCreateTTL {
			d.Int64()
		}
	case wire.OpDelete:
		d.Bytes() // the path
		d.Int32() // the version
	case wire.OpSetData:
		d.Bytes() // the path
		d.Bytes() // the data
		d.Int32() // the version
	case wire.OpSetACL:
		d.Bytes() // the path
		skipACL(&d)
		d.Int32() // the version
	case wire.OpReconfig:
		return wire.Decode(body, new(wire.ReconfigRequest)) == nil
	}
	return d.Err() == nil
}

func skipACL(d *wire.Decoder) {
	for n := d.Int32(); n > 0 && d.Err() == nil; n-- {
		d.Int32() // the permissions
		d.Bytes() // the scheme
		d.Bytes() // the ID
	}
}
