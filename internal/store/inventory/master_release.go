package inventory

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/direct"
	"github.com/mwqueue/mw/task"
)

// probeTimeout is how long a master that is too old may take to prove that it is running.
const probeTimeout = 2 * time.Second

// CheckMasterRelease returns an error that wraps [task.ErrOldRelease] if the most recent master is too old and is
// still running. The servers are the addresses of ZooKeeper.
//
// The znodes of a killed master remain until its session expires, and they must not keep this release from starting
// on the old cluster's data. Only a response on the master's direct endpoint therefore counts as running.
func CheckMasterRelease(ctx context.Context, s *coordinator.Session, servers []string, log zerolog.Logger) error {
	data, _, err := s.Get(ctx, task.AssignPath)
	switch {
	case errors.Is(err, coordinator.ErrNoNode), errors.Is(err, coordinator.ErrNoAuth): // The caller's own requests report that.
		return nil
	case err != nil:
		return fmt.Errorf("read the master's term: %w", err)
	}
	term := task.ParseTerm(data)
	tooOld := term.CheckRelease()
	if tooOld == nil {
		return nil
	}
	if responds(ctx, term.Direct, direct.Addrs(term.Direct, s.LocalAddr(), servers)) {
		return tooOld
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	log.Info().Str("peer", term.Master).Str("version", term.Version).
		Msg("the most recent master is too old for this release, but does not respond; assuming that it has stopped")
	return nil
}

// responds reports whether the process with the endpoint's key answers at one of the addresses.
func responds(ctx context.Context, at task.Direct, addrs []string) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodHead, "http://localhost/", nil)
	if err != nil || at == (task.Direct{}) {
		return false
	}
	resp, err := direct.Transport(at, addrs...).RoundTrip(req)
	if err != nil {
		return false
	}
	resp.Body.Close()
	return true
}
