package wal

import (
	"bytes"
	"unsafe"
)

// fillStep is how much is zero-filled between syncs. It is small, so that the log's own syncs do
// not have to wait long.
const fillStep = 1 << 20

// directAlign is where memory must begin for a disk to write from it: see O_DIRECT in open(2).
const directAlign = 4096

// zeros is never written, so it takes no memory.
var (
	zeroSpace [fillStep + directAlign]byte
	zeros     = aligned(zeroSpace[:])[:fillStep]
)

// aligned returns b from its first byte at a multiple of directAlign on.
func aligned(b []byte) []byte { return b[-uintptr(unsafe.Pointer(&b[0]))%directAlign:] }

// allZero reports whether b, which has at most fillStep bytes, has nothing but zeros.
func allZero(b []byte) bool { return bytes.Equal(b, zeros[:len(b)]) }

// zeroFill writes zeros from one offset to another and waits for the disk. It writes them as the
// log will, past the page cache if it can: else each write of the log has to look for pages to drop.
func zeroFill(f File, from, to int64) error {
	if from >= to {
		return nil
	}
	if _, err := f.WriteAt(zeros[:1], to-1); err != nil { // WriteSync makes no file longer
		return err
	}
	// A disk with larger sectors refuses this write, as it will those of the log. Then all go through
	// the page cache, where the log must find the zeros, or it would have to read before it writes.
	if err := f.WriteSync(zeros[:min(sector, to-from)], from); err != nil {
		return err
	}
	for ; from < to; from += fillStep {
		if err := f.WriteSync(zeros[:min(fillStep, to-from)], from); err != nil {
			return err
		}
	}
	return f.Datasync()
}
