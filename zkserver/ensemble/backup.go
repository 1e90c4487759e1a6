package ensemble

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/mwqueue/mw/zkserver/ensemble/internal/snapshot"
	"github.com/mwqueue/mw/zkserver/internal/membership"
	"github.com/mwqueue/mw/zkserver/wal"
)

// A Backup is a reader for the state that Machine.Capture produced. It verifies data before
// returning it, and io.EOF means that the whole state is intact. The caller must close the Backup.
type Backup struct {
	io.ReadCloser
	Time int64 // time of the last batch, in Unix milliseconds
}

// Backup returns the machine's state, including every command that was acknowledged before the
// call. It reads from a snapshot file, which it creates if necessary, so a slow reader does not
// block the node.
func (n *Node) Backup(ctx context.Context) (*Backup, error) {
	if err := n.ReadIndex(ctx); err != nil {
		return nil, fmt.Errorf("ensemble: backup: %w", err)
	}
	for {
		id, err := n.snapshot(ctx, 0)
		if err != nil {
			return nil, fmt.Errorf("ensemble: backup: %w", err)
		}
		b, err := n.openBackup(id)
		if errors.Is(err, fs.ErrNotExist) { // newer snapshots have replaced the file
			continue
		}
		return b, err
	}
}

// snapshot takes a snapshot of the applied state, unless the log has grown by less than minBytes
// since the last snapshot.
func (n *Node) snapshot(ctx context.Context, minBytes int64) (wal.SnapshotID, error) {
	if !n.inEnsemble() {
		return wal.SnapshotID{}, errNotFormed
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		select {
		case <-n.stopped:
			cancel(ErrStopped)
		case <-ctx.Done():
		}
	}()
	return n.snaps.Request(ctx, minBytes)
}

// checkpointBytes is how much the log must have grown since the last snapshot for Checkpoint to
// take a new snapshot. A shorter log is replayed quickly at the next start.
const checkpointBytes = 4 << 20

// Checkpoint takes a snapshot if the next start would otherwise replay a long log. Call it before
// stopping the node.
func (n *Node) Checkpoint(ctx context.Context) error {
	_, err := n.snapshot(ctx, checkpointBytes)
	return err
}

func (n *Node) openBackup(id wal.SnapshotID) (*Backup, error) {
	r, err := n.wal.OpenSnapshot(id)
	if err != nil {
		return nil, fmt.Errorf("ensemble: backup: %w", err)
	}
	m, err := snapshot.DecodeMeta(r.Meta())
	if err != nil {
		r.Close()
		return nil, fmt.Errorf("ensemble: backup: %s: %w", n.wal.File(id), err)
	}
	return &Backup{ReadCloser: r, Time: m.Time}, nil
}

// Seed creates a standalone server's data directory with an initial state, in the format of
// Machine.Capture. Only cfg.Dir is required, and it must name a new directory. If a crash
// interrupts Seed, the directory is unusable and Open returns an error.
func Seed(cfg Config, time int64, state io.WriterTo) (err error) {
	log, err := wal.Open(wal.Options{
		Dir: cfg.Dir, FS: cfg.FS, SegmentBytes: cfg.SegmentBytes,
		Identity: func() []byte {
			id := membership.NewStandalone()
			id.BaseZxid = cfg.BaseZxid
			return id.Encode()
		},
	})
	if err != nil {
		return err
	}
	defer func() {
		if closing := log.Close(); err == nil {
			err = closing
		}
	}()
	if _, last := log.Bounds(); last != 0 {
		return fmt.Errorf("ensemble: seed %s: the directory already has a log", cfg.Dir)
	}
	id, err := membership.DecodeIdentity(log.Identity())
	if err != nil {
		return err
	}
	// The snapshot's index must be above BootstrapIndex, because that index stands for an empty
	// state machine.
	at := wal.SnapshotID{Index: membership.BootstrapIndex + 1, Term: bootstrapTerm}
	b, err := snapshot.Meta{Time: time, Members: id.FoundingState()}.Encode()
	if err != nil {
		return err
	}
	w, err := log.CreateSnapshot(at, b)
	if err != nil {
		return err
	}
	if _, err := state.WriteTo(w); err != nil {
		w.Abort()
		return err
	}
	if _, err := w.Commit(); err != nil {
		return err
	}
	return log.Reset(wal.HardState{Term: at.Term, Commit: at.Index}, at.Index, at.Term)
}
