package wal

import (
	"errors"
	"fmt"
	"io"
)

// HardState returns the newest hard state on the disk.
func (l *Log) HardState() HardState {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.hard
}

// Bounds returns the range of the log, which holds the entries base+1 through last.
func (l *Log) Bounds() (base, last uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.idx.base, l.idx.last
}

// Term returns the term of entry i. It also accepts the base index that [Log.Bounds] returns.
func (l *Log) Term(i uint64) (uint64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.idx.term(i)
}

// Identity returns the caller-defined lines of the identity file; see [Options].Identity.
func (l *Log) Identity() []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.dir.extra
}

// Recovered returns a summary of the recovery that Open performed.
func (l *Log) Recovered() Recovery { return l.recovered }

// SegmentBytes is the size of new segments.
func (l *Log) SegmentBytes() int64 { return l.opts.SegmentBytes }

// MaxEntryBytes is the largest size of the Data of one entry.
func (l *Log) MaxEntryBytes() int64 {
	return l.opts.MaxGroupBytes - groupHeader - entryHeader - hardStateBytes
}

// Entries returns the entries in [lo, hi). It returns at least one entry, and stops before their
// data exceeds maxBytes. The caller owns the result. Entries fails with ErrCompacted or
// ErrUnavailable if lo is outside the log, and with a DamageError if the data on disk is corrupt.
func (l *Log) Entries(lo, hi uint64, maxBytes int64) ([]Entry, error) {
	var entries []Entry
	for lo < hi {
		l.mu.Lock()
		r, end, err := l.idx.find(lo)
		f := l.files[r.segment]
		l.mu.Unlock()
		if err != nil {
			return nil, err
		}
		got, err := l.readRun(f, r, lo, min(hi, end))
		if err != nil {
			// A concurrent Truncate may have closed or recycled the segment.
			if base, _ := l.Bounds(); lo <= base {
				return nil, ErrCompacted
			}
			return nil, err
		}
		for _, e := range got {
			maxBytes -= int64(len(e.Data))
			if maxBytes < 0 && len(entries) > 0 {
				return entries, nil
			}
			entries = append(entries, e)
			lo++
		}
	}
	return entries, nil
}

// readRun reads the entries in [lo, hi) from segment f. They must all belong to the [run] r.
func (l *Log) readRun(f segmentFile, r run, lo, hi uint64) ([]Entry, error) {
	var entries []Entry
	var b []byte // read-ahead buffer; b[0] is the byte at file offset "off"
	next := r.first
	for off := r.offset; next < hi; {
		g, ok := readGroup(b, f.seed)
		if !ok {
			var err error
			if b, err = readAhead(f, off); err != nil {
				return nil, fmt.Errorf("read segment %d: %w", f.number, err)
			}
			if g, ok = readGroup(b, f.seed); !ok {
				return nil, l.damaged(f.number, off, "a previously written group is missing or corrupt")
			}
		}
		for p := g.payload; len(p) > 0; {
			rec, rest, err := readRecord(p)
			if err != nil {
				return nil, l.damaged(f.number, off, err.Error())
			}
			p = rest
			if rec.kind != kindEntry || next >= hi {
				continue
			}
			if rec.entry.Index != next {
				return nil, l.damaged(f.number, off, fmt.Sprintf("found entry %d, expected entry %d", rec.entry.Index, next))
			}
			if next >= lo {
				entries = append(entries, rec.entry)
			}
			next++
		}
		off += g.bytes()
		b = b[min(int64(len(b)), g.bytes()):]
	}
	return entries, nil
}

// readAhead reads the whole record group at the given offset. It reads at least runSpacing bytes,
// unless the file ends sooner.
func readAhead(f segmentFile, off int64) ([]byte, error) {
	b := make([]byte, runSpacing)
	n, err := f.ReadAt(b, off)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	b = b[:n]
	size, _, ok := peekGroup(b, f.seed)
	if !ok || groupHeader+int64(size) <= int64(len(b)) {
		return b, nil
	}
	length, err := f.Size()
	if err != nil {
		return nil, err
	}
	whole := make([]byte, min(groupHeader+int64(size), max(0, length-off)))
	n, err = f.ReadAt(whole, off)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return whole[:n], nil
}

// damaged returns a DamageError for an offset in a segment.
func (l *Log) damaged(number uint64, off int64, reason string) error {
	return &DamageError{File: l.dir.file(segmentName(number)), Offset: off, Reason: reason}
}
