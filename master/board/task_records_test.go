package board

import (
	"maps"
	"slices"
	"testing"
	"unsafe"

	"pgregory.net/rapid"
)

// The test compares a recordStore with a map.
func TestRecordStoreMatchesMap(t *testing.T) {
	skipIfShort(t)
	rapid.Check(t, func(t *rapid.T) {
		var rs recordStore
		model := make(map[Unit]uint32)
		wrap := rapid.SampledFrom([]uint32{0, 1 << 31}).Draw(t, "wrap")
		anySeq := rapid.Map(rapid.OneOf(rapid.Uint32Range(0, 600), rapid.Uint32Range(1<<30, 1<<30+300)), func(n uint32) uint32 { return wrap - 300 + n })
		t.Repeat(map[string]func(*rapid.T){
			"add": func(t *rapid.T) {
				s := Unit{Task: seq(anySeq.Draw(t, "task"))}
				if _, ok := model[s]; ok {
					t.Skip("there")
				}
				rs.add(s).attempts = uint32(s.Task)
				model[s] = uint32(s.Task)
			},
			"delete": func(t *rapid.T) {
				if len(model) == 0 {
					t.Skip("empty")
				}
				s := rapid.SampledFrom(slices.SortedFunc(maps.Keys(model), Unit.compare)).Draw(t, "task")
				rs.delete(s)
				delete(model, s)
			},
			"get": func(t *rapid.T) {
				s := Unit{Task: seq(anySeq.Draw(t, "task"))}
				attempts, ok := model[s]
				if got := rs.get(s); (got != nil) != ok || ok && got.attempts != attempts {
					t.Fatalf("get(%v) = %v, want %v", s, got, ok)
				}
			},
			"": func(t *rapid.T) {
				var all []Unit
				for s := range rs.all() {
					all = append(all, s)
				}
				if want := slices.SortedFunc(maps.Keys(model), Unit.compare); !slices.Equal(all, want) {
					t.Fatalf("all = %v, want %v", all, want)
				}
				if rs.n != len(model) {
					t.Fatalf("n = %d, want %d", rs.n, len(model))
				}
			},
		})
		for s := range rs.all() {
			rs.delete(s)
		}
		if len(rs.pages) > 0 || rs.n != 0 {
			t.Fatalf("%d pages stay for %d tasks", len(rs.pages), rs.n)
		}
	})
}

func TestRecordSize(t *testing.T) {
	if size := unsafe.Sizeof(record{}); size > 32 {
		t.Errorf("a task takes %d bytes", size)
	}
	const sizeClass, header = 10880, 8 // of Go's allocator
	if size := unsafe.Sizeof(page{}); size+header > sizeClass {
		t.Errorf("a page takes %d bytes", size)
	}
}

func BenchmarkListing(b *testing.B) {
	names := make([]string, 110_000)
	for i := range names {
		names[i] = string(seq(i).TaskID())
	}
	s := newSim(b)
	for b.Loop() {
		s.b.TasksListed(names, 1)
	}
}
