package tree

import (
	"bytes"
	"encoding/binary"
	"iter"
	"slices"
	"strings"
)

// A shard has the znodes whose paths have the same hash modulo [shardCount]. Those that have
// not changed for a while are packed: a million tasks that wait take half the memory so, and
// the garbage collector has nothing to do with them.
type shard struct {
	recent table[*node, nodePaths]
	packed pack // znodes by their paths; see packNode

	packAt int   // from how many recent znodes on the old ones among them are packed
	since  int64 // the last zxid when that was done before: what is older is old
}

// leastPackAt is the least packAt. In most trees no shard has as many znodes.
var leastPackAt = 64

// get returns the znode at path, or nil. For a packed znode each call makes a node.
func (s *shard) get(path string, acls *packedACLs) *node {
	if n := s.recent.get(path); n != nil {
		return n
	}
	if value, ok := s.packed.get(path); ok {
		n := unpackNode(path, value, acls)
		return &n
	}
	return nil
}

// replace puts n in the place of old, which get has returned for the same path. One of them may
// be nil. Nothing else may refer to n yet.
func (s *shard) replace(old, n *node) {
	if n != nil && n.shared { // or it would keep all of an old pack in memory
		n.path, n.data, n.shared = strings.Clone(n.path), bytes.Clone(n.data), false
	}
	switch {
	case old != nil && old.shared:
		s.packed.drop(old.path)
	case old != nil && n != nil:
		s.recent.put(n)
		return
	case old != nil:
		s.recent.remove(old.path)
	}
	if n != nil {
		s.recent.add(n)
	}
}

// tidy packs the old znodes, if it is time to. zxid is the last one.
func (s *shard) tidy(zxid int64, acls *packedACLs) {
	if s.recent.used < max(s.packAt, leastPackAt) {
		return
	}
	all := s.recent
	s.recent = table[*node, nodePaths]{}
	var value []byte
	staying := 0 // of those that were there the last time: they are in use, or cannot be packed
	for i, tag := range all.hashes {
		if tag == 0 {
			continue
		}
		n := all.slots[i]
		if n.isPackable() && n.mzxid <= s.since && n.pzxid <= s.since && acls.number(n.acl) {
			value = packNode(value[:0], n)
			s.packed.add(tag, n.path, value)
			continue
		}
		s.recent.addTagged(tag, n)
		if n.czxid <= s.since {
			staying++
		}
	}
	// The more stay, the longer the wait: so those in use come to stay unpacked, and the others are not looked at too
	// often. New ones do not count: each wait would bring more of them than the last, without end.
	s.packAt, s.since = s.recent.used+max(staying, leastPackAt/2, 1), zxid
}

// maxPacked bounds the data of a packed znode. Memory of its own costs little for more.
const maxPacked = 1 << 10

// isPackable reports whether a packed znode has all that n has.
func (n *node) isPackable() bool {
	return n.kind == persistent && n.owner == 0 && n.numChildren == 0 && n.data != nil && len(n.data) <= maxPacked
}

// packNode appends all of a packable znode but its path: the number of its ACL, its counters as
// varints, and its data.
func packNode(b []byte, n *node) []byte {
	b = append(b, n.acl.number)
	for _, v := range [...]int64{n.czxid, n.mzxid - n.czxid, n.pzxid - n.czxid, n.ctime, n.mtime - n.ctime, int64(n.version), int64(n.aversion), int64(n.creates)} {
		b = binary.AppendVarint(b, v)
	}
	return append(b, n.data...)
}

// unpackNode is the inverse of packNode. The node shares memory with b.
func unpackNode(path string, b []byte, acls *packedACLs) node {
	n := node{path: path, acl: acls[b[0]], shared: true}
	b = b[1:]
	var v [8]int64
	for i := range v {
		var size int
		v[i], size = binary.Varint(b)
		b = b[size:]
	}
	n.czxid, n.mzxid, n.pzxid, n.ctime, n.mtime = v[0], v[0]+v[1], v[0]+v[2], v[3], v[3]+v[4]
	n.version, n.aversion, n.creates = int32(v[5]), int32(v[6]), int32(v[7])
	n.data = b
	return n
}

// clone returns a copy, which stays as it is while the shard changes.
func (s *shard) clone() shard {
	c := shard{recent: s.recent, packed: s.packed.clone()}
	c.recent.hashes, c.recent.slots = slices.Clone(s.recent.hashes), slices.Clone(s.recent.slots)
	return c
}

// all yields every znode, in no order. The shard must not change meanwhile.
func (s *shard) all(acls *packedACLs) iter.Seq[*node] {
	return func(yield func(*node) bool) {
		for n := range s.recent.all() {
			if !yield(n) {
				return
			}
		}
		for path, value := range s.packed.each() {
			if n := unpackNode(path, value, acls); !yield(&n) {
				return
			}
		}
	}
}
