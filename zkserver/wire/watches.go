package wire

// The modes of an [AddWatchRequest].
const (
	AddPersistent          int32 = 0
	AddPersistentRecursive int32 = 1
)

// The watch types in a [RemoveWatchesRequest].
const (
	WatchChildren int32 = 1
	WatchData     int32 = 2
	WatchAny      int32 = 3
)

// A SetWatchesRequest is the body of a "setWatches" request, which a client sends to restore its
// watches after it reconnects. Watches on znodes that changed after RelativeZxid fire immediately.
// The xid in the header is [XidSetWatches], except that the Java client uses an ordinary xid.
type SetWatchesRequest struct {
	RelativeZxid int64
	Data         []string // watches set by "getData", or by "exists" on an existing znode
	Exist        []string // watches set by "exists" on a missing znode
	Child        []string
}

func (r *SetWatchesRequest) Decode(d *Decoder) {
	r.RelativeZxid = d.Int64()
	r.Data = d.Strings()
	r.Exist = d.Strings()
	r.Child = d.Strings()
}

func (r *SetWatchesRequest) Append(b []byte) []byte {
	b = AppendInt64(b, r.RelativeZxid)
	b = AppendStrings(b, r.Data)
	b = AppendStrings(b, r.Exist)
	return AppendStrings(b, r.Child)
}

// A SetWatches2Request is the body of setWatches2, which extends setWatches with the persistent
// watches set by addWatch.
type SetWatches2Request struct {
	SetWatchesRequest
	Persistent          []string
	PersistentRecursive []string
}

func (r *SetWatches2Request) Decode(d *Decoder) {
	r.SetWatchesRequest.Decode(d)
	r.Persistent = d.Strings()
	r.PersistentRecursive = d.Strings()
}

func (r *SetWatches2Request) Append(b []byte) []byte {
	b = r.SetWatchesRequest.Append(b)
	b = AppendStrings(b, r.Persistent)
	return AppendStrings(b, r.PersistentRecursive)
}

// An AddWatchRequest is the body of addWatch, which sets a persistent watch.
type AddWatchRequest struct {
	Path string
	Mode int32 // AddPersistent or AddPersistentRecursive
}

func (r *AddWatchRequest) Decode(d *Decoder) {
	r.Path = d.Path()
	r.Mode = d.Int32()
}

func (r *AddWatchRequest) Append(b []byte) []byte {
	b = AppendString(b, r.Path)
	return AppendInt32(b, r.Mode)
}

// A RemoveWatchesRequest is the body of "removeWatches" and "checkWatches" requests. A checkWatches
// request only tests whether a matching watch exists.
type RemoveWatchesRequest struct {
	Path string
	Type int32 // WatchChildren, WatchData, WatchAny, 4 (persistent) or 5 (persistent recursive)
}

func (r *RemoveWatchesRequest) Decode(d *Decoder) {
	r.Path = d.Path()
	r.Type = d.Int32()
}

func (r *RemoveWatchesRequest) Append(b []byte) []byte {
	b = AppendString(b, r.Path)
	return AppendInt32(b, r.Type)
}

// An EventType is the kind of change that triggered a watch.
type EventType int32

const (
	EventNone                   EventType = -1 // only the connection's state changed
	EventCreated                EventType = 1
	EventDeleted                EventType = 2
	EventDataChanged            EventType = 3
	EventChildrenChanged        EventType = 4
	EventDataWatchRemoved       EventType = 5
	EventChildWatchRemoved      EventType = 6
	EventPersistentWatchRemoved EventType = 7
)

// A KeeperState is the state of a client's connection. A server sends StateSyncConnected in every
// event, except to clients in read-only mode.
type KeeperState int32

const (
	StateDisconnected      KeeperState = 0
	StateSyncConnected     KeeperState = 3
	StateAuthFailed        KeeperState = 4
	StateConnectedReadOnly KeeperState = 5
	StateSASLAuthenticated KeeperState = 6
	StateClosed            KeeperState = 7
	StateExpired           KeeperState = -112
)

// A WatcherEvent is the body of a watch notification. Its reply header has the xid [XidWatch], code
// OK, and the zxid of the change, or -1 if the server does not report it.
type WatcherEvent struct {
	Type  EventType
	State KeeperState
	Path  string
}

func (r *WatcherEvent) Decode(d *Decoder) {
	r.Type = EventType(d.Int32())
	r.State = KeeperState(d.Int32())
	r.Path = d.String()
}

func (r *WatcherEvent) Append(b []byte) []byte {
	b = AppendInt32(b, int32(r.Type))
	b = AppendInt32(b, int32(r.State))
	return AppendString(b, r.Path)
}
