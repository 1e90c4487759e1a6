package wal

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"syscall"

	"github.com/mwqueue/mw/internal/sys/async"
)

// rotate seals the active segment, which is already durable, and starts the next segment. The new
// file gets its final name only after its header is durable.
func (l *Log) rotate() error {
	spare, err := l.takeSpare()
	if err != nil {
		return err
	}
	l.mu.Lock()
	h := header{
		logID: l.dir.logID, number: l.active + 1, size: l.opts.SegmentBytes, firstSeq: l.seq + 1,
		index: l.idx.last, hard: l.hard,
	}
	h.term, _ = l.idx.term(l.idx.last) // the term is unknown only if the log is empty
	l.mu.Unlock()

	f, err := l.beginSegment(spare, &h)
	if full := wrapDiskFull(err); errors.Is(full, ErrDiskFull) {
		// This error can only come from opening the spare segment, so the file is unchanged and can
		// be used later.
		l.mu.Lock()
		l.spares = append(l.spares, spare)
		l.mu.Unlock()
		return fmt.Errorf("begin segment %d: %w", h.number, full)
	}
	if err != nil {
		return l.fail(fmt.Errorf("begin segment %d: %w", h.number, err))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.files[h.number] = segmentFile{File: f, header: h}
	l.active = h.number
	l.off = sector
	return nil
}

// beginSegment turns a spare file into a segment: it writes a header with a new seed, and then
// renames the file.
func (l *Log) beginSegment(spare string, h *header) (File, error) {
	f, err := l.dir.fs.Open(l.dir.file(spare))
	if err != nil {
		return nil, err
	}
	b := make([]byte, sector)
	if _, err = f.ReadAt(b, 0); err == nil {
		h.recycled = !allZero(b) // a recycled file still has its old header
		rand.Read(b[:8])         // never fails
		h.seed = seed(binary.BigEndian.Uint64(b))
		_, err = f.WriteAt(h.encode(), 0)
	}
	if err == nil {
		err = f.Datasync()
	}
	if err == nil {
		err = l.dir.fs.Rename(l.dir.file(spare), l.dir.file(segmentName(h.number)))
	}
	if err == nil {
		err = l.dir.handle.Sync()
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// takeSpare returns a prepared segment. If there is none it prepares one.
func (l *Log) takeSpare() (string, error) {
	for {
		l.mu.Lock()
		if n := len(l.spares); n > 0 {
			name := l.spares[n-1]
			l.spares = l.spares[:n-1]
			l.mu.Unlock()
			async.Wake(l.wanted)
			return name, nil
		}
		l.mu.Unlock()
		if err := l.Prepare(); err != nil {
			return "", err
		}
	}
}

// Wanted returns a channel that is signaled when the next segment should be prepared. One goroutine
// should receive from it and call [Log.Prepare].
func (l *Log) Wanted() <-chan struct{} { return l.wanted }

// Full reports whether the log failed to prepare a spare segment for lack of disk space. The log
// can then grow only until the active segment is full, so the caller should reject new writes until
// Prepare succeeds.
func (l *Log) Full() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.full
}

// Reserve returns the number of free bytes in the active segment.
func (l *Log) Reserve() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.files[l.active].size - l.off
}

// Prepare allocates and zero-fills a spare segment if there is none, so that appends do not stall
// when the active segment fills up. It takes about as long as writing a segment. It may be retried
// after ErrDiskFull. Any other error is fatal to the log.
func (l *Log) Prepare() error {
	l.housekeeping <- struct{}{}
	defer func() { <-l.housekeeping }()

	l.mu.Lock()
	have, err := len(l.spares) > 0, l.err
	if !have {
		l.spareNo++
	}
	name := fmt.Sprintf("%016x%s", l.spareNo, spareSuffix)
	l.mu.Unlock()
	if have || err != nil {
		return err
	}

	err = l.makeSpare(name)
	full := errors.Is(err, ErrDiskFull)
	if err != nil && !full {
		return l.fail(err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.full = full
	if !full {
		l.spares = append(l.spares, name)
	}
	return err
}

func (l *Log) makeSpare(name string) (err error) {
	temp := l.dir.file(name + tempSuffix)
	defer func() {
		if err != nil {
			l.dir.fs.Remove(temp) // best effort: recovery also removes it
			err = fmt.Errorf("prepare segment: %w", wrapDiskFull(err))
		}
	}()
	// Check the free space first. A failing attempt would temporarily fill the disk. That could
	// make a concurrent snapshot fail, and a snapshot is needed before log segments can be freed.
	if free, err := l.dir.fs.Free(l.dir.path); err == nil && free < l.opts.SegmentBytes {
		return fmt.Errorf("%w: need %d KiB, but only %d KiB are free", syscall.ENOSPC, l.opts.SegmentBytes>>10, free>>10)
	}
	f, err := l.dir.fs.Create(temp)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := zeroFill(f, 0, l.opts.SegmentBytes); err != nil {
		return err
	}
	if err := l.dir.fs.Rename(temp, l.dir.file(name)); err != nil {
		return err
	}
	return l.dir.handle.Sync()
}

// Truncate compacts the log: it drops all entries up to and including the entry with the given
// index and term. A snapshot must cover these entries. Segments with no remaining entries are
// recycled as spares or removed.
func (l *Log) Truncate(index, term uint64) error {
	l.housekeeping <- struct{}{}
	defer func() { <-l.housekeeping }()

	l.mu.Lock()
	l.idx.truncate(index, term)
	keep, ok := l.idx.oldest()
	if !ok {
		keep = l.active
	}
	err := l.err
	l.mu.Unlock()

	// Retire segments oldest first, and make each change durable before the next. A crash then
	// cannot leave a gap between the remaining segments.
	for err == nil {
		l.mu.Lock()
		oldest := l.active
		for number := range l.files {
			oldest = min(oldest, number)
		}
		f := l.files[oldest]
		if oldest < keep {
			delete(l.files, oldest)
		}
		l.mu.Unlock()
		if oldest >= keep {
			return nil
		}
		f.Close()
		err = l.retire(f.header)
	}
	return err
}

// retire turns a segment into a spare, or removes it. The caller must hold the l.housekeeping
// semaphore.
func (l *Log) retire(h header) error {
	l.mu.Lock()
	recycle := h.size == l.opts.SegmentBytes && len(l.spares) < l.opts.SpareSegments
	l.spareNo++
	spare := fmt.Sprintf("%016x%s", l.spareNo, spareSuffix)
	l.mu.Unlock()

	var err error
	if recycle {
		err = l.dir.fs.Rename(l.dir.file(segmentName(h.number)), l.dir.file(spare))
	} else {
		err = l.dir.fs.Remove(l.dir.file(segmentName(h.number)))
	}
	if err == nil {
		err = l.dir.handle.Sync()
	}
	if err != nil {
		return l.fail(fmt.Errorf("retire segment %d: %w", h.number, err))
	}
	if recycle {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.spares = append(l.spares, spare)
		l.full = false
	}
	return nil
}

// Shed removes all but one of the spare segments, to free space on a full disk.
func (l *Log) Shed() error {
	l.housekeeping <- struct{}{}
	defer func() { <-l.housekeeping }()

	l.mu.Lock()
	var extra []string
	if len(l.spares) > 1 {
		extra = slices.Clone(l.spares[1:])
		l.spares = l.spares[:1]
	}
	l.mu.Unlock()
	for _, name := range extra {
		if err := l.dir.fs.Remove(l.dir.file(name)); err != nil {
			return l.fail(fmt.Errorf("remove spare segment: %w", err))
		}
	}
	return nil
}
