package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
)

// Recovery summarizes the recovery that [Open] performed, for logging.
type Recovery struct {
	New       bool // the directory was empty
	Clean     bool // the log was closed cleanly
	Segments  int
	Groups    uint64
	Torn      *TornTail // nil if nothing was truncated
	Rewritten string    // the file that was rewritten after an unclean stop
	Unmarked  bool      // the WATERMARK file was missing or unusable
}

// TornTail describes an incomplete write that recovery removed from the end of the log.
type TornTail struct {
	File   string
	Offset int64
	Bytes  int64 // number of bytes dropped after Offset
}

func (t *TornTail) String() string {
	return fmt.Sprintf("group not finished at offset %d, %d bytes dropped", t.Offset, t.Bytes)
}

// Open opens or creates a data directory, and recovers the log as described in the package doc. It
// returns ErrLocked, ErrVersion, ErrForeign, a DamageError, ErrDiskFull or a file system error,
// always with a single-line message. After an error, no file is left open.
func Open(o Options) (*Log, error) {
	o = o.withDefaults()
	dir, err := openDirectory(o.FS, o.Dir, o.Identity)
	if err != nil {
		return nil, fmt.Errorf("wal: %w", err)
	}
	l := &Log{
		opts: o, dir: dir, files: map[uint64]segmentFile{},
		wanted: make(chan struct{}, 1), housekeeping: make(chan struct{}, 1),
	}
	l.wanted <- struct{}{}
	if err := l.recover(); err != nil {
		return nil, errors.Join(err, l.release())
	}
	return l, nil
}

// recover reads and validates the log. It modifies the log only after the segments have been
// validated.
func (l *Log) recover() error {
	names, err := l.dir.fs.ReadDir(l.dir.path)
	if err != nil {
		return fmt.Errorf("wal: list %s: %w", l.dir.path, err)
	}
	mark, err := l.openWatermark()
	if err != nil {
		return fmt.Errorf("wal: open watermark: %w", err)
	}
	var segments []uint64
	for _, name := range names {
		if n, ok := parseNumber(name, segmentSuffix); ok {
			segments = append(segments, n)
		}
	}
	slices.Sort(segments)
	if len(segments) > 0 {
		if err := l.replay(segments, mark); err != nil {
			return err
		}
	}
	if err := l.cleanUp(names); err != nil {
		return fmt.Errorf("wal: clean up %s: %w", l.dir.path, err)
	}
	if len(segments) == 0 {
		if err := l.createFirstSegment(mark); err != nil {
			return err
		}
	}
	return l.markSynced(watermark{seq: l.seq})
}

// cleanUp removes incomplete files, and spare segments that have the wrong size. It registers the
// remaining spare segments.
func (l *Log) cleanUp(names []string) error {
	for _, name := range names {
		n, spare := parseNumber(name, spareSuffix)
		if spare {
			l.spareNo = max(l.spareNo, n)
			size, err := l.sizeOf(name)
			if err != nil {
				return err
			}
			if size == l.opts.SegmentBytes {
				l.spares = append(l.spares, name)
				continue
			}
		}
		if !spare && !isTempFile(name) {
			continue
		}
		// The file may be gone, because recovery renames the temporary files that it completes.
		if err := l.dir.fs.Remove(l.dir.file(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

func (l *Log) sizeOf(name string) (int64, error) {
	f, err := l.dir.fs.Open(l.dir.file(name))
	if err != nil {
		return 0, err
	}
	defer f.Close()
	return f.Size()
}

// createFirstSegment initializes a new log. It fails if the watermark or a snapshot shows that
// segments were lost.
func (l *Log) createFirstSegment(mark watermark) error {
	if mark.seq > 0 {
		return &DamageError{File: l.dir.path, Reason: fmt.Sprintf("no log, but group %d was written", mark.seq)}
	}
	if snapshots, err := l.Snapshots(); err != nil {
		return err
	} else if len(snapshots) > 0 {
		return &DamageError{File: l.dir.path, Reason: "no log, but there are snapshots"}
	}
	l.recovered.New = true
	return l.rotate()
}

// replay reads all segments, oldest first, and opens the last for appending.
func (l *Log) replay(numbers []uint64, mark watermark) error {
	if err := l.openSegments(numbers); err != nil {
		return err
	}
	first := l.files[numbers[0]].header
	l.idx.reset(first.index, first.term)
	l.hard, l.seq = first.hard, first.firstSeq-1
	l.recovered.Segments = len(numbers)
	var b []byte
	for i, n := range numbers {
		f := l.files[n]
		var err error
		if b, err = readAll(f, b); err != nil {
			return fmt.Errorf("wal: read segment %d: %w", n, err)
		}
		if i+1 < len(numbers) {
			err = l.replaySealed(f, b, l.files[numbers[i+1]].header)
		} else {
			err = l.replayLast(f, b, mark)
		}
		if err != nil {
			return err
		}
	}
	if l.hard.Commit > l.idx.last {
		return l.damaged(l.active, l.off, fmt.Sprintf("log ends at entry %d, but entry %d was committed", l.idx.last, l.hard.Commit))
	}
	return nil
}

// openSegments opens the segment files and checks that their headers are consistent.
func (l *Log) openSegments(numbers []uint64) error {
	for i, n := range numbers {
		f, err := l.dir.fs.Open(l.dir.file(segmentName(n)))
		if err != nil {
			return fmt.Errorf("wal: open segment %d: %w", n, err)
		}
		l.files[n] = segmentFile{File: f} // register the file so that Log.release closes it
		b := make([]byte, sector)
		if _, err := f.ReadAt(b, 0); err != nil {
			return l.damaged(n, 0, "header cannot be read: "+err.Error())
		}
		h, ok := decodeHeader(b)
		size, err := f.Size()
		switch {
		case err != nil:
			return fmt.Errorf("wal: size of segment %d: %w", n, err)
		case !ok:
			return l.damaged(n, 0, "bad header")
		case h.logID != l.dir.logID || h.number != n:
			return l.damaged(n, 0, fmt.Sprintf("header belongs to segment %d of log %016x", h.number, h.logID))
		case size != h.size:
			return l.damaged(n, size, fmt.Sprintf("file has %d bytes, but was created with %d", size, h.size))
		case i > 0 && numbers[i-1]+1 != n:
			return l.damaged(numbers[i-1]+1, 0, "missing, but the next segment is there")
		}
		l.files[n] = segmentFile{File: f, header: h}
		l.active = n
	}
	return nil
}

// replaySealed replays a segment that has a successor and must therefore be complete.
func (l *Log) replaySealed(f segmentFile, b []byte, next header) error {
	off, err := l.replayGroups(f, b, next.firstSeq)
	if err == nil && l.seq+1 != next.firstSeq {
		err = l.damaged(f.number, off, fmt.Sprintf("bad group %d in a finished segment", l.seq+1))
	}
	return err
}

// replayLast replays the last segment and checks whether its tail is clean, torn or corrupt.
func (l *Log) replayLast(f segmentFile, b []byte, mark watermark) error {
	var err error
	if l.off, err = l.replayGroups(f, b, 0); err != nil {
		return err
	}
	t := scanTail(b, l.off, l.seq+1, f.seed)
	switch {
	case t.seq != 0:
		return l.damaged(f.number, l.off, fmt.Sprintf("bad group %d, but group %d follows at offset %d", l.seq+1, t.seq, t.valid))
	case !f.recycled && t.garbage > l.opts.MaxGroupBytes:
		return l.damaged(f.number, l.off, fmt.Sprintf("bad group %d, and %d bytes after it are more than one group", l.seq+1, t.garbage))
	case l.seq < mark.seq:
		return l.damaged(f.number, l.off, fmt.Sprintf("log ends with group %d, but group %d was written", l.seq, mark.seq))
	}
	l.recovered.Groups = l.seq
	l.recovered.Clean = mark.clean && mark.seq == l.seq
	if l.recovered.Clean {
		return nil
	}
	if t.torn > 0 {
		l.recovered.Torn = &TornTail{File: l.dir.file(segmentName(f.number)), Offset: l.off, Bytes: t.torn}
	}
	if l.ReadOnly() {
		return nil
	}
	return l.rewrite(f, b[:l.off])
}

// replayGroups adds the record groups of a segment to the index. It stops at the first invalid
// group, or at the group whose sequence number equals the end parameter. It returns the offset at
// which it stopped.
func (l *Log) replayGroups(f segmentFile, b []byte, end uint64) (int64, error) {
	off := int64(sector)
	if f.firstSeq != l.seq+1 {
		return 0, l.damaged(f.number, 0, fmt.Sprintf("begins with group %d, but the previous segment ends with group %d", f.firstSeq, l.seq))
	}
	for off < int64(len(b)) && l.seq+1 != end {
		g, ok := readGroup(b[off:], f.seed)
		if !ok || g.seq != l.seq+1 {
			break
		}
		if err := l.replayGroup(g, position{segment: f.number, offset: off}); err != nil {
			return 0, l.damaged(f.number, off, err.Error())
		}
		l.seq++
		off += g.bytes()
	}
	return off, nil
}

// replayGroup applies the records of a group to the index, in order. An entry that overwrites
// earlier entries removes them immediately, whether or not a snapshot covers them.
func (l *Log) replayGroup(g group, p position) error {
	for b := g.payload; len(b) > 0; {
		rec, rest, err := readRecord(b)
		if err != nil {
			return err
		}
		b = rest
		switch rec.kind {
		case kindEntry:
			err = l.idx.add(rec.entry.Index, rec.entry.Term, p)
		case kindHardState:
			l.hard = rec.hard
		case kindReset:
			l.idx.reset(rec.reset.index, rec.reset.term)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// rewrite copies the valid record groups of the last segment to a new, synced file. This makes them
// durable: if the previous process exited because a sync failed, they may exist only in the page
// cache.
func (l *Log) rewrite(old segmentFile, good []byte) error {
	name := l.dir.file(segmentName(old.number))
	f, err := l.copySegment(name+tempSuffix, good, old.size)
	if err == nil {
		err = l.dir.fs.Rename(name+tempSuffix, name)
	}
	if err == nil {
		err = l.dir.handle.Sync()
	}
	if errors.Is(wrapDiskFull(err), ErrDiskFull) {
		// There is no space for the copy, but a full disk must not prevent the server from serving
		// reads. Rewriting the bytes in place is equally safe unless a sector is failing.
		err = fillSegment(old, good, old.size)
	} else if err == nil {
		old.Close()
		l.files[old.number] = segmentFile{File: f, header: old.header}
	}
	if err != nil {
		return fmt.Errorf("wal: rewrite %s after an unclean stop: %w", name, err)
	}
	l.recovered.Rewritten = name
	return nil
}

// copySegment creates a segment file that contains the given valid bytes of another segment. After
// an error, the new file is closed.
func (l *Log) copySegment(name string, good []byte, size int64) (File, error) {
	f, err := l.dir.fs.Create(name)
	if err != nil {
		return nil, err
	}
	if err := fillSegment(f, good, size); err != nil {
		f.Close()
		l.dir.fs.Remove(name) // best effort: the next recovery also removes it
		return nil, err
	}
	return f, nil
}

// fillSegment writes the given bytes to the start of f, fills the rest of the segment with zeros,
// and syncs the file.
func fillSegment(f File, good []byte, size int64) error {
	if _, err := f.WriteAt(good, 0); err != nil {
		return err
	}
	if err := zeroFill(f, int64(len(good)), size); err != nil {
		return err
	}
	return f.Datasync() // NB: zeroFill does not sync if the range is empty
}

// A tail describes the data that follows the last valid record group in the last segment.
type tail struct {
	garbage int64 // length of the tail, up to its last non-zero sector
	torn    int64 // length of the incomplete group at the start of the tail, or 0

	valid int64  // offset of a valid group that follows the invalid data
	seq   uint64 // sequence number of that group, or 0 if there is none
}

// scanTail examines the data after the last valid record group. The from parameter is the offset at
// which that group ends, and next is the sequence number that the following group should have.
// Groups from an earlier use of a recycled file have a different seed and count as garbage.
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
