package wire

import "slices"

// OwnOpsPath is a virtual znode that advertises mw's protocol extensions, [OpAwait] and
// [OpGetNewChildren]. It is visible only to "exists" requests.
const OwnOpsPath = "/zookeeper/mw"

// The conditions that an [AwaitRequest] can wait for.
const (
	AwaitRemove   int32 = 0 // cancels an earlier await request, whose xid is passed in the Zxid field
	AwaitExists   int32 = 1 // the znode exists
	AwaitChildren int32 = 2 // the znode's Pzxid is greater than Zxid, or the znode does not exist
	AwaitData     int32 = 3 // the znode's Mzxid is greater than Zxid, or the znode does not exist
	AwaitOthers   int32 = 4 // like AwaitChildren, but ignores the client's own changes
)

// Limits on the reads in an [AwaitRequest].
const (
	MaxAwaitReads = 128
	MaxAwaitBytes = 8 << 10 // maximum length of Reads
)

// An AwaitRequest is the body of an "await" request, which is mw's long-polling extension. It
// contains read requests that the server executes as soon as a condition is true. Each read gets an
// ordinary reply that carries the xid of the await request.
type AwaitRequest struct {
	When  int32
	Path  string
	Zxid  int64
	Reads []byte // complete request frames, up to the end of the body; see [NextRead]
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

// NextRead splits the first request off [AwaitRequest.Reads]. The request's xid is ignored.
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

// A NewChildrenRequest is the body of a "getNewChildren" request. That request is like
// "getChildren2", but also returns the data of the children that were created after the zxid in the
// Since field.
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

// A NewChildrenResponse is the reply to getNewChildren.
type NewChildrenResponse struct {
	Children2Response
	New []NewChild // oldest first; may be incomplete, see docs/internals/znodes.md
}

// A NewChild is the data and stat of one child in a [NewChildrenResponse].
type NewChild struct {
	Index int32 // index of the child's name in Children
	GetDataResponse
}

// newChildSize is the encoded size of a [NewChild] without data.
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
