package tree

import (
	"runtime"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// Prefetch loads the znodes at the given paths into the CPU cache, to speed up writes that follow
// immediately. It only reads the tree and does not retain the paths. Invalid and nonexistent paths
// are allowed.
//
// A write locates its znode through a chain of dependent memory loads: the shard, the hash table
// slot, the node, and then the node's path and data. If the tree is larger than the cache, each
// load is a cache miss. Prefetch performs each step for all paths before the next step, so the
// misses overlap. It skips znodes that are stored in packed form.
func (t *Tree) Prefetch(paths [][]byte) {
	var searches [64]search // few enough that the loaded data fits in the L1 cache
	for batch := range slices.Chunk(paths, len(searches)) {
		t.prefetch(batch, searches[:len(batch)])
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
	runtime.KeepAlive(&loaded) // Go has no prefetch instruction, and the compiler removes unused loads
}

// A search is a znode lookup split into steps. Each step returns a sum of the values that it
// loaded, so that the compiler keeps the loads.
type search struct {
	shard *shard
	tag   uint32
	slot  int
	node  *node // a node whose hash tag matches; its path is not compared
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
	return len(s.node.path) + int(s.node.version) // touch one field in each cache line of the node
}

func (s *search) loadContent() int {
	if s.node == nil {
		return 0
	}
	sum := int(s.node.path[0])
	// A write hashes the data. Three loads are enough, because the CPU prefetches the rest of long
	// data by itself.
	if data := s.node.data; len(data) > 0 {
		sum += int(data[0]) + int(data[len(data)/2]) + int(data[len(data)-1])
	}
	return sum
}
