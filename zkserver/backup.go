package zkserver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/zkserver/backup"
	"github.com/mwqueue/mw/zkserver/ensemble"
)

// ErrNoQuorum says that a member does not reach enough others to know what they
// have acknowledged.
var ErrNoQuorum = errors.New("zkserver: more than half of the members must be reached; of a member that is stopped, a backup has what is on its disk")

// quorumTime is longer than any election takes.
const quorumTime = 10 * time.Second

// Backup writes the state at one zxid, which has everything that was acknowledged
// before the call. The server goes on meanwhile, however slow w is. What was written
// is a backup only if Backup returns nil. It needs room for a snapshot in the data directory, and
// fails with [wal.ErrDiskFull] without.
//
// A member of an ensemble first asks the others what was acknowledged. It fails with
// [ErrNoQuorum] when it does not reach enough of them for a while.
func (s *Server) Backup(ctx context.Context, w io.Writer) error {
	if !s.cfg.Ensemble.alone() {
		limit, cancel := context.WithTimeoutCause(ctx, quorumTime, ErrNoQuorum)
		defer cancel()
		if err := s.node.ReadIndex(limit); err != nil {
			return fmt.Errorf("zkserver: backup: %w", err)
		}
	}
	b, err := s.node.Backup(ctx)
	if err != nil {
		return fmt.Errorf("zkserver: %w", err)
	}
	defer b.Close()
	return backup.Write(ctx, w, b.Time, func(w io.Writer) error {
		_, err := io.Copy(w, b)
		return err
	})
}

// BackupDir writes a backup of a data directory that no server runs on: the state
// that a server would recover from its snapshot and log. It changes nothing in the
// directory, so permission to read is enough.
//
// Of a member it has every write in the log, maybe also some that were never acknowledged and
// that the others have dropped. It lacks what the others have acknowledged without this member: see [ReadLogEnd].
func BackupDir(ctx context.Context, dir string, w io.Writer) error {
	if _, err := os.Stat(filepath.Join(dir, "IDENTITY")); err != nil {
		return fmt.Errorf("zkserver: %s is not the data directory of a server: %w", dir, err)
	}
	r := newReplica(1, new(atomic.Int64), func() time.Duration { return 0 })
	ms, err := ensemble.Replay(ctx, ensemble.Config{Dir: dir, Machine: r})
	if err != nil {
		return fmt.Errorf("zkserver: %w", err)
	}
	return backup.Write(ctx, w, ms, func(w io.Writer) error {
		_, err := r.Capture().WriteTo(w)
		return err
	})
}

// A LogEnd says which of several stopped members has the last writes.
type LogEnd = ensemble.LogEnd

// ReadLogEnd reads a data directory that no server runs on, and changes nothing in it.
func ReadLogEnd(dir string) (LogEnd, error) {
	end, err := ensemble.ReadLogEnd(ensemble.Config{Dir: dir})
	if err != nil {
		return LogEnd{}, fmt.Errorf("zkserver: %w", err)
	}
	return end, nil
}
