package tree

import (
	"bytes"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
	"testing"
)

var open = []ACL{{PermAll, "world", "anyone"}}

// filledTree returns a tree with n znodes that have 27-byte paths and share one parent.
func filledTree(tb testing.TB, n int) *Tree {
	tb.Helper()
	tr := New()
	tr.Apply(Txn{Zxid: 1, Op: Create{Path: "/tasks", ACL: open}})
	for i := range n {
		data := make([]byte, 100)
		op := Create{Path: "/tasks/task-with-a-n-", Data: data, ACL: open, Mode: PersistentSequential}
		if r := tr.Apply(Txn{Zxid: int64(i + 2), Op: op}); r.Err != nil {
			tb.Fatal(r.Err)
		}
	}
	return tr
}

func BenchmarkCreate(b *testing.B) {
	tr, zxid := filledTree(b, 10_000), int64(20_000)
	data := make([]byte, 100)
	b.ReportAllocs()
	for b.Loop() {
		zxid++
		tr.Apply(Txn{Zxid: zxid, Op: Create{Path: "/tasks/t-", Data: data, ACL: open, Mode: PersistentSequential}})
	}
}

func BenchmarkCreateDelete(b *testing.B) {
	tr, zxid := filledTree(b, 10_000), int64(20_000)
	b.ReportAllocs()
	for b.Loop() {
		zxid++
		tr.Apply(Txn{Zxid: zxid, Op: Create{Path: "/tasks/t", ACL: open}})
		tr.Apply(Txn{Zxid: zxid, Op: Delete{Path: "/tasks/t", Version: -1}})
	}
}

func BenchmarkSetData(b *testing.B) {
	tr, zxid := filledTree(b, 10_000), int64(20_000)
	data := make([]byte, 100)
	b.ReportAllocs()
	for b.Loop() {
		zxid++
		tr.Apply(Txn{Zxid: zxid, Op: SetData{Path: "/tasks/task-with-a-n-0000000007", Data: data, Version: -1}})
	}
}

// BenchmarkMulti measures a multi that resembles a task assignment: two checks and a create, plus a
// delete that keeps the tree from growing.
func BenchmarkMulti(b *testing.B) {
	tr, zxid := filledTree(b, 10_000), int64(20_000)
	b.ReportAllocs()
	for b.Loop() {
		zxid++
		tr.Apply(Txn{Zxid: zxid, Op: Multi{Ops: []Op{
			Check{Path: "/tasks", Version: 0},
			Check{Path: "/zookeeper", Version: -1},
			Create{Path: "/tasks/t", ACL: open},
			Delete{Path: "/tasks/t", Version: 0},
		}}})
	}
}

func BenchmarkGet(b *testing.B) {
	tr := filledTree(b, 10_000)
	b.ReportAllocs()
	for b.Loop() {
		if _, _, err := tr.Get("/tasks/task-with-a-n-0000000007", nil); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkChildren(b *testing.B) {
	tr := filledTree(b, 10_000)
	b.ReportAllocs()
	for b.Loop() {
		if names, _, _ := tr.Children("/tasks", nil); len(names) != 10_000 {
			b.Fatal(len(names))
		}
	}
}

func BenchmarkSnapshot(b *testing.B) {
	tr := filledTree(b, 100_000)
	b.ReportAllocs()
	for b.Loop() {
		tr.Capture().WriteTo(io.Discard)
	}
}

func BenchmarkRead(b *testing.B) {
	bin := snapshotOf(b, filledTree(b, 100_000))
	b.ReportAllocs()
	b.SetBytes(int64(len(bin)))
	for b.Loop() {
		r, w := io.Pipe()
		go func() { w.Write(bin) }()
		if _, err := Read(r); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkReadOfAMillion simulates start-up. It reads a million 100-byte znodes, 1000 per parent,
// with garbage collection off.
func BenchmarkReadOfAMillion(b *testing.B) {
	tr := New()
	for dir := range 1000 {
		folder := fmt.Sprintf("/tree-%04d", dir)
		ops := []Op{Create{Path: folder, ACL: open}}
		for i := range 1000 {
			ops = append(ops, Create{Path: fmt.Sprintf("%s/znode-%06d", folder, i), Data: make([]byte, 100), ACL: open})
		}
		if r := tr.Apply(Txn{Zxid: int64(dir + 1), Op: Multi{Ops: ops}}); r.Err != nil {
			b.Fatal(r.Err)
		}
	}
	bin := snapshotOf(b, tr)
	tr = nil
	runtime.GC()
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	b.ReportAllocs()
	b.SetBytes(int64(len(bin)))
	for b.Loop() {
		if _, err := Read(bytes.NewReader(bin)); err != nil {
			b.Fatal(err)
		}
		b.StopTimer()
		runtime.GC()
		b.StartTimer()
	}
}

// BenchmarkCollect measures one garbage collection cycle with a million znodes in memory.
func BenchmarkCollect(b *testing.B) {
	tr := filledTree(b, 1_000_000)
	for b.Loop() {
		runtime.GC()
	}
	runtime.KeepAlive(tr)
}

// TestMemoryPerZnode checks the design target of at most 300 bytes of overhead per znode.
func TestMemoryPerZnode(t *testing.T) {
	if testing.Short() {
		t.Skip("fills a tree")
	}
	const n, data = 50_000, 112 // the allocator rounds 100 bytes up to 112
	before := heap()
	tr := filledTree(t, n)
	per := (heap()-before)/n - data
	runtime.KeepAlive(tr)
	t.Logf("%d bytes per znode besides its data", per)
	if per > 300 {
		t.Errorf("%d bytes per znode besides its data, want at most 300", per)
	}
}

func heap() uint64 {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}
