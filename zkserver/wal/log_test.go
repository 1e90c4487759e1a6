package wal_test

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/mwqueue/mw/zkserver/wal"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

const dir = "/data"

// smallOptions returns options with segments small enough to inspect byte by byte.
func smallOptions(fs wal.FS) wal.Options {
	return wal.Options{Dir: dir, FS: fs, SegmentBytes: 8 << 10, MaxGroupBytes: 4 << 10, WatermarkEvery: -1}
}

func open(t testing.TB, o wal.Options) *wal.Log {
	t.Helper()
	l, err := wal.Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

// entries returns n entries of the given term, starting at index first.
func entries(first, term uint64, n int) []wal.Entry {
	var es []wal.Entry
	for i := range uint64(n) {
		es = append(es, wal.Entry{Index: first + i, Term: term, Data: fmt.Appendf(nil, "entry %d of term %d", first+i, term)})
	}
	return es
}

// appendEach appends n entries, each in a group of its own.
func appendEach(t testing.TB, l *wal.Log, first, term uint64, n int) {
	t.Helper()
	for _, e := range entries(first, term, n) {
		if err := l.Append(wal.HardState{Term: term, Commit: e.Index - 1}, []wal.Entry{e}); err != nil {
			t.Fatal(err)
		}
	}
}

// checkEntries fails the test unless the log ends at the given index and holds the data that the
// entries function generates.
func checkEntries(t testing.TB, l *wal.Log, last, term uint64) {
	t.Helper()
	if err := holds(l, last, term); err != nil {
		t.Fatal(err)
	}
}

func holds(l *wal.Log, wantLast, term uint64) error {
	base, last := l.Bounds()
	if last != wantLast {
		return fmt.Errorf("last = %d, want %d", last, wantLast)
	}
	got, err := l.Entries(base+1, last+1, 1<<40)
	if err != nil {
		return err
	}
	for i, want := range entries(base+1, term, int(last-base)) {
		if e := got[i]; e.Index != want.Index || e.Term != want.Term || !bytes.Equal(e.Data, want.Data) {
			return fmt.Errorf("entry %d = %+v, want %+v", want.Index, e, want)
		}
		if tm, err := l.Term(want.Index); err != nil || tm != term {
			return fmt.Errorf("term of %d = %d, %v", want.Index, tm, err)
		}
	}
	return nil
}

func TestLogSurvivesReopening(t *testing.T) {
	disk := waltest.New(1)
	l := open(t, smallOptions(disk))
	if !l.Recovered().New {
		t.Error("a new directory is not reported as new")
	}
	appendEach(t, l, 1, 1, 40) // three segments
	checkEntries(t, l, 40, 1)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	l = open(t, smallOptions(disk))
	checkEntries(t, l, 40, 1)
	if r := l.Recovered(); !r.Clean || r.Segments != 3 || r.Rewritten != "" || r.Torn != nil {
		t.Errorf("recovery = %+v", r)
	}
	if hs := l.HardState(); hs != (wal.HardState{Term: 1, Commit: 39}) {
		t.Errorf("hard state = %+v", hs)
	}
	appendEach(t, l, 41, 1, 40)
	checkEntries(t, l, 80, 1)
}

func TestKilledProcessLosesNothing(t *testing.T) {
	disk := waltest.New(1)
	appendEach(t, open(t, smallOptions(disk)), 1, 1, 20)
	l := open(t, smallOptions(disk.Kill()))
	checkEntries(t, l, 20, 1)
	if l.Recovered().Rewritten == "" {
		t.Error("the last segment was not rewritten")
	}
}

// Regression test for etcd issue 22442: overwritten entries reappeared if a snapshot's index was at
// or after the index of the overwrite.
func TestOverwrittenEntriesStayGone(t *testing.T) {
	disk := waltest.New(1)
	l := open(t, smallOptions(disk))
	for _, es := range [][]wal.Entry{entries(1, 1, 5), entries(3, 2, 2)} {
		if err := l.Append(wal.HardState{Term: es[0].Term}, es); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.Truncate(4, 2); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if _, last := l.Bounds(); last != 4 {
			t.Errorf("last = %d, want 4", last)
		}
		if _, err := l.Entries(5, 6, 1); !errors.Is(err, wal.ErrUnavailable) {
			t.Errorf("entry 5: %v", err)
		}
		if term, err := l.Term(4); term != 2 || err != nil {
			t.Errorf("term of 4 = %d, %v", term, err)
		}
		disk = disk.Kill()
		l = open(t, smallOptions(disk))
	}
}

// BenchmarkAppend measures the synced append rate for several group sizes. It is an upper bound for
// any server that uses this log.
func BenchmarkAppend(b *testing.B) {
	for _, size := range []int{200, 12 << 10, 160 << 10} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			l := open(b, wal.Options{Dir: b.TempDir()})
			go func() {
				for range l.Wanted() {
					if l.Prepare() != nil {
						return
					}
				}
			}()
			data := make([]byte, size)
			next := uint64(1)
			b.SetBytes(int64(size))
			for b.Loop() {
				if err := l.Append(wal.HardState{}, []wal.Entry{{Index: next, Term: 1, Data: data}}); err != nil {
					b.Fatal(err)
				}
				if next%500 == 0 {
					if err := l.Truncate(next-100, 1); err != nil {
						b.Fatal(err)
					}
				}
				next++
			}
		})
	}
}

func TestTooLargeGroupIsRefusedAndHarmless(t *testing.T) {
	l := open(t, smallOptions(waltest.New(1)))
	e := wal.Entry{Index: 1, Term: 1, Data: make([]byte, l.MaxEntryBytes()+1)}
	if err := l.Append(wal.HardState{Term: 1}, []wal.Entry{e}); !errors.Is(err, wal.ErrTooLarge) {
		t.Errorf("append = %v", err)
	}
	e.Data = e.Data[1:]
	if err := l.Append(wal.HardState{Term: 1}, []wal.Entry{e}); err != nil {
		t.Error(err)
	}
}

// The size limit applies to a record group after it is padded to whole sectors.
func TestMaxEntryBytesFitsAnyGroupLimit(t *testing.T) {
	for _, limit := range []int64{2048, 2049, 2500, 1 << 20} {
		o := smallOptions(waltest.New(1))
		o.MaxGroupBytes = limit
		l := open(t, o)
		e := wal.Entry{Index: 1, Term: 1, Data: make([]byte, l.MaxEntryBytes())}
		if err := l.Append(wal.HardState{Term: 1}, []wal.Entry{e}); err != nil {
			t.Errorf("limit %d: %v", limit, err)
		}
	}
}

func TestMisplacedEntriesAreRefused(t *testing.T) {
	l := open(t, smallOptions(waltest.New(1)))
	appendEach(t, l, 1, 1, 5)
	if err := l.Truncate(3, 1); err != nil {
		t.Fatal(err)
	}
	gap := []wal.Entry{{Index: 6, Term: 1}, {Index: 8, Term: 1}}
	for _, es := range [][]wal.Entry{entries(7, 1, 1), entries(3, 1, 1), gap} {
		if err := l.Append(wal.HardState{}, es); err == nil {
			t.Errorf("append of entry %d succeeded, want an error", es[0].Index)
		}
	}
	checkEntries(t, l, 5, 1)
}
