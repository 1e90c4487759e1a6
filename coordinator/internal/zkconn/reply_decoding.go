package zkconn

import (
	"errors"
	"slices"

	"github.com/go-zookeeper/zk"

	"github.com/mwqueue/mw/zkserver/wire"
)

// errMalformed means that a server's reply violates the protocol.
var errMalformed = errors.New("malformed reply")

// An Answer is the server's reply to one request.
type Answer struct {
	Code int32 // the protocol's error code; 0 for success
	Zxid int64 // the last write that the server had applied

	// Watch fires when the znode first changes after this reply. It is nil unless the request set a
	// watch. An [Exists] request sets a watch even if the znode is missing.
	Watch *Watch

	body []byte
}

// Data decodes the reply to [GetData]. ok is false if the reply is malformed.
func (a Answer) Data() (data []byte, stat zk.Stat, ok bool) {
	var r wire.GetDataResponse
	d := wire.NewDecoder(a.body)
	r.Decode(&d)
	return r.Data, zk.Stat(r.Stat), d.Err() == nil
}

// Stat decodes the reply to [Exists] or [Call.Set].
func (a Answer) Stat() (stat zk.Stat, ok bool) {
	var r wire.Stat
	d := wire.NewDecoder(a.body)
	r.Decode(&d)
	return zk.Stat(r), d.Err() == nil
}

// Children decodes the reply to [GetChildren].
func (a Answer) Children() (names []string, stat zk.Stat, ok bool) {
	var r wire.Children2Response
	d := wire.NewDecoder(a.body)
	r.Decode(&d)
	return r.Children, zk.Stat(r.Stat), d.Err() == nil
}

// A Child is a new child in the reply to [Call.ReadNew].
type Child struct {
	Name string
	Data []byte
	Stat zk.Stat
}

// minChildSize is the encoded size of a [wire.NewChild] without data: index, data length and Stat.
const minChildSize = 4 + 4 + 68

// NewChildren decodes the reply to [Call.ReadNew]: the names of all children, and the data of the
// new children.
func (a Answer) NewChildren() (names []string, stat zk.Stat, new []Child, ok bool) {
	// Decode the new children by hand, because a wire.NewChildrenResponse would allocate them
	// twice.
	var list wire.Children2Response
	d := wire.NewDecoder(a.body)
	list.Decode(&d)
	names, stat = list.Children, zk.Stat(list.Stat)
	n := int(d.Int32())
	if n > d.Len()/minChildSize {
		return nil, stat, nil, false
	}
	new = slices.Grow(new, max(n, 0))
	for range n {
		i := int(d.Int32())
		if i < 0 || i >= len(names) {
			return nil, stat, nil, false
		}
		var r wire.GetDataResponse
		r.Decode(&d)
		new = append(new, Child{Name: names[i], Data: r.Data, Stat: zk.Stat(r.Stat)})
	}
	return names, stat, new, d.Err() == nil
}

// Path decodes the reply to [Call.Create].
func (a Answer) Path() (path string, ok bool) {
	d := wire.NewDecoder(a.body)
	path = d.String()
	return path, d.Err() == nil
}

// A Result is the result of one operation of a multi.
type Result struct {
	Code int32
	Path string  // set for a create
	Stat zk.Stat // set for a [Call.Set]
}

// Results decodes the reply to a [Call.Multi] of n operations.
func (a Answer) Results(n int) (all []Result, ok bool) {
	d := wire.NewDecoder(a.body)
	all = make([]Result, 0, n)
	for {
		r, ok := decodeResult(&d)
		switch {
		case !ok:
			return nil, false
		case r.Done:
			return all, true
		}
		all = append(all, Result{Code: r.code, Path: string(r.path), Stat: zk.Stat(r.stat)})
	}
}

// AllDone reports whether all n operations of a [Call.Multi] succeeded. It does not allocate. After
// a failure, [Answer.Results] has the details.
func (a Answer) AllDone(n int) bool {
	d := wire.NewDecoder(a.body)
	for range n {
		if r, ok := decodeResult(&d); !ok || r.Done || r.Op == wire.OpError {
			return false
		}
	}
	r, ok := decodeResult(&d)
	return ok && r.Done
}

// A rawResult is one entry of a multi's reply. Its path points into the reply.
type rawResult struct {
	wire.MultiHeader
	code int32
	path []byte
	stat wire.Stat
}

// decodeResult decodes the next entry of a multi's reply; r.Done marks the end. It avoids [wire.MultiResponse], which
// allocates for every operation. ok is false if the entry is malformed.
func decodeResult(d *wire.Decoder) (r rawResult, ok bool) {
	r.MultiHeader.Decode(d)
	switch {
	case r.Done, r.Op == wire.OpCheck, r.Op == wire.OpDelete:
	case r.Op == wire.OpError:
		r.code = d.Int32()
	case r.Op == wire.OpCreate:
		r.path = d.Bytes()
	case r.Op == wire.OpSetData:
		r.stat.Decode(d)
	default:
		return r, false
	}
	return r, d.Err() == nil
}
