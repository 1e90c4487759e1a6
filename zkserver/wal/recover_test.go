package wal_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/zkserver/wal"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

// tinyOptions returns options for a log small enough to corrupt at every byte.
func tinyOptions(fs wal.FS) wal.Options {
	return wal.Options{Dir: dir, FS: fs, SegmentBytes: 4 << 10, MaxGroupBytes: 2 << 10, WatermarkEvery: -1}
}

const tinyEntries = 9

// tinyLog writes a log of two segments whose last group spans more than one sector.
func tinyLog(t *testing.T, o wal.Options) {
	t.Helper()
	l, err := wal.Open(o)
	if err != nil {
		t.Fatal(err)
	}
	appendEach(t, l, 1, 1, tinyEntries-2)
	long := entries(tinyEntries-1, 1, 2)
	if err := l.Append(wal.HardState{Term: 1, Commit: tinyEntries - 2}, long[:1]); err != nil {
		t.Fatal(err)
	}
	if err := l.Append(wal.HardState{}, []wal.Entry{longEntry(tinyEntries)}); err != nil {
		t.Fatal(err)
	}
}

func longEntry(i uint64) wal.Entry {
	return wal.Entry{Index: i, Term: 1, Data: bytes.Repeat([]byte{byte(i)}, 700)}
}

// tinyHolds returns the number of entries in the log. It returns an error unless the entries are an
// exact prefix of those that tinyLog wrote.
func tinyHolds(l *wal.Log) (uint64, error) {
	_, last := l.Bounds()
	if last > tinyEntries {
		return last, fmt.Errorf("%d entries, only %d were written", last, tinyEntries)
	}
	got, err := l.Entries(1, last+1, 1<<20)
	if err != nil {
		return last, err
	}
	want := append(entries(1, 1, tinyEntries-1), longEntry(tinyEntries))
	for i, e := range got {
		if e.Index != want[i].Index || e.Term != 1 || !bytes.Equal(e.Data, want[i].Data) {
			return last, fmt.Errorf("entry %d is not what was written", i+1)
		}
	}
	return last, nil
}

// damages lists ways to corrupt a file at an offset.
var damages = []struct {
	name string
	size int // how many bytes it touches
	step int // distance between the offsets to try
	do   func(b []byte, at int) []byte
}{
	{"flip", 1, 1, func(b []byte, at int) []byte { b[at] ^= 0x10; return b }},
	{"cut", 1 << 20, 1, func(b []byte, at int) []byte { return b[:at] }},
	{"zero 8", 8, 5, func(b []byte, at int) []byte { clear(b[at:min(at+8, len(b))]); return b }},
	{"zero 512", 512, 5, func(b []byte, at int) []byte { clear(b[at:min(at+512, len(b))]); return b }},
	{"zero to end", 1 << 20, 5, func(b []byte, at int) []byte { clear(b[at:]); return b }},
}

// Every byte of every file is corrupted in five ways. All entries were synced, so Open must either
// recover them all or fail.
func TestLongDamageNeverLosesSyncedEntries(t *testing.T) {
	for _, stop := range []string{"closed", "killed"} {
		t.Run(stop, func(t *testing.T) {
			disk := waltest.New(1)
			tinyLog(t, tinyOptions(disk))
			disk = disk.Clone()
			if stop == "closed" {
				l := open(t, tinyOptions(disk))
				if err := l.Close(); err != nil {
					t.Fatal(err)
				}
			}
			names, _ := disk.ReadDir(dir)
			for _, name := range names {
				if strings.HasSuffix(name, ".spare") {
					continue
				}
				damageEverywhere(t, disk, dir+"/"+name, func(l *wal.Log, _, _ int) error {
					n, err := tinyHolds(l)
					if err == nil && n != tinyEntries {
						err = fmt.Errorf("%d of %d synced entries", n, tinyEntries)
					}
					return err
				})
			}
		})
	}
}

// Without a watermark, corruption can look like an incomplete last write, so recovery may drop
// record groups. It must never drop a group that precedes the corruption. If a valid group follows
// the corruption, it must not drop any group.
func TestLongDamageWithoutWatermarkCutsOnlyTheTail(t *testing.T) {
	disk := waltest.New(1)
	o := tinyOptions(disk)
	o.WatermarkEvery = 1 << 40
	tinyLog(t, o)
	disk = disk.Clone()

	const last = dir + "/0000000000000002.log"
	lastGroup := bytes.LastIndex(disk.Bytes(last), []byte("mwg1"))
	for _, segment := range []string{dir + "/0000000000000001.log", last} {
		damageEverywhere(t, disk, segment, func(l *wal.Log, from, to int) error {
			n, err := tinyHolds(l)
			if err != nil {
				return err
			}
			// Number of intact record groups before the corruption.
			before := uint64(tinyEntries - 1 - (lastGroup-from+511)/512)
			switch {
			case n == tinyEntries:
			case segment != last, to <= lastGroup:
				return fmt.Errorf("%d entries left, but good groups follow the damage", n)
			case n < min(before, tinyEntries-1):
				return fmt.Errorf("%d entries left, %d were before the damage", n, before)
			}
			return nil
		})
	}
}

// damageEverywhere corrupts a file in every way at every offset, and opens the log each time. If
// Open fails, its error must be a single line that names a file. If Open succeeds, the check
// function must return nil. That function receives the corrupted byte range.
func damageEverywhere(t *testing.T, disk *waltest.Disk, name string, check func(l *wal.Log, from, to int) error) {
	t.Helper()
	opened, refused := 0, 0
	size := len(disk.Bytes(name))
	for _, damage := range damages {
		for at := 0; at < size; at += damage.step * damageStride {
			d := disk.Clone()
			d.SetBytes(name, damage.do(d.Bytes(name), at))
			l, err := wal.Open(tinyOptions(d))
			if err == nil {
				opened++
				err = check(l, at, min(size, at+damage.size))
				l.Close()
			} else {
				refused++
				err = oneLineOfDamage(err)
			}
			if err != nil {
				t.Fatalf("%s: %s at %d: %v", name, damage.name, at, err)
			}
		}
	}
	t.Logf("%s: %d bytes, opened %d times, refused %d times", name, size, opened, refused)
}

func oneLineOfDamage(err error) error {
	damaged, ok := errors.AsType[*wal.DamageError](err)
	switch {
	case strings.Contains(err.Error(), "\n"):
		return fmt.Errorf("more than one line: %q", err)
	case ok && strings.HasPrefix(damaged.File, dir), errors.Is(err, wal.ErrVersion):
		return nil
	}
	return fmt.Errorf("names no file: %q", err)
}

// A power failure leaves the last record group incomplete. Recovery must truncate the log before
// that group, and the log must remain usable.
func TestTornTailIsCut(t *testing.T) {
	for torn := 1; torn < 1536; torn += 37 {
		disk := waltest.New(1)
		l := open(t, tinyOptions(disk))
		appendEach(t, l, 1, 1, 3)
		before := slices.Clone(disk.Bytes(dir + "/0000000000000001.log"))
		if err := l.Append(wal.HardState{}, []wal.Entry{{Index: 4, Term: 1, Data: bytes.Repeat([]byte{7}, 1400)}}); err != nil {
			t.Fatal(err)
		}
		after := disk.Bytes(dir + "/0000000000000001.log")
		end := 512 + 3*512
		copy(before[end:end+torn], after[end:])

		d := disk.Clone()
		d.SetBytes(dir+"/0000000000000001.log", before)
		d.SetBytes(dir+"/WATERMARK", make([]byte, 512)) // the watermark must not cover the torn group
		l = open(t, tinyOptions(d))
		_, last := l.Bounds()
		r := l.Recovered()
		if torn > 1445 { // everything except padding was written
			if last != 4 {
				t.Fatalf("%d bytes: last = %d", torn, last)
			}
			continue
		}
		if last != 3 || torn >= 24 && (r.Torn == nil || r.Torn.Offset != int64(end)) {
			t.Fatalf("%d bytes: last = %d, torn = %+v", torn, last, r.Torn)
		}
		appendEach(t, l, 4, 1, 10)
		checkEntries(t, l, 13, 1)
	}
}

func TestGarbageLongerThanAGroupIsRefused(t *testing.T) {
	disk := waltest.New(1)
	o := wal.Options{Dir: dir, FS: disk, SegmentBytes: 64 << 10, MaxGroupBytes: 8 << 10, WatermarkEvery: 1 << 40}
	appendEach(t, open(t, o), 1, 1, 3)
	name := dir + "/0000000000000001.log"
	b := slices.Clone(disk.Bytes(name))
	end := 512 + 3*512
	rng := rand.New(rand.NewPCG(1, 1))
	for size := 512; size < 24<<10; size += 512 {
		for i := range size {
			b[end+i] = byte(rng.Uint32() | 1)
		}
		d := disk.Clone()
		d.SetBytes(name, slices.Clone(b))
		o.FS = d
		_, err := wal.Open(o)
		damaged, ok := errors.AsType[*wal.DamageError](err)
		if size <= 8<<10 {
			if err != nil {
				t.Fatalf("%d bytes of garbage: %v", size, err)
			}
		} else if !ok || damaged.File != name || damaged.Offset != int64(end) {
			t.Fatalf("%d bytes of garbage: %v", size, err)
		}
	}
}

// Recycled segments still contain old record groups. Wherever the new data ends, recovery must
// treat the old groups neither as log data nor as damage.
func TestOldGroupsInARecycledSegmentAreIgnored(t *testing.T) {
	disk := waltest.New(1)
	o := smallOptions(disk)
	l := open(t, o)
	next := uint64(1)
	for range 300 {
		size := int(next*97) % 1800
		e := wal.Entry{Index: next, Term: 1, Data: bytes.Repeat([]byte{byte(next)}, size)}
		if err := l.Append(wal.HardState{Term: 1, Commit: next}, []wal.Entry{e}); err != nil {
			t.Fatal(err)
		}
		if next%5 == 0 && next > 20 {
			if err := l.Truncate(next-10, 1); err != nil {
				t.Fatal(err)
			}
		}
		copied := open(t, smallOptions(disk.Clone()))
		if _, last := copied.Bounds(); last != next {
			t.Fatalf("last = %d after %d", last, next)
		}
		if r := copied.Recovered(); r.Torn != nil {
			t.Fatalf("entry %d: old groups were taken for a torn tail: %+v", next, r.Torn)
		}
		next++
	}
	if disk.Used() > 100<<10 {
		t.Errorf("%d bytes used: segments were not recycled", disk.Used())
	}
}

// forged returns data that contains fake group headers at every possible offset within a sector, so
// that some of them end up sector-aligned in the log. The headers are those that an attacker could
// build who knows the format but not the segment's seed.
func forged(seq uint64, size uint32) []byte {
	g := make([]byte, 24)
	binary.BigEndian.PutUint32(g, 0x6d776731)
	binary.BigEndian.PutUint64(g[8:], seq)
	binary.BigEndian.PutUint32(g[16:], size)
	binary.BigEndian.PutUint32(g[4:], crc32.Checksum(g[8:], crc32.MakeTable(crc32.Castagnoli)))
	b := make([]byte, 512*513)
	for at := 0; at+len(g) <= len(b); at += 513 {
		copy(b[at:], g)
	}
	return b
}

// Clients control the stored data. When a segment is recycled, recovery must not mistake that data
// for valid record groups.
func TestForgedGroupsAreIgnored(t *testing.T) {
	for _, size := range []uint32{0, 200 << 10} {
		disk := waltest.New(1)
		o := wal.Options{Dir: dir, FS: disk, SegmentBytes: 1 << 20, WatermarkEvery: -1}
		l := open(t, o)
		next := uint64(1)
		add := func(data []byte) {
			t.Helper()
			if err := l.Append(wal.HardState{Term: 1}, []wal.Entry{{Index: next, Term: 1, Data: data}}); err != nil {
				t.Fatal(err)
			}
			next++
		}
		for range 12 {
			add(forged(1<<40, size))
		}
		for range 2 { // advance step by step into a recycled segment
			if err := l.Truncate(next-1, 1); err != nil {
				t.Fatal(err)
			}
			for range 7 {
				add(make([]byte, 100_000))
				killed := o
				killed.FS = disk.Clone()
				copied, err := wal.Open(killed)
				if err != nil {
					t.Fatalf("entry %d: %v", next-1, err)
				}
				if _, last := copied.Bounds(); last != next-1 || copied.Recovered().Torn != nil {
					t.Fatalf("last = %d after %d, recovery = %+v", last, next-1, copied.Recovered())
				}
				copied.Close()
			}
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		l = open(t, o)
		if _, last := l.Bounds(); !l.Recovered().Clean || last != next-1 {
			t.Errorf("last = %d, recovery = %+v", last, l.Recovered())
		}
	}
}

// A recycled segment gets a new seed, so its old groups are invalid even if their sequence numbers
// would fit.
func TestEachUseOfASegmentHasItsOwnSeed(t *testing.T) {
	disk := waltest.New(1)
	l := open(t, smallOptions(disk))
	seeds := map[string]bool{}
	for next := uint64(1); next < 200; next += 20 {
		appendEach(t, l, next, 1, 20)
		if err := l.Truncate(next+18, 1); err != nil {
			t.Fatal(err)
		}
		names, _ := disk.ReadDir(dir)
		for _, name := range names {
			if b := disk.Bytes(dir + "/" + name); bytes.HasPrefix(b, []byte("mwlog")) {
				seeds[string(b[24:32])+string(b[88:96])] = true // segment number and seed
			}
		}
	}
	bySeed := map[string]bool{}
	for s := range seeds {
		bySeed[s[8:]] = true
	}
	if len(seeds) < 10 || len(bySeed) != len(seeds) {
		t.Errorf("%d seeds for %d uses", len(bySeed), len(seeds))
	}
}

// FuzzOpen replaces one file of a data directory with arbitrary bytes. Open must either fail or
// return a log whose entries can be read.
func FuzzOpen(f *testing.F) {
	id := wal.SnapshotID{Index: 2, Term: 1}
	clean := waltest.New(1)
	options := wal.Options{Dir: "/data", FS: clean, SegmentBytes: 8 << 10}
	l, err := wal.Open(options)
	if err != nil {
		f.Fatal(err)
	}
	for i := range uint64(4) {
		if err := l.Append(wal.HardState{Term: 1, Commit: i}, []wal.Entry{{Index: 1 + i, Term: 1, Data: make([]byte, 100)}}); err != nil {
			f.Fatal(err)
		}
	}
	writeSnapshot(f, l, id, []byte("content"))
	if err := l.Mark(); err != nil {
		f.Fatal(err)
	}
	snapshot := l.File(id)
	if err := l.Close(); err != nil {
		f.Fatal(err)
	}
	files := []string{"/data/IDENTITY", "/data/WATERMARK", snapshot}
	names, err := clean.ReadDir("/data")
	if err != nil {
		f.Fatal(err)
	}
	for _, name := range names {
		files = append(files, "/data/"+name)
	}
	for i, name := range files {
		f.Add(byte(i), clean.Bytes(name))
	}
	f.Fuzz(func(t *testing.T, which byte, content []byte) {
		disk := clean.Clone()
		disk.SetBytes(files[int(which)%len(files)], content)
		options := options
		options.FS = disk
		l, err := wal.Open(options)
		if err != nil {
			return
		}
		defer l.Close()
		base, last := l.Bounds()
		if last > base {
			if _, err := l.Entries(base+1, last+1, 1<<20); err != nil {
				t.Errorf("opened, but its entries cannot be read: %v", err)
			}
		}
		if r, err := l.OpenSnapshot(id); err == nil {
			_, _ = io.Copy(io.Discard, r)
			r.Close()
		}
	})
}
