package wire

import "strconv"

// An Op is the kind of a request: the second field of every [RequestHeader].
type Op int32

// The opcodes of ZooKeeper 3.8. Opcodes above 99 or below 0 do not modify the tree directly,
// although closing a session deletes its ephemeral znodes.
const (
	OpNotification         Op = 0
	OpCreate               Op = 1
	OpDelete               Op = 2
	OpExists               Op = 3
	OpGetData              Op = 4
	OpSetData              Op = 5
	OpGetACL               Op = 6
	OpSetACL               Op = 7
	OpGetChildren          Op = 8
	OpSync                 Op = 9
	OpPing                 Op = 11
	OpGetChildren2         Op = 12
	OpCheck                Op = 13
	OpMulti                Op = 14
	OpCreate2              Op = 15
	OpReconfig             Op = 16
	OpCheckWatches         Op = 17
	OpRemoveWatches        Op = 18
	OpCreateContainer      Op = 19
	OpDeleteContainer      Op = 20
	OpCreateTTL            Op = 21
	OpMultiRead            Op = 22
	OpAuth                 Op = 100
	OpSetWatches           Op = 101
	OpSASL                 Op = 102
	OpGetEphemerals        Op = 103
	OpGetAllChildrenNumber Op = 104
	OpSetWatches2          Op = 105
	OpAddWatch             Op = 106
	OpWhoAmI               Op = 107
	OpCreateSession        Op = -10
	OpCloseSession         Op = -11

	// These are mw's extensions; see [AwaitRequest] and [NewChildrenRequest]. A server supports
	// them if [OwnOpsPath] exists.
	OpAwait          Op = 0x6d77
	OpGetNewChildren Op = 0x6d78

	// OpError marks an entry of a [MultiResponse] that carries an error
	// code in place of a reply. It is never the op of a request.
	OpError Op = -1
)

// Reserved xids for the client library's internal messages. Application requests use xids that
// count up from 1.
const (
	XidWatch      int32 = -1 // replies only: the body is a [WatcherEvent]
	XidPing       int32 = -2
	XidAuth       int32 = -4
	XidSetWatches int32 = -8
)

var opNames = map[Op]string{
	OpNotification:         "notification",
	OpCreate:               "create",
	OpDelete:               "delete",
	OpExists:               "exists",
	OpGetData:              "getData",
	OpSetData:              "setData",
	OpGetACL:               "getACL",
	OpSetACL:               "setACL",
	OpGetChildren:          "getChildren",
	OpSync:                 "sync",
	OpPing:                 "ping",
	OpGetChildren2:         "getChildren2",
	OpCheck:                "check",
	OpMulti:                "multi",
	OpCreate2:              "create2",
	OpReconfig:             "reconfig",
	OpCheckWatches:         "checkWatches",
	OpRemoveWatches:        "removeWatches",
	OpCreateContainer:      "createContainer",
	OpDeleteContainer:      "deleteContainer",
	OpCreateTTL:            "createTTL",
	OpMultiRead:            "multiRead",
	OpAuth:                 "auth",
	OpSetWatches:           "setWatches",
	OpSASL:                 "sasl",
	OpGetEphemerals:        "getEphemerals",
	OpGetAllChildrenNumber: "getAllChildrenNumber",
	OpSetWatches2:          "setWatches2",
	OpAddWatch:             "addWatch",
	OpWhoAmI:               "whoAmI",
	OpAwait:                "await",
	OpGetNewChildren:       "getNewChildren",
	OpCreateSession:        "createSession",
	OpCloseSession:         "closeSession",
	OpError:                "error",
}

// String returns the name used in ZooKeeper's documentation, or "op N" for an unknown opcode.
func (o Op) String() string {
	if name, ok := opNames[o]; ok {
		return name
	}
	return "op " + strconv.Itoa(int(o))
}

// NewRequest returns an empty record for the body of a request with the given opcode, or nil if
// clients cannot send that opcode. Requests without a body use [Empty].
func NewRequest(op Op) Record {
	switch op {
	case OpCreate, OpCreate2, OpCreateContainer:
		return new(CreateRequest)
	case OpCreateTTL:
		return new(CreateTTLRequest)
	case OpDelete:
		return new(DeleteRequest)
	case OpSetData:
		return new(SetDataRequest)
	case OpSetACL:
		return new(SetACLRequest)
	case OpCheck:
		return new(CheckRequest)
	case OpMulti, OpMultiRead:
		return new(MultiRequest)
	case OpExists, OpGetData, OpGetChildren, OpGetChildren2:
		return new(PathWatchRequest)
	case OpGetACL, OpSync, OpGetAllChildrenNumber, OpDeleteContainer:
		return new(PathRequest)
	case OpGetEphemerals:
		return new(PrefixRequest)
	case OpSetWatches:
		return new(SetWatchesRequest)
	case OpSetWatches2:
		return new(SetWatches2Request)
	case OpAddWatch:
		return new(AddWatchRequest)
	case OpCheckWatches, OpRemoveWatches:
		return new(RemoveWatchesRequest)
	case OpReconfig:
		return new(ReconfigRequest)
	case OpAuth:
		return new(AuthRequest)
	case OpSASL:
		return new(SASLRequest)
	case OpPing, OpCloseSession, OpWhoAmI:
		return new(Empty)
	case OpAwait:
		return new(AwaitRequest)
	case OpGetNewChildren:
		return new(NewChildrenRequest)
	}
	return nil
}

// NewReply returns an empty record for the body of a successful reply to op, or nil if clients
// cannot send op. Replies without a body use [Empty]. An [AwaitRequest] has no reply of its own,
// because the server replies to each read that it contains.
func NewReply(op Op) Record {
	switch op {
	case OpCreate:
		return new(CreateResponse)
	case OpCreate2, OpCreateContainer, OpCreateTTL:
		return new(Create2Response)
	case OpExists, OpSetData, OpSetACL:
		return new(StatResponse)
	case OpGetData, OpReconfig:
		return new(GetDataResponse)
	case OpGetChildren, OpGetEphemerals:
		return new(ChildrenResponse)
	case OpGetChildren2:
		return new(Children2Response)
	case OpGetACL:
		return new(GetACLResponse)
	case OpSync:
		return new(PathResponse)
	case OpMulti, OpMultiRead:
		return new(MultiResponse)
	case OpGetAllChildrenNumber:
		return new(CountResponse)
	case OpWhoAmI:
		return new(WhoAmIResponse)
	case OpSASL:
		return new(SASLResponse)
	case OpAddWatch, OpError:
		return new(ErrorResponse)
	case OpGetNewChildren:
		return new(NewChildrenResponse)
	case OpDelete, OpCheck, OpPing, OpCloseSession, OpAuth, OpDeleteContainer,
		OpSetWatches, OpSetWatches2, OpCheckWatches, OpRemoveWatches:
		return new(Empty)
	}
	return nil
}
