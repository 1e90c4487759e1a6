package wal

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
	"time"
)

// A Log is the durable log of one member. Only one process can have it open for writing.
//
// Append, Reset and Mark must not be called concurrently. The other methods may be called from any
// goroutine.
type Log struct {
	opts      Options
	dir       *directory
	recovered Recovery

	// Owned by the goroutine that appends.
	out      groupWriter
	markFile File
	marked   uint64 // sequence number of the record group that the watermark file names
	markedAt time.Time

	// The wanted channel is signaled when Prepare should be called.
	wanted chan struct{}
	// housekeeping is a semaphore that is held while segment files are created or removed.
	housekeeping chan struct{}

	mu     sync.Mutex // protects the fields below
	idx    index
	hard   HardState
	seq    uint64 // sequence number of the last record group
	files  map[uint64]segmentFile
	active uint64 // number of the last segment
	// Offset of the next record group in the active segment. Only the appending goroutine modifies
	// it.
	off     int64
	spares  []string
	spareNo uint64 // number of the most recently created spare segment
	full    bool   // there is no spare segment, and no disk space to create one
	err     error  // Invariant: nothing is written once err is set
	closed  bool
}

// segmentFile is an open segment.
type segmentFile struct {
	File
	header
}

// Append writes the entries and the hard state as one record group, and returns once the group is
// durable. A zero hard state is not written. If the first entry's index already exists, that entry
// and all later entries are replaced. The entries must have consecutive indexes. Append does not
// retain them.
//
// ErrDiskFull and ErrTooLarge mean that nothing was written. After any other error, the caller must
// close the log and exit.
func (l *Log) Append(hard HardState, entries []Entry) error {
	if hard == (HardState{}) && len(entries) == 0 {
		return nil
	}
	l.out.begin(l.lastSeq() + 1)
	for i, e := range entries {
		if e.Index != entries[0].Index+uint64(i) {
			return fmt.Errorf("wal: cannot append entry %d after entry %d", e.Index, entries[i-1].Index)
		}
		l.out.entry(e)
	}
	if len(entries) > 0 {
		if err := l.checkNextIndex(entries[0].Index); err != nil {
			return err
		}
	}
	if hard != (HardState{}) {
		l.out.hardState(hard)
	}
	return l.write(func(p position) error {
		for _, e := range entries {
			if err := l.idx.add(e.Index, e.Term, p); err != nil {
				return err
			}
		}
		return nil
	}, hard)
}

// Reset drops all entries, for use when a snapshot from another member replaces them. The index and
// term parameters identify the snapshot's last entry. The next appended entry must follow that
// index.
func (l *Log) Reset(hard HardState, index, term uint64) error {
	l.out.begin(l.lastSeq() + 1)
	l.out.reset(index, term)
	if hard != (HardState{}) {
		l.out.hardState(hard)
	}
	return l.write(func(position) error {
		l.idx.reset(index, term)
		return nil
	}, hard)
}

// checkNextIndex returns an error unless an entry with index i may be written next.
func (l *Log) checkNextIndex(i uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i <= l.idx.base || i > l.idx.last+1 {
		return fmt.Errorf("wal: cannot append entry %d to a log with entries %d to %d", i, l.idx.base+1, l.idx.last)
	}
	return nil
}

// write writes and syncs the record group in l.out. It then calls the publish function with l.mu
// held, to make the group visible to readers.
func (l *Log) write(publish func(position) error, hard HardState) error {
	if n := int64(l.out.bytes()); n > l.opts.MaxGroupBytes {
		return fmt.Errorf("%w: %d bytes, limit %d", ErrTooLarge, n, l.opts.MaxGroupBytes)
	}
	f, err := l.segmentFor(int64(l.out.bytes()))
	if err != nil {
		return err
	}
	b := l.out.end(f.seed)
	if err := f.WriteSync(b, l.off); err != nil {
		return l.fail(fmt.Errorf("write segment %d: %w", f.number, err))
	}

	l.mu.Lock()
	err = publish(position{segment: f.number, offset: l.off})
	if hard != (HardState{}) {
		l.hard = hard
	}
	l.seq++
	l.off += int64(len(b))
	l.mu.Unlock()
	if err != nil {
		return l.fail(err)
	}
	if time.Since(l.markedAt) >= l.opts.WatermarkEvery {
		return l.Mark()
	}
	return nil
}

// segmentFor returns the segment for a write of n bytes. It rotates to a new segment if the write
// does not fit in the active segment.
func (l *Log) segmentFor(n int64) (segmentFile, error) {
	l.mu.Lock()
	f, err := l.files[l.active], l.err
	l.mu.Unlock()
	if err != nil || l.off+n <= f.size {
		return f, err
	}
	if err := l.rotate(); err != nil {
		return segmentFile{}, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.files[l.active], nil
}

// fail marks the log as failed with err, unless it has already failed or been closed. It returns
// the log's permanent error.
func (l *Log) fail(err error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err == nil {
		l.err = fmt.Errorf("%w: %w", ErrFailed, err)
	}
	return l.err
}

func (l *Log) lastSeq() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.seq
}

// Close records a clean shutdown in the watermark and releases the directory. No other call may be
// in progress.
func (l *Log) Close() error {
	l.mu.Lock()
	good, closed, seq := l.err == nil, l.closed, l.seq
	l.err, l.closed = cmp.Or(l.err, ErrClosed), true
	l.mu.Unlock()
	if closed {
		return nil
	}
	var err error
	if good {
		err = l.markSynced(watermark{seq: seq, clean: true})
	}
	return errors.Join(err, l.release())
}

// release closes all files and then releases the lock.
func (l *Log) release() error {
	var errs []error
	for _, f := range l.files {
		errs = append(errs, f.Close())
	}
	if l.markFile != nil {
		errs = append(errs, l.markFile.Close())
	}
	return errors.Join(append(errs, l.dir.close())...)
}

// Options configures a log. The zero value of a field selects its default.
type Options struct {
	// Dir is the data directory. It is created if it does not exist.
	Dir string

	// FS is the file system. Default: [OS].
	FS FS

	// SegmentBytes is the size of a segment file. Segments are preallocated and zero-filled.
	// Default: 16 MiB.
	SegmentBytes int64

	// MaxGroupBytes limits the size of one Append, and therefore the size of an incomplete write
	// after a crash. It is rounded up to whole sectors and capped at the capacity of a segment.
	// Default: 4 MiB.
	MaxGroupBytes int64

	// SpareSegments is the number of obsolete segments to keep for recycling. Default: 4.
	SpareSegments int

	// WatermarkEvery is how often the WATERMARK file (see the package doc) is written while the log
	// grows. Default: 1s. If the value is negative, every Append writes the file.
	WatermarkEvery time.Duration

	// Identity is called when the directory is new, and returns caller-defined lines to store in
	// the identity file. Each line must end with a newline. [Log.Identity] returns these lines
	// later.
	Identity func() []byte
}

func (o Options) withDefaults() Options {
	o.FS = cmp.Or(o.FS, OS)
	o.SegmentBytes = max(4<<10, int64(padded(int(cmp.Or(o.SegmentBytes, 16<<20)))))
	o.MaxGroupBytes = min(int64(padded(int(cmp.Or(o.MaxGroupBytes, 4<<20)))), o.SegmentBytes-sector)
	o.SpareSegments = cmp.Or(o.SpareSegments, 4)
	o.WatermarkEvery = cmp.Or(o.WatermarkEvery, time.Second)
	return o
}
