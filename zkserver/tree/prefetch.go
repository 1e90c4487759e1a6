package tree

import (
	"runtime"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// Prefetch brings the znodes at some paths into the processor's caches, for writes that follow at once. It is a read,
// and does not keep the paths. A path may be invalid, or lead to no znode.
//
// A write finds its znode by a chain of loads: shard, slot, node, then path and data. In a tree that is larger than
// the caches, each of them waits for memory. Here each step is made for all paths before the next, so the waits
// overlap. Packed znodes are left out.
func (t *Tree) Prefetch(paths [][]byte) {
	var searches [64]search // few enough for all that they load to stay in the first cache
	for some := range slices.Chunk(paths, len(searches)) {
		t.prefetch(some, searches[:len(some)])
	}
}

// prefetch makes one search for each path.
func (t *Tree) prefetch(paths [][]byte, searches []search) {
	for i, path := range paths {
		searches[i] = search{shard: &t.shards[shardOf(xxhash.Sum64(path))], tag: tagOfBytes(path)}
	}
	loaded := 0
	for i := range searches {
		loaded += searches[i].loadShard()
	}
	for i := range searches {
		loaded += searches[i].loadSlot()
	}
	for i := range searches {
		loaded += searches[i].loadNode()
	}
	for i := range searches {
		loaded += searches[i].loadContent()
	}
	runtime.KeepAlive(&loaded) // Go has no prefetch instruction, and drops loads that nothing uses
}

// A search is a lookup in steps. Each step returns a sum of what it has loaded.
type search struct {
	shard *shard
	tag   uint32
	slot  int
	node  *node // has the tag, so it is probably the one at the path
}

func (s *search) loadShard() int {
	s.slot = home(s.tag, len(s.shard.recent.slots))
	return s.shard.packAt
}

func (s *search) loadSlot() int {
	in := &s.shard.recent
	if in.used == 0 {
		return 0
	}
	s.node = in.slots[s.slot]
	return int(in.hashes[s.slot])
}

func (s *search) loadNode() int {
	in := &s.shard.recent
	for s.node != nil && in.hashes[s.slot] != s.tag {
		s.slot = in.next(s.slot)
		s.node = in.slots[s.slot]
	}
	if s.node == nil {
		return 0
	}
	return len(s.node.path) + int(s.node.version) // one field of each cache line
}

func (s *search) loadContent() int {
	if s.node == nil {
		return 0
	}
	sum := int(s.node.path[0])
	if data := s.node.data; len(data) > 0 { // a write hashes it; the processor prefetches the rest of long data
		sum += int(data[0]) + int(data[len(data)/2]) + int(data[len(data)-1])
	}
	return sum
}
