package difftest

import (
	"bytes"
	"slices"

	"github.com/mwqueue/mw/zkserver/wire"
)

// A Difference is a known difference between the servers that is either intended or irrelevant to
// clients. Streams avoid it, or it is normalized away before the comparison.
type Difference struct {
	Reason string
	How    string // the code that avoids or normalizes the difference
}

// Differences lists all known differences.
var Differences = []Difference{
	{
		Reason: "in paths of nonexistent znodes, Apache ZooKeeper garbles characters above U+FFFF and invalid UTF-8",
		How:    "normalizer.path",
	},
	{
		Reason: "a createTTL with a non-TTL mode and an invalid TTL crashes Apache ZooKeeper",
		How:    "sanitizeTTL, containsCreateTTL",
	},
	{
		Reason: "mw answers a check outside a multi; Apache ZooKeeper returns Unimplemented and closes the connection",
		How:    "generator: check only within a multi",
	},
	{
		Reason: "a handshake with a wrong password makes Apache ZooKeeper close the session's existing connection",
		How:    "run.connect cuts it first",
	},
	{
		Reason: "setWatches can trigger events for a znode that the client may not read",
		How:    "generator.paths",
	},
	{
		Reason: "mw rejects a null path in every request; Apache ZooKeeper accepts it in some, with no useful effect",
		How:    "takesNullPath, generator.damage",
	},
	{
		Reason: "Apache ZooKeeper answers auth, sasl and unknown ops ahead of earlier requests",
		How:    "answeredOutOfOrder",
	},
	{
		Reason: "Apache ZooKeeper 3.9.4 lets clients send deleteContainer, which bypasses ACLs",
		How:    "generator.pathOnly",
	},
	{
		Reason: "mw accepts IPv6 addresses with a dotted IPv4 part in ACLs of scheme ip",
		How:    "generator.grant",
	},
	{
		Reason: "mw rejects a quoted comma in the name of an x509 ACL, because existing logs were written under that rule",
		How:    "generator.name",
	},
	{
		Reason: "mw rejects malformed quota data; Apache ZooKeeper accepts it and fails later",
		How:    "generator.dataOf, generator.damage",
	},
	{
		Reason: "Apache ZooKeeper treats a createContainer with an ephemeral mode as ephemeral while it is in flight",
		How:    "sanitizeContainer",
	},
	{
		Reason: "in a multi, mw takes the mode of a createContainer from its flags, because existing logs were written under that rule",
		How:    "generator.part, generator.damage",
	},
	{
		Reason: "in a list of IDs or paths, mw reads a null string as empty and a count below -1 as -1; Apache ZooKeeper rejects the string and reads the count as 0",
		How:    "badLengths",
	},
	{
		Reason: "in Apache ZooKeeper, a setACL does not apply to requests pipelined behind it, because its outstanding changes keep the old ACL",
		How:    "generator.batch ends with it",
	},
	{
		Reason: "mw lets every role of a task queue call exists on the queue's secrets",
		How:    "generator: no such paths",
	},
	{
		Reason: "mw counts a multi's earlier operations against a quota; Apache ZooKeeper checks each operation and each pipelined write against the committed tree, so both can exceed a hard limit",
		How:    "Guarded: generator.multi has one part, generator.batch one request",
	},
	{
		Reason: "children, a connection's identities and a closed session's ephemerals are in hash table order",
		How:    "normalizer.names, normalizer.record, run.sortEvents",
	},
}

// sanitizeTTL modifies a createTTL request if it would crash Apache ZooKeeper.
func sanitizeTTL(r *wire.CreateTTLRequest) {
	ttlMode := r.Flags == wire.FlagPersistentTTL || r.Flags == wire.FlagPersistentSequentialTTL
	if !ttlMode && (r.TTL <= 0 || r.TTL >= 1<<40) {
		r.TTL = 3_600_000
	}
}

// sanitizeContainer modifies a createContainer request if Apache ZooKeeper might treat it as
// ephemeral.
func sanitizeContainer(op wire.Op, r *wire.CreateRequest) {
	if op == wire.OpCreateContainer && r.Flags&1 != 0 {
		r.Flags = wire.FlagContainer
	}
}

// containsCreateTTL reports whether q is or may contain a createTTL. Corrupting such a request
// could crash Apache ZooKeeper.
func containsCreateTTL(q *Request) bool {
	return q.Op == wire.OpCreateTTL || containsInMulti(q, wire.OpCreateTTL)
}

// containsInMulti reports whether q is a multi that may contain the given operation.
func containsInMulti(q *Request, op wire.Op) bool {
	return q.Op == wire.OpMulti && bytes.Contains(q.Body, []byte{0, 0, 0, byte(op)})
}

// takesNullPath reports whether Apache ZooKeeper accepts a null path for op.
func takesNullPath(op wire.Op) bool {
	return slices.Contains([]wire.Op{wire.OpSetData, wire.OpSetACL, wire.OpSync, wire.OpRemoveWatches, wire.OpCheckWatches,
		wire.OpAddWatch, wire.OpGetEphemerals}, op)
}

// badLengths returns the values that may overwrite a length field in a request of type op.
func badLengths(op wire.Op) []uint32 {
	switch op {
	case wire.OpSetWatches, wire.OpSetWatches2:
		return []uint32{0x7fff_ffff, 0}
	case wire.OpMulti, wire.OpMultiRead, wire.OpSetACL:
		return []uint32{0xffff_fffe, 0x7fff_ffff, 0}
	}
	return []uint32{0xffff_ffff, 0xffff_fffe, 0x7fff_ffff, 0}
}
