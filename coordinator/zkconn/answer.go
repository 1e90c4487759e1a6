package zkconn

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/go-zookeeper/zk"
)

// errGarbled: a server's answer is not what the protocol says.
var errGarbled = errors.New("garbled answer")

// An Answer is what a server has said to one request.
type Answer struct {
	Code int32 // 0 if it did what it was asked for; else the protocol's code
	Zxid int64 // of the newest write that the server had made by then

	// Watch tells of the first change after the answer. It is nil unless the request has set a
	// watch: that of [Exists] does so if there is no such znode, too.
	Watch *Watch

	body []byte
}

// Data returns the answer to [GetData]. It is not ok when the answer is garbled.
func (a Answer) Data() (data []byte, stat zk.Stat, ok bool) {
	d := decoder{b: a.body}
	data, stat = d.data(), d.stat()
	return data, stat, !d.short
}

// Stat returns the answer to [Exists] and to [Call.Set].
func (a Answer) Stat() (stat zk.Stat, ok bool) {
	d := decoder{b: a.body}
	stat = d.stat()
	return stat, !d.short
}

// Children returns the answer to [GetChildren].
func (a Answer) Children() (names []string, stat zk.Stat, ok bool) {
	d := decoder{b: a.body}
	names, stat = d.children()
	return names, stat, !d.short
}

// A Child is what the answer to [Call.ReadNew] says of one.
type Child struct {
	Name string
	Data []byte
	Stat zk.Stat
}

// NewChildren returns the answer to [Call.ReadNew]: the names of all children, and what is new.
func (a Answer) NewChildren() (names []string, stat zk.Stat, new []Child, ok bool) {
	d := decoder{b: a.body}
	names, stat = d.children()
	n := d.count(4 + 4 + statSize)
	new = slices.Grow(new, n)
	for range n {
		i := int(d.number())
		if i < 0 || i >= len(names) {
			return nil, stat, nil, false
		}
		new = append(new, Child{Name: names[i], Data: d.data(), Stat: d.stat()})
	}
	return names, stat, new, !d.short
}

// Path returns the answer to [Call.Create].
func (a Answer) Path() (path string, ok bool) {
	d := decoder{b: a.body}
	path = string(d.data())
	return path, !d.short
}

// A Result is the answer to one operation of a multi.
type Result struct {
	Code int32
	Path string  // of a create
	Stat zk.Stat // after a set
}

// Results returns the answers to the operations of a [Call.Multi], of which there were n.
func (a Answer) Results(n int) (all []Result, ok bool) {
	d := decoder{b: a.body}
	all = make([]Result, 0, n)
	for r, last := d.result(); !last; r, last = d.result() {
		all = append(all, Result{Code: r.code, Path: string(r.path), Stat: r.stat})
	}
	if d.short {
		return nil, false
	}
	return all, true
}

// AllDone reports whether the answer to a [Call.Multi] of n operations says that they were carried out. Otherwise
// [Answer.Results] tells more.
func (a Answer) AllDone(n int) bool {
	d := decoder{b: a.body}
	for range n {
		if r, last := d.result(); last || r.op == opError {
			return false
		}
	}
	_, last := d.result()
	return last && !d.short
}

// result is the answer to one operation of a multi, as it is in the frame.
type result struct {
	op   Op
	code int32
	path []byte
	stat zk.Stat
}

// result reads the answer to the next operation of a multi. There is none if last is true: the multi's
// answer has ended, or is garbled.
func (d *decoder) result() (r result, last bool) {
	r.op, last = Op(d.number()), d.flag()
	d.number() // the code again
	switch {
	case last:
	case r.op == opError:
		r.code = d.number()
	case r.op == opCreate:
		r.path = d.data()
	case r.op == opSetData:
		r.stat = d.stat()
	case r.op != opCheck && r.op != opDelete:
		d.short = true
	}
	return r, last || d.short
}

// A decoder reads an answer from its front. When the answer is too short, it returns zeros.
type decoder struct {
	b     []byte
	short bool
}

func (d *decoder) take(n int) []byte {
	if n > len(d.b) {
		d.short, d.b = true, nil
		return nil
	}
	b := d.b[:n:n]
	d.b = d.b[n:]
	return b
}

func (d *decoder) number() int32 {
	if b := d.take(4); b != nil {
		return int32(binary.BigEndian.Uint32(b))
	}
	return 0
}

func (d *decoder) long() int64 {
	if b := d.take(8); b != nil {
		return int64(binary.BigEndian.Uint64(b))
	}
	return 0
}

// count returns how many elements of at least so many bytes follow.
func (d *decoder) count(size int) int {
	n := int(d.number())
	if n > len(d.b)/size {
		d.short = true
		return 0
	}
	return max(n, 0)
}

func (d *decoder) flag() bool {
	b := d.take(1)
	return b != nil && b[0] != 0
}

// data returns a part of the answer, nil if the server says that there is none.
func (d *decoder) data() []byte {
	if n := d.number(); n >= 0 {
		return d.take(int(n))
	}
	return nil
}

func (d *decoder) children() ([]string, zk.Stat) {
	names := make([]string, d.count(4))
	for i := range names {
		names[i] = string(d.data())
	}
	return names, d.stat()
}

// statSize is how many bytes a stat has.
const statSize = 6*8 + 5*4

func (d *decoder) stat() zk.Stat {
	return zk.Stat{
		Czxid: d.long(), Mzxid: d.long(), Ctime: d.long(), Mtime: d.long(),
		Version: d.number(), Cversion: d.number(), Aversion: d.number(),
		EphemeralOwner: d.long(), DataLength: d.number(), NumChildren: d.number(), Pzxid: d.long(),
	}
}
