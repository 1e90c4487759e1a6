package txn

import (
	"github.com/mwqueue/mw/zkserver/tree"
	"github.com/mwqueue/mw/zkserver/wire"
)

// AppendResult appends the body of the reply to a write that succeeded, or to a multi, whose
// reply has a body even if it failed with code.
func (t *Txn) AppendResult(b []byte, code wire.Code, res *tree.Result) []byte {
	if t.kind == wire.OpMulti {
		return t.appendMulti(b, code, res.Ops)
	}
	return appendBody(b, t.kind, res)
}

// appendBody appends the reply to a write of a kind that succeeded, alone or in a multi.
func appendBody(b []byte, kind wire.Op, res *tree.Result) []byte {
	switch kind {
	case wire.OpCreate:
		reply := wire.CreateResponse{Path: res.Path}
		return reply.Append(b)
	case wire.OpCreate2, wire.OpCreateContainer, wire.OpCreateTTL:
		reply := wire.Create2Response{Path: res.Path, Stat: wire.Stat(res.Stat)}
		return reply.Append(b)
	case wire.OpSetData, wire.OpSetACL:
		reply := wire.StatResponse{Stat: wire.Stat(res.Stat)}
		return reply.Append(b)
	}
	return b // of the others the code says everything
}

// appendMulti appends one result for each operation: either all succeeded, or each has an error.
func (t *Txn) appendMulti(b []byte, code wire.Code, results []tree.Result) []byte {
	for i, part := range t.parts {
		res := &results[i]
		if code != wire.OK {
			b = wire.Failed(Code(res.Err)).Append(b)
			continue
		}
		b = wire.MultiResult{Op: part}.Append(b)
		b = appendBody(b, part, res)
	}
	return wire.AppendMultiEnd(b)
}
