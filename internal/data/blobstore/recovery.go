package blobstore

import (
	"context"
	"time"

	"github.com/mwqueue/mw/coordinator"
)

// IsRecovering reports whether the store refuses uploads, or has accepted them for less than the given time.
// The masters may then still hold the output of remote workers in their spools.
func IsRecovering(ctx context.Context, s *coordinator.Session, within time.Duration) (bool, error) {
	h, err := readHealth(ctx, s)
	return h.Failing() || time.Since(h.Since) < within, err
}
