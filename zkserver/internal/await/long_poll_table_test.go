package await

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestConditions(t *testing.T) {
	tests := []struct {
		name string
		when Condition
		now  State
		want bool
	}{
		{"exists: znode is missing", Exists, State{}, false},
		{"exists: znode exists", Exists, State{Exists: true}, true},
		{"children: znode is missing", Children, State{}, true},
		{"children: nothing new", Children, State{Exists: true, Mzxid: 9, Pzxid: 7}, false},
		{"children: changed", Children, State{Exists: true, Pzxid: 8}, true},
		{"others: znode is missing", Others, State{}, true},
		{"others: changed by another connection", Others, State{Exists: true, Pzxid: 8}, true},
		{"others: changed by the same connection", Others, State{Exists: true, Pzxid: 8, By: 3}, false},
		{"children: changed by the same connection", Children, State{Exists: true, Pzxid: 8, By: 3}, true},
		{"data: znode is missing", Data, State{}, true},
		{"data: nothing new", Data, State{Exists: true, Mzxid: 7, Pzxid: 9}, false},
		{"data: written", Data, State{Exists: true, Mzxid: 8}, true},
	}
	for _, tt := range tests {
		a := Await{ID: ID{Conn: 3}, When: tt.when, Zxid: 7}
		if got := a.Holds(tt.now); got != tt.want {
			t.Errorf("%s: %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestTakeLeavesUnsatisfiedAwaits(t *testing.T) {
	w := NewTable()
	for xid, zxid := range []int64{5, 9, 5, 9, 5} {
		w.Add(Await{ID: ID{1, int32(xid)}, When: Data, Path: "/a", Zxid: zxid})
	}
	for _, want := range [][]int32{{0, 2, 4}, nil} {
		if got := taken(w, "/a", 7); !slices.Equal(got, want) {
			t.Errorf("taken at zxid 7: %v, want %v", got, want)
		}
	}
	if got, want := taken(w, "/a", 10), []int32{1, 3}; !slices.Equal(got, want) {
		t.Errorf("taken at zxid 10: %v, want %v", got, want)
	}
}

func taken(w *Table, path string, mzxid int64) (xids []int32) {
	for _, a := range w.Take(path, State{Exists: true, Mzxid: mzxid}) {
		xids = append(xids, a.Xid)
	}
	return xids
}

// TestTableMatchesList compares a table with a plain list under random changes.
func TestTableMatchesList(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	w := NewTable()
	var list []Await
	drop := func(which func(a Await) bool) { list = slices.DeleteFunc(list, which) }
	for range 20_000 {
		id := ID{Conn: random.Uint32N(4), Xid: random.Int32N(8)}
		path := []string{"/a", "/b", "/c"}[random.IntN(3)]
		zxid := random.Int64N(6)
		switch random.IntN(8) {
		case 0:
			var want []int32
			for _, a := range list {
				if a.Path == path && a.Zxid < zxid {
					want = append(want, a.Xid)
				}
			}
			drop(func(a Await) bool { return a.Path == path && a.Zxid < zxid })
			if got := taken(w, path, zxid); !slices.Equal(got, want) {
				t.Fatalf("taken: %v, want %v", got, want)
			}
		case 1:
			had := slices.ContainsFunc(list, func(a Await) bool { return a.ID == id })
			drop(func(a Await) bool { return a.ID == id })
			if got := w.Remove(id); got != had {
				t.Fatalf("removed: %v, want %v", got, had)
			}
		case 2:
			if id.Xid == 0 {
				drop(func(a Await) bool { return a.Conn == id.Conn })
				w.RemoveConn(id.Conn)
			}
		default:
			a := Await{ID: id, When: Data, Path: path, Zxid: zxid, Reads: make([]byte, zxid)}
			drop(func(a Await) bool { return a.ID == id })
			list = append(list, a)
			w.Add(a)
		}
		checkSizes(t, w, list)
	}
}

func checkSizes(t *testing.T, w *Table, list []Await) {
	t.Helper()
	all, bytes := 0, 0
	byConn, onPath := map[uint32]int{}, map[string]bool{}
	for _, a := range list {
		all++
		bytes += len(a.Path) + len(a.Reads)
		byConn[a.Conn]++
		onPath[a.Path] = true
	}
	if w.Len() != all || w.Bytes() != bytes || len(w.byPath) != len(onPath) || len(w.byConn) != len(byConn) {
		t.Fatalf("%d awaits of %d bytes on %d paths, want %d of %d on %d", w.Len(), w.Bytes(), len(w.byPath), all, bytes, len(onPath))
	}
	for conn, want := range byConn {
		if n, _ := w.Count(conn); n != want {
			t.Fatalf("connection %d has %d awaits, want %d", conn, n, want)
		}
	}
}
