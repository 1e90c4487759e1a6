package wire

// A CreateResponse is the reply to a "create" request.
type CreateResponse struct{ Path string } // includes the sequential suffix, if any

func (r *CreateResponse) Decode(d *Decoder) { r.Path = d.String() }

func (r *CreateResponse) Append(b []byte) []byte { return AppendString(b, r.Path) }

// A Create2Response is the reply to create2, createContainer and createTTL.
type Create2Response struct {
	Path string
	Stat Stat
}

func (r *Create2Response) Decode(d *Decoder) {
	r.Path = d.String()
	r.Stat.Decode(d)
}

func (r *Create2Response) Append(b []byte) []byte {
	b = AppendString(b, r.Path)
	return r.Stat.Append(b)
}

// A StatResponse is the reply to "exists", "setData" and "setACL" requests.
type StatResponse struct{ Stat Stat }

func (r *StatResponse) Decode(d *Decoder) { r.Stat.Decode(d) }

func (r *StatResponse) Append(b []byte) []byte { return r.Stat.Append(b) }

// A GetDataResponse is the reply to getData. It is also the reply to reconfig, where Data is the
// new configuration.
type GetDataResponse struct {
	Data []byte // nil encodes as null
	Stat Stat
}

func (r *GetDataResponse) Decode(d *Decoder) {
	r.Data = d.Bytes()
	r.Stat.Decode(d)
}

func (r *GetDataResponse) Append(b []byte) []byte {
	b = AppendBytes(b, r.Data)
	return r.Stat.Append(b)
}

// A ChildrenResponse is the reply to "getChildren" and "getEphemerals" requests. It holds unordered
// child names for getChildren, and full paths for getEphemerals.
type ChildrenResponse struct{ Children []string }

func (r *ChildrenResponse) Decode(d *Decoder) { r.Children = d.Strings() }

func (r *ChildrenResponse) Append(b []byte) []byte { return AppendStrings(b, r.Children) }

// A Children2Response is the reply to getChildren2.
type Children2Response struct {
	Children []string
	Stat     Stat
}

func (r *Children2Response) Decode(d *Decoder) {
	r.Children = d.Strings()
	r.Stat.Decode(d)
}

func (r *Children2Response) Append(b []byte) []byte {
	b = AppendStrings(b, r.Children)
	return r.Stat.Append(b)
}

// A GetACLResponse is the reply to getACL.
type GetACLResponse struct {
	ACL  []ACL
	Stat Stat
}

func (r *GetACLResponse) Decode(d *Decoder) {
	r.ACL = decodeACLs(d)
	r.Stat.Decode(d)
}

func (r *GetACLResponse) Append(b []byte) []byte {
	b = appendACLs(b, r.ACL)
	return r.Stat.Append(b)
}

// A PathResponse is the reply to a "sync" request. It repeats the request's path.
type PathResponse struct{ Path string }

func (r *PathResponse) Decode(d *Decoder) { r.Path = d.String() }

func (r *PathResponse) Append(b []byte) []byte { return AppendString(b, r.Path) }

// A CountResponse is the reply to getAllChildrenNumber.
type CountResponse struct{ Count int32 } // number of descendants at any depth

func (r *CountResponse) Decode(d *Decoder) { r.Count = d.Int32() }

func (r *CountResponse) Append(b []byte) []byte { return AppendInt32(b, r.Count) }

// An ErrorResponse is the reply to addWatch, and the body of an [OpError] result in a multi.
type ErrorResponse struct{ Err Code }

func (r *ErrorResponse) Decode(d *Decoder) { r.Err = Code(d.Int32()) }

func (r *ErrorResponse) Append(b []byte) []byte { return AppendInt32(b, int32(r.Err)) }

// A SASLResponse is the reply to sasl.
type SASLResponse struct{ Token []byte }

func (r *SASLResponse) Decode(d *Decoder) { r.Token = d.Bytes() }

func (r *SASLResponse) Append(b []byte) []byte { return AppendBytes(b, r.Token) }

// A Stat holds a znode's metadata.
type Stat struct {
	Czxid          int64 // zxid of the create
	Mzxid          int64 // zxid of the last data write
	Ctime          int64 // creation time, in milliseconds since 1970
	Mtime          int64 // time of the last data write, in milliseconds since 1970
	Version        int32 // number of data writes
	Cversion       int32 // number of child creates and deletes
	Aversion       int32 // number of ACL writes
	EphemeralOwner int64 // owning session of an ephemeral znode, or 0
	DataLength     int32 // in bytes
	NumChildren    int32
	Pzxid          int64 // zxid of the last child create or delete
}

func (r *Stat) Decode(d *Decoder) {
	r.Czxid = d.Int64()
	r.Mzxid = d.Int64()
	r.Ctime = d.Int64()
	r.Mtime = d.Int64()
	r.Version = d.Int32()
	r.Cversion = d.Int32()
	r.Aversion = d.Int32()
	r.EphemeralOwner = d.Int64()
	r.DataLength = d.Int32()
	r.NumChildren = d.Int32()
	r.Pzxid = d.Int64()
}

func (r *Stat) Append(b []byte) []byte {
	b = AppendInt64(b, r.Czxid)
	b = AppendInt64(b, r.Mzxid)
	b = AppendInt64(b, r.Ctime)
	b = AppendInt64(b, r.Mtime)
	b = AppendInt32(b, r.Version)
	b = AppendInt32(b, r.Cversion)
	b = AppendInt32(b, r.Aversion)
	b = AppendInt64(b, r.EphemeralOwner)
	b = AppendInt32(b, r.DataLength)
	b = AppendInt32(b, r.NumChildren)
	return AppendInt64(b, r.Pzxid)
}
