package snapshot

import (
	"errors"
	"fmt"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/zkserver/wal"
)

// FreeSpace requests a snapshot so that the log can be truncated. The caller repeats the call while
// the disk is full.
func (t *Store) FreeSpace() { async.Wake(t.NeedSpace) }

// CaptureForSpace starts a job that frees disk space. If the state machine has changed since the
// last snapshot, the job also takes a new snapshot. Call it when the NeedSpace channel is signaled.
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
// enough, it keeps only the newest snapshot and the log entries after it.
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

// truncate drops the log entries that precede the retained snapshots. The keep parameter is the
// number of newest snapshots to retain. It is normally 2, so that a damaged newest snapshot only
// causes a longer replay. A snapshot that was received from another member but never restored may
// be ahead of the applied index. In that case truncate does nothing, so that unapplied entries are
// never dropped.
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

// unlessFull returns nil if err reports a full disk, because the caller retries later. It wraps any
// other error.
func unlessFull(err error) error {
	if errors.Is(err, wal.ErrDiskFull) {
		return nil
	}
	return fmt.Errorf("free disk space: %w", err)
}
