package wal

// A tail is what follows the last good group of the last segment.
type tail struct {
	garbage int64 // bytes up to the last one that is not zero
	torn    int64 // bytes of the incomplete group at its start, or 0

	valid int64  // offset of a valid group with a higher number, after the bad one
	seq   uint64 // its number; 0 when there is none
}

// scanTail examines what follows the last good group, which ends at from. next is the number
// that the next group should have. Groups of an earlier use of the segment have another seed and
// count as garbage.
func scanTail(b []byte, from int64, next uint64, s seed) tail {
	var t tail
	for off := from; off < int64(len(b)); off += sector {
		rest := b[off:]
		if g, ok := readGroup(rest, s); ok && g.seq >= next {
			t.valid, t.seq = off, g.seq
			return t
		}
		if !allZero(rest[:min(sector, len(rest))]) {
			t.garbage = off - from + sector
		}
	}
	if size, seq, ok := peekGroup(b[min(from, int64(len(b))):], s); ok && seq == next {
		t.torn = min(t.garbage, (groupHeader+int64(size)+sector-1)&^(sector-1))
	}
	return t
}
