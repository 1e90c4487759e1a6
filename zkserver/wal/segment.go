package wal

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"
	"unsafe"
)

const (
	segmentMagic  = "mwlog\r\n\x00"
	segmentHeader = 104 // bytes used in the first sector
)

// A header is the first sector of a segment. It includes all state that recovery needs from earlier
// segments, so that those segments can be removed.
type header struct {
	logID    uint64 // ID of the log
	number   uint64 // segment number
	size     int64  // file size in bytes
	firstSeq uint64 // sequence number of the first group
	index    uint64 // index and term of the entry just before the segment's first entry
	term     uint64
	hard     HardState
	seed     seed // random; changes each time the file is recycled
	recycled bool // the file is recycled, so old content follows the valid record groups
}

func (h header) encode() []byte {
	b := append(make([]byte, 0, sector), segmentMagic...)
	b = append(b, 0, 0, 0, 0) // CRC
	b = binary.BigEndian.AppendUint32(b, formatVersion)
	var used uint64
	if h.recycled {
		used = 1
	}
	for _, v := range []uint64{
		h.logID, h.number, uint64(h.size), h.firstSeq, h.index, h.term,
		h.hard.Term, h.hard.Vote, h.hard.Commit,
		uint64(h.seed), used,
	} {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	binary.BigEndian.PutUint32(b[8:], crc32.Checksum(b[12:], castagnoli()))
	return b[:sector]
}

func decodeHeader(b []byte) (header, bool) {
	if len(b) < segmentHeader || string(b[:8]) != segmentMagic ||
		crc32.Checksum(b[12:segmentHeader], castagnoli()) != binary.BigEndian.Uint32(b[8:]) ||
		binary.BigEndian.Uint32(b[12:]) != formatVersion {
		return header{}, false
	}
	u64 := func(i int) uint64 { return binary.BigEndian.Uint64(b[16+8*i:]) }
	return header{
		logID: u64(0), number: u64(1), size: int64(u64(2)), firstSeq: u64(3), index: u64(4), term: u64(5),
		hard: HardState{Term: u64(6), Vote: u64(7), Commit: u64(8)},
		seed: seed(u64(9)), recycled: u64(10) == 1,
	}, true
}

// Names of the files that hold the log.
const (
	segmentSuffix = ".log"
	spareSuffix   = ".spare" // a prepared segment, not in use
	tempSuffix    = ".tmp"   // incomplete; recovery removes it
)

func segmentName(number uint64) string { return fmt.Sprintf("%016x%s", number, segmentSuffix) }

// parseNumber returns the number in a file name that consists of 16 hex digits and the given
// suffix.
func parseNumber(name, suffix string) (uint64, bool) {
	digits, ok := strings.CutSuffix(name, suffix)
	if !ok || len(digits) != 16 {
		return 0, false
	}
	n, err := strconv.ParseUint(digits, 16, 64)
	return n, err == nil && fmt.Sprintf("%016x", n) == digits
}

// fillStep is the number of bytes that are zero-filled between two syncs. It is small, so that
// zero-filling does not delay the syncs of concurrent appends for long.
const fillStep = 1 << 20

// directAlign is the buffer alignment for direct I/O; see O_DIRECT in open(2).
const directAlign = 4096

// zeros is an aligned buffer of zeros. It is never written, so it uses no physical memory.
var (
	zeroSpace [fillStep + directAlign]byte
	zeros     = aligned(zeroSpace[:])[:fillStep]
)

// aligned returns the longest suffix of b whose address is a multiple of directAlign.
func aligned(b []byte) []byte { return b[-uintptr(unsafe.Pointer(&b[0]))%directAlign:] }

// allZero reports whether b contains only zeros. b must be at most fillStep bytes long.
func allZero(b []byte) bool { return bytes.Equal(b, zeros[:len(b)]) }

// zeroFill writes zeros to the range [from, to) and syncs the file. Like an append, it bypasses the
// page cache if possible. If the zeros were cached, every append would have to invalidate cached
// pages.
func zeroFill(f File, from, to int64) error {
	if from >= to {
		return nil
	}
	// Extend the file first, because WriteSync cannot extend it.
	if _, err := f.WriteAt(zeros[:1], to-1); err != nil {
		return err
	}
	// Write a single sector first, to test whether direct I/O works for writes as small as an
	// append. A disk with larger sectors rejects the write, and the file then uses the page cache
	// for all later writes. In that case the zeros below must be cached too, or each append would
	// first have to read its page from disk.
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
