// Package txn translates the writes of clients to operations of the tree, and their results to
// the bodies of replies.
//
//	frame = txn.Prepare(frame, rules)          // the member that received it, before it proposes it
//	t, code := txn.Decode(op, &body, rules)    // every member, when it is applied
//	res := tree.Apply(tree.Txn{Op: t.Op, …})
//	reply = t.AppendResult(reply, code, &res)  // the member that received it
//
// Decode is part of the replicated state machine: its result must depend only on the bytes and
// the rules of the command, and must be the same in every version of this program. Where a later
// version is stricter, Prepare changes the request before it is in the log.
//
// The package is pure: it has no state and does no I/O.
package txn

import (
	"bytes"

	"github.com/mwqueue/mw/zkserver/tree"
	"github.com/mwqueue/mw/zkserver/wire"
)

// A Txn is a write in the form that the tree applies.
type Txn struct {
	Op tree.Op

	kind  wire.Op
	parts []wire.Op // of a multi: the kind of each operation, for the reply
}

// Decode decodes the body of a write of a kind. The code is OK, or the answer to a write that
// has no effect. The Txn shares no memory with the decoder's input, which is a whole batch of
// the log.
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
		t, code = multi(d)
	case wire.OpDeleteContainer:
		// Only the server itself may do that. So say the releases of Apache ZooKeeper that
		// fix CVE-2026-79993.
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

// create is for create and create2. As in Apache ZooKeeper the flag of a container
// makes one only in a multi; otherwise it makes a persistent znode.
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

// createContainer makes a container whatever the flags say. Only whether the name is
// sequential depends on them.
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
	return Txn{}, noMode(q.Flags, rules)
}

// createTTL refuses flags without a TTL. So does Apache ZooKeeper, unless the TTL is
// negative: then it stops.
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

// noMode is the answer to flags that are not valid in a request.
func noMode(flags int32, rules tree.Rules) wire.Code {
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
	return Txn{Op: tree.Delete(q)}, marshalled(d)
}

func setData(d *wire.Decoder) (Txn, wire.Code) {
	var q wire.SetDataRequest
	q.Decode(d)
	return Txn{Op: tree.SetData{Path: q.Path, Data: bytes.Clone(q.Data), Version: q.Version}}, marshalled(d)
}

func setACL(d *wire.Decoder) (Txn, wire.Code) {
	var q wire.SetACLRequest
	q.Decode(d)
	return Txn{Op: tree.SetACL{Path: q.Path, ACL: treeACL(q.ACL), Version: q.Version}}, marshalled(d)
}

func check(d *wire.Decoder) (Txn, wire.Code) {
	var q wire.CheckRequest
	q.Decode(d)
	return Txn{Op: tree.Check(q)}, marshalled(d)
}

// marshalled is OK if d has decoded everything.
func marshalled(d *wire.Decoder) wire.Code {
	if d.Err() != nil {
		return wire.MarshallingError
	}
	return wire.OK
}

// openACL is by far the most frequent ACL.
var openACL = []tree.ACL{{Perms: tree.PermAll, Scheme: "world", ID: "anyone"}}

// treeACL returns an ACL as the tree has it. It makes a null list empty, which does not
// matter: the tree refuses both.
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
