package tree

import "errors"

// A Txn is a transaction: one write request with its position in the total order. Applying it is
// deterministic: equal trees produce equal results and end in equal states.
type Txn struct {
	// Zxid is the position in the total order. It must increase with every Txn.
	Zxid int64

	// Time is the leader's clock, in milliseconds since 1970.
	Time int64

	// Session is the client's session. It owns the ephemeral znodes that the Txn creates, and it is
	// the session that CloseSession closes.
	Session int64

	// Auth lists the identities of the client's connection.
	Auth []ID

	// Rules holds the rule flags of the server that received the request.
	Rules Rules

	Op Op
}

// Rules are flags that represent the server settings and version differences that affect the
// outcome of a transaction. Each [Txn] stores its flags, so that a log replays identically under a
// different configuration.
type Rules uint8

const (
	NoContainers Rules = 1 << iota // containers cannot be created
	NoTTL                          // znodes with a time to live cannot be created
	NoX509                         // ACLs cannot name x509 identities
	AnyQuotaData                   // quota znodes may hold anything
	EnforceQuota                   // writes that exceed a hard quota fail
	SASL                           // ACLs can name sasl identities

	// AllRules holds the rules of the first log format, which lacks SASL.
	AllRules = NoContainers | NoTTL | NoX509 | AnyQuotaData | EnforceQuota
)

// An Op is the operation of a [Txn]. It is a value (not a pointer) of type [Create], [Delete],
// [SetData], [SetConfig], [SetACL], [Check], [Multi], [CloseSession], [Expire] or [Refused].
type Op interface{ op() }

// Create creates a znode. In a sequential mode, the parent's create counter is appended to Path as
// ten digits.
type Create struct {
	Path string
	Data []byte // nil (null) and empty data are distinct
	ACL  []ACL
	Mode Mode
	TTL  int64 // milliseconds, 1 to 2^40-1; only for the TTL modes
}

// Delete removes a znode without children.
type Delete struct {
	Path    string
	Version int32 // the expected data version; -1 for any
}

// SetData replaces a znode's data.
type SetData struct {
	Path    string
	Data    []byte
	Version int32 // the expected data version; -1 for any
}

// SetConfig replaces the data of /zookeeper/config. The caller checks the permission.
type SetConfig struct {
	Data []byte
}

// SetACL replaces a znode's ACL.
type SetACL struct {
	Path    string
	ACL     []ACL
	Version int32 // the expected ACL version; -1 for any
}

// Check verifies a znode's version without changing anything. It fails in the same cases as a
// SetData with that version, but requires read permission instead of write permission.
type Check struct {
	Path    string
	Version int32
}

// Multi applies Ops atomically. Ops cannot contain Multi, CloseSession or Expire.
type Multi struct{ Ops []Op }

// CloseSession deletes the ephemeral znodes of the Txn's session, in the order
// of their paths.
type CloseSession struct{}

// Expire removes an expired znode. A container has expired if its last child was deleted, or if it
// has waited for its first child for longer than the Unused field allows. A TTL znode has expired
// if it has no children and has not been written within its time to live. Expire fails for a znode
// that has not expired.
type Expire struct {
	Path string

	// Unused is how long a container may wait for its first child, in milliseconds; 0 means
	// forever.
	Unused int64
}

// Refused is a placeholder for an operation that was rejected during decoding. When applied, it
// fails with Err, which is one of this package's errors.
type Refused struct{ Err error }

func (Create) op() {}

func (Delete) op() {}

func (SetData) op() {}

func (SetConfig) op() {}

func (SetACL) op() {}

func (Check) op() {}

func (Multi) op() {}

func (CloseSession) op() {}

func (Expire) op() {}

func (Refused) op() {}

// A Mode determines a znode's lifetime and whether its name is sequential.
type Mode uint8

const (
	Persistent Mode = iota
	PersistentSequential
	Ephemeral
	EphemeralSequential
	Container
	PersistentTTL
	PersistentSequentialTTL
	ContainerSequential // Apache ZooKeeper's servers support this mode, but its clients have no name for it
	modeEnd
)

func (m Mode) sequential() bool {
	return m == PersistentSequential || m == EphemeralSequential || m == PersistentSequentialTTL || m == ContainerSequential
}

func (m Mode) container() bool { return m == Container || m == ContainerSequential }

func (m Mode) ephemeral() bool { return m == Ephemeral || m == EphemeralSequential }

func (m Mode) ttl() bool { return m == PersistentTTL || m == PersistentSequentialTTL }

// A Result is the outcome of a [Txn].
type Result struct {
	// Err is nil or one of this package's errors. For a multi, it is the error of the first failed
	// operation.
	Err error

	// Path is the path of the znode that a Create created.
	Path string

	// Stat is the znode's stat after a Create, SetData or SetACL.
	Stat Stat

	// Ops holds one Result per operation of a Multi. Their Changes fields are empty.
	Ops []Result

	// Changes lists the changes in the order in which watches must fire.
	Changes []Change

	// OverQuota is the path whose soft quota the write exceeded, or "".
	OverQuota string
}

// A Change is a modification of the tree that may trigger watches.
type Change struct {
	Kind ChangeKind
	Path string

	acl *aclEntry // the znode's ACL at the time of the change
}

// Readable reports whether a connection with these identities could read the znode at the time of
// the change. Other connections must not receive an event (CVE-2024-23944).
func (c Change) Readable(auth []ID) bool { return c.acl == nil || c.acl.allows(PermRead, auth) }

// A ChangeKind is the type of a [Change]. Its values equal the protocol's event types.
type ChangeKind int32

const (
	Created         ChangeKind = 1
	Deleted         ChangeKind = 2
	DataChanged     ChangeKind = 3
	ChildrenChanged ChangeKind = 4 // a child was created or deleted under Path
)

func (k ChangeKind) String() string {
	switch k {
	case Created:
		return "created"
	case Deleted:
		return "deleted"
	case DataChanged:
		return "data changed"
	case ChildrenChanged:
		return "children changed"
	}
	return "unknown change"
}

// These errors are the result of a failed operation, which leaves the tree unchanged. They are
// never wrapped, so callers can translate them with a lookup table.
var (
	ErrNoNode                  = errors.New("tree: no such znode")
	ErrNodeExists              = errors.New("tree: znode exists")
	ErrBadVersion              = errors.New("tree: version has moved on")
	ErrNotEmpty                = errors.New("tree: znode has children")
	ErrNoAuth                  = errors.New("tree: not permitted")
	ErrInvalidACL              = errors.New("tree: invalid ACL")
	ErrNoChildrenForEphemerals = errors.New("tree: ephemeral znodes have no children")
	ErrBadArguments            = errors.New("tree: bad arguments")
	ErrQuotaExceeded           = errors.New("tree: above the quota")
	ErrUnimplemented           = errors.New("tree: operation not known")

	// ErrUndecodable is the error of a [Refused] operation that could not be decoded. In a multi,
	// it fails the whole request and produces no per-operation results, unless an earlier operation
	// has already failed.
	ErrUndecodable = errors.New("tree: operation does not decode")

	// ErrRuntimeInconsistency is the result of every operation that follows the failed operation in
	// a multi. These operations were not attempted.
	ErrRuntimeInconsistency = errors.New("tree: an earlier operation of the multi failed")
)
