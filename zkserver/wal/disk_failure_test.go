package wal_test

import (
	"bytes"
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/mwqueue/mw/zkserver/wal"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

// After a failed sync, the kernel may mark lost pages as clean, so that the next sync succeeds
// ("fsyncgate"). The log must therefore not retry the sync.
func TestFailedWriteOrSyncEndsTheLog(t *testing.T) {
	for _, op := range []waltest.Op{waltest.OpSync, waltest.OpWrite} {
		t.Run(string(op), func(t *testing.T) {
			disk := waltest.New(1)
			l := open(t, smallOptions(disk))
			appendEach(t, l, 1, 1, 3)
			disk.Inject(func(o waltest.Op, name string) error {
				if o == op && strings.HasSuffix(name, ".spare") {
					return syscall.EIO
				}
				return nil
			})
			err := l.Append(wal.HardState{}, entries(4, 1, 1))
			if !errors.Is(err, wal.ErrFailed) || !errors.Is(err, syscall.EIO) {
				t.Fatalf("append = %v", err)
			}
			disk.Inject(nil)
			if err := l.Append(wal.HardState{}, entries(4, 1, 1)); !errors.Is(err, wal.ErrFailed) {
				t.Errorf("append after a failure = %v", err)
			}
			if err := l.Prepare(); !errors.Is(err, wal.ErrFailed) {
				t.Errorf("prepare after a failure = %v", err)
			}
			if err := l.Close(); err != nil {
				t.Errorf("close = %v", err)
			}
			// The page cache may hold more than the disk. Synced entries must survive a restart
			// followed by a power failure.
			l = open(t, smallOptions(disk.Kill()))
			_, last := l.Bounds()
			l = open(t, smallOptions(disk.PowerCut()))
			checkEntries(t, l, min(last, 3), 1)
		})
	}
}

// A process exits because a sync failed, and the last record group remains only in the page cache.
// Recovery accepts that group, so recovery must also make it durable.
func TestGroupSeenAfterFailedSyncIsMadeDurable(t *testing.T) {
	disk := waltest.New(1)
	l := open(t, smallOptions(disk))
	appendEach(t, l, 1, 1, 3)
	disk.Inject(func(o waltest.Op, name string) error {
		if o == waltest.OpSync {
			return syscall.EIO
		}
		return nil
	})
	if err := l.Append(wal.HardState{}, entries(4, 1, 1)); err == nil {
		t.Fatal("append succeeded")
	}
	disk = disk.Kill()
	checkEntries(t, open(t, smallOptions(disk)), 4, 1)
	checkEntries(t, open(t, smallOptions(disk.PowerCut())), 4, 1)
}

func TestFullDiskOnlyFailsPreparation(t *testing.T) {
	disk := waltest.New(1)
	l := open(t, smallOptions(disk))
	disk.SetCapacity(disk.Used() + 100)
	if err := l.Prepare(); !errors.Is(err, wal.ErrDiskFull) {
		t.Fatalf("prepare = %v", err)
	}
	if !l.Full() {
		t.Error("the log is not full")
	}
	last := uint64(0)
	for ; l.Reserve() > 0; last++ {
		appendEach(t, l, last+1, 1, 1)
	}
	for range 3 {
		if err := l.Append(wal.HardState{Term: 1}, entries(last+1, 1, 1)); !errors.Is(err, wal.ErrDiskFull) || errors.Is(err, wal.ErrFailed) {
			t.Fatalf("append = %v", err)
		}
	}
	checkEntries(t, l, last, 1)

	// Restarting on the full disk must work too.
	copied := disk.Clone()
	copied.SetCapacity(copied.Used())
	checkEntries(t, open(t, smallOptions(copied)), last, 1)
	checkEntries(t, open(t, smallOptions(copied.PowerCut())), last, 1)

	w, err := l.CreateSnapshot(wal.SnapshotID{Index: 1, Term: 1}, nil)
	if err == nil {
		w.Write(make([]byte, 10<<10)) // Commit returns the error
		_, err = w.Commit()
	}
	if !errors.Is(err, wal.ErrDiskFull) {
		t.Errorf("snapshot = %v", err)
	}
	if names, _ := disk.ReadDir(dir); strings.Contains(strings.Join(names, " "), ".tmp") {
		t.Errorf("left behind: %v", names)
	}

	disk.SetCapacity(0)
	if err := l.Prepare(); err != nil || l.Full() {
		t.Fatalf("prepare = %v, full = %v", err, l.Full())
	}
	appendEach(t, l, last+1, 1, 20)
	checkEntries(t, l, last+20, 1)
	checkEntries(t, open(t, smallOptions(disk.Kill())), last+20, 1)
}

// Real files are sparse until they are written, so any write can fail with ENOSPC.
func TestDiskThatFillsUpWhileZerosAreWritten(t *testing.T) {
	for fitting := range 3 {
		fillUp := func(disk *waltest.Disk) *waltest.Disk {
			writes := 0
			disk.Inject(func(o waltest.Op, name string) error {
				if o == waltest.OpWrite && strings.HasSuffix(name, ".tmp") {
					if writes++; writes > fitting {
						return syscall.ENOSPC
					}
				}
				return nil
			})
			return disk
		}
		disk := waltest.New(1)
		l := open(t, smallOptions(disk))
		appendEach(t, l, 1, 1, 3)
		fillUp(disk)
		if err := l.Prepare(); !errors.Is(err, wal.ErrDiskFull) || !l.Full() {
			t.Fatalf("after %d writes: prepare = %v, full = %t", fitting, err, l.Full())
		}
		appendEach(t, l, 4, 1, 1)

		disk = fillUp(disk.Kill()) // recovery copies the last segment
		checkEntries(t, open(t, smallOptions(disk)), 4, 1)
		if names, _ := disk.ReadDir(dir); strings.Contains(strings.Join(names, " "), ".tmp") {
			t.Errorf("after %d writes, left behind: %v", fitting, names)
		}
		checkEntries(t, open(t, smallOptions(disk.PowerCut())), 4, 1)
	}
}

// Running out of file descriptors loses no data, so the log must continue once descriptors are
// available again.
func TestLogRecoversFromDescriptorExhaustion(t *testing.T) {
	for _, errno := range []error{syscall.EMFILE, syscall.ENFILE} {
		disk := waltest.New(1)
		l := open(t, smallOptions(disk))
		lack := func(op waltest.Op, _ string) error {
			if op == waltest.OpCreate || op == waltest.OpOpen {
				return errno
			}
			return nil
		}
		refused := func(what string, err error) {
			t.Helper()
			if !errors.Is(err, wal.ErrDiskFull) || errors.Is(err, wal.ErrFailed) || !strings.Contains(err.Error(), "descriptors") {
				t.Errorf("%s = %v", what, err)
			}
		}
		disk.Inject(lack)
		refused("prepare", l.Prepare())
		_, err := l.CreateSnapshot(wal.SnapshotID{Index: 1, Term: 1}, nil)
		refused("snapshot", err)

		disk.Inject(nil)
		if err := l.Prepare(); err != nil {
			t.Fatal(err)
		}
		disk.Inject(lack)
		last := uint64(0)
		for err = nil; err == nil; last++ { // append until the log must open its spare segment
			err = l.Append(wal.HardState{Term: 1}, entries(last+1, 1, 1))
		}
		last--
		refused("append", err)
		refused("append", l.Append(wal.HardState{Term: 1}, entries(last+1, 1, 1)))
		disk.Inject(nil)
		appendEach(t, l, last+1, 1, 20)
		checkEntries(t, l, last+20, 1)
		checkEntries(t, open(t, smallOptions(disk.Kill())), last+20, 1)
	}
}

// On a full disk, recovery rewrites the last segment in place. The log must survive any number of
// power failures during that rewrite. The test uses a recycled segment, so an interrupted zero-fill
// leaves fragments of the segment's old record groups.
func TestOpenRecoversFromInterruptedRewriteInPlace(t *testing.T) {
	base := waltest.New(1)
	o := wal.Options{Dir: dir, FS: base, SegmentBytes: 256 << 10, MaxGroupBytes: 8 << 10, WatermarkEvery: -1}
	l := open(t, o)
	next := uint64(1)
	add := func(n, size int) {
		for range n {
			e := wal.Entry{Index: next, Term: 1, Data: bytes.Repeat([]byte{7}, size)}
			if err := l.Append(wal.HardState{Term: 1}, []wal.Entry{e}); err != nil {
				t.Fatal(err)
			}
			next++
		}
	}
	add(80, 7000)
	if err := l.Truncate(next-1, 1); err != nil {
		t.Fatal(err)
	}
	add(40, 7000) // the active segment is recycled
	for seed := range uint64(12) {
		disk := base.Clone()
		for calls := int(seed % 6); calls < 12; calls += 2 {
			disk.SetCapacity(disk.Used())
			left := calls
			disk.Inject(func(op waltest.Op, _ string) error {
				if op == waltest.OpWrite || op == waltest.OpSync {
					left--
				}
				if left < 0 {
					return waltest.ErrPowerCut
				}
				return nil
			})
			o.FS = disk
			if l, err := wal.Open(o); err == nil {
				l.Close()
			}
			disk = disk.PowerCut()
		}
		disk.SetCapacity(0)
		o.FS = disk
		l, err := wal.Open(o)
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		if _, last := l.Bounds(); last != next-1 {
			t.Fatalf("seed %d: last = %d, want %d", seed, last, next-1)
		}
		l.Close()
	}
}
