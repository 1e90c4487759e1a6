package wire

// The flags of a create request. OpCreate and OpCreate2 accept the flags whose values are less than
// FlagPersistentTTL, and OpCreateTTL accepts the two TTL flags. OpCreateContainer creates a
// container regardless of the flags.
const (
	FlagPersistent              int32 = 0
	FlagEphemeral               int32 = 1
	FlagSequential              int32 = 2
	FlagEphemeralSequential     int32 = 3
	FlagContainer               int32 = 4
	FlagPersistentTTL           int32 = 5
	FlagPersistentSequentialTTL int32 = 6
)

// A CreateRequest is the body of "create", "create2" and "createContainer" requests.
type CreateRequest struct {
	Path  string
	Data  []byte // nil is null, which is not the same as empty
	ACL   []ACL
	Flags int32
}

func (r *CreateRequest) Decode(d *Decoder) {
	r.Path = d.Path()
	r.Data = d.Bytes()
	r.ACL = decodeACLs(d)
	r.Flags = d.Int32()
}

func (r *CreateRequest) Append(b []byte) []byte {
	b = AppendString(b, r.Path)
	b = AppendBytes(b, r.Data)
	b = appendACLs(b, r.ACL)
	return AppendInt32(b, r.Flags)
}

// A CreateTTLRequest is the body of createTTL.
type CreateTTLRequest struct {
	Path  string
	Data  []byte
	ACL   []ACL
	Flags int32
	TTL   int64 // a childless znode expires this many milliseconds after its last write
}

func (r *CreateTTLRequest) Decode(d *Decoder) {
	r.Path = d.Path()
	r.Data = d.Bytes()
	r.ACL = decodeACLs(d)
	r.Flags = d.Int32()
	r.TTL = d.Int64()
}

func (r *CreateTTLRequest) Append(b []byte) []byte {
	b = AppendString(b, r.Path)
	b = AppendBytes(b, r.Data)
	b = appendACLs(b, r.ACL)
	b = AppendInt32(b, r.Flags)
	return AppendInt64(b, r.TTL)
}

// A DeleteRequest is the body of a "delete" request.
type DeleteRequest struct {
	Path    string
	Version int32 // -1 for any
}

func (r *DeleteRequest) Decode(d *Decoder) {
	r.Path = d.Path()
	r.Version = d.Int32()
}

func (r *DeleteRequest) Append(b []byte) []byte {
	b = AppendString(b, r.Path)
	return AppendInt32(b, r.Version)
}

// A SetDataRequest is the body of setData.
type SetDataRequest struct {
	Path    string
	Data    []byte
	Version int32 // -1 for any
}

func (r *SetDataRequest) Decode(d *Decoder) {
	r.Path = d.Path()
	r.Data = d.Bytes()
	r.Version = d.Int32()
}

func (r *SetDataRequest) Append(b []byte) []byte {
	b = AppendString(b, r.Path)
	b = AppendBytes(b, r.Data)
	return AppendInt32(b, r.Version)
}

// A SetACLRequest is the body of setACL.
type SetACLRequest struct {
	Path    string
	ACL     []ACL
	Version int32 // expected ACL version; -1 for any
}

func (r *SetACLRequest) Decode(d *Decoder) {
	r.Path = d.Path()
	r.ACL = decodeACLs(d)
	r.Version = d.Int32()
}

func (r *SetACLRequest) Append(b []byte) []byte {
	b = AppendString(b, r.Path)
	b = appendACLs(b, r.ACL)
	return AppendInt32(b, r.Version)
}

// A CheckRequest is the body of a "check" operation, which fails the enclosing multi unless the
// znode exists and has the given version.
type CheckRequest struct {
	Path    string
	Version int32 // -1 for any
}

func (r *CheckRequest) Decode(d *Decoder) {
	r.Path = d.Path()
	r.Version = d.Int32()
}

func (r *CheckRequest) Append(b []byte) []byte {
	b = AppendString(b, r.Path)
	return AppendInt32(b, r.Version)
}

// A ReconfigRequest is the body of a "reconfig" request. Servers use the syntax of the dynamic
// configuration file. A nil field is encoded as null and means "not given".
type ReconfigRequest struct {
	JoiningServers []byte
	LeavingServers []byte
	NewMembers     []byte // if not nil, the complete new membership
	CurConfigID    int64  // expected version of /zookeeper/config; -1 for any
}

func (r *ReconfigRequest) Decode(d *Decoder) {
	r.JoiningServers = d.Bytes()
	r.LeavingServers = d.Bytes()
	r.NewMembers = d.Bytes()
	r.CurConfigID = d.Int64()
}

func (r *ReconfigRequest) Append(b []byte) []byte {
	b = AppendBytes(b, r.JoiningServers)
	b = AppendBytes(b, r.LeavingServers)
	b = AppendBytes(b, r.NewMembers)
	return AppendInt64(b, r.CurConfigID)
}

// A PathRequest is the body of getACL, sync, getAllChildrenNumber and
// deleteContainer.
type PathRequest struct{ Path string }

func (r *PathRequest) Decode(d *Decoder) { r.Path = d.Path() }

func (r *PathRequest) Append(b []byte) []byte { return AppendString(b, r.Path) }

// A PrefixRequest is the body of getEphemerals. A null prefix decodes as "".
type PrefixRequest struct{ Prefix string }

func (r *PrefixRequest) Decode(d *Decoder) { r.Prefix = d.String() }

func (r *PrefixRequest) Append(b []byte) []byte { return AppendString(b, r.Prefix) }

// A PathWatchRequest is the body of "exists", "getData", "getChildren" and "getChildren2" requests.
type PathWatchRequest struct {
	Path  string
	Watch bool // set a one-shot watch for this connection
}

func (r *PathWatchRequest) Decode(d *Decoder) {
	r.Path = d.Path()
	r.Watch = d.Bool()
}

func (r *PathWatchRequest) Append(b []byte) []byte {
	b = AppendString(b, r.Path)
	return AppendBool(b, r.Watch)
}

// An AuthRequest is the body of an "auth" request. The xid in its header is [XidAuth].
type AuthRequest struct {
	Type   int32 // 0; not used
	Scheme string
	Auth   []byte // the credentials; "user:password" for the digest scheme
}

func (r *AuthRequest) Decode(d *Decoder) {
	r.Type = d.Int32()
	r.Scheme = d.String()
	r.Auth = d.Bytes()
}

func (r *AuthRequest) Append(b []byte) []byte {
	b = AppendInt32(b, r.Type)
	b = AppendString(b, r.Scheme)
	return AppendBytes(b, r.Auth)
}

// A SASLRequest is the body of sasl: one message of a SASL exchange.
type SASLRequest struct{ Token []byte }

func (r *SASLRequest) Decode(d *Decoder) { r.Token = d.Bytes() }

func (r *SASLRequest) Append(b []byte) []byte { return AppendBytes(b, r.Token) }
