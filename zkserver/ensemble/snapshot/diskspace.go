package snapshot

import (
	"errors"
	"fmt"

	"github.com/mwqueue/mw/zkserver/wal"
)

// FreeSpace requests a snapshot so that the log can be truncated. The caller repeats the call while
// the disk is full.
func (t *Store) FreeSpace() { wake(t.NeedSpace) }

// CaptureForSpace starts to free disk space, and captures the machine if it has changed since the
// last snapshot. Call it when NeedSpace is signaled.
func (t *Store) CaptureForSpace(p Position, m Machine) {
	if t.busy.Load() {
		return
	}
	t.busy.Store(true)
	c := capture{Position: p, freeSpace: true}
	if p.Index > t.log.SnapshotIndex() {
		c = t.capture(p, m)
		c.freeSpace = true
		t.rearm()
	}
	t.Work <- c
}

// freeDisk frees space for the log on a full disk. It first deletes unneeded files. If that is not
// enough, it deletes the second newest snapshot and the log entries that only that snapshot needs.
func (t *Store) freeDisk(applied uint64) error {
	t.DropPart()
	log := t.log.Log
	for keep := 2; keep > 0; keep-- {
		if err := log.DropSnapshots(keep); err != nil {
			return unlessFull(err)
		}
		if err := truncate(log, keep, applied); err != nil {
			return unlessFull(err)
		}
		if err := log.Prepare(); !errors.Is(err, wal.ErrDiskFull) {
			return err
		}
	}
	return nil
}

// truncate truncates the log at the oldest of the keep newest snapshots. keep is normally 2, so
// that a damaged snapshot only causes a longer replay. Unapplied entries are never dropped, because
// an unused snapshot from another member may be ahead of the applied index.
func truncate(log *wal.Log, keep int, applied uint64) error {
	ids, err := log.Snapshots()
	if err != nil || len(ids) < keep {
		return err
	}
	id := ids[keep-1]
	if base, _ := log.Bounds(); id.Index <= base || id.Index > applied {
		return nil
	}
	return log.Truncate(id.Index, id.Term)
}

// unlessFull wraps err, but returns nil if the disk is still full, because the caller retries
// later.
func unlessFull(err error) error {
	if errors.Is(err, wal.ErrDiskFull) {
		return nil
	}
	return fmt.Errorf("free disk space: %w", err)
}
