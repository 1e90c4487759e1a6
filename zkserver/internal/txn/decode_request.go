// Package txn translates client write requests into tree operations, and their results into reply
// bodies.
//
//	frame = txn.Prepare(frame, rules)          // on the receiving member, before proposing
//	t, code := txn.Decode(op, &body, rules)    // on every member, when applying
//	res := tree.Apply(tree.Txn{Op: t.Op, …})
//	reply = t.AppendResult(reply, code, &res)  // on the receiving member
//
// [Decode] is part of the replicated state machine. Its effect on the tree must depend only on the
// command's bytes and rules, and must be the same in every version of mw; only the reply may differ.
// Stricter validation therefore belongs in [Prepare], which rewrites a request before it
// enters the log.
//
// The package has no state and does no I/O.
package txn

import (
	"bytes"
	"math"
	"slices"

	"github.com/mwqueue/mw/zkserver/tree"
	"github.com/mwqueue/mw/zkserver/wire"
)

// A Txn is a write in the form that the tree applies.
type Txn struct {
	Op tree.Op

	kind  wire.Op
	parts []wire.Op // for a multi, the reply opcode of each operation
}

// Decode decodes the body of a write request of the given kind. If the returned code is not OK, the
// write has no effect and the client receives that code. The Txn shares no memory with the
// decoder's input, because a shared slice would keep a whole batch of log entries in memory.
func Decode(kind wire.Op, d *wire.Decoder, rules tree.Rules) (t Txn, code wire.Code) {
	switch kind {
	case wire.OpCreate, wire.OpCreate2:
		t, code = create(d, rules)
	case wire.OpCreateContainer:
		t, code = createContainer(d, rules)
	case wire.OpCreateTTL:
		t, code = createTTL(d)
	case wire.OpDelete:
		t, code = deleteNode(d)
	case wire.OpSetData:
		t, code = setData(d)
	case wire.OpSetACL:
		t, code = setACL(d)
	case wire.OpCheck:
		t, code = check(d)
	case wire.OpMulti:
		t, code = multi(d, MaxMultiOps)
	case wire.OpDeleteContainer:
		// Clients may not send deleteContainer; only the server deletes containers this way. This
		// matches the Apache ZooKeeper releases that fix CVE-2026-79993.
		code = wire.BadArguments
	default:
		code = wire.Unimplemented
	}
	t.kind = kind
	return t, code
}

// Path returns the path in the frame of a create, create2, delete or setData, and nil for any other frame, such as a
// multi. The result shares memory with frame and is not validated.
func Path(frame []byte) []byte {
	var h wire.RequestHeader
	d := wire.NewDecoder(frame)
	switch h.Decode(&d); h.Op {
	case wire.OpCreate, wire.OpCreate2, wire.OpDelete, wire.OpSetData:
		return d.Bytes()
	}
	return nil
}

// create decodes a create or create2 request that is not part of a multi. As in Apache ZooKeeper,
// the container flag creates a persistent znode in such a request. The flag creates a container
// only inside a multi.
func create(d *wire.Decoder, rules tree.Rules) (Txn, wire.Code) {
	var q wire.CreateRequest
	q.Decode(d)
	if d.Err() != nil {
		return Txn{}, wire.MarshallingError
	}
	mode, ok := createModes[q.Flags]
	switch {
	case q.Flags == wire.FlagContainer && rules&tree.NoContainers == 0:
		mode = tree.Persistent
	case q.Flags == wire.FlagContainer, isTTL(q.Flags) && rules&tree.NoTTL != 0:
		return Txn{}, wire.Unimplemented
	case !ok:
		return Txn{}, wire.BadArguments
	}
	return Txn{Op: createOp(&q, mode)}, wire.OK
}

// createContainer decodes a createContainer request. The znode is always a container, and the flags
// only determine whether its name is sequential.
func createContainer(d *wire.Decoder, rules tree.Rules) (Txn, wire.Code) {
	var q wire.CreateRequest
	q.Decode(d)
	if d.Err() != nil {
		return Txn{}, wire.MarshallingError
	}
	switch q.Flags {
	case wire.FlagPersistent, wire.FlagEphemeral, wire.FlagContainer:
		return Txn{Op: createOp(&q, tree.Container)}, wire.OK
	case wire.FlagSequential, wire.FlagEphemeralSequential:
		return Txn{Op: createOp(&q, tree.ContainerSequential)}, wire.OK
	}
	return Txn{}, invalidFlagsCode(q.Flags, rules)
}

// createTTL decodes a createTTL request, and rejects flags that are not a TTL mode. Apache
// ZooKeeper rejects them too, except that its server stops if the TTL in such a request is
// negative.
func createTTL(d *wire.Decoder) (Txn, wire.Code) {
	var q wire.CreateTTLRequest
	q.Decode(d)
	if d.Err() != nil {
		return Txn{}, wire.MarshallingError
	}
	if !isTTL(q.Flags) {
		return Txn{}, wire.BadArguments
	}
	return Txn{Op: createTTLOp(&q)}, wire.OK
}

// invalidFlagsCode returns the error code for create flags that the request does not allow.
func invalidFlagsCode(flags int32, rules tree.Rules) wire.Code {
	if isTTL(flags) && rules&tree.NoTTL != 0 {
		return wire.Unimplemented
	}
	return wire.BadArguments
}

func isTTL(flags int32) bool {
	return flags == wire.FlagPersistentTTL || flags == wire.FlagPersistentSequentialTTL
}

var createModes = map[int32]tree.Mode{
	wire.FlagPersistent:          tree.Persistent,
	wire.FlagEphemeral:           tree.Ephemeral,
	wire.FlagSequential:          tree.PersistentSequential,
	wire.FlagEphemeralSequential: tree.EphemeralSequential,
}

func createOp(q *wire.CreateRequest, mode tree.Mode) tree.Create {
	return tree.Create{Path: q.Path, Data: bytes.Clone(q.Data), ACL: treeACL(q.ACL), Mode: mode}
}

func createTTLOp(q *wire.CreateTTLRequest) tree.Create {
	mode := tree.PersistentTTL
	if q.Flags == wire.FlagPersistentSequentialTTL {
		mode = tree.PersistentSequentialTTL
	}
	op := createOp(&wire.CreateRequest{Path: q.Path, Data: q.Data, ACL: q.ACL}, mode)
	op.TTL = q.TTL
	return op
}

func deleteNode(d *wire.Decoder) (Txn, wire.Code) {
	var q wire.DeleteRequest
	q.Decode(d)
	return Txn{Op: tree.Delete(q)}, decodeStatus(d)
}

func setData(d *wire.Decoder) (Txn, wire.Code) {
	var q wire.SetDataRequest
	q.Decode(d)
	return Txn{Op: tree.SetData{Path: q.Path, Data: bytes.Clone(q.Data), Version: q.Version}}, decodeStatus(d)
}

func setACL(d *wire.Decoder) (Txn, wire.Code) {
	var q wire.SetACLRequest
	q.Decode(d)
	return Txn{Op: tree.SetACL{Path: q.Path, ACL: treeACL(q.ACL), Version: q.Version}}, decodeStatus(d)
}

func check(d *wire.Decoder) (Txn, wire.Code) {
	var q wire.CheckRequest
	q.Decode(d)
	return Txn{Op: tree.Check(q)}, decodeStatus(d)
}

// decodeStatus returns MarshallingError if d has failed, and OK otherwise.
func decodeStatus(d *wire.Decoder) wire.Code {
	if d.Err() != nil {
		return wire.MarshallingError
	}
	return wire.OK
}

// openACL is the most common ACL. It is shared to avoid an allocation per request.
var openACL = []tree.ACL{{Perms: tree.PermAll, Scheme: "world", ID: "anyone"}}

// treeACL converts an ACL to the tree's type. A null list becomes an empty list; the tree rejects
// both.
func treeACL(acl []wire.ACL) []tree.ACL {
	if len(acl) == 1 && tree.ACL(acl[0]) == openACL[0] {
		return openACL
	}
	out := make([]tree.ACL, len(acl))
	for i, a := range acl {
		out[i] = tree.ACL(a)
	}
	return out
}

// MaxMultiOps is the most operations that [Decode] accepts in a multi. Logs contain multis that
// failed because of this limit, so it can never change.
const MaxMultiOps = 10_000

// DecodeLargeMulti is like [Decode] for a multi, but accepts any number of operations.
func DecodeLargeMulti(d *wire.Decoder) (Txn, wire.Code) {
	t, code := multi(d, math.MaxInt)
	t.kind = wire.OpMulti
	return t, code
}

// minMultiOp is the size of the shortest operation in a multi: a header, an empty path and a flag.
const minMultiOp = 9 + 4 + 1

// MultiExceeds reports whether the body of a multi has more operations than the limit.
func MultiExceeds(body []byte, limit int64) bool {
	if int64(len(body)/minMultiOp) <= limit {
		return false
	}
	d := wire.NewDecoder(body)
	for kind, ok := d.MultiOp(); ok; kind, ok = d.MultiOp() {
		if limit == 0 {
			return true
		}
		limit--
		wire.NewRequest(kind).Decode(&d)
	}
	return false
}

// usualMultiOps is the initial capacity for a multi's operations.
const usualMultiOps = 4

func multi(d *wire.Decoder, limit int) (Txn, wire.Code) {
	ops, parts := make([]tree.Op, 0, usualMultiOps), make([]wire.Op, 0, usualMultiOps)
	for kind, ok := d.MultiOp(); ok; kind, ok = d.MultiOp() {
		op, name := multiPart(kind, d)
		if len(ops) <= limit { // operations beyond the limit are decoded but not stored
			ops, parts = append(ops, op), append(parts, name)
		}
	}
	switch {
	case d.Err() != nil:
		return Txn{}, wire.MarshallingError
	case len(ops) > limit:
		return Txn{}, wire.BadArguments
	case slices.Contains(ops, nil):
		return Txn{}, wire.MarshallingError
	}
	return Txn{Op: tree.Multi{Ops: ops}, parts: parts}, wire.OK
}

// multiPart decodes one operation of a multi. It returns the tree operation and the opcode to use
// in the reply. If the operation is a read or has invalid flags, the tree operation is nil, and the
// caller rejects the whole multi as undecodable.
func multiPart(kind wire.Op, d *wire.Decoder) (op tree.Op, name wire.Op) {
	switch kind {
	case wire.OpCreate, wire.OpCreate2, wire.OpCreateContainer:
		var q wire.CreateRequest
		q.Decode(d)
		return multiCreate(kind, &q)
	case wire.OpCreateTTL:
		var q wire.CreateTTLRequest
		if q.Decode(d); isTTL(q.Flags) {
			return createTTLOp(&q), wire.OpCreate2
		}
		op, name = multiCreate(kind, &wire.CreateRequest{Path: q.Path, Data: q.Data, ACL: q.ACL, Flags: q.Flags})
		if op == nil { // Apache ZooKeeper checks the flags of a createTTL only when it executes the operation
			op = tree.Refused{Err: tree.ErrBadArguments}
		}
		return op, name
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

// multiCreate converts a create operation without a TTL inside a multi. The flags alone determine the
// create mode, and the tree operation is nil if they are invalid. The reply includes the stat for a
// create2 (ZOOKEEPER-4026) and for a container.
func multiCreate(kind wire.Op, q *wire.CreateRequest) (tree.Op, wire.Op) {
	mode, ok := createModes[q.Flags]
	switch {
	case ok && kind == wire.OpCreate2:
		return createOp(q, mode), wire.OpCreate2
	case ok:
		return createOp(q, mode), wire.OpCreate
	case q.Flags == wire.FlagContainer:
		return createOp(q, tree.Container), wire.OpCreate2
	}
	return nil, kind
}
