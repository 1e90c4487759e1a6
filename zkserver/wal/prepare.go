package wal

import (
	"errors"
	"fmt"
	"syscall"
)

// Wanted has a token when the next segment should be prepared. One goroutine receives from it
// and calls [Log.Prepare].
func (l *Log) Wanted() <-chan struct{} { return l.wanted }

// Full reports whether the log could not prepare a segment for lack of space. The rest of the
// active segment is then a reserve: the caller should refuse new writes until Prepare succeeds.
func (l *Log) Full() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.full
}

// Reserve is how many bytes the active segment can still take.
func (l *Log) Reserve() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.files[l.active].size - l.off
}

// Prepare allocates and zero-fills a spare segment if there is none, so that
// appends need not wait when the active one is full. That takes about as long as writing a
// segment. After ErrDiskFull it may be tried again later; any other error ends the log.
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
			l.dir.fs.Remove(temp) // recovery would remove it, too
			err = fmt.Errorf("prepare segment: %w", noSpace(err))
		}
	}()
	// If it filled the disk before it failed, there would be no room for the snapshot that is
	// being written to free some.
	if free, err := l.dir.fs.Free(l.dir.path); err == nil && free < l.opts.SegmentBytes {
		return fmt.Errorf("%w: it takes %d KiB, and %d are free", syscall.ENOSPC, l.opts.SegmentBytes>>10, free>>10)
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
	return l.dir.names.Sync()
}
