package tree

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cespare/xxhash/v2"
)

func TestSearchEndsAtTheNodeThatAWriteFinds(t *testing.T) {
	const znodes = 20_000 // many a shard, so that some are not in their home slots
	tr := filled(t, znodes)
	for i := range 2 * znodes {
		path := fmt.Sprintf("/tasks/task-with-a-n-%010d", i)
		s := search{shard: &tr.shards[shardOf(xxhash.Sum64String(path))], tag: tagOfBytes([]byte(path))}
		s.loadShard()
		s.loadSlot()
		s.loadNode()
		// Rarely two paths have one tag.
		if want := s.shard.recent.get(path); s.node != want && (s.node == nil || tag(s.node.path) != s.tag) {
			t.Fatalf("%s: found %+v, want %+v", path, s.node, want)
		}
	}
}

func TestPrefetchTakesAnyPathsAndAllocatesNothing(t *testing.T) {
	paths := [][]byte{nil, {}, []byte("/"), []byte("/tasks"), []byte("no/path\x00"), []byte(configPath)}
	for i := range 2 * MaxPrefetch {
		paths = append(paths, fmt.Appendf(nil, "/tasks/task-with-a-n-%010d", i))
	}
	for _, tr := range []*Tree{New(), filled(t, MaxPrefetch/2)} {
		if n := testing.AllocsPerRun(1, func() { tr.Prefetch(nil); tr.Prefetch(paths) }); n != 0 {
			t.Errorf("%v allocations", n)
		}
	}
}

// BenchmarkScatteredSets sets runs of 32 znodes anywhere in a tree of 20,000.
func BenchmarkScatteredSets(b *testing.B) {
	const znodes, run = 20_000, 32
	for _, prefetch := range []bool{false, true} {
		b.Run(fmt.Sprint("prefetch=", prefetch), func(b *testing.B) {
			tr, random := filled(b, znodes), rand.New(rand.NewPCG(1, 1))
			paths := make([][]byte, run)
			for b.Loop() {
				for i := range paths {
					paths[i] = fmt.Appendf(paths[i][:0], "/tasks/task-with-a-n-%010d", random.IntN(znodes))
				}
				if prefetch {
					tr.Prefetch(paths)
				}
				for _, path := range paths {
					tr.Apply(Txn{Zxid: tr.lastZxid + 1, Op: SetData{Path: string(path), Data: make([]byte, 100), Version: -1}})
				}
			}
		})
	}
}
