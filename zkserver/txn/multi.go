package txn

import (
	"bytes"
	"slices"

	"github.com/mwqueue/mw/zkserver/tree"
	"github.com/mwqueue/mw/zkserver/wire"
)

// maxMultiOps bounds the operations of a multi, because readers wait while it is applied. All members
// must have the same bound.
const maxMultiOps = 10_000

// usualMultiOps is room for the operations of a short multi.
const usualMultiOps = 4

func multi(d *wire.Decoder) (Txn, wire.Code) {
	ops, parts := make([]tree.Op, 0, usualMultiOps), make([]wire.Op, 0, usualMultiOps)
	for kind, ok := d.MultiOp(); ok; kind, ok = d.MultiOp() {
		op, name := multiPart(kind, d)
		if len(ops) <= maxMultiOps { // the rest only has to decode
			ops, parts = append(ops, op), append(parts, name)
		}
	}
	switch {
	case d.Err() != nil:
		return Txn{}, wire.MarshallingError
	case len(ops) > maxMultiOps:
		return Txn{}, wire.BadArguments
	case slices.Contains(ops, nil):
		return Txn{}, wire.MarshallingError
	}
	return Txn{Op: tree.Multi{Ops: ops}, parts: parts}, wire.OK
}

// multiPart decodes one operation of a multi, and returns that of the tree and its kind in
// the reply. For a read op is nil: then the whole multi is refused as undecodable.
func multiPart(kind wire.Op, d *wire.Decoder) (op tree.Op, name wire.Op) {
	switch kind {
	case wire.OpCreate, wire.OpCreate2, wire.OpCreateContainer:
		var q wire.CreateRequest
		q.Decode(d)
		return multiCreate(&q)
	case wire.OpCreateTTL:
		var q wire.CreateTTLRequest
		if q.Decode(d); isTTL(q.Flags) {
			return createTTLOp(&q), wire.OpCreate2
		}
		return multiCreate(&wire.CreateRequest{Path: q.Path, Data: q.Data, ACL: q.ACL, Flags: q.Flags})
	case wire.OpDelete:
		var q wire.DeleteRequest
		q.Decode(d)
		return tree.Delete(q), kind
	case wire.OpSetData:
		var q wire.SetDataRequest
		q.Decode(d)
		return tree.SetData{Path: q.Path, Data: bytes.Clone(q.Data), Version: q.Version}, kind
	case wire.OpCheck:
		var q wire.CheckRequest
		q.Decode(d)
		return tree.Check(q), kind
	}
	wire.NewRequest(kind).Decode(d)
	return nil, kind
}

// multiCreate goes by the flags alone, as Apache ZooKeeper does (Op.create): create,
// create2, createContainer and createTTL mean the same in a multi. The reply is that
// of create, or that of create2 for containers and TTL znodes.
func multiCreate(q *wire.CreateRequest) (tree.Op, wire.Op) {
	mode, ok := createModes[q.Flags]
	switch {
	case ok:
		return createOp(q, mode), wire.OpCreate
	case q.Flags == wire.FlagContainer:
		return createOp(q, tree.Container), wire.OpCreate2
	case isTTL(q.Flags):
		return tree.Refused{Err: tree.ErrUndecodable}, wire.OpCreate2 // without a TTL
	}
	return tree.Refused{Err: tree.ErrBadArguments}, wire.OpCreate
}
