package raftlog

import (
	"errors"
	"math"
	"math/rand/v2"
	"testing"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/mwqueue/mw/zkserver/wal"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

// Storage returns the same entries from the cache and from disk, after appends, overwrites and
// truncations.
func TestStorageReturnsAppendedEntries(t *testing.T) {
	log, err := wal.Open(wal.Options{Dir: "/data", FS: waltest.New(1), SegmentBytes: 16 << 10})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	s := New(log, 2000)
	rng := rand.New(rand.NewPCG(1, 1))
	want := []*pb.Entry{nil} // expected entries, by index
	term, base := uint64(1), uint64(0)
	for range 500 {
		first := uint64(len(want))
		if rng.IntN(5) == 0 && first > base+1 {
			first = base + 1 + rng.Uint64N(first-base-1)
			term++
		}
		want = want[:first]
		for i := range uint64(1 + rng.IntN(3)) {
			want = append(want, &pb.Entry{Index: new(first + i), Term: new(term), Data: make([]byte, rng.IntN(300))})
		}
		if err := s.Append(wal.HardState{Term: term}, want[first:]); err != nil {
			t.Fatal(err)
		}
		if rng.IntN(20) == 0 {
			base += rng.Uint64N(uint64(len(want)) - base)
			if err := log.Truncate(base, want[base:][0].GetTerm()); err != nil {
				t.Fatal(err)
			}
		}
		checkStorage(t, s, want, base, rng)
	}
}

func checkStorage(t *testing.T, s *Storage, want []*pb.Entry, base uint64, rng *rand.Rand) {
	t.Helper()
	first, _ := s.FirstIndex()
	last, _ := s.LastIndex()
	if first != base+1 || last != uint64(len(want)-1) {
		t.Fatalf("%d to %d, want %d to %d", first, last, base+1, len(want)-1)
	}
	if last == base {
		return
	}
	lo := first + rng.Uint64N(last-base)
	limit := uint64(rng.IntN(2000))
	if rng.IntN(2) == 0 {
		limit = math.MaxUint64
	}
	got, err := s.Entries(lo, last+1, limit)
	if err != nil || len(got) == 0 || limit == math.MaxUint64 && uint64(len(got)) != last+1-lo {
		t.Fatalf("%d entries from %d to %d, limit %d: %v", len(got), lo, last, limit, err)
	}
	for i, e := range got {
		w := want[lo+uint64(i)]
		if e.GetIndex() != w.GetIndex() || e.GetTerm() != w.GetTerm() || len(e.GetData()) != len(w.GetData()) {
			t.Fatalf("entry %d: got %v, want %v", w.GetIndex(), e, w)
		}
	}
	if term, err := s.Term(lo); err != nil || term != want[lo].GetTerm() {
		t.Fatalf("term of %d = %d, %v", lo, term, err)
	}
	if _, err := s.Entries(base, last+1, limit); !errors.Is(err, raft.ErrCompacted) {
		t.Fatalf("entry %d: %v", base, err)
	}
}
