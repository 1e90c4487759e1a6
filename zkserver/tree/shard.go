package tree

import (
	"bytes"
	"encoding/binary"
	"iter"
	"slices"
	"strings"
)

// A shard holds the znodes whose path hashes are equal modulo [shardCount]. Znodes that have not
// changed for a while are packed. Packing halves the memory used by a million waiting tasks, and
// the garbage collector does not scan them.
type shard struct {
	recent table[*node, nodePaths]
	packed pack // packed znodes by path; see packNode

	packAt       int   // size of recent that triggers the next packing pass
	lastPackZxid int64 // zxid of the last packing pass; znodes unchanged since then are cold
}

// minPackAt is the minimum of shard.packAt. In most trees, no shard reaches this size.
var minPackAt = 64

// get returns the znode at path, or nil. For a packed znode, each call allocates a new node.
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

// replace replaces old with n. old must be the node that get returned for the same path. Either old
// or n may be nil. Nothing else may refer to n yet.
func (s *shard) replace(old, n *node) {
	if n != nil && n.shared { // copy, or n would keep a whole chunk of the pack in memory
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

// packCold packs the znodes that have not changed since the last pass, once the shard has enough
// unpacked znodes. zxid is the tree's last zxid.
func (s *shard) packCold(zxid int64, acls *packedACLs) {
	if s.recent.used < max(s.packAt, minPackAt) {
		return
	}
	all := s.recent
	s.recent = table[*node, nodePaths]{}
	var value []byte
	staying := 0 // znodes left from the last pass: they are in use, or cannot be packed
	for i, tag := range all.hashes {
		if tag == 0 {
			continue
		}
		n := all.slots[i]
		if n.isPackable() && n.mzxid <= s.lastPackZxid && n.pzxid <= s.lastPackZxid && acls.assignNumber(n.acl) {
			value = packNode(value[:0], n)
			s.packed.add(tag, n.path, value)
			continue
		}
		s.recent.addTagged(tag, n)
		if n.czxid <= s.lastPackZxid {
			staying++
		}
	}
	// Delay the next pass in proportion to the znodes that stayed. Znodes in use then remain
	// unpacked, and unpackable znodes are not scanned too often. New znodes are excluded, because
	// each longer delay would collect more of them and the delay would grow without bound.
	s.packAt, s.lastPackZxid = s.recent.used+max(staying, minPackAt/2, 1), zxid
}

// maxPacked limits the data length of a packed znode. For larger data, the overhead of a separate
// allocation is negligible.
const maxPacked = 1 << 10

// isPackable reports whether n can be packed without losing information.
func (n *node) isPackable() bool {
	return n.kind == persistent && n.owner == 0 && n.numChildren == 0 && n.data != nil && len(n.data) <= maxPacked
}

// packNode appends the packed form of a znode: its ACL number, its counters as varints, and its
// data. The path is stored separately, as the key.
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

// clone returns a copy that later changes to the shard do not affect.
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
