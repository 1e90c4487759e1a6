package server

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/task"
)

// readyTimeout is how long a readiness check waits for the servers.
const readyTimeout = 2 * time.Second

// serveProbe answers a health or readiness check, and reports whether the request was such a check. Checks need no
// token and ignore the limit on requests, so that a busy master is not restarted.
func (s *Server) serveProbe(w http.ResponseWriter, r *http.Request) bool {
	path := r.URL.EscapedPath()
	if i := strings.Index(path, "/v1/"); i >= 0 {
		path = path[i+len("/v1"):]
	}
	switch {
	case r.Method != http.MethodGet && r.Method != http.MethodHead, path != api.HealthPath && path != api.ReadyPath:
		return false
	case path == api.ReadyPath && !s.isReady():
		writeProblem(w, api.NewProblem(fmt.Errorf("%w: it cannot reach the queue on a quorum of servers", api.ErrNotReady)), false)
	default:
		writeLine(w, http.StatusOK, "text/plain", []byte("ok\n"))
	}
	return true
}

// isReady reports whether a quorum responds and the queue exists. Concurrent calls share one check.
func (s *Server) isReady() bool {
	exists, err, _ := s.readiness.Do("", func() (any, error) {
		ctx, cancel := context.WithTimeout(context.Background(), readyTimeout)
		defer cancel()
		session, err := s.queue.Session(ctx)
		if err == nil {
			err = session.Sync(ctx, "/")
		}
		if err == nil { // Every request also needs the verifier's session, which reconnects separately.
			err = s.verifier.Refresh(ctx)
		}
		if err != nil {
			return false, err
		}
		_, exists, err := session.Exists(ctx, task.TasksPath)
		return exists, err
	})
	return err == nil && exists.(bool)
}
