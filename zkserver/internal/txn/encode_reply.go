package txn

import (
	"github.com/mwqueue/mw/zkserver/tree"
	"github.com/mwqueue/mw/zkserver/wire"
)

// AppendResult appends the reply body for a successful write, or for a multi. The reply to a multi
// has a body even if the multi failed. The code parameter is the multi's overall result.
func (t *Txn) AppendResult(b []byte, code wire.Code, res *tree.Result) []byte {
	if t.kind == wire.OpMulti {
		return t.appendMulti(b, code, res.Ops)
	}
	return appendBody(b, t.kind, res)
}

// appendBody appends the reply body for a successful write of the given kind, whether standalone or
// part of a multi.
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
	return b // the other replies have no body
}

// appendMulti appends one result per operation. If the multi failed, every result is an error
// result.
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

// codes maps the tree's errors to protocol error codes. It is the only place where they are
// translated.
var codes = map[error]wire.Code{
	nil:                             wire.OK,
	tree.ErrNoNode:                  wire.NoNode,
	tree.ErrNodeExists:              wire.NodeExists,
	tree.ErrBadVersion:              wire.BadVersion,
	tree.ErrNotEmpty:                wire.NotEmpty,
	tree.ErrNoAuth:                  wire.NoAuth,
	tree.ErrInvalidACL:              wire.InvalidACL,
	tree.ErrNoChildrenForEphemerals: wire.NoChildrenForEphemerals,
	tree.ErrBadArguments:            wire.BadArguments,
	tree.ErrQuotaExceeded:           wire.QuotaExceeded,
	tree.ErrUnimplemented:           wire.Unimplemented,
	tree.ErrUndecodable:             wire.MarshallingError,
	tree.ErrRuntimeInconsistency:    wire.RuntimeInconsistency,
}

// Code returns the code for an error of the tree.
func Code(err error) wire.Code {
	if err == nil {
		return wire.OK
	}
	if code, ok := codes[err]; ok {
		return code
	}
	return wire.SystemError
}
