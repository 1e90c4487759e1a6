package watch

import (
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"testing"
)

// TestWhichChangeFiresWhichWatch checks the table in the package doc.
func TestWhichChangeFiresWhichWatch(t *testing.T) {
	tests := []struct {
		event                                             EventType
		data, child, persistent, recursive, above, beside bool
	}{
		{event: Created, data: true, persistent: true, recursive: true, above: true},
		{event: Deleted, data: true, child: true, persistent: true, recursive: true, above: true},
		{event: DataChanged, data: true, persistent: true, recursive: true, above: true},
		{event: ChildrenChanged, child: true, persistent: true},
	}
	for _, tt := range tests {
		w := NewTable()
		w.Add(Data, "/a", 1)
		w.Add(Child, "/a", 2)
		w.Add(Persistent, "/a", 3)
		w.Add(PersistentRecursive, "/a", 4)
		w.Add(PersistentRecursive, "/", 5)
		w.Add(PersistentRecursive, "/ab", 6)
		w.Add(Data, "/", 6)
		var want []Conn
		for i, fires := range []bool{tt.data, tt.child, tt.persistent, tt.recursive, tt.above, tt.beside} {
			if fires {
				want = append(want, Conn(i+1))
			}
		}
		if got := w.Fire(Event{tt.event, "/a"}); !slices.Equal(got, want) {
			t.Errorf("event %d fires for %v, want %v", tt.event, got, want)
		}
		if w.Has(Data, "/a", 1) == tt.data || w.Has(Child, "/a", 2) == tt.child {
			t.Errorf("event %d: a one-shot watch must be removed if and only if it fires", tt.event)
		}
		if !w.Has(Persistent, "/a", 3) || !w.Has(PersistentRecursive, "/a", 4) || !w.Has(PersistentRecursive, "/", 5) {
			t.Errorf("event %d: a persistent watch was removed", tt.event)
		}
	}
}

// TestOneEventPerConnection deletes a znode on which each connection has several matching watches.
func TestOneEventPerConnection(t *testing.T) {
	w := NewTable()
	w.Add(Data, "/a/b", 1)
	w.Add(Child, "/a/b", 1)
	w.Add(Child, "/a", 1)
	w.Add(PersistentRecursive, "/a/b", 2)
	w.Add(PersistentRecursive, "/a", 2)
	w.Add(PersistentRecursive, "/", 2)
	got := w.Fire(Event{Deleted, "/a/b"})
	if want := []Conn{1, 2}; !slices.Equal(got, want) {
		t.Errorf("deleted fires for %v, want %v", got, want)
	}
	got = w.Fire(Event{ChildrenChanged, "/a"})
	if want := []Conn{1}; !slices.Equal(got, want) {
		t.Errorf("children changed fires for %v, want %v", got, want)
	}
	if got := w.Count(1); got != 0 {
		t.Errorf("%d watches left, want 0", got)
	}
}

func TestKindsAreIndependent(t *testing.T) {
	kinds := []Kind{Data, Child, Persistent, PersistentRecursive}
	for _, removed := range kinds {
		w := NewTable()
		for _, k := range kinds {
			w.Add(k, "/a", 1)
		}
		w.Remove(removed, "/a", 1)
		for _, k := range kinds {
			if got := w.Has(k, "/a", 1); got != (k != removed) {
				t.Errorf("after removing kind %d, Has(%d) = %v", removed, k, got)
			}
		}
	}
}

func TestRemove(t *testing.T) {
	tests := []struct {
		name     string
		add      Kind
		remove   Kind
		removed  bool
		leftover int
	}{
		{"data", Data, Data, true, 0},
		{"child", Child, Child, true, 0},
		{"data is not child", Data, Child, false, 1},
		{"persistent is not data", Persistent, Data, false, 2},
		{"recursive is not data", PersistentRecursive, Data, false, 1},
		{"persistent", Persistent, Persistent, true, 0},
		{"persistent is not recursive", Persistent, PersistentRecursive, false, 2},
		{"recursive", PersistentRecursive, PersistentRecursive, true, 0},
		{"one-shot is not persistent", Data, Persistent, false, 1},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			w := NewTable()
			w.Add(tt.add, "/a", 1)
			w.Add(Data, "/a", 2)
			if w.Remove(tt.remove, "/a", 3) || w.Remove(tt.remove, "/b", 1) {
				t.Error("removed a watch that does not exist")
			}
			if got := w.Has(tt.remove, "/a", 1); got != tt.removed {
				t.Errorf("has = %v, want %v", got, tt.removed)
			}
			if got := w.Remove(tt.remove, "/a", 1); got != tt.removed {
				t.Errorf("removed = %v, want %v", got, tt.removed)
			}
			if got := w.Count(1); got != tt.leftover {
				t.Errorf("left = %d, want %d", got, tt.leftover)
			}
			if w.Count(2) != 1 {
				t.Error("another connection's watch was removed")
			}
		})
	}
}

// TestTriggerWhileRanging modifies the table while iterating. The server does this when it closes a
// connection while it delivers the events of a multi.
func TestTriggerWhileRanging(t *testing.T) {
	w := NewTable()
	for conn := range Conn(20) {
		w.Add(Data, "/a", conn)
		w.Add(Child, "/", conn)
	}
	notified := 0
	for _, conn := range w.Fire(Event{Created, "/a"}) {
		notified++
		w.RemoveConn(conn)
		w.Add(Data, "/a", conn)
		for range w.Fire(Event{ChildrenChanged, "/nosuch"}) {
			t.Error("a watch fired for an unwatched path")
		}
	}
	if notified != 20 || w.Counts() != (Counts{Conns: 20, Paths: 1, Watches: 20}) {
		t.Errorf("heard %d, left %+v", notified, w.Counts())
	}
	if w.DataCounts() != w.Counts() {
		t.Errorf("data watches = %+v, want %+v", w.DataCounts(), w.Counts())
	}
	for conn, path := range w.DataWatches() {
		if path != "/a" || conn < 0 || conn >= 20 {
			t.Errorf("watch of %d on %s", conn, path)
		}
	}
}

func BenchmarkTriggerOneOf100000(b *testing.B) {
	w := NewTable()
	for i := range 100_000 {
		w.Add(Data, fmt.Sprintf("/tasks/task-%010d", i), Conn(i%100))
	}
	b.ReportAllocs()
	for b.Loop() {
		w.Add(Data, "/tasks/task-0000000007", 7)
		for range w.Fire(Event{DataChanged, "/tasks/task-0000000007"}) {
		}
	}
}

func BenchmarkTriggerNobody(b *testing.B) {
	w := NewTable()
	w.Add(Data, "/a", 1)
	b.ReportAllocs()
	for b.Loop() {
		for range w.Fire(Event{DataChanged, "/tasks/task-0000000007"}) {
		}
	}
}

// Shrinking the map must preserve the remaining watches.
func TestTableShrinksWhenAConnectionLeaves(t *testing.T) {
	w := NewTable()
	for i := range 5000 {
		w.Add(Data, "/"+strconv.Itoa(i), 1)
	}
	for i := range 100 {
		w.Add(Data, "/"+strconv.Itoa(i), 2)
	}
	w.RemoveConn(1)
	if w.data.peak != 100 || w.Len() != 100 {
		t.Errorf("%d paths are remembered for %d watches", w.data.peak, w.Len())
	}
	for i := range 100 {
		if !w.Has(Data, "/"+strconv.Itoa(i), 2) {
			t.Errorf("watch %d is gone", i)
		}
	}
}

// The limits rely on the estimate, so it must cover the real memory, however the paths are shared.
func TestMemoryEstimateCoversTheHeap(t *testing.T) {
	const watches = 60_000
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	tests := []struct {
		name     string
		watch    func(i int) (path, conn int)
		perWatch int64 // bytes
	}{
		{"shared paths", func(i int) (int, int) { return i / 100, i % 100 }, 12},
		{"scattered paths", func(i int) (int, int) { return i / 4, i % 400 }, 70},
		{"private paths", func(i int) (int, int) { return i, i % 100 }, 200},
	}
	for _, tt := range tests {
		before, w := heap(), NewTable()
		for i := range watches {
			path, conn := tt.watch(i)
			w.Add(Data, fmt.Sprintf("/services/instance-%010d", path), Conn(conn))
		}
		if used := heap() - before; used > w.Memory() || used > watches*tt.perWatch {
			t.Errorf("%s: %d bytes in use, estimated %d, want at most %d per watch", tt.name, used, w.Memory(), tt.perWatch)
		}
		for i := range watches {
			path, _ := tt.watch(i)
			w.Fire(Event{DataChanged, fmt.Sprintf("/services/instance-%010d", path)})
		}
		if w.Memory() != 0 || w.Counts() != (Counts{}) {
			t.Errorf("%s: %d bytes and %+v after all watches have fired", tt.name, w.Memory(), w.Counts())
		}
	}
}
