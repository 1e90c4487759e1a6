// Package wire encodes and decodes the records of ZooKeeper's client protocol. It covers the whole
// protocol of ZooKeeper 3.8 in both directions, for servers and for clients. It does no I/O except
// in [ReadFrame]. This package is part of mw's implementation, and may change in any release.
//
//	frame, err := wire.ReadFrame(conn, buf, wire.MaxFrame)
//	d := wire.NewDecoder(frame)
//	var h wire.RequestHeader
//	var r wire.CreateRequest
//	h.Decode(&d)
//	r.Decode(&d) // for h.Op; see NewRequest
//	if d.Err() != nil { … }
//
//	out, start := wire.BeginFrame(out)
//	out = (&wire.ReplyHeader{Xid: h.Xid, Zxid: zxid}).Append(out)
//	out = (&wire.CreateResponse{Path: path}).Append(out)
//	out = wire.EndFrame(out, start)
//
// # Primitives
//
// All integers are big-endian and signed. Apache ZooKeeper calls this encoding jute.
//
//	bool     1 byte: 0 or 1
//	int32    4 bytes
//	int64    8 bytes
//	buffer   int32 length, bytes; length -1 is null
//	string   a buffer that holds UTF-8
//	vector   int32 count, elements; count -1 is null
//	record   its fields in order, without padding
//
// Null and empty znode data are distinct, and a nil slice represents null. A null string or vector
// decodes as empty. The encoder never writes a null string or vector, because go-zookeeper cannot
// read them. A null path is an error ([ErrNull]).
//
// # Frames and the handshake
//
// Each message is a frame: an int32 length, which excludes the length field, followed by the
// content. The first frame in each direction is the handshake:
//
//	client                                     server
//	00 00 00 2d              length 45         00 00 00 25              length 37
//	00 00 00 00              protocol 0        00 00 00 00              protocol 0
//	00 00 00 00 00 00 00 00  last zxid seen    00 00 17 70              negotiated timeout
//	00 00 17 70              timeout 6000 ms   01 00 00 15 1c 05 00 00  session id
//	00 00 00 00 00 00 00 00  session id, or 0  00 00 00 10              password, 16 bytes
//	00 00 00 10              password, 16 bytes   d1 5e 75 8a … 35 ac
//	   00 00 00 00 … 00 00                     00                       not read-only
//	00                       not read-only
//
// Old clients omit the last byte, and the server then omits it from its response.
//
// # Requests and replies
//
// Every later frame from the client is a [RequestHeader] followed by the op's body. Every later
// frame from the server is a [ReplyHeader], followed by the reply's body if the code is [OK]. This
// request creates "/app" with the data "one" and an open ACL:
//
//	00 00 00 36              length 54         00 00 00 18              length 24
//	00 00 00 01              xid 1             00 00 00 01              xid 1
//	00 00 00 01              op create         00 00 00 00 00 00 00 02  zxid 2
//	00 00 00 04 /app         path              00 00 00 00              code OK
//	00 00 00 03 one          data              00 00 00 04 /app         path
//	00 00 00 01              1 ACL
//	   00 00 00 1f           all permissions
//	   00 00 00 05 world     scheme
//	   00 00 00 06 anyone    id
//	00 00 00 00              flags: persistent
//
// Replies are sent in request order. Watch events can appear between them, as frames with xid -1
// ([XidWatch]), a zxid and a [WatcherEvent]. [NewRequest] and [NewReply] map each op to its
// records.
//
// A multi is a list of (header, body) pairs, terminated by a header with Done set. See
// [MultiHeader] and [MultiResponse].
//
// # Guarantees
//
// Decoding never panics, and it allocates memory in proportion to the actual input, regardless of
// declared lengths. A decoded record encodes to the same number of bytes. The bytes are identical
// if the input had no null string or vector and every bool was 0 or 1. Trailing bytes after a
// record are ignored, as in Apache ZooKeeper. The tests verify this against recordings of Apache
// ZooKeeper 3.8.0.
//
// Sources: zookeeper.jute of ZooKeeper 3.8, and the traffic of its Java client.
package wire
