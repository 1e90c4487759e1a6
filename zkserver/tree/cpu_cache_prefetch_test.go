package tree

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

// unpackedTree returns a tree with many znodes per shard, but not enough to trigger packing with
// the production value of minPackAt.
func unpackedTree(tb testing.TB) *Tree {
	before := minPackAt
	minPackAt = 64
	tb.Cleanup(func() { minPackAt = before })
	return filledTree(tb, unpackedZnodes)
}

const unpackedZnodes = 20_000

func taskPath(b []byte, i int) []byte { return fmt.Appendf(b, "/tasks/task-with-a-n-%010d", i) }

func TestPrefetchFindsTheRightNode(t *testing.T) {
	tr := unpackedTree(t)
	for i := 0; i < unpackedZnodes; i += 3 {
		tr.Apply(Txn{Zxid: tr.lastZxid + 1, Op: Delete{Path: string(taskPath(nil, i)), Version: -1}})
	}
	paths, searches := make([][]byte, unpackedZnodes), make([]search, unpackedZnodes)
	for i := range paths {
		paths[i] = taskPath(nil, i)
	}
	tr.prefetch(paths, searches)
	displaced := 0
	for i, s := range searches {
		path := string(paths[i])
		twin := s.node != nil && s.node.path != path && tag(s.node.path) == tag(path) // a rare tag collision
		if want := tr.find(path); s.node != want && !twin {
			t.Fatalf("%s: found %+v, want %+v", path, s.node, want)
		}
		if s.node != nil && s.slot != home(s.tag, len(s.shard.recent.slots)) {
			displaced++
		}
	}
	if displaced == 0 {
		t.Error("every znode was in its home slot")
	}
}

func TestPrefetchTakesAnyPathsAndAllocatesNothing(t *testing.T) {
	paths := [][]byte{nil, {}, []byte("/"), []byte("/tasks"), []byte("no/path\x00"), []byte(configPath)}
	for i := range 200 {
		paths = append(paths, taskPath(nil, i))
	}
	for _, tr := range []*Tree{New(), filledTree(t, 5000)} {
		if n := testing.AllocsPerRun(1, func() { tr.Prefetch(nil); tr.Prefetch(paths) }); n != 0 {
			t.Errorf("%v allocations", n)
		}
	}
}

// BenchmarkScatteredSets writes batches of 32 random znodes in a tree of 20,000.
func BenchmarkScatteredSets(b *testing.B) {
	for _, prefetch := range []bool{false, true} {
		b.Run(fmt.Sprint("prefetch=", prefetch), func(b *testing.B) {
			tr, random := unpackedTree(b), rand.New(rand.NewPCG(1, 1))
			paths := make([][]byte, 32)
			for b.Loop() {
				for i := range paths {
					paths[i] = taskPath(paths[i][:0], random.IntN(unpackedZnodes))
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
