package zkserver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/internal/backup"
	"github.com/mwqueue/mw/zkserver/internal/command"
	"github.com/mwqueue/mw/zkserver/operators"
	"github.com/mwqueue/mw/zkserver/wal"
)

// ErrNoQuorum is returned when a member cannot reach a majority, and so cannot determine which
// writes were acknowledged.
var ErrNoQuorum = errors.New("zkserver: cannot reach a majority of the members; stop a member to back up the data on its disk")

// quorumTimeout is how long Backup waits for a quorum. It is longer than any election.
const quorumTimeout = 10 * time.Second

// Backup writes a consistent copy of the state to w, including every write that was acknowledged
// before the call. A slow writer does not block the server. The output is a valid backup only if
// Backup returns nil. If the data directory has no space for a snapshot, Backup fails with
// [wal.ErrDiskFull].
//
// A member of an ensemble first catches up with the leader. It fails with [ErrNoQuorum] if it
// cannot reach a majority within 10 s.
func (s *Server) Backup(ctx context.Context, w io.Writer) error {
	if !s.cfg.Ensemble.standalone() {
		limit, cancel := context.WithTimeoutCause(ctx, quorumTimeout, ErrNoQuorum)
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

// BackupDir writes a backup of a stopped server's data directory. The backup holds the state that
// the server would recover from its snapshot and log. BackupDir needs only read access to the
// directory.
//
// The backup of an ensemble member contains every write in the member's log. That may include
// unacknowledged writes that the other members have discarded. The backup lacks writes that the
// other members acknowledged without this member; use [ReadLogEnd] to find the most recent member.
func BackupDir(ctx context.Context, dir string, w io.Writer) error {
	if _, err := os.Stat(filepath.Join(dir, "IDENTITY")); err != nil {
		return fmt.Errorf("zkserver: %s is not the data directory of a server: %w", dir, err)
	}
	r := newReplica(new(atomic.Int64), func() time.Duration { return 0 })
	ms, err := ensemble.Replay(ctx, ensemble.Config{Dir: dir, Machine: r, Version: command.Latest(), StepVersion: command.ClockStepVersion})
	if err != nil {
		return fmt.Errorf("zkserver: %w", err)
	}
	return backup.Write(ctx, w, ms, func(w io.Writer) error {
		_, err := r.Capture().WriteTo(w)
		return err
	})
}

// A DirInfo describes a data directory.
type DirInfo = ensemble.DirInfo

// ReadDirInfo describes a data directory, which may be missing or in use.
func ReadDirInfo(dir string) (DirInfo, error) { return ensemble.ReadDirInfo(dir) }

// A LogEnd is the position of a log's last entry. Compare the LogEnds of stopped members to find
// the member with the newest writes.
type LogEnd = ensemble.LogEnd

// ReadLogEnd returns the end of the log in a stopped server's data directory. It does not modify
// the directory.
func ReadLogEnd(dir string) (LogEnd, error) {
	end, err := ensemble.ReadLogEnd(ensemble.Config{Dir: dir})
	if err != nil {
		return LogEnd{}, fmt.Errorf("zkserver: %w", err)
	}
	return end, nil
}

// maxBackups is the number of concurrent backups that the control socket allows.
const maxBackups = 2

// serveControl serves the control socket until ctx ends, if [Config].Control is set. Only processes
// of the same user can connect. The only route is GET /backup.
func (s *Server) serveControl(ctx context.Context) error {
	if !s.cfg.Control {
		return nil
	}
	slots := make(chan struct{}, maxBackups)
	mux := http.NewServeMux()
	mux.HandleFunc("GET /backup", func(w http.ResponseWriter, r *http.Request) {
		select {
		case slots <- struct{}{}:
			defer func() { <-slots }()
			s.sendBackup(w, r)
		default:
			http.Error(w, fmt.Sprintf("%d backups are already in progress", maxBackups), http.StatusTooManyRequests)
		}
	})
	err := operators.ServeControl(ctx, s.cfg.Dir, mux, rateLimited(s.cfg.Log))
	if err != nil {
		// Clients can be served without the control socket.
		s.log.Warn().Err(err).Msg("cannot open the control socket; backups require stopping the server")
	}
	return nil
}

func (s *Server) sendBackup(w http.ResponseWriter, r *http.Request) {
	switch err := s.Backup(r.Context(), w); {
	case errors.Is(err, ErrNoQuorum): // no body has been written yet
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	// These errors also match ErrDiskFull, so check them first. No body has been written yet.
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		http.Error(w, err.Error(), http.StatusInternalServerError)
	case errors.Is(err, wal.ErrDiskFull):
		http.Error(w, err.Error(), http.StatusInsufficientStorage)
	case err != nil:
		s.log.Warn().Err(err).Msg("backup aborted")
		panic(http.ErrAbortHandler) // so that the client does not mistake a partial backup for a complete one
	}
}

// ErrNoControl is returned when no server is running on a data directory, or this user may not
// connect to its control socket.
var ErrNoControl = errors.New("zkserver: no server answers in the data directory")

// BackupRunning asks the server running on dir for a backup and writes it to w. See
// [Server.Backup].
func BackupRunning(ctx context.Context, dir string, w io.Writer) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://control/backup", nil)
	if err != nil {
		return err
	}
	resp, err := operators.ControlClient(dir).Do(req)
	if err != nil && ctx.Err() != nil { // Do not return ErrNoControl: the server may exist but be suspended.
		return fmt.Errorf("zkserver: backup: %w", context.Cause(ctx))
	}
	if errors.Is(err, io.EOF) {
		return errBackupAborted
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNoControl, err)
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusOK:
	case http.StatusServiceUnavailable:
		return fmt.Errorf("zkserver: backup: %w", ErrNoQuorum)
	case http.StatusInsufficientStorage:
		return fmt.Errorf("zkserver: backup: %w: a running server first writes a snapshot to %s; make room there, or stop the server and back it up then", wal.ErrDiskFull, dir)
	default:
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 1024))
		return fmt.Errorf("zkserver: backup: %s: %s", resp.Status, text)
	}
	switch _, err := io.Copy(w, resp.Body); {
	case errors.Is(err, io.ErrUnexpectedEOF):
		return errBackupAborted
	case err != nil:
		return fmt.Errorf("zkserver: backup: %w", err)
	}
	return nil
}

var errBackupAborted = errors.New("zkserver: backup: the server exited or aborted the backup; see its log and try again")

// ErrMemberDirectory is returned when a standalone server is opened on the data directory of an
// ensemble member. The other members may still be serving that data, so an operator must convert
// the directory explicitly: see [MakeStandalone].
var ErrMemberDirectory = ensemble.ErrMemberDirectory

// ErrOtherMember is returned when the data directory belongs to a member with a different number.
var ErrOtherMember = ensemble.ErrOtherMember

// MakeStandalone converts a stopped member's data directory for use by a standalone server. The
// converted directory contains every write in the member's log: see [BackupDir]. The original
// directory is preserved, and its new path is returned. If the other members keep running, the
// standalone server and the ensemble diverge.
//
// The edit function runs before the converted directory is written, and may replace the backup's Tree.
func MakeStandalone(ctx context.Context, dir string, edit func(*Backup) error) (b *Backup, kept string, err error) {
	dir = filepath.Clean(dir)
	kept = dir + ".member"
	if _, err := os.Lstat(kept); err == nil {
		return nil, "", fmt.Errorf("zkserver: %s already exists: move it away first", kept)
	}
	switch member, err := ensemble.IsMember(dir); {
	case err != nil:
		return nil, "", fmt.Errorf("zkserver: %w", err)
	case !member:
		return nil, "", fmt.Errorf("zkserver: %s already belongs to a standalone server", dir)
	}
	// Lock the directory, so that the member cannot start and acknowledge more writes between the
	// backup and the swap.
	locked, err := wal.OpenReadOnly(wal.Options{Dir: dir})
	if err != nil {
		return nil, "", fmt.Errorf("zkserver: %w", err)
	}
	defer locked.Close()
	r, w := io.Pipe()
	go func() { w.CloseWithError(BackupDir(ctx, dir, w)) }()
	b, err = backup.Read(r)
	if _, rest := io.Copy(io.Discard, r); rest != nil { // BackupDir's error is the root cause
		err = rest
	}
	if err == nil {
		err = edit(b)
	}
	if err != nil {
		return nil, "", err
	}
	if err := b.Restore(kept); err != nil {
		return nil, "", err
	}
	if err := swapDirs(kept, dir); err != nil {
		return nil, "", errors.Join(fmt.Errorf("zkserver: %w", err), os.RemoveAll(kept))
	}
	// Sync the parent directory to make the swap durable. Otherwise a power loss could restore the
	// member's directory after a server has written to the new one.
	parent, err := wal.OS.OpenDir(filepath.Dir(dir))
	if err == nil {
		err = errors.Join(parent.Sync(), parent.Close())
	}
	if err != nil {
		return nil, "", fmt.Errorf("zkserver: %s was converted to standalone, but the change may not be on disk yet: %w", dir, err)
	}
	return b, kept, nil
}

// swapDirsInSteps swaps two directories with three renames, which is not atomic. If the second
// rename fails, it undoes the first.
func swapDirsInSteps(a, b string) error {
	between := b + ".part"
	if err := os.Rename(b, between); err != nil {
		return err
	}
	if err := os.Rename(a, b); err != nil {
		return errors.Join(err, os.Rename(between, b))
	}
	return os.Rename(between, a)
}
