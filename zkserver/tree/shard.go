package tree

import (
	"bytes"
	"encoding/binary"
	"iter"
	"slices"
	"strings"
)

// A shard holds the znodes whose path hashes are equal modulo [shardCount]. Znodes that have not
// changed for a while are packed: they are encoded as bytes in a [pack] instead of being separate
// heap objects. For a million waiting tasks, packing halves the memory use. The garbage collector
// does not scan packed znodes.
type shard struct {
	recent table[*node, nodePaths]
	packed pack // packed znodes by path; see packNode

	packAt       int   // number of unpacked znodes that triggers the next packing pass
	lastPackZxid int64 // zxid of the last packing pass; znodes unchanged since then are cold
}

// minPackAt is the minimum number of unpacked znodes that triggers a packing pass in a shard. In
// most trees, no shard reaches this size.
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

// replace replaces the node old with the node n. Either node may be nil. The old node must be the
// one that [shard.get] returned for the same path. Nothing else may refer to n yet.
func (s *shard) replace(old, n *node) {
	// Copy the path and data. Otherwise n would keep a whole chunk of the pack in memory.
	if n != nil && n.shared {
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

// packCold runs a packing pass if the shard has enough unpacked znodes. The pass packs the znodes
// that have not changed since the previous pass. The zxid parameter is the tree's last zxid.
func (s *shard) packCold(zxid int64, acls *packedACLs) {
	if s.recent.used < max(s.packAt, minPackAt) {
		return
	}
	all := s.recent
	s.recent = table[*node, nodePaths]{}
	var value []byte
	staying := 0 // counts the znodes that predate the previous pass and remain unpacked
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
	// Delay the next pass in proportion to the number of older znodes that stayed unpacked. A
	// longer interval keeps znodes that are in use from being packed, and avoids rescanning
	// unpackable znodes too often. New znodes do not count: a longer interval would collect more of
	// them, so the interval would grow without bound.
	s.packAt, s.lastPackZxid = s.recent.used+max(staying, minPackAt/2, 1), zxid
}

// maxPacked limits the data length of a packed znode. Packing a larger znode would save little,
// because the overhead of a separate allocation is then negligible.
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
