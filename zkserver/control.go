package zkserver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"syscall"

	"github.com/mwqueue/mw/zkserver/operators"
	"github.com/mwqueue/mw/zkserver/wal"
)

// maxBackups is how many backups the control socket reads at a time.
const maxBackups = 2

// serveControl answers programs of the same user on the control socket until ctx
// ends, if [Config].Control is set.
//
//	GET /backup   a backup, see doc.go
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
			http.Error(w, fmt.Sprintf("%d backups are being read already", maxBackups), http.StatusTooManyRequests)
		}
	})
	err := operators.ServeControl(ctx, s.cfg.Dir, mux, inBursts(s.cfg.Log))
	if err != nil {
		// The service does not depend on it.
		s.log.Warn().Err(err).Msg("no control socket: backups only when stopped")
	}
	return nil
}

func (s *Server) sendBackup(w http.ResponseWriter, r *http.Request) {
	switch err := s.Backup(r.Context(), w); {
	case errors.Is(err, ErrNoQuorum): // nothing is written yet
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE): // nor then; they are ErrDiskFull, too
		http.Error(w, err.Error(), http.StatusInternalServerError)
	case errors.Is(err, wal.ErrDiskFull):
		http.Error(w, err.Error(), http.StatusInsufficientStorage)
	case err != nil:
		s.log.Warn().Err(err).Msg("backup broken off")
		panic(http.ErrAbortHandler) // or the reader would take what it got for the whole
	}
}

// ErrNoControl says that no server runs on a data directory, or none that this
// user may speak to.
var ErrNoControl = errors.New("zkserver: no server answers in the data directory")

// BackupRunning writes a backup of the server that runs on a data directory, as
// [Server.Backup] does.
func BackupRunning(ctx context.Context, dir string, w io.Writer) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://control/backup", nil)
	if err != nil {
		return err
	}
	resp, err := operators.ControlClient(dir).Do(req)
	if err != nil && ctx.Err() != nil { // a server may well be there, but paused
		return fmt.Errorf("zkserver: backup: %w", context.Cause(ctx))
	}
	if errors.Is(err, io.EOF) {
		return errBrokenOff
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
		return errBrokenOff
	case err != nil:
		return fmt.Errorf("zkserver: backup: %w", err)
	}
	return nil
}

var errBrokenOff = errors.New("zkserver: backup: the server has ended, or has broken it off: see its log, and try again")
