package filetree

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// This file decides whether a file system has room for a worker's tasks.

// A DiskAmount is a quantity of disk space.
type DiskAmount struct{ Bytes, Inodes int64 }

// Plus returns the sum of two amounts.
func (a DiskAmount) Plus(b DiskAmount) DiskAmount {
	return DiskAmount{a.Bytes + b.Bytes, a.Inodes + b.Inodes}
}

// Beyond returns the part of a that exceeds b.
func (a DiskAmount) Beyond(b DiskAmount) DiskAmount {
	return DiskAmount{max(0, a.Bytes-b.Bytes), max(0, a.Inodes-b.Inodes)}
}

// Covers reports whether a is at least b, in both bytes and inodes.
func (a DiskAmount) Covers(b DiskAmount) bool { return b.Beyond(a) == DiskAmount{} }

// DiskUsage describes a file system. A field of Size is 0 if the file system has no such limit. The
// zero Usage therefore has room for anything.
type DiskUsage struct{ Size, Free DiskAmount }

// DiskUsageOf returns the usage of the file system that holds dir, or the zero Usage if it is unknown.
func DiskUsageOf(dir string) DiskUsage {
	var s unix.Statfs_t
	if unix.Statfs(dir, &s) != nil {
		return DiskUsage{}
	}
	count := func(n uint64, unit int64) int64 { return int64(min(n, 1<<60/uint64(unit))) * unit } // some FUSE file systems report 2^64-1
	block := max(1, int64(s.Bsize))
	return DiskUsage{
		Size: DiskAmount{count(s.Blocks, block), count(s.Files, 1)},
		Free: DiskAmount{count(s.Bavail, block), count(s.Ffree, 1)},
	}
}

// Reserve returns the free space below which the file system counts as full.
func (u DiskUsage) Reserve() DiskAmount {
	return DiskAmount{min(u.Size.Bytes/16, 64<<20), min(u.Size.Inodes/16, 1000)}
}

// Shortfall returns how much must be freed so that extra fits in addition to the reserve.
func (u DiskUsage) Shortfall(extra DiskAmount) DiskAmount {
	short := u.Reserve().Plus(extra).Beyond(u.Free)
	if u.Size.Bytes == 0 {
		short.Bytes = 0
	}
	if u.Size.Inodes == 0 {
		short.Inodes = 0
	}
	return short
}

// Full reports whether the free space is below the reserve.
func (u DiskUsage) Full() bool { return u.Shortfall(DiskAmount{}) != DiskAmount{} }

// Exhausted reports whether so little of the reserve is left that writes have probably failed.
func (u DiskUsage) Exhausted() bool {
	r := u.Reserve()
	return !u.Free.Covers(DiskAmount{r.Bytes / 16, r.Inodes / 16})
}

// Check returns an error if extra does not fit in addition to the reserve. The error contains no
// measurement, so that its text stays the same while the fault lasts.
func (u DiskUsage) Check(dir string, extra DiskAmount) error {
	switch short := u.Shortfall(extra); {
	case short.Bytes > 0:
		return fmt.Errorf("the disk of %s is full", dir)
	case short.Inodes > 0:
		return fmt.Errorf("the disk of %s is out of inodes", dir)
	}
	return nil
}

// ProbeDisk writes and removes a small file in dir. It detects what the usage does not show: a
// read-only file system, an exceeded user quota, an I/O error or wrong permissions. A missing
// directory is not an error. Calls for one directory must not overlap.
func ProbeDisk(dir string) error {
	path := filepath.Join(dir, ".probe")
	err := os.WriteFile(path, []byte{0}, 0o600)
	_ = os.Remove(path)
	if e, ok := err.(*fs.PathError); ok && e.Err != unix.ENOENT {
		return fmt.Errorf("cannot write to %s: %w", dir, e.Err)
	}
	return nil
}
