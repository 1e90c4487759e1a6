package wire

import "slices"

// OwnOpsPath exists, for exists alone, on servers that have the ops which are not
// ZooKeeper's.
const OwnOpsPath = "/zookeeper/mw"

// What an [AwaitRequest] waits for.
const (
	AwaitRemove   int32 = 0 // nothing: it takes back the await whose xid is in Zxid
	AwaitExists   int32 = 1 // the znode exists
	AwaitChildren int32 = 2 // the Pzxid of the znode is above Zxid, or it does not exist
	AwaitData     int32 = 3 // the Mzxid of the znode is above Zxid, or it does not exist
	AwaitOthers   int32 = 4 // as AwaitChildren, but it waits on when the client itself has changed them
)

// What an [AwaitRequest] can read.
const (
	MaxAwaitReads = 128
	MaxAwaitBytes = 8 << 10 // of Reads
)

// An AwaitRequest is the body of await: reads that are answered at the first moment when
// something holds. Each of them has an ordinary reply, with the await's xid.
type AwaitRequest struct {
	When  int32
	Path  string
	Zxid  int64
	Reads []byte // whole frames of requests, to the end of the body; see [NextRead]
}

func (r *AwaitRequest) Decode(d *Decoder) {
	r.When = d.Int32()
	r.Path = d.Path()
	r.Zxid = d.Int64()
	r.Reads, d.rest = d.rest, nil
}

func (r *AwaitRequest) Append(b []byte) []byte {
	b = AppendInt32(b, r.When)
	b = AppendString(b, r.Path)
	b = AppendInt64(b, r.Zxid)
	return append(b, r.Reads...)
}

// NextRead takes the first request off the reads of an await. Its xid means nothing.
func NextRead(reads []byte) (op Op, body, rest []byte, err error) {
	d := NewDecoder(reads)
	frame := NewDecoder(d.Bytes())
	var h RequestHeader
	h.Decode(&frame)
	if d.Err() != nil {
		return 0, nil, nil, d.Err()
	}
	return h.Op, frame.Rest(), d.Rest(), frame.Err()
}

// A NewChildrenRequest is the body of getNewChildren: getChildren2 with the data of the
// children that were created after Since.
type NewChildrenRequest struct {
	Path  string
	Since int64 // a zxid
	Watch bool
}

func (r *NewChildrenRequest) Decode(d *Decoder) {
	r.Path = d.Path()
	r.Since = d.Int64()
	r.Watch = d.Bool()
}

func (r *NewChildrenRequest) Append(b []byte) []byte {
	b = AppendString(b, r.Path)
	b = AppendInt64(b, r.Since)
	return AppendBool(b, r.Watch)
}

// A NewChildrenResponse answers getNewChildren.
type NewChildrenResponse struct {
	Children2Response
	New []NewChild // the oldest first; some may be missing, see docs/zookeeper.md
}

// A NewChild is what a [NewChildrenResponse] has of one child.
type NewChild struct {
	Index int32 // of its name in Children
	GetDataResponse
}

// newChildSize is that of a [NewChild] without data.
const newChildSize = 4 + 4 + 68

func (r *NewChildrenResponse) Decode(d *Decoder) {
	r.Children2Response.Decode(d)
	r.New = nil
	if n := d.count(newChildSize); n >= 0 {
		r.New = make([]NewChild, n)
	}
	for i := range r.New {
		r.New[i].Index = d.Int32()
		r.New[i].GetDataResponse.Decode(d)
	}
}

func (r *NewChildrenResponse) Append(b []byte) []byte {
	b = r.Children2Response.Append(b)
	size := 4
	for i := range r.New {
		size += newChildSize + len(r.New[i].Data)
	}
	b = AppendInt32(slices.Grow(b, size), int32(len(r.New)))
	for i := range r.New {
		b = AppendInt32(b, r.New[i].Index)
		b = r.New[i].GetDataResponse.Append(b)
	}
	return b
}
