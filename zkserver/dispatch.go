package zkserver

import (
	"context"

	"github.com/mwqueue/mw/zkserver/wire"
)

// ops is the table, complete for ZooKeeper 3.8, with two ops of our own.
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
	wire.OpReconfig:        {tag: "RECO", kind: isWrite, early: true, alone: true},

	wire.OpExists:               {tag: "EXIS", read: readExists, shows: true},
	wire.OpGetData:              {tag: "GETD", read: readData, shows: true},
	wire.OpGetACL:               {tag: "GETA", read: readACL, shows: true},
	wire.OpGetChildren:          {tag: "GETC", read: readChildren, shows: true},
	wire.OpGetChildren2:         {tag: "GETC", read: readChildren2, shows: true},
	wire.OpGetAllChildrenNumber: {tag: "GETACN", read: readChildrenNumber, shows: true, counts: true},
	wire.OpGetEphemerals:        {tag: "GETE", read: readEphemerals, shows: true},
	wire.OpMultiRead:            {tag: "MLTR", read: readMulti, shows: true, full: true},
	wire.OpGetNewChildren:       {tag: "GETC", read: readNewChildren, shows: true},
	wire.OpAwait:                {tag: "AWAI", kind: isAwait, shows: true},
	wire.OpWhoAmI:               {tag: "HOMI", read: readWhoAmI},
	wire.OpPing:                 {tag: "PING", read: readNothing, xid: wire.XidPing},

	wire.OpSetWatches:    {tag: "SETW", read: setWatches, bare: true},
	wire.OpSetWatches2:   {tag: "STW2", read: setWatches2, bare: true},
	wire.OpAddWatch:      {tag: "ADDW", read: addWatch},
	wire.OpCheckWatches:  {tag: "CHKW", read: checkWatches},
	wire.OpRemoveWatches: {tag: "REMW", read: removeWatches},

	wire.OpSync:         {tag: "SYNC", kind: isSync, read: readSync},
	wire.OpAuth:         {tag: "AUTH", kind: isAuth, read: readNothing, zxid: zeroZxid, unheard: true},
	wire.OpCloseSession: {tag: "CLOS", kind: isClose},
	wire.OpSASL:         {tag: "SASL", read: readSASL, zxid: zeroZxid, unheard: true},
}

// These rows answer requests that have none.
var (
	unknownOp   = &op{kind: isUnknown, read: unimplemented, zxid: noZxid}
	undecodable = &op{read: refuseBody}
)

func opFor(code wire.Op) *op {
	if o, ok := ops[code]; ok {
		return o
	}
	return unknownOp
}

// dispatch sends a request on its way. It reports whether more requests may follow.
// It does not keep the frame.
func (c *conn) dispatch(ctx context.Context, frame []byte) (more bool, err error) {
	d := wire.NewDecoder(frame)
	var h wire.RequestHeader
	h.Decode(&d)
	if d.Err() != nil {
		return false, errBadFrame
	}
	o := opFor(h.Op)
	if !o.unheard {
		c.heard.Store(int64(c.srv.clock()))
	}
	if o.kind != isAuth && h.Op != wire.OpSASL && !c.admitted() {
		o = notAdmitted
	} else if c.readOnly.Load() {
		o = o.whenReadOnly(c)
	}
	switch o.kind {
	case isWrite:
		if o.early && wire.Decode(d.Rest(), wire.NewRequest(h.Op)) != nil {
			return true, c.serve(h.Xid, undecodable, nil)
		}
		return true, c.submit(ctx, h.Xid, o, frame)
	case isClose:
		return false, c.submit(ctx, h.Xid, o, frame)
	case isSync:
		return true, c.sync(h.Xid, o, d.Rest())
	case isAuth:
		return c.auth(h.Xid, o, d.Rest())
	case isUnknown, isLast:
		return false, c.serve(h.Xid, o, nil)
	}
	if o.shows && c.srv.linearizable && !c.readOnly.Load() {
		return true, c.sync(h.Xid, o, d.Rest())
	}
	return true, c.serve(h.Xid, o, d.Rest())
}
